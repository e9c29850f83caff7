//! *Stray* names: stored names that begin like the prefix of a namespace, but belong to none.
//!
//! Releases without namespaces stored any name. Clients cannot use a stray one, and a new namespace with its prefix would
//! adopt it. The raise to [`ESCAPED_NAMES_FROM`] therefore replaces each with its [escaped](NamespaceName::escaped) form.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_format::command::{DelegationToken, GroupConfigEntry, SecurityEntry};
use ottla_format::feature_level::{ESCAPED_NAMES_FROM, TRANSACTIONS_FROM};
use ottla_model::{AclBinding, AclResource, GroupId, NamespaceName, Principal, TransactionalId};

use crate::security::{QuotaEntity, SecuritySnapshot};
use crate::{CallError, ControlPlane};

/// Every reserved name begins with this text, and none equals it.
pub const RESERVED_START: &str = "~ottla~";

/// The groups of one query.
const PAGE_GROUPS: usize = 1_000;

/// Tells stray names from others, in a cluster below [`ESCAPED_NAMES_FROM`].
#[derive(Debug)]
pub struct StrayNames {
    namespaces: BTreeSet<NamespaceName>,
}

impl StrayNames {
    /// For a cluster with these namespaces.
    pub fn beside(namespaces: impl Iterator<Item = NamespaceName>) -> Self {
        let mut named = BTreeSet::new();
        named.extend(namespaces.filter(|name| !name.is_default()));
        Self { namespaces: named }
    }

    /// Whether a stored name is stray.
    pub fn contains(&self, stored: &str) -> bool {
        NamespaceName::is_reserved(stored)
            && !self.namespaces.contains(&NamespaceName::of_stored(stored))
    }

    /// A stored name after the migration.
    pub fn migrated(&self, stored: &str) -> Arc<str> {
        if self.contains(stored) { NamespaceName::escaped(stored).into() } else { stored.into() }
    }

    /// An entry after the migration.
    pub fn migrated_entry(&self, entry: &SecurityEntry) -> SecurityEntry {
        match entry.clone() {
            SecurityEntry::Credential { user, mechanism, credential } => {
                SecurityEntry::Credential { user: self.migrated(&user), mechanism, credential }
            }
            SecurityEntry::Acl(acl) => {
                let name = self.migrated(&acl.resource.name);
                let principal = self.migrated_principal(&acl.principal);
                let resource = AclResource { name, ..acl.resource };
                SecurityEntry::Acl(AclBinding { resource, principal, ..acl })
            }
            SecurityEntry::Quota { mut entity, kind, value } => {
                if let QuotaEntity::User(Some(name))
                | QuotaEntity::ClientId(Some(name))
                | QuotaEntity::UserAndClientId(Some(name), _) = &mut entity
                {
                    *name = self.migrated(name);
                }
                SecurityEntry::Quota { entity, kind, value }
            }
            SecurityEntry::Token(token) => SecurityEntry::Token(Arc::new(DelegationToken {
                owner: self.migrated_principal(&token.owner),
                requester: self.migrated_principal(&token.requester),
                renewers: token.renewers.iter().map(|one| self.migrated_principal(one)).collect(),
                ..(*token).clone()
            })),
            SecurityEntry::GroupConfigs(configs) => {
                let group = GroupId(self.migrated(configs.group.as_str()));
                SecurityEntry::GroupConfigs(Arc::new(GroupConfigEntry {
                    group,
                    ..(*configs).clone()
                }))
            }
            // No release without namespaces had these.
            SecurityEntry::Revocation { .. }
            | SecurityEntry::Namespace(_)
            | SecurityEntry::Alias(_)
            | SecurityEntry::EscapedNames => entry.clone(),
        }
    }

    fn migrated_principal(&self, stored: &Principal) -> Principal {
        let text = format!("{}:{}", stored.kind(), self.migrated(stored.name()));
        Principal::parse(&text).expect("the text has a colon")
    }
}

/// A stray name of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StrayName {
    /// The kind of thing that has it, such as `group`.
    pub kind: &'static str,
    /// The stored name.
    pub name: String,
}

/// Finds the stray names of a cluster with these tables. It has none from [`ESCAPED_NAMES_FROM`] on.
///
/// # Errors
/// When the control plane does not answer.
pub async fn find_stray_names(
    control: &dyn ControlPlane,
    tables: &SecuritySnapshot,
) -> Result<BTreeSet<StrayName>, CallError> {
    let level = control.feature_level().await?;
    let mut found = BTreeSet::new();
    if level >= ESCAPED_NAMES_FROM {
        return Ok(found);
    }
    let strays = StrayNames::beside(tables.namespaces().map(|entry| entry.name.clone()));
    let mut note = |kind: &'static str, name: &str| {
        if strays.contains(name) {
            found.insert(StrayName { kind, name: name.to_owned() });
        }
    };
    tables.users().for_each(|user| note("user", user));
    tables.quotas().for_each(|(entity, _)| note("quota of", entity.scoped_name()));
    tables.tokens().for_each(|token| note("delegation token of", token.owner.name()));
    for acl in tables.acls() {
        note("ACL of", acl.principal.name());
        note("ACL on", &acl.resource.name);
    }
    let mut after = Some(GroupId::from(RESERVED_START));
    while after.as_ref().is_some_and(|id| id.as_str().starts_with(RESERVED_START)) {
        let page = control.groups(after, PAGE_GROUPS).await?;
        page.iter().for_each(|group| note("group", group.id.as_str()));
        after = page.last().map(|last| last.id.clone());
    }
    let mut after = (level >= TRANSACTIONS_FROM).then(|| TransactionalId::from(RESERVED_START));
    while after.as_ref().is_some_and(|id| id.as_str().starts_with(RESERVED_START)) {
        let page = control.transactions(after, false).await?;
        page.iter().for_each(|known| note("transactional id", known.id.as_str()));
        after = page.last().map(|last| last.id.clone());
    }
    Ok(found)
}

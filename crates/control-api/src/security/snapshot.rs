//! The security tables at one moment, indexed for the questions of requests.

use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, CredentialSerials, GroupId,
    NamespaceName, PatternType, Principal, ResourceType, ScramMechanism, TimestampMs,
};

use super::aliases::StoredAliases;
use super::table_shares::TableShares;
use super::users::StoredUsers;
use super::{
    DelegationToken, GroupConfigEntry, NamespaceEntry, QuotaEntity, QuotaKind, ScramCredential,
    SecurityChange, SecurityEntry, SecurityKey,
};
use crate::ShareConfigs;

/// The sorted ACLs of each name. No list is empty.
type AclsByName = OrdMap<Arc<str>, Arc<Vec<AclBinding>>>;

/// All users, ACLs, quotas, delegation tokens, revocations, configs of groups, namespaces and aliases.
///
/// Clones share their maps. A change copies one path of each map, and the ACLs of the resource that it is about.
#[derive(Clone, Default)]
pub struct SecuritySnapshot {
    users: StoredUsers,
    acls: [[AclsByName; PatternType::ALL.len()]; ResourceType::ALL.len()],
    acls_by_principal: OrdSet<(Principal, AclBinding)>,
    quotas: OrdMap<QuotaEntity, Quotas>,
    tokens: OrdMap<Arc<str>, Arc<DelegationToken>>,
    token_shares: TableShares,
    revocations: OrdMap<Principal, TimestampMs>,
    groups: OrdMap<GroupId, Arc<GroupConfigEntry>>,
    group_shares: TableShares,
    /// The groups with a dead-letter topic.
    letter_groups: OrdSet<GroupId>,
    pub(super) namespaces: OrdMap<NamespaceName, Arc<NamespaceEntry>>,
    pub(super) aliases: StoredAliases,
    pub(super) has_escaped_names: bool,
    revisions: SecurityRevisions,
}

/// A number for each table, which rises when the table may have changed. Caches compare those of one store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SecurityRevisions {
    /// Of the SCRAM credentials.
    pub credentials: u64,
    /// Of the ACLs.
    pub acls: u64,
    /// Of the quotas.
    pub quotas: u64,
    /// Of the delegation tokens.
    pub tokens: u64,
    /// Of the namespaces.
    pub namespaces: u64,
    /// Of the aliases.
    pub aliases: u64,
}

/// The quotas of one entity.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Quotas([Option<f64>; QuotaKind::ALL.len()]);

impl Quotas {
    /// The value of a quota, if it is set.
    pub fn get(&self, kind: QuotaKind) -> Option<f64> {
        self.0[kind as usize]
    }

    /// The quotas that are set.
    pub fn iter(&self) -> impl Iterator<Item = (QuotaKind, f64)> + use<> {
        QuotaKind::ALL.into_iter().zip(self.0).filter_map(|(kind, value)| Some((kind, value?)))
    }
}

impl SecuritySnapshot {
    /// The credential of a user for a mechanism.
    pub fn credential(
        &self,
        user: &str,
        mechanism: ScramMechanism,
    ) -> Option<&Arc<ScramCredential>> {
        self.users.get(user, mechanism).map(|(credential, _)| credential)
    }

    /// The serials of that credential. Only those of one store can be compared.
    pub fn serials(&self, user: &str, mechanism: ScramMechanism) -> Option<CredentialSerials> {
        self.users.get(user, mechanism).map(|(_, serials)| *serials)
    }

    /// The credentials of a user.
    pub fn credentials_of<'a>(
        &'a self,
        user: &str,
    ) -> impl Iterator<Item = (ScramMechanism, &'a Arc<ScramCredential>)> + use<'a> {
        let all = [ScramMechanism::Sha256, ScramMechanism::Sha512];
        all.map(|mechanism| Some((mechanism, self.credential(user, mechanism)?)))
            .into_iter()
            .flatten()
    }

    /// The stored name of the user that logs in under a name, if that differs: in a namespace, or when it is escaped.
    pub fn user_of_login(&self, login: &str) -> Option<&Arc<str>> {
        self.users.of_login(login)
    }

    /// The users with a credential, sorted.
    pub fn users(&self) -> impl Iterator<Item = &Arc<str>> {
        self.users.names()
    }

    /// The ACLs with exactly this resource pattern, sorted by principal. The wildcard is a literal name.
    pub fn acls_of(&self, kind: ResourceType, pattern: PatternType, name: &str) -> &[AclBinding] {
        self.acls[kind as usize][pattern as usize].get(name).map_or(&[], |acls| acls)
    }

    /// The ACLs of each prefixed pattern that matches `name`, longest prefix first. Each step is one search of the map,
    /// and shortens the name.
    pub fn acls_of_prefixes<'a>(
        &'a self,
        kind: ResourceType,
        name: &str,
    ) -> impl Iterator<Item = &'a [AclBinding]> {
        let prefixes = &self.acls[kind as usize][PatternType::Prefixed as usize];
        let mut rest = Some(name);
        std::iter::from_fn(move || {
            loop {
                let name = rest?;
                // A prefix of the name sorts before it, and is a prefix of everything in between.
                let (found, acls) = prefixes.get_prev(name)?;
                if name.starts_with(&**found) {
                    rest = found.char_indices().next_back().map(|(last, _)| &name[..last]);
                    return Some(acls.as_slice());
                }
                let common = name.chars().zip(found.chars()).take_while(|(a, b)| a == b);
                rest = Some(&name[..common.map(|(a, _)| a.len_utf8()).sum()]);
            }
        })
    }

    /// The ACLs that name exactly this principal, for one kind of resources.
    pub fn acls_of_principal<'a>(
        &'a self,
        principal: &'a Principal,
        kind: ResourceType,
    ) -> impl Iterator<Item = &'a AclBinding> {
        let lowest = AclBinding {
            resource: AclResource { kind, pattern: PatternType::ALL[0], name: Arc::default() },
            principal: principal.clone(),
            host: Arc::default(),
            operation: AclOperation::ALL[0],
            permission: AclPermission::ALL[0],
        };
        let from = (Bound::Included((principal.clone(), lowest)), Bound::Unbounded);
        let acls =
            self.acls_by_principal.range::<_, (Principal, AclBinding)>(from).map(|(_, acl)| acl);
        acls.take_while(move |acl| acl.resource.kind == kind && acl.principal == *principal)
    }

    /// All ACLs, sorted.
    pub fn acls(&self) -> impl Iterator<Item = &AclBinding> {
        self.acls.iter().flatten().flat_map(|by_name| by_name.values()).flat_map(|acls| acls.iter())
    }

    /// The number of ACLs.
    pub fn acl_count(&self) -> usize {
        self.acls_by_principal.len()
    }

    /// The quotas of exactly this entity.
    pub fn quotas_of(&self, entity: &QuotaEntity) -> Quotas {
        self.quotas.get(entity).copied().unwrap_or_default()
    }

    /// All entities with a quota, sorted.
    pub fn quotas(&self) -> impl Iterator<Item = (&QuotaEntity, &Quotas)> {
        self.quotas.iter()
    }

    /// Whether any quota is set.
    pub fn has_quotas(&self) -> bool {
        !self.quotas.is_empty()
    }

    /// The delegation token with this id. It may have expired: the state removes it a little later.
    pub fn token(&self, id: &str) -> Option<&Arc<DelegationToken>> {
        self.tokens.get(id)
    }

    /// All delegation tokens, by id.
    pub fn tokens(&self) -> impl Iterator<Item = &Arc<DelegationToken>> {
        self.tokens.values()
    }

    /// The changes that remove some delegation tokens.
    pub fn token_removals(
        &self,
        is_ended: impl Fn(&DelegationToken) -> bool,
    ) -> Vec<SecurityChange> {
        let ended = self.tokens().filter(|token| is_ended(token));
        ended
            .map(|token| SecurityChange::Remove(SecurityKey::Token(Arc::clone(&token.id))))
            .collect()
    }

    /// The time of a user's last revocation.
    pub fn revoked(&self, principal: &Principal) -> Option<TimestampMs> {
        self.revocations.get(principal).copied()
    }

    /// All revoked users, each with the time of its last revocation.
    pub fn revocations(&self) -> impl Iterator<Item = (&Principal, &TimestampMs)> {
        self.revocations.iter()
    }

    /// The configs of a group, from feature level 15 on.
    pub fn group_configs(&self, group: &GroupId) -> Option<&Arc<GroupConfigEntry>> {
        self.groups.get(group)
    }

    /// The groups with such configs, sorted.
    pub fn configured_groups(&self) -> impl Iterator<Item = &GroupId> {
        self.groups.keys()
    }

    /// Those of them with a dead-letter topic.
    pub fn letter_groups(&self) -> impl Iterator<Item = &GroupId> {
        self.letter_groups.iter()
    }

    /// Whether a new token, or the new configs of a group, fit into their holder's share of the table.
    pub fn is_within_share(&self, entry: &SecurityEntry) -> bool {
        match entry {
            SecurityEntry::Token(_) => self.token_shares.has_room(None, entry),
            SecurityEntry::GroupConfigs(after) => {
                let before =
                    self.groups.get(&after.group).cloned().map(SecurityEntry::GroupConfigs);
                self.group_shares.has_room(before.as_ref(), entry)
            }
            _ => true,
        }
    }

    /// The revisions of its tables.
    pub fn revisions(&self) -> SecurityRevisions {
        self.revisions
    }

    /// Applies a change that the state has made.
    pub fn apply(&mut self, change: &SecurityChange) {
        match change.clone() {
            SecurityChange::Put(entry) => self.put(entry),
            SecurityChange::Remove(key) => self.remove(key),
            SecurityChange::ConfigureGroup(edit) => {
                let entry = edit.applied_to(self.group_configs(&edit.group).map(Arc::as_ref));
                self.set_group(edit.group.clone(), entry.map(Arc::new));
            }
            // The state reports its effects as puts and removals.
            SecurityChange::ChangeNamespace(_) => {}
            SecurityChange::RenewToken { id, expires } => {
                if let Some(token) = self.token(&id) {
                    self.put(SecurityEntry::Token(token.renewed(expires).into()));
                }
            }
        }
    }

    /// Raises its revisions above those of the snapshot that it replaces.
    pub(super) fn succeed(&mut self, earlier: &Self) {
        self.users.succeed(&earlier.users);
        let SecurityRevisions { credentials, acls, quotas, tokens, namespaces, aliases } =
            earlier.revisions;
        self.revisions = SecurityRevisions {
            credentials: credentials + 1,
            acls: acls + 1,
            quotas: quotas + 1,
            tokens: tokens + 1,
            namespaces: namespaces + 1,
            aliases: aliases + 1,
        };
    }

    fn put(&mut self, entry: SecurityEntry) {
        match entry {
            SecurityEntry::Credential { user, mechanism, credential } => {
                self.set_credential(user, mechanism, Some(credential));
            }
            SecurityEntry::Acl(acl) => self.add_acl(acl),
            SecurityEntry::Quota { entity, kind, value } => {
                self.set_quota(entity, kind, Some(value))
            }
            SecurityEntry::Token(token) => self.set_token(Arc::clone(&token.id), Some(token)),
            SecurityEntry::Revocation { principal, at } => {
                _ = self.revocations.insert(principal, at)
            }
            SecurityEntry::GroupConfigs(entry) => self.set_group(entry.group.clone(), Some(entry)),
            SecurityEntry::Namespace(entry) => {
                self.revisions.namespaces += 1;
                self.namespaces.insert(entry.name.clone(), entry);
            }
            SecurityEntry::Alias(alias) => {
                self.revisions.aliases += 1;
                self.aliases.insert(alias);
            }
            SecurityEntry::EscapedNames => self.has_escaped_names = true,
        }
    }

    fn remove(&mut self, key: SecurityKey) {
        match key {
            SecurityKey::Credential { user, mechanism } => {
                self.set_credential(user, mechanism, None)
            }
            SecurityKey::Acl(acl) => self.remove_acl(acl),
            SecurityKey::Quota { entity, kind } => self.set_quota(entity, kind, None),
            SecurityKey::Token(id) => self.set_token(id, None),
            SecurityKey::Revocation(principal) => _ = self.revocations.remove(&principal),
            SecurityKey::GroupConfigs(group) => self.set_group(group, None),
            SecurityKey::Namespace(name) => {
                self.revisions.namespaces += 1;
                self.namespaces.remove(&name);
            }
            SecurityKey::Alias(name) => {
                self.revisions.aliases += 1;
                self.aliases.remove(&name);
            }
            SecurityKey::EscapedNames => self.has_escaped_names = false,
        }
    }

    fn set_credential(
        &mut self,
        user: Arc<str>,
        mechanism: ScramMechanism,
        credential: Option<Arc<ScramCredential>>,
    ) {
        self.revisions.credentials += 1;
        self.users.set(user, mechanism, credential);
    }

    fn set_token(&mut self, id: Arc<str>, token: Option<Arc<DelegationToken>>) {
        self.revisions.tokens += 1;
        let before = match token.clone() {
            Some(token) => self.tokens.insert(id, token),
            None => self.tokens.remove(&id),
        };
        let [before, after] = [before, token].map(|token| token.map(SecurityEntry::Token));
        self.token_shares.replace(before.as_ref(), after.as_ref());
    }

    fn set_group(&mut self, group: GroupId, entry: Option<Arc<GroupConfigEntry>>) {
        let configs = ShareConfigs::default().with_entry(entry.as_deref());
        match configs.text(ShareConfigs::LETTER_TOPIC) {
            Some(_) => self.letter_groups.insert(group.clone()),
            None => self.letter_groups.remove(&group),
        };
        let before = match entry.clone() {
            Some(entry) => self.groups.insert(group, entry),
            None => self.groups.remove(&group),
        };
        let [before, after] = [before, entry].map(|entry| entry.map(SecurityEntry::GroupConfigs));
        self.group_shares.replace(before.as_ref(), after.as_ref());
    }

    fn set_quota(&mut self, entity: QuotaEntity, kind: QuotaKind, value: Option<f64>) {
        self.revisions.quotas += 1;
        let mut quotas = self.quotas_of(&entity);
        quotas.0[kind as usize] = value;
        if quotas.iter().next().is_some() {
            self.quotas.insert(entity, quotas);
        } else {
            self.quotas.remove(&entity);
        }
    }

    fn add_acl(&mut self, acl: AclBinding) {
        self.revisions.acls += 1;
        self.acls_by_principal.insert((acl.principal.clone(), acl.clone()));
        let by_name = &mut self.acls[acl.resource.kind as usize][acl.resource.pattern as usize];
        match by_name.get_mut(&acl.resource.name) {
            Some(acls) => {
                if let Err(at) = acls.binary_search(&acl) {
                    Arc::make_mut(acls).insert(at, acl);
                }
            }
            None => drop(by_name.insert(Arc::clone(&acl.resource.name), Arc::new(vec![acl]))),
        }
    }

    fn remove_acl(&mut self, acl: AclBinding) {
        self.revisions.acls += 1;
        let by_name = &mut self.acls[acl.resource.kind as usize][acl.resource.pattern as usize];
        let Some(acls) = by_name.get_mut(&acl.resource.name) else { return };
        let Ok(at) = acls.binary_search(&acl) else { return };
        if acls.len() == 1 {
            by_name.remove(&acl.resource.name);
        } else {
            Arc::make_mut(acls).remove(at);
        }
        self.acls_by_principal.remove(&(acl.principal.clone(), acl));
    }
}

impl Extend<SecurityEntry> for SecuritySnapshot {
    fn extend<I: IntoIterator<Item = SecurityEntry>>(&mut self, entries: I) {
        entries.into_iter().for_each(|entry| self.put(entry));
    }
}

impl FromIterator<SecurityEntry> for SecuritySnapshot {
    fn from_iter<I: IntoIterator<Item = SecurityEntry>>(entries: I) -> Self {
        let mut snapshot = Self::default();
        snapshot.extend(entries);
        snapshot
    }
}

/// Compares the entries, and not the revisions.
impl PartialEq for SecuritySnapshot {
    fn eq(&self, other: &Self) -> bool {
        self.users.all().eq(other.users.all())
            && self.acls().eq(other.acls())
            && self.quotas().eq(other.quotas())
            && self.tokens().eq(other.tokens())
            && self.revocations.iter().eq(&other.revocations)
            && self.groups.iter().eq(&other.groups)
            && self.namespaces == other.namespaces
            && self.aliases == other.aliases
    }
}

impl fmt::Debug for SecuritySnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecuritySnapshot")
            .field("users", &self.users().count())
            .field("acls", &self.acl_count())
            .field("quota_entities", &self.quotas.len())
            .field("tokens", &self.tokens.len())
            .finish_non_exhaustive()
    }
}

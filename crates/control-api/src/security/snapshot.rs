//! The security tables at one moment, indexed for the questions of requests.

use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, PatternType, Principal, ResourceType,
    ScramMechanism,
};

use super::{
    DelegationToken, QuotaEntity, QuotaKind, ScramCredential, SecurityChange, SecurityEntry,
    SecurityKey,
};

/// The credentials of a user, by mechanism. At least one is there.
type UserCredentials = [Option<Arc<ScramCredential>>; ScramMechanism::ALL.len()];

/// The sorted ACLs of each name. No list is empty.
type AclsByName = OrdMap<Arc<str>, Arc<Vec<AclBinding>>>;

/// All users, ACLs, quotas and delegation tokens.
///
/// Clones share their maps. A change copies one path of each map, and the ACLs of the resource that it is about.
#[derive(Clone, Default)]
pub struct SecuritySnapshot {
    credentials: OrdMap<Arc<str>, UserCredentials>,
    acls: [[AclsByName; PatternType::ALL.len()]; ResourceType::ALL.len()],
    acls_by_principal: OrdSet<(Principal, AclBinding)>,
    quotas: OrdMap<QuotaEntity, Quotas>,
    tokens: OrdMap<Arc<str>, Arc<DelegationToken>>,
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
        self.credentials.get(user)?[mechanism as usize].as_ref()
    }

    /// The credentials of a user.
    pub fn credentials_of<'a>(
        &'a self,
        user: &str,
    ) -> impl Iterator<Item = (ScramMechanism, &'a Arc<ScramCredential>)> + use<'a> {
        let all = ScramMechanism::ALL.iter().zip(self.credentials.get(user).into_iter().flatten());
        all.filter_map(|(mechanism, credential)| Some((*mechanism, credential.as_ref()?)))
    }

    /// The users with a credential, sorted.
    pub fn users(&self) -> impl Iterator<Item = &Arc<str>> {
        self.credentials.keys()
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
        name: &'a str,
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

    /// The revisions of its tables.
    pub fn revisions(&self) -> SecurityRevisions {
        self.revisions
    }

    /// Applies a change that the state has made.
    pub fn apply(&mut self, change: &SecurityChange) {
        match change.clone() {
            SecurityChange::Put(entry) => self.put(entry),
            SecurityChange::Remove(key) => self.remove(key),
            SecurityChange::RenewToken { id, expires } => {
                if let Some(token) = self.token(&id) {
                    self.put(SecurityEntry::Token(token.renewed(expires).into()));
                }
            }
        }
    }

    /// Raises its revisions above those of the snapshot that it replaces.
    pub(super) fn succeed(&mut self, earlier: &Self) {
        let SecurityRevisions { credentials, acls, quotas, tokens } = earlier.revisions;
        self.revisions = SecurityRevisions {
            credentials: credentials + 1,
            acls: acls + 1,
            quotas: quotas + 1,
            tokens: tokens + 1,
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
            SecurityEntry::Token(token) => {
                self.revisions.tokens += 1;
                self.tokens.insert(Arc::clone(&token.id), token);
            }
        }
    }

    fn remove(&mut self, key: SecurityKey) {
        match key {
            SecurityKey::Credential { user, mechanism } => {
                self.set_credential(user, mechanism, None)
            }
            SecurityKey::Acl(acl) => self.remove_acl(acl),
            SecurityKey::Quota { entity, kind } => self.set_quota(entity, kind, None),
            SecurityKey::Token(id) => {
                self.revisions.tokens += 1;
                self.tokens.remove(&id);
            }
        }
    }

    fn set_credential(
        &mut self,
        user: Arc<str>,
        mechanism: ScramMechanism,
        credential: Option<Arc<ScramCredential>>,
    ) {
        self.revisions.credentials += 1;
        let mut of_user = self.credentials.get(&user).cloned().unwrap_or_default();
        of_user[mechanism as usize] = credential;
        if of_user.iter().any(Option::is_some) {
            self.credentials.insert(user, of_user);
        } else {
            self.credentials.remove(&user);
        }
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
        self.credentials.iter().eq(&other.credentials)
            && self.acls().eq(other.acls())
            && self.quotas().eq(other.quotas())
            && self.tokens().eq(other.tokens())
    }
}

impl fmt::Debug for SecuritySnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecuritySnapshot")
            .field("users", &self.credentials.len())
            .field("acls", &self.acl_count())
            .field("quota_entities", &self.quotas.len())
            .field("tokens", &self.tokens.len())
            .finish_non_exhaustive()
    }
}

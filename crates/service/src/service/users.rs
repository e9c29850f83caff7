//! The SCRAM credentials of users (KIP-554).

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_control_api::JobSummary;
use ottla_control_api::names::NameScope;
use ottla_control_api::security::{
    DelegationToken, ScramCredential, SecurityChange, SecurityEntry, SecurityKey, SecurityRefusal,
    SecuritySnapshot, WorkOwner,
};
use ottla_env::compiled_once;
use ottla_model::{AclOperation, NamespaceName, Principal, ResourceType, ScramMechanism};

use super::namespaces::RESERVED_NAME;
use super::owners::work_owners;
use super::{Caller, Service, ServiceError, ServiceErrorKind as Kind};

/// The change of one credential.
pub struct CredentialChange {
    /// Its user.
    pub user: Arc<str>,
    /// Its mechanism.
    pub mechanism: ScramMechanism,
    /// `None` deletes it.
    pub credential: Option<ScramCredential>,
}

impl Service {
    /// Tables with the users of the caller's namespace, including every acknowledged change.
    pub async fn describe_users(
        &self,
        caller: &Caller,
    ) -> Result<Arc<SecuritySnapshot>, ServiceError> {
        let access = self.access(caller);
        access.namespace(AclOperation::Describe).map_err(ServiceError::explained)?;
        Ok(self.security().store.current().await?.users_and_quotas_in(&access.scope()))
    }

    /// Stores and deletes credentials. A change that the caller has found invalid keeps its error.
    ///
    /// The delegation tokens of a user end before its credential is replaced or deleted, so a repeated request misses none.
    #[compiled_once]
    pub async fn alter_users(
        &self,
        caller: &Caller,
        changes: Vec<Result<CredentialChange, ServiceError>>,
    ) -> Result<Vec<Result<(), ServiceError>>, ServiceError> {
        let (access, store) = (self.access(caller), &self.security().store);
        access.namespace(AclOperation::Alter).map_err(ServiceError::explained)?;
        let tables = store.current().await?;
        let (mut results, mut accepted, mut audits) = (Vec::new(), Vec::new(), Vec::new());
        let mut replaced = BTreeSet::new();
        for change in changes {
            let change = change.and_then(|change| self.spares_bootstrap_user(change));
            let change = change.and_then(|change| with_stored_name(&access.scope(), change));
            let change = change.and_then(|change| self.has_free_login(caller, &tables, change));
            let change = change.and_then(|change| deletes_nothing_missing(&tables, change));
            results.push(change.map(|CredentialChange { user, mechanism, credential }| {
                if tables
                    .credential(&user, mechanism)
                    .is_some_and(|old| Some(&**old) != credential.as_ref())
                {
                    replaced.insert(Principal::user(&user));
                }
                let audit = access.of_stored().audit(
                    "AlterUserScramCredentials",
                    ResourceType::User,
                    &user,
                );
                let action = if credential.is_some() { "set" } else { "delete" };
                audits.push(audit.with("mechanism", mechanism).with("credential", action));
                accepted.push(match credential.map(Arc::new) {
                    Some(credential) => SecurityChange::Put(SecurityEntry::Credential {
                        user,
                        mechanism,
                        credential,
                    }),
                    None => SecurityChange::Remove(SecurityKey::Credential { user, mechanism }),
                });
            }));
        }
        let is_ended = |token: &DelegationToken| {
            replaced.contains(&token.owner) || replaced.contains(&token.requester)
        };
        let jobs = self.stored_jobs().await?;
        let of_topics = self.owners_of_topics(caller);
        let namesakes = namesakes_of_owners(&tables, &jobs, &of_topics, &accepted);
        accepted.extend(self.revocations(&tables, &Vec::from_iter(&namesakes)));
        self.remove_tokens(caller, is_ended).await?;
        let outcomes =
            self.change_security(access.caller(), accepted).await.into_iter().zip(audits);
        let places = results.iter_mut().filter(|result| result.is_ok());
        for (result, (outcome, audit)) in places.zip(outcomes) {
            audit.finish(&outcome);
            *result = outcome.map(drop).map_err(ServiceError::from);
        }
        self.remove_tokens(caller, is_ended).await?;
        self.confirm_deletions(results.iter_mut().collect(), None).await;
        Ok(results)
    }

    /// Whether this is the name of the bootstrap user.
    pub(super) fn is_bootstrap_user(&self, name: &str) -> bool {
        self.security().authenticator.as_ref().is_some_and(|logins| logins.is_bootstrap_user(name))
    }

    /// Refuses a new user whose login is taken. Only an operator learns by whom.
    ///
    /// A super user may get its credential later, so no namespace can have its name.
    fn has_free_login(
        &self,
        caller: &Caller,
        tables: &SecuritySnapshot,
        change: CredentialChange,
    ) -> Result<CredentialChange, ServiceError> {
        let exists = |user: &str| tables.credentials_of(user).next().is_some();
        if change.credential.is_none() || exists(&change.user) {
            return Ok(change);
        }
        let (namespace, login) = NamespaceName::split(&change.user);
        let authorizer = self.security().authorizer.as_ref();
        let is_super_user =
            authorizer.is_some_and(|authorizer| authorizer.is_super_user(&Principal::user(login)));
        let holder = if !namespace.is_default() && (is_super_user || exists(login)) {
            NamespaceName::default_namespace()
        } else if let Some(user) = tables.user_of_login(login) {
            NamespaceName::of_stored(user)
        } else {
            return Ok(change);
        };
        let is_operator = caller.principal.is_in_default() || caller.principal.is_visitor();
        let message = match is_operator {
            true => format!("the name is not available: a user of namespace {holder} has it"),
            false => SecurityRefusal::NameTaken.to_string(),
        };
        Err(ServiceError::new(Kind::PolicyViolation, message))
    }

    /// A stored credential of the bootstrap user would never log in.
    fn spares_bootstrap_user(
        &self,
        change: CredentialChange,
    ) -> Result<CredentialChange, ServiceError> {
        if change.credential.is_some() && self.is_bootstrap_user(&change.user) {
            let message = "This is the bootstrap user; its password is security.bootstrap_password";
            return Err(ServiceError::fixed(Kind::UnacceptableCredential, message));
        }
        Ok(change)
    }
}

/// The new users that have the name of a deleted owner of background work. A revocation keeps that work from them.
fn namesakes_of_owners(
    tables: &SecuritySnapshot,
    jobs: &[JobSummary],
    of_topics: &[WorkOwner],
    changes: &[SecurityChange],
) -> BTreeSet<Principal> {
    let stored = changes.iter().filter_map(|change| match change {
        SecurityChange::Put(SecurityEntry::Credential { user, .. }) => Some(&**user),
        _ => None,
    });
    let new: BTreeSet<&str> =
        stored.filter(|user| tables.credentials_of(user).next().is_none()).collect();
    let owners = work_owners(tables).chain(of_topics).filter(|owner| owner.is_stored_user);
    let of_jobs = jobs.iter().filter_map(|job| job.stored_user.as_ref());
    owners
        .map(|owner| &owner.principal)
        .chain(of_jobs)
        .map(Principal::at_home)
        .filter(|user| new.contains(user.name()))
        .collect()
}

fn with_stored_name(
    scope: &NameScope,
    change: CredentialChange,
) -> Result<CredentialChange, ServiceError> {
    if NamespaceName::is_reserved(&change.user) && !scope.allows_reserved() {
        return Err(ServiceError::fixed(Kind::UnacceptableCredential, RESERVED_NAME));
    }
    Ok(CredentialChange { user: scope.stored(ResourceType::User, &change.user).into(), ..change })
}

fn deletes_nothing_missing(
    tables: &SecuritySnapshot,
    change: CredentialChange,
) -> Result<CredentialChange, ServiceError> {
    if change.credential.is_none() && tables.credential(&change.user, change.mechanism).is_none() {
        let message = "Attempt to delete a user credential that does not exist";
        return Err(ServiceError::fixed(Kind::ResourceNotFound, message));
    }
    Ok(change)
}

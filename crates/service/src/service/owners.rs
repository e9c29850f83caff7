//! The users for whom the broker works in the background.
//!
//! Such work is stored with a [`WorkOwner`]. Each step runs as that user, so its ACLs and quotas of that moment apply.
//! The work ends when the user is deleted or revoked. A new password does not end it: no login holds it.

use std::net::SocketAddr;

use ottla_control_api::security::{SecuritySnapshot, WorkOwner};
use ottla_model::NamespaceName;
use ottla_sasl::LoginSource;

use super::{Caller, Service, ServiceError, ServiceErrorKind as Kind};

/// The owner of each piece of stored work.
pub(super) fn work_owners(tables: &SecuritySnapshot) -> impl Iterator<Item = &WorkOwner> {
    tables.letter_groups().filter_map(|id| tables.group_configs(id)?.letter_owner.as_ref())
}

/// The address from which an owner has ordered its work.
///
/// # Errors
/// When the owner is deleted or revoked.
pub(super) fn owner_address(
    tables: &SecuritySnapshot,
    owner: &WorkOwner,
) -> Result<SocketAddr, ServiceError> {
    let principal = &owner.principal.at_home();
    let ended = |state: &str| {
        let shown = owner.principal.local();
        let message =
            format!("its owner {shown} is {state}; configure it again to become the owner");
        ServiceError::new(Kind::ClusterDenied, message)
    };
    if owner.is_stored_user && tables.credentials_of(principal.name()).next().is_none() {
        return Err(ended("deleted"));
    }
    if tables.revoked(principal) > owner.revoked {
        return Err(ended("revoked, or was deleted"));
    }
    let host = owner.host.parse().map_err(|_| ended("without an address"))?;
    Ok(SocketAddr::new(host, 0))
}

impl Service {
    /// The caller as the owner of work that it orders now.
    pub fn work_owner(&self, caller: &Caller) -> WorkOwner {
        let tables = self.security.store.snapshot();
        let user = caller.principal.at_home();
        let name = user.name();
        let is_stored_user = match caller.login.as_ref().map(|login| &login.source) {
            Some(LoginSource::User { .. }) => true,
            Some(LoginSource::DelegationToken { .. }) => {
                tables.as_ref().is_some_and(|tables| tables.credentials_of(name).next().is_some())
            }
            _ => false,
        };
        // That of the login: a revocation during this request ends the work, too.
        let revoked = match &caller.login {
            Some(login) => login.revoked,
            None => tables.and_then(|tables| tables.revoked(&user)),
        };
        WorkOwner {
            principal: caller.principal.clone(),
            groups: caller.groups.clone(),
            host: caller.address.ip().to_string().into(),
            is_stored_user,
            revoked,
        }
    }

    /// The caller of the next step of an owner's work. `task` is its client id.
    ///
    /// # Errors
    /// When the owner or its namespace is deleted, or the owner is revoked.
    pub fn caller_for(&self, owner: &WorkOwner, task: &str) -> Result<Caller, ServiceError> {
        let tables = self.security.store.snapshot().ok_or(Kind::TimedOut)?;
        let address = owner_address(&tables, owner)?;
        let caller = self.local_caller(owner.principal.at_home(), address, task);
        let mut caller = Caller { groups: owner.groups.clone(), ..caller };
        match owner.principal.is_visitor() {
            true => self
                .enter_namespace(&caller, NamespaceName::of_principal(&owner.principal).as_str()),
            false => self.bind_to_namespace(&mut caller).map(|()| caller),
        }
    }
}

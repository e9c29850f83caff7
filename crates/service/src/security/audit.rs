//! A caller as the authorizer and the audit log see it.

use ottla_authorizer::{AuditEntry, Requester};

use super::BrokerSecurity;
use crate::caller::Caller;

impl Caller {
    /// The client of a decision or an audit line.
    pub fn requester(&self) -> Requester<'_> {
        Requester {
            principal: &self.principal,
            groups: &self.groups,
            host: self.address.ip(),
            client_id: &self.client_id,
            listener: &self.listener,
            request: self.api,
        }
    }
}

impl BrokerSecurity {
    /// Whether the caller's changes are logged. An open broker has no audit log: it neither authorizes nor knows the
    /// caller.
    pub fn is_audited(&self, caller: &Caller) -> bool {
        self.authorizer.is_some() || !caller.principal.is_anonymous()
    }

    /// Begins the audit line of an administrative change.
    pub fn audit(&self, caller: &Caller, action: &str) -> AuditEntry {
        if !self.is_audited(caller) {
            return AuditEntry::disabled();
        }
        #[cfg(feature = "testing")]
        AUDITED.with_borrow_mut(|actions| actions.insert(action.to_owned()));
        AuditEntry::new(caller.requester(), action)
    }
}

#[cfg(feature = "testing")]
thread_local! {
    /// The actions that were audited on the thread of a test.
    pub static AUDITED: std::cell::RefCell<std::collections::BTreeSet<String>> = Default::default();
}

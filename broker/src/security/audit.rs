//! A caller as the authorizer and the audit log see it.

use ottla_authorizer::{AuditEntry, Requester};

use super::BrokerSecurity;
use crate::caller::Caller;

impl Caller {
    /// The client of a decision or an audit line.
    pub fn requester(&self) -> Requester<'_> {
        Requester {
            principal: &self.principal,
            host: self.address.ip(),
            client_id: &self.client_id,
            listener: &self.listener,
            request: self.api,
        }
    }
}

impl BrokerSecurity {
    /// Begins the audit line of an administrative change. An open broker has no audit log: it neither authorizes nor
    /// knows the caller.
    pub fn audit(&self, caller: &Caller, action: &str) -> AuditEntry {
        if self.authorizer.is_none() && caller.principal.is_anonymous() {
            return AuditEntry::disabled();
        }
        AuditEntry::new(caller.requester(), action)
    }
}

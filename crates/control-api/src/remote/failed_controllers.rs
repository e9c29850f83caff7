//! The error of a query that has found no leader.

use std::collections::BTreeMap;

use super::leader::ControllerRoute;
use crate::CallError;

/// The last failure of each controller that was asked, as a clause that names the controller.
#[derive(Debug, Default)]
pub(super) struct FailedControllers(BTreeMap<String, String>);

impl FailedControllers {
    pub fn add(&mut self, controller: &ControllerRoute, error: &CallError) {
        let name = match controller {
            ControllerRoute::Local => "this node".to_owned(),
            ControllerRoute::Remote(address) => address.to_string(),
        };
        let clause = match error {
            CallError::Unavailable(reason) | CallError::OutcomeUnknown(reason) => {
                // An error of the connection has the address, and one of the controller has not.
                match reason.split_once(&format!("{name}: ")) {
                    Some((_, cause)) => format!("{name} does not answer ({cause})"),
                    None => format!("{name} says: {reason}"),
                }
            }
            _ => format!("{name} is not the leader"),
        };
        self.0.insert(name, clause);
    }

    /// An error of the kind of the last one, which names all controllers.
    pub fn explain(self, last: &CallError) -> CallError {
        let clauses: Vec<String> = self.0.into_values().collect();
        let reason = format!("no leader answers: {}", clauses.join("; "));
        match last {
            CallError::OutcomeUnknown(_) => CallError::OutcomeUnknown(reason),
            _ => CallError::Unavailable(reason),
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::HostPort;
    use ottla_rpc::RpcError;

    use super::*;

    #[test]
    fn each_controller_is_named_with_its_last_failure() {
        let remote = |port| ControllerRoute::Remote(HostPort::new("c", port));
        let follower = CallError::NotLeader { leader: None };
        let mut failed = FailedControllers::default();
        failed.add(&remote(1), &follower);
        failed.add(&remote(1), &RpcError::Unreachable("c:1: refused".to_owned()).into());
        failed.add(&remote(2), &follower);
        failed.add(&ControllerRoute::Local, &CallError::Unavailable("no majority".to_owned()));
        let reason = "no leader answers: c:1 does not answer (refused); c:2 is not the leader; \
                      this node says: no majority";
        assert_eq!(failed.explain(&follower), CallError::Unavailable(reason.to_owned()));
    }
}

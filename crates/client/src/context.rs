//! All that the connections of one client share. A process can have several, for different clusters or users.

use std::sync::{Arc, OnceLock};

use ottla_model::SaslMechanism;

use crate::credentials::ConnectionSecurity;
use crate::deadline::Deadline;

/// The credentials, the time limit and the notes of a client.
pub struct ClientContext {
    /// The way in which it connects.
    pub security: ConnectionSecurity,
    /// Bounds its requests.
    pub deadline: Deadline,
    /// Takes a line for people about something that is no failure, such as a retry.
    pub note: fn(&str),
    /// The mechanism of the first login, which later connections try first.
    pub(crate) accepted: OnceLock<SaslMechanism>,
}

impl ClientContext {
    /// A context that connections can share.
    pub fn new(security: ConnectionSecurity, deadline: Deadline, note: fn(&str)) -> Arc<Self> {
        Arc::new(Self { security, deadline, note, accepted: OnceLock::new() })
    }
}

/// Shows no credential.
impl std::fmt::Debug for ClientContext {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClientContext").field("deadline", &self.deadline).finish_non_exhaustive()
    }
}

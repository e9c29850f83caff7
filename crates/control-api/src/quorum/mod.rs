//! Questions and orders about the members of the control plane, for callers that do not know Raft.

mod ask_leader;
pub mod envelope;
pub mod messages;

use std::time::Duration;

pub use ask_leader::ask_leader;
pub use messages::{QuorumReply, QuorumRequest};

/// How long a question or an order about members may take: a change needs two entries.
pub const QUORUM_DEADLINE: Duration = Duration::from_secs(10);

/// How often a caller is sent on to another leader before it gives up.
pub const QUORUM_REDIRECTS_MAX: usize = 5;

/// A member that has not answered a heartbeat for this long does not count as alive.
pub const MEMBER_SILENT: Duration = Duration::from_secs(2);

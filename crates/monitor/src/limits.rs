//! The bounds of reports and observations.

use std::time::Duration;

/// The time for the leader's answers to one request. An election is over by then.
pub const LEADER_ANSWER_TIME_MAX: Duration = Duration::from_secs(5);

/// The time for a node's report about itself, with its probe of the store.
pub const NODE_REPORT_TIME_MAX: Duration = Duration::from_secs(3);

/// The time for a controller to say who it is, after a call has found no leader.
pub const ROLL_CALL_TIME_MAX: Duration = Duration::from_secs(2);

/// Entries that a voter may lack while it keeps up: those in flight under load.
pub const MISSING_ENTRIES_MAX: u64 = 10_000;

//! The bounds of the security store.

use std::time::Duration;

/// The changes in one command: 4 MB with the longest texts, and a few milliseconds to apply.
pub const CHANGES_PER_COMMAND_MAX: usize = 1_000;

/// No attempt of a command begins after this time. An election is over by then.
pub const COMMAND_RETRIES_MAX: Duration = Duration::from_secs(10);

/// The time that a node's snapshot has to show a log entry. A watch that is behind is left within two seconds.
pub const CATCH_UP_MAX: Duration = Duration::from_secs(5);

/// The pause between two reads of credentials and quotas below feature level 10.
pub const CONFIGS_POLL: Duration = Duration::from_secs(2);

//! The bounds of an operator's commands.

use std::time::Duration;

/// The time for which a call is repeated while no leader answers. Several elections fit into it.
pub const LEADER_WITHIN: Duration = Duration::from_secs(15);

/// The time for the proof of a store that a command names and does not use. Without a leader it adds to the wait above.
pub const UNUSED_STORE_PROOF_WITHIN: Duration = Duration::from_secs(3);

/// The time that a command waits for another one on the same data directory, and for a node that holds the directory
/// but does not answer: it is starting, or was just killed.
pub const DIRECTORY_WITHIN: Duration = Duration::from_secs(5);

/// The pause between two looks at such a directory.
pub const DIRECTORY_PAUSE: Duration = Duration::from_millis(20);

/// The time for a port to answer in the expected protocol, before it is asked in the others.
pub const PROBE_OF_EXPECTED_WITHIN: Duration = Duration::from_secs(1);

/// The time for a port to answer in any protocol. A silent one delays its error by this much.
pub const PROBE_WITHIN: Duration = Duration::from_secs(3);

/// The part of an answer that a probe reads. A node's metrics name Ottla in their first lines.
pub const PROBE_ANSWER_BYTES_MAX: u64 = 64 << 10;

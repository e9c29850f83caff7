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

/// The longest file of `ottla apply`: a hundred thousand topics with some configs each.
pub const APPLY_FILE_BYTES_MAX: u64 = 32 << 20;

/// The files and folders below a directory of `ottla apply`: one file for each of as many topics, and as many others.
pub const APPLY_ENTRIES_MAX: usize = 200_000;

/// The bytes of all its files. Their content stays in memory.
pub const APPLY_BYTES_MAX: u64 = 8 * APPLY_FILE_BYTES_MAX;

/// The topics of one request for the configs that mark a mirror.
pub const MIRROR_CONFIG_TOPICS_MAX: usize = 1_000;

/// The names that an item of the upgrade checklist shows. It counts the others.
pub const CHECKLIST_NAMES_MAX: usize = 5;

//! The migration of a data directory from format 1, which Ottla 0.1.0 wrote.
//!
//! Objects, marker and heights have not changed since that release. Only the controller's files
//! have, so [`Migration::run`] reads the bucket and never writes to it.
//!
//! # Order
//!
//! 1. `recover` builds the state that 0.1.0 would start with. The same commands lead to another
//!    state in later versions, so `state` has the rules of that release, and they never change.
//! 2. `bucket` checks that the store is the cluster's own, and that state and store are of one age.
//! 3. `convert` makes a state of today's records.
//! 4. `directory` writes the new files beside the old ones, reads them back, and switches.
//!
//! # Crash
//!
//! The old files stay untouched until the new ones are verified, and 0.1.0 still starts on them.
//! From then on the identity file keeps every version away, and the next run completes the switch.
//!
//! # Memory
//!
//! At most two copies of the state, and one log segment or snapshot file. No record is read.
//!
//! # Decided against
//!
//! Translating old commands into new ones: an old command that today's rules refuse, or accept,
//! would move every later offset.

mod bucket;
mod checkpoint;
mod command;
mod commit;
mod convert;
mod directory;
mod error;
mod identity;
mod limits;
mod log;
mod migration;
mod record;
mod recover;
mod snapshot;
mod state;
#[cfg(test)]
mod tests;

pub use error::MigrationError;
pub use migration::Migration;

/// Every reader of stored bytes, as a function of these bytes alone: for fuzzing.
pub mod readers {
    pub use crate::checkpoint::check_head;
    pub use crate::command::check_command;
    pub use crate::identity::check_identity;
    pub use crate::log::check_segment;
    pub use crate::record::check_records;
    pub use crate::snapshot::check_snapshot;
}

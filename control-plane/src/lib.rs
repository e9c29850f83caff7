//! The control plane: a replicated state machine, its files, and its service for brokers.
//!
//! | Module, from the inside out | Is |
//! | --- | --- |
//! | [`state`] | the state machine, which is the crate `ottla-state`: a pure function of its commands |
//! | [`raft_log`] | the log and vote on disk |
//! | [`snapshot`] | the state on disk, so that the log can be purged |
//! | [`archive`] | snapshots and log in the bucket, and the way back from there: the crate `ottla-archive` |
//! | [`raft`] | openraft over log, snapshots and state |
//! | [`watch`] | the changes of the state, for brokers that follow it |
//! | `flush_journal` | the batches that brokers have staged here, beside the log |
//! | [`checkpoint`] | a second copy of the state, which makes a restart fast |
//! | [`controller`] | a running controller, and the API for brokers in its process |
//!
//! The log alone keeps an acknowledged command, until a snapshot that was read back has it too. The
//! checkpoint never counts. Only the archive knows the object store, and nothing here the Kafka protocol.

pub mod checkpoint;
pub mod controller;
mod flush_journal;
pub mod limits;
pub mod raft;
pub mod raft_log;

pub mod watch;

pub use ottla_archive::{self as archive, snapshot};
pub use ottla_state as state;

//! The commit protocol under a seeded scheduler, from the producer's send to the sweep's delete.
//! Every part is a sequence of steps, and the scheduler draws the next step from a seed.
//!
//! # Real and simulated parts
//!
//! Real: accumulator, buffers, failed producers, layout, committer and tickets (through
//! [`StepWriter`](ottla_storage::write::step_writer::StepWriter)), the state machine, the sweep.
//! Simulated: producers, the network, the bucket, uploads, time. There is no runtime, no socket, no
//! thread. A schedule of some hundred steps takes a millisecond or two, and a seed gives the same
//! one on every machine.
//!
//! # Events
//!
//! Producers send up to five batches at a time, time out, change brokers and send again. Brokers
//! crash, are fenced while they write, and register again. Uploads fail, arrive late, are truncated
//! and accepted, or arrive without a response. Calls are lost, doubled, delayed and reordered, and
//! so are their replies. The topic is deleted and created again. The sweep runs all the while, on
//! listings that are stale and incomplete. Each seed draws how often this happens; a quarter of
//! them draw no faults. Then all faults end, and everything must come to rest.
//!
//! # Checks
//!
//! A [`checker`] runs after every step. It knows nothing of the protocol: it reads the extents and
//! the bucket, and compares them with the batches that producers sent and the outcomes they got.
//! The state machine's own invariants are evaluated after every command besides.
//!
//! A checker that cannot fail shows nothing. [`Defect`] lists ways to break the protocol, and tests
//! make sure that each is found.

pub mod batch;
mod broken_state_machine;
mod broker;
pub mod bucket;
pub mod checker;
mod control_plane;
mod defect;
mod faults;
mod network;
mod producer;
mod references;
mod schedule;
pub(crate) mod staged_bytes;
mod sweeping;
mod time;
mod topic;
mod trace;
mod world;

pub use defect::Defect;
pub use schedule::{Failure, Report, Scenario, run, trace};

//! The policy by which the partitions of a topic grow with its load.
//!
//! One broker runs the job, and only while a topic has opted in. It samples the ends of the topic's partitions at the
//! leader, so the write path does nothing for it. The state machine starts the topic's groups in the new partitions.
//!
//! # Order and crashes
//!
//! The job saves the cool-down before it adds partitions. That save is refused without the lease, and a crash after it
//! only delays the growth. The command names the new total, so a repetition adds nothing. A new worker has no samples,
//! and measures a whole window.
//!
//! | Module | Task |
//! | --- | --- |
//! | `job` | gives each topic its turn, and grows it |
//! | `load` | the samples of a topic, and the partitions that they ask for; without I/O |
//! | `cooldowns` | the checkpoint |
//! | `limits` | bounds |
//!
//! Storage classes are the other policy of topics. They are a kind of merge, which `ottla-state` plans.

mod cooldowns;
mod feature;
mod job;
mod limits;
mod load;

pub use feature::feature;
pub use job::GROWTH_JOB_KIND;

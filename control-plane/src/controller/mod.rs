//! A controller: a node of the control plane, and the control plane that it is for other parts of its process.
//!
//! The modules in reading order. Each uses those below it and none above:
//!
//! | Module | Is |
//! | --- | --- |
//! | `start` | start, stop, and the tasks of every controller |
//! | [`local`], `staged_reads`, `staging_calls` | the [`ControlPlane`](ottla_control_api::ControlPlane) in process |
//! | `leader` | the work of a leader's term |
//! | `ownership` | the proof that this history owns the bucket |
//! | [`proposer`] | the one way into the log |
//! | `parts`, `archive_control`, `bucket_control`, `staging_control` | the values that tasks share |
//! | [`replicated_clock`], `time_gaps` | the time that commands carry |
//! | [`data_dir`], [`options`], `error` | the files on disk; settings; the errors of a start |

mod archive_control;
mod bucket_control;
pub mod data_dir;
mod error;
mod held_commands;
mod leader;
pub mod local;
pub mod options;
mod ownership;
mod parts;
pub mod proposer;
pub mod replicated_clock;
mod staged_reads;
mod staging_calls;
mod staging_control;
mod start;
mod time_gaps;

#[cfg(test)]
mod tests;

pub use archive_control::ArchiveOptions;
pub use bucket_control::{BucketOptions, StoreClock};
pub use error::{ListedMember, StartCommandError, StartError};
pub use options::{CondemnedDelay, ControllerOptions, FirstTermOptions};
pub use ownership::own_history::{BucketMarks, Divergence, HistoryComparison, OwnHistory};
pub use ownership::store_proof::{StoreProofError, prove_store};
pub use start::archive_at_stop::IncompleteArchive;
pub use start::founding::cluster_of_controller;
pub use start::restored_files;
pub use start::stale_copy::{StaleCopyCheck, StaleCopyError};
pub use start::start_stop::{Controller, OpenedController};

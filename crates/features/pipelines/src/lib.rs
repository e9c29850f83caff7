//! Pipelines: stages of work on each record of a topic.
//!
//! A pipeline has one *engine*, a stored job at some broker. It reads the source and the results of workers, and
//! decides. One transaction then writes the tasks, the outputs and the changed instances, and commits with the engine's
//! positions. So each decision happens once, or leaves no committed trace. The controllers hold a few documents for a
//! pipeline, and nothing for an instance.
//!
//! # Writers
//!
//! The engine and administrators write under one transactional id, one at a time. A new writer fences the old one, and
//! each commit expects the version of the documents that its writer has seen. After any failure the engine drops its
//! memory, and loads the running instances again.
//!
//! # Modules
//!
//! In reading order:
//!
//! | Module | Task |
//! | --- | --- |
//! | `feature`, [`api`], `observer` | its parts of a node: the job, the routes, the findings and the series |
//! | `admin` | the operations of administrators |
//! | `engine` | the job: its start, its loop, and its view of the workers |
//! | `log` | reads and transactions, on the service of a broker |
//! | `judge` | all decisions, without I/O |
//! | `messages` | tasks and results |
//! | `stored` | documents, instances and payloads |
//! | `reports`, `definition` | the values of the public interface |
//! | `error`, `limits` | errors; bounds |

mod admin;
pub mod api;
#[cfg(feature = "cli")]
mod cli;
mod definition;
mod dependents;
mod engine;
mod error;
mod feature;
mod judge;
mod limits;
mod log;
mod messages;
mod observer;
mod reports;
mod stored;

pub use admin::Pipelines;
#[cfg(feature = "cli")]
pub use cli::CLI;
pub use definition::{
    PipelineDefinition, PipelineFormat, PipelineStart, StageDefinition, StageOutput,
};
pub use error::{PipelineError, PipelineErrorKind};
pub use feature::feature;
pub use ottla_format::owned::{PIPELINE_KIND, PipelineNames};
pub use reports::*;

//! Links: the topics of another cluster, mirrored here with their offsets.
//!
//! A link is a stored job. Its worker is a consumer of the source that writes merged objects, and appends them at the
//! source's offsets. The ends of the mirrored partitions are its only position, so a new worker needs no checkpoint.
//! The state machine refuses the appends of a stale worker, and those to a topic that is writable again.
//!
//! | Module | Task |
//! | --- | --- |
//! | `feature`, [`api`], `observer` | its parts of a node: the job, the routes, the findings and the series |
//! | `admin` | the operations of administrators: begin with [`Links`] |
//! | `worker` | the job: follows topics, copies records, and follows groups and the rest |
//! | `inventory` | the topics of both sides, and the action for each |
//! | `configs`, `groups`, `log_starts`, `records` | the configs, offsets and log starts to copy; the comparison of records |
//! | `extras` | the copy of ACLs, quotas and schemas |
//! | `points` | the aliases, positions and pipelines of an Ottla source |
//! | `source` | requests to the source, in the versions that it knows |
//! | `settings`, `sealing` | the definition of a link; the encryption of its credentials |
//! | `reports`, `error`, `limits` | results, errors and bounds |

mod admin;
pub mod api;
mod checkpoint;
#[cfg(feature = "cli")]
mod cli;
mod configs;
mod dependents;
mod error;
mod extras;
mod feature;
mod groups;
mod inventory;
mod limits;
mod log_starts;
mod observer;
mod points;
mod records;
pub mod reports;
mod sealing;
mod settings;
mod source;
mod worker;

pub use admin::Links;
#[cfg(feature = "cli")]
pub use cli::CLI;
pub use error::{LinkError, LinkErrorKind};
pub use feature::feature;
pub use sealing::LinkSecret;
pub use settings::{LinkDefinition, LinkSettings};

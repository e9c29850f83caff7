//! Ordered appends: a named source stores its position with its records. `docs/appends.md` is the manual.
//!
//! A source is a transactional id that owns one document. This crate has its rules for all front ends. Each of them
//! implements [`SourcePort`], and calls a [`SourceWriter`].
//!
//! # Contract
//!
//! * The records of an append and its last position are committed by one command, or not at all.
//! * A record whose position the source has is skipped. No other record is dropped without an error.
//! * After an opening, no earlier writer commits.
//! * A writer that sees the source lose a position, as in a restore, writes no more.
//!
//! # Modules
//!
//! | Module | Task |
//! | --- | --- |
//! | `feature`, [`api`] | the routes that list, describe and delete sources |
//! | `observer`, `step_losses` | the status of relays and step endpoints; the steps that cannot be replayed |
//! | `service_port` | the port of code in a broker's process |
//! | `writer` | epochs, transactions and recovery |
//! | `batches`, `pace`, `retries` | the batches of a transaction; its pauses for quotas; the pauses between attempts |
//! | `port` | the requests to a cluster |
//! | `request` | an append, and the choice of its new records |
//! | `document`, `position` | the stored state |
//! | `error`, [`limits`] | failures; bounds |
#![deny(missing_docs)]

pub mod api;
mod batches;
#[cfg(feature = "cli")]
mod cli;
mod document;
mod error;
mod feature;
pub mod limits;
mod observer;
mod pace;
mod port;
mod position;
mod request;
mod retries;
mod service_port;
mod step_losses;
mod writer;

#[cfg(feature = "cli")]
pub use cli::CLI;
pub use document::{SOURCE_KEY, SOURCE_KIND, SourceSummary, listed_summary, read_summary};
pub use error::{SourceCause, SourceError, SourceRefusal};
pub use feature::feature;
pub use port::{
    CommittedAppend, ID_LIMIT_ADVICE, PortFailure, PortReaction, PortResult, SourcePort,
    TransactionalBatch, WritableTopic,
};
pub use position::SourcePosition;
pub use request::{AppendCondition, AppendReceipt, OrderedAppend, PositionedRecord};
pub use service_port::ServiceSourcePort;
pub use writer::{SourceWriter, WriterSurroundings};

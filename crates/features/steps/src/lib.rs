//! Durable steps for stream engines. The crate `ottla` presents these items; `docs/steps.md` is the manual.
//!
//! An engine works in numbered steps, and after a crash sees each step again as it was. An endpoint keeps its steps in
//! the documents that the transactional id of its name owns, and every change of them names the version that it expects.
//! A random epoch in them fences the predecessor. No task runs in the background: the caller's futures do all the work.
//!
//! | Module | Task |
//! | --- | --- |
//! | [`blocking`] | the same interface without `async` |
//! | `factory`, `config` | opens, lists and deletes endpoints |
//! | `input` | records the order in which records were fed, and feeds them again |
//! | `output` | counts the records of each step in the transaction that stores them |
//! | `store` | the documents of one endpoint, and their errors |
//! | `documents`, `tally` | the stored bytes; counts and digests of records |
#![deny(missing_docs)]

pub mod blocking;
mod config;
mod documents;
mod factory;
mod input;
mod limits;
mod output;
mod store;
mod tally;
#[cfg(test)]
mod tests;

pub use config::{StepInputConfig, StepOutputConfig};
pub use factory::{StepEndpoint, StepFactory};
pub use input::{StepConsumer, StepEvent, StepInput, StepReader};
pub use output::{StepOutput, StepReceipt, StepWarning};

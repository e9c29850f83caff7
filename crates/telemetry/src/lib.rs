//! Metrics, logs and lasting faults of a process.
//!
//! Every metric is one entry in a file of [`metrics`], with its name, type, labels, buckets and
//! help text. The scrape, the reference page and the tests of names use that entry. Other crates
//! have typed handles and do not see the metrics library.
//!
//! This crate knows neither brokers nor stores nor the control plane.

mod faults;
pub mod limits;
pub mod logs;
pub mod metrics;
mod program;

pub use faults::{ActiveFault, FaultKind, Faults};
pub use metrics::{MetricInfo, Metrics};
pub use program::Program;

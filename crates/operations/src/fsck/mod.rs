//! The consistency check of a cluster's objects, and the repair of its findings.

mod check;
mod repair;
mod whole_objects;

pub use check::{CheckReport, Findings, LostRecords, check};
pub use repair::{Repaired, abort_old_uploads, repair};

//! The consistency check of a cluster's objects, and the repair of its findings.

mod check;
mod damaged_object;
mod repair;
mod salvage;
mod whole_objects;

pub use check::{CheckReport, Findings, LostRecords, check};
pub use repair::{Repaired, abort_old_uploads, repair};

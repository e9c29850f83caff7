//! The consistency check of a cluster's objects, and the repair of its findings.

mod check;
mod damaged_object;
mod rebuild;
mod repair;
mod salvage;
mod whole_objects;

pub use check::{CheckReport, Findings, LostRecords, check, check_with};
pub use rebuild::RebuiltIndexes;
pub use repair::{Repaired, abort_old_uploads, repair};

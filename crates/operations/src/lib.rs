//! An operator's work on a cluster, as functions that return reports.

pub mod access;
pub mod bucket_settings;
pub mod lease;
pub mod lost_extents;
pub mod offset_gaps;
pub mod repair;
mod restore;
pub mod whole_objects;

pub use restore::{
    BackupReport, CopyProgress, OldCluster, OldState, Recommitted, RestoreError, RestoreReport,
    RestoredDirectory, back_up, restore,
};

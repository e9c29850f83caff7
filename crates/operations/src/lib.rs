//! An operator's work on a cluster, as functions that return reports.

mod restore;

pub use restore::{
    BackupReport, CopyProgress, OldCluster, OldState, Recommitted, RestoreReport,
    RestoredDirectory, back_up, restore,
};

//! Backup and restore. The items of the same names in [`ottla_operations`] document the errors.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Result;
use ottla_env::Random;
use ottla_env::disk::Disk;
use ottla_model::{BrokerId, TimestampMs};
use ottla_object_io::{Store, StoreAt, StoreOptions};
use ottla_operations::{BackupReport, CopyProgress, OldState, RestoreReport};

use super::errors;

/// Writes the state at the end of a cluster's archive into another store, and reads it back.
pub async fn back_up(
    store: &dyn Store,
    to: &Arc<dyn Store>,
    random: &Random,
) -> Result<BackupReport> {
    ottla_operations::back_up(store, to, random).await.map_err(errors::of_restore)
}

/// Rebuilds a control plane from its store. `None` for the directory: nothing is written.
///
/// It refuses a cluster that still runs, and a bucket that lacks records of the archived state.
pub async fn restore(
    store: &Arc<dyn Store>,
    directory: Option<RestoredDirectory>,
    random: &Random,
) -> Result<RestoreReport> {
    let directory = directory.map(|directory| directory.to_inner());
    ottla_operations::restore(store, directory, random).await.map_err(errors::of_restore)
}

/// The same as [`restore`], but it continues when records are missing. [`Recommitted::left_out`] names them.
///
/// [`Recommitted::left_out`]: ottla_operations::Recommitted::left_out
pub async fn restore_without_missing(
    store: &Arc<dyn Store>,
    directory: Option<RestoredDirectory>,
    random: &Random,
) -> Result<RestoreReport> {
    let directory = directory.map(|directory| directory.to_inner());
    let restored = ottla_operations::restore_without_missing(store, directory, random).await;
    restored.map_err(errors::of_restore)
}

/// The place for a controller's new files.
#[derive(Debug)]
pub struct RestoredDirectory {
    /// The controller's node id.
    pub node: BrokerId,
    /// Its disk.
    pub disk: Arc<dyn Disk>,
    /// Its data directory.
    pub data_dir: PathBuf,
}

impl RestoredDirectory {
    /// Checks that the directory is usable and has no controller's files.
    pub async fn check(&self) -> Result<()> {
        self.to_inner().check().await.map_err(errors::of_restore)
    }

    fn to_inner(&self) -> ottla_operations::RestoredDirectory {
        let (disk, data_dir) = (Arc::clone(&self.disk), self.data_dir.clone());
        ottla_operations::RestoredDirectory { node: self.node, disk, data_dir }
    }
}

/// The state that a new cluster continues from.
#[derive(Debug)]
pub struct OldCluster {
    /// The old cluster's store.
    pub objects: StoreAt,
    /// The store with the archive: the same, or that of a backup.
    pub archive: Arc<dyn Store>,
    /// The time of the state, by the clock of the store.
    pub at: TimestampMs,
    /// Continue without objects that are gone.
    pub without_missing: bool,
}

impl OldCluster {
    /// Reads the state and looks for its objects. Nothing is written.
    pub async fn examine(&self) -> Result<OldState> {
        self.to_inner().examine().await.map_err(errors::of_restore)
    }

    /// Makes the new cluster in its store, except for its controllers' files.
    pub async fn copy_to(
        &self,
        new: &StoreAt,
        options: &StoreOptions,
        random: &Random,
        progress: impl FnMut(CopyProgress),
    ) -> Result<OldState> {
        self.to_inner().copy_to(new, options, random, progress).await.map_err(errors::of_restore)
    }

    fn to_inner(&self) -> ottla_operations::OldCluster {
        let (objects, archive) = (self.objects.clone(), Arc::clone(&self.archive));
        let (at, without_missing) = (self.at, self.without_missing);
        ottla_operations::OldCluster { objects, archive, at, without_missing }
    }
}

//! A backup of the control plane: its state in another store.

use std::sync::Arc;
use std::time::Duration;

use ottla_archive::{ArchiveListing, LineWriter, read_archive};
use ottla_env::Random;
use ottla_model::{AppliedIndex, ClusterId, TimestampMs};
use ottla_object_io::{Store, bucket_cluster, bucket_owner, read_heights};

use super::error::RestoreError;
use crate::progress;

/// A backup that was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupReport {
    /// The cluster.
    pub cluster: ClusterId,
    /// The last entry of its log in the backup.
    pub applied: AppliedIndex,
    /// When the archive was last written to, by its store's clock.
    pub written: TimestampMs,
    /// The length of the backup. `None`: an earlier one has the same state.
    pub bytes: Option<u64>,
}

/// Writes the state at the end of a cluster's archive into another store, and reads it back.
///
/// # Errors
/// When either store fails. A backup that was cut off does not count.
pub async fn back_up(
    store: &dyn Store,
    to: &Arc<dyn Store>,
    random: &Random,
) -> Result<BackupReport, RestoreError> {
    progress::begin("reading the metadata archive");
    let cluster = bucket_cluster(store).await?.ok_or(RestoreError::NoCluster(None))?;
    // Heights identify the cluster's own store when its marker is lost.
    let is_own = bucket_owner(&**to).await? == Some(cluster) || {
        let heights = read_heights(&**to, cluster).await;
        !heights.map_err(|error| RestoreError::Store("list the destination", error))?.is_empty()
    };
    if is_own {
        return Err(RestoreError::BackupInOwnStore);
    }
    let archived = read_archive(store, cluster).await?;
    let applied = archived.state.applied();
    let report = BackupReport { cluster, applied, written: archived.written, bytes: None };
    let earlier = ArchiveListing::read(&**to, cluster).await;
    let earlier =
        earlier.map_err(|error| RestoreError::Store("list the earlier backups", error))?;
    if earlier.snapshots(archived.line).any(|snapshot| snapshot.applied == applied) {
        return Ok(report);
    }
    progress::begin("writing the backup");
    let writer = LineWriter { store: Arc::clone(to), cluster, line: archived.line };
    let bytes = writer.write_state(&archived.state, random.u64().max(1)).await?;
    progress::begin("verifying the backup");
    let read = read_archive(&**to, cluster).await.map_err(RestoreError::BackupUnreadable)?;
    if (read.state.applied(), read.state.digest()) != (applied, archived.state.digest()) {
        return Err(RestoreError::BackupOvertaken);
    }
    Ok(BackupReport { bytes: Some(bytes), ..report })
}

/// Deletes the backups that are older than the one of `report` by at least `kept`. Returns their number.
///
/// # Errors
/// When the store fails, or that backup is not its newest readable one.
pub async fn expire_backups(
    to: &dyn Store,
    report: &BackupReport,
    kept: Duration,
) -> Result<usize, RestoreError> {
    progress::begin("deleting earlier backups");
    let listing = ArchiveListing::read(to, report.cluster).await;
    let listing =
        listing.map_err(|error| RestoreError::Store("list the earlier backups", error))?;
    let newest = read_archive(to, report.cluster).await.map_err(RestoreError::BackupUnreadable)?;
    if newest.state.applied() != report.applied {
        return Err(RestoreError::BackupOvertaken);
    }
    let expired: Vec<_> = listing
        .expired_snapshots(kept)
        .filter(|old| (old.line, old.applied) < (newest.line, report.applied))
        .collect();
    for key in expired.iter().flat_map(|old| listing.parts(report.cluster, old)) {
        to.delete(&key)
            .await
            .map_err(|error| RestoreError::Store("delete an earlier backup", error))?;
    }
    Ok(expired.len())
}

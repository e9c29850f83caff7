//! The rebuild of a lost control plane: a controller's data directory from the bucket alone.
//!
//! # Order
//!
//! 1. Lock the data directory, which must have no controller's files.
//! 2. Read the archive: the newest snapshot, and the log behind it.
//! 3. End the archive's line. A leader of the old cluster that still runs finds that out with its next write
//!    to the archive, and its process ends.
//! 4. Commit the objects again that brokers wrote after the end of the archive ([`recommit`]).
//! 5. Give up the rest of the lost time, as `controller.accept_loss_up_to` does: every broker of the old
//!    cluster is fenced, and no producer id is given twice.
//! 6. Write the controller's files, the first snapshot of the next line, and a height. Old data directories
//!    end below it and are refused from now on.
//! 7. Write the directory's identity.
//!
//! # Crash
//!
//! Until the last step no controller starts on the directory. The command can be repeated with an empty one.
//! Without a directory, steps 2, 4 and 5 run in memory, and nothing is written anywhere.

mod backup;
mod error;
mod late_objects;
mod needed_objects;
mod new_cluster;
mod recommit;
#[cfg(test)]
mod tests;
mod waiting_objects;

use std::path::PathBuf;
use std::sync::Arc;

use ottla_control_plane::archive::{
    ArchiveError, ArchivedState, LineWriter, line_of, read_archive,
};
use ottla_control_plane::controller::restored_files::{EmptyDirectory, RestoredFiles};
use ottla_control_plane::limits::ARCHIVE_INDEXES_SKIPPED;
use ottla_env::disk::Disk;
use ottla_env::{Random, spawn_blocking};
use ottla_format::command::CommandBody;
use ottla_model::{AppliedIndex, BrokerId, ClusterId};
use ottla_object_io::{Store, bucket_owner, read_heights, write_height};

pub use backup::{BackupReport, back_up};
pub use error::RestoreError;
pub use needed_objects::CopyProgress;
pub use new_cluster::{OldCluster, OldState};
pub use recommit::Recommitted;
use recommit::recommit;

/// Pieces that a cluster can write to its archive while a restore wants to end it.
const LATE_PIECES_MAX: usize = 100;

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
    /// Checks that the directory can take a controller's files, before anything else takes long.
    ///
    /// # Errors
    /// When it has such files already, or cannot be used.
    pub async fn check(&self) -> Result<(), RestoreError> {
        let Self { node, disk, data_dir } = self;
        let (node, disk, data_dir) = (*node, Arc::clone(disk), data_dir.clone());
        let opening = move || EmptyDirectory::open(&*disk, &data_dir, node).map(drop);
        Ok(spawn_blocking(opening).await??)
    }
}

/// The findings and the result of a restore.
#[derive(Debug)]
pub struct RestoreReport {
    /// The state, as the archive and the objects after it have it.
    pub archived: ArchivedState,
    /// The last entry in the archive.
    pub archived_up_to: u64,
    /// The objects after it.
    pub recommitted: Recommitted,
}

/// Rebuilds a control plane from its store. `None` for the directory: nothing is written.
///
/// # Errors
/// When the archive or an object cannot be read, or the directory cannot be written. The restore
/// can be repeated with an empty directory.
pub async fn restore(
    store: &Arc<dyn Store>,
    directory: Option<RestoredDirectory>,
    random: &Random,
) -> Result<RestoreReport, RestoreError> {
    let directory = match directory {
        None => None,
        Some(RestoredDirectory { node, disk, data_dir }) => {
            let opening = move || EmptyDirectory::open(&*disk, &data_dir, node);
            Some((node, spawn_blocking(opening).await??))
        }
    };
    let cluster = bucket_owner(&**store).await?.ok_or(RestoreError::NoCluster(None))?;
    let mut archived = match read_archive(&**store, cluster).await {
        Err(error @ ArchiveError::Empty(_)) => return Err(RestoreError::NoArchive(error)),
        archived => archived?,
    };
    if archived.is_outdated() {
        return Err(RestoreError::DamagedArchive(archived.damaged));
    }
    if directory.is_some() {
        end_line(store, &mut archived).await?;
    }
    let archived_up_to = archived.next.saturating_sub(1);
    let recommitted = recommit(&**store, &mut archived).await?;
    // Each loss begins a line; a restore that was cut off has used up one.
    while line_of(&archived.state) < archived.unused_line {
        archived.append(CommandBody::AcceptLoss);
    }
    if let Some((node, directory)) = directory {
        archived.state.skip_to(AppliedIndex(archived_up_to + ARCHIVE_INDEXES_SKIPPED));
        let state = archived.state.clone();
        let raft_id = random.u64().max(1);
        let writing = spawn_blocking(move || directory.write((node, raft_id), &state));
        publish(store, &archived, writing.await??).await?;
    }
    Ok(RestoreReport { archived, archived_up_to, recommitted })
}

/// Ends the line of the archive that was read, with all pieces that were written meanwhile.
///
/// A leader of the old cluster that still runs continues behind the last piece. When its log was purged, it continues
/// behind the newest snapshot, which can be ahead. So there is an end in both places. The one behind the last piece is
/// written first: after a crash between the two, a repetition finds it there and writes the other one.
async fn end_line(
    store: &Arc<dyn Store>,
    archived: &mut ArchivedState,
) -> Result<(), RestoreError> {
    let (cluster, line) = (archived.state.cluster(), archived.line);
    let writer = LineWriter { store: Arc::clone(store), cluster, line };
    for _ in 0..LATE_PIECES_MAX {
        let piece = writer.write_piece(archived.next_piece, Vec::new()).await?;
        if !piece.entries.is_empty() {
            archived.apply(piece)?;
        } else if archived.next_piece < archived.next {
            archived.next_piece = archived.next;
        } else {
            return Ok(());
        }
    }
    Err(RestoreError::StillRunning)
}

/// Makes the new files the cluster's own: in the bucket first, then in their directory.
async fn publish(
    store: &Arc<dyn Store>,
    archived: &ArchivedState,
    files: RestoredFiles,
) -> Result<(), RestoreError> {
    let cluster: ClusterId = archived.state.cluster();
    let line = archived.unused_line;
    let writer = LineWriter { store: Arc::clone(store), cluster, line };
    writer.write_snapshot(&files.snapshots, &files.snapshot, 0).await?;
    let failed = |error| {
        RestoreError::Store("write the cluster's last Raft log index to the object store", error)
    };
    let heights = read_heights(&**store, cluster).await.map_err(failed)?;
    write_height(&**store, cluster, archived.state.applied(), &heights).await.map_err(failed)?;
    Ok(spawn_blocking(move || files.finish()).await??)
}

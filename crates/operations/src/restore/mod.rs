//! The rebuild of a lost control plane: a controller's data directory from the bucket alone.
//!
//! # Order
//!
//! A [`RestorePlan`] only reads, and has every reason to refuse:
//!
//! 1. Read the archive: the newest snapshot, and the log behind it.
//! 2. Look for signs that the cluster still runs on this bucket (`liveness`).
//! 3. Compare the archive with the objects and the height in the bucket (`gaps`).
//!
//! [`RestorePlan::carry_out`] cannot be undone:
//!
//! 4. Lock the data directory, which must have no controller's files.
//! 5. Wait out the bucket's lease, and write a claim that ends every present history (I-OWNER). A leader that writes a
//!    claim meanwhile still stops the restore. Then end the archive's line, which is how a leader of a release without
//!    claims learns of the restore. A lost marker is written again.
//! 6. Commit the objects again that brokers wrote after the end of the archive, and keep the records that have no
//!    place (`recommit`).
//! 7. Give up the rest of the lost time, as `controller.accept_loss_up_to` does: every broker of the old
//!    cluster is fenced, and no producer id is given twice.
//! 8. Write the controller's files, the first snapshot of the next line, and a height. Old data directories
//!    end below it and are refused from now on.
//! 9. Write the directory's identity.
//!
//! # Crash
//!
//! Until the last step no controller starts on the directory. The command can be repeated with an empty one.
//! [`RestorePlan::preview`] runs steps 6 and 7 in memory, and writes nothing.

mod backup;
mod error;
mod first_start;
mod gaps;
mod late_objects;
mod liveness;
mod needed_objects;
mod new_cluster;
mod recommit;
#[cfg(test)]
mod tests;
mod waiting_objects;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use liveness::{Liveness, check_liveness};
use ottla_archive::{
    ArchiveError, ArchivedState, LineWriter, fence_for_restore, line_of, read_archive,
};
use ottla_control_plane::controller::restored_files::{EmptyDirectory, RestoredFiles};
use ottla_control_plane::limits::ARCHIVE_INDEXES_SKIPPED;
use ottla_control_plane::state::State;
use ottla_env::disk::Disk;
use ottla_env::{Random, compiled_once, spawn_blocking};
use ottla_format::command::CommandBody;
use ottla_model::{AppliedIndex, BrokerId, ClusterId, HostPort, ObjectName, TransactionalId};
use ottla_object_io::{
    Store, bucket_cluster, bucket_owner, read_heights, repair_marker, write_height,
};
use ottla_rpc::NodeTransport;
use recommit::{keep_copy, kept_name, recommit};

use crate::progress;

pub use backup::{BackupReport, back_up, expire_backups};
pub use error::RestoreError;
pub use first_start::NextStart;
pub use gaps::ArchiveGaps;
pub use liveness::LifeSign;
pub use needed_objects::CopyProgress;
pub use new_cluster::{OldCluster, OldState};
pub use recommit::Recommitted;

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

/// The findings about a bucket before a restore.
#[derive(Debug)]
pub struct RestorePlan {
    store: Arc<dyn Store>,
    archived: ArchivedState,
    /// The evidence that the cluster still runs.
    pub life_sign: Option<LifeSign>,
    /// The address of the cluster, if it runs on another store. The restore of this copy is then a drill.
    pub original: Option<HostPort>,
    /// What the archive lacks.
    pub gaps: ArchiveGaps,
}

/// The result of a restore or of its preview.
#[derive(Debug)]
pub struct RestoreOutcome {
    /// The state and the counts.
    pub report: RestoreReport,
    /// The foreign copies of the objects that hold records without a place.
    pub kept: Vec<ObjectName>,
    /// The transactional ids whose open transactions are aborted.
    pub aborted: Vec<TransactionalId>,
}

/// Rebuilds a control plane from its store. `None` for the directory: nothing is written.
///
/// # Errors
/// When the cluster still runs, records would be missing, the archive or an object cannot be read, or the directory
/// cannot be written. The restore can be repeated with an empty directory.
pub async fn restore(
    store: &Arc<dyn Store>,
    directory: Option<RestoredDirectory>,
    random: &Random,
) -> Result<RestoreReport, RestoreError> {
    Box::pin(restore_checked(store, directory, false, random)).await
}

/// The same as [`restore`], but it continues when records are missing. The report has them among the objects that were
/// left out.
///
/// # Errors
/// The other errors of [`restore`].
pub async fn restore_without_missing(
    store: &Arc<dyn Store>,
    directory: Option<RestoredDirectory>,
    random: &Random,
) -> Result<RestoreReport, RestoreError> {
    Box::pin(restore_checked(store, directory, true, random)).await
}

async fn restore_checked(
    store: &Arc<dyn Store>,
    directory: Option<RestoredDirectory>,
    without_missing: bool,
    random: &Random,
) -> Result<RestoreReport, RestoreError> {
    if let Some(directory) = &directory {
        directory.check().await?;
    }
    let plan = RestorePlan::examine(store, &[], &NodeTransport::Plaintext, random).await?;
    if directory.is_some() {
        plan.refuse_running()?;
    }
    if !without_missing {
        plan.refuse_incomplete()?;
    }
    let losses = plan.gaps.losses();
    let RestoreOutcome { mut report, .. } = match directory {
        Some(directory) => plan.carry_out(directory, random).await?,
        None => plan.preview().await?,
    };
    report.recommitted.left_out.extend(losses);
    Ok(report)
}

impl RestorePlan {
    /// Reads the archive and checks it. `addresses` are further ones at which the cluster may answer.
    ///
    /// # Errors
    /// When the store has no archive that can be read.
    pub async fn examine(
        store: &Arc<dyn Store>,
        addresses: &[HostPort],
        transport: &NodeTransport,
        random: &Random,
    ) -> Result<Self, RestoreError> {
        let mut plan = Self::read(store, bucket_cluster(&**store).await?).await?;
        progress::begin("checking that the old cluster has stopped");
        let Liveness { sign, original } =
            check_liveness(&**store, &plan.archived, (addresses, transport), random).await?;
        plan.life_sign = sign;
        plan.original = original;
        plan.gaps = ArchiveGaps::find(&**store, &plan.archived).await?;
        Ok(plan)
    }

    /// The plan for a store that [`OldCluster::copy_to`] has just filled and checked. Its cluster has never run.
    ///
    /// # Errors
    /// As for [`Self::examine`].
    #[compiled_once]
    pub async fn of_copy(store: &Arc<dyn Store>) -> Result<Self, RestoreError> {
        Self::read(store, bucket_owner(&**store).await?).await
    }

    async fn read(
        store: &Arc<dyn Store>,
        cluster: Option<ClusterId>,
    ) -> Result<Self, RestoreError> {
        let cluster = cluster.ok_or(RestoreError::NoCluster(None))?;
        let archived = read_newest(&**store, cluster).await?;
        let (store, gaps) = (Arc::clone(store), ArchiveGaps::default());
        Ok(Self { store, archived, life_sign: None, original: None, gaps })
    }

    /// The cluster of the bucket.
    pub fn cluster(&self) -> ClusterId {
        self.archived.state.cluster()
    }

    /// The brokers and compactors that had not stopped when the archive ended. They may run out of this machine's reach.
    pub fn unstopped_nodes(&self) -> usize {
        self.archived.state.unfenced_brokers().count()
    }

    /// Refuses a cluster that still runs.
    ///
    /// # Errors
    /// When there is a sign of life.
    pub fn refuse_running(&self) -> Result<(), RestoreError> {
        self.life_sign
            .clone()
            .map_or(Ok(()), |sign| Err(still_running(sign, self.original.as_ref())))
    }

    /// Refuses to lose records. A drill does not count those that are newer than its archive: no copy of a busy cluster
    /// is of one moment, and the original keeps them.
    ///
    /// # Errors
    /// When the restored cluster would lack some.
    pub fn refuse_incomplete(&self) -> Result<(), RestoreError> {
        let is_incomplete = match self.original {
            Some(_) => self.gaps.missing_objects > 0,
            None => self.gaps.loses_records(),
        };
        match is_incomplete {
            true => Err(RestoreError::Incomplete(self.gaps.clone())),
            false => Ok(()),
        }
    }

    /// Restores in memory, and writes nothing.
    ///
    /// # Errors
    /// When an object cannot be read.
    pub async fn preview(self) -> Result<RestoreOutcome, RestoreError> {
        Ok(rebuild(&*self.store, self.archived).await?.0)
    }

    /// Ends the old cluster for good, and writes the files of a new controller. The caller has made the refusals.
    ///
    /// # Errors
    /// When the old cluster keeps writing, or the store or the directory fails. It can be repeated with an empty
    /// directory.
    pub async fn carry_out(
        self,
        RestoredDirectory { node, disk, data_dir }: RestoredDirectory,
        random: &Random,
    ) -> Result<RestoreOutcome, RestoreError> {
        let (cluster, store) = (self.cluster(), self.store);
        drop(self.archived);
        let opening = move || EmptyDirectory::open(&*disk, &data_dir, node);
        let directory = spawn_blocking(opening).await??;
        progress::begin("waiting for the old cluster's lease on the bucket");
        let line = match fence_for_restore(&*store, cluster, random).await {
            Err(ArchiveError::StillHeld { .. }) => {
                Err(still_running(LifeSign::Writes, self.original.as_ref()))
            }
            fenced => Ok(fenced?),
        }?;
        // The archive may have grown until the fence, and the operator may have taken hours to confirm.
        let mut archived = Box::pin(read_newest(&*store, cluster)).await?;
        archived.unused_line = archived.unused_line.max(line);
        repair_marker(&*store, cluster, random).await?;
        end_line(&store, &mut archived).await?;
        let (mut outcome, unplaced) = Box::pin(rebuild(&*store, archived)).await?;
        progress::begin("writing the controller's files");
        for name in &unplaced {
            keep_copy(&*store, cluster, name).await?;
        }
        let RestoreReport { archived, archived_up_to, .. } = &mut outcome.report;
        archived.state.skip_to(AppliedIndex(*archived_up_to + ARCHIVE_INDEXES_SKIPPED));
        let (state, raft_id) = (archived.state.clone(), random.u64().max(1));
        let writing = spawn_blocking(move || directory.write((node, raft_id), &state));
        Box::pin(publish(&store, archived, writing.await??)).await?;
        Ok(outcome)
    }
}

/// The refusal for a sign of life. It must not advise the operator of a drill to stop the original.
fn still_running(sign: LifeSign, original: Option<&HostPort>) -> RestoreError {
    original.cloned().map_or(RestoreError::StillRunning(sign), RestoreError::CopyInProgress)
}

/// The transactional ids with an open transaction in a state. A restore of that state aborts those transactions.
pub fn open_transactions(state: &State) -> Vec<TransactionalId> {
    let mut ids = Vec::new();
    loop {
        let page = state.transactions(ids.last(), true);
        if page.is_empty() {
            return ids;
        }
        ids.extend(page.into_iter().map(|open| open.id));
    }
}

/// The state at the end of a cluster's archive.
async fn read_newest(store: &dyn Store, cluster: ClusterId) -> Result<ArchivedState, RestoreError> {
    progress::begin("reading the metadata archive");
    let archived = match read_archive(store, cluster).await {
        Err(error @ ArchiveError::Empty(_)) => return Err(RestoreError::NoArchive(error)),
        archived => archived?,
    };
    if archived.is_outdated() {
        return Err(RestoreError::DamagedArchive(archived.damaged));
    }
    Ok(archived)
}

/// Adds the late objects to the state, and gives up the lost time. Also returns the objects that need a copy.
async fn rebuild(
    store: &dyn Store,
    mut archived: ArchivedState,
) -> Result<(RestoreOutcome, BTreeSet<ObjectName>), RestoreError> {
    let archived_up_to = archived.state.applied().0;
    let (recommitted, unplaced) = recommit(store, &mut archived).await?;
    let aborted = open_transactions(&archived.state);
    // Each loss begins a line; a restore that was cut off has used up one.
    while line_of(&archived.state) < archived.unused_line {
        archived.append(CommandBody::AcceptLoss);
    }
    let report = RestoreReport { archived, archived_up_to, recommitted };
    let kept = unplaced.iter().map(kept_name).collect();
    Ok((RestoreOutcome { report, kept, aborted }, unplaced))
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
    Err(RestoreError::StillRunning(LifeSign::Writes))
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

//! `run`, `pause` and `resume` of `ottla merge` and `ottla sweep`.

use std::sync::Arc;

use ottla_control_api::{MergeMode, OpError, confirm_archived, pause_config};
use ottla_env::Clock;
use ottla_format::command::{
    AcquireLease, ChangeEntityConfigs, ConfigEntity, EntityKind, LeaseRefusal,
};
use ottla_model::{AppliedIndex, JobId};
use ottla_object_io::StoreError;
use ottla_storage::sweep::{
    CondemnedPass, OrphanPass, SweepError, SweepOptions, SweepParts, Sweeper,
};
use serde::Serialize;

use super::full_bucket::make_room;
use super::local_merges::{LocalMerges, move_inline};
use crate::access::{ClusterAccess, ControlAccess};
use crate::error::OperationError;
use crate::lease::{as_compactor, end_assistants, end_lease, take_lease};
use crate::progress::{self, StepUnit};

/// Pauses a job on all compactors, or resumes it. Returns whether that changes its state.
///
/// # Errors
/// When the control plane does not answer, or keeps no configs yet. When the archive is late.
pub async fn set_paused(
    access: &ControlAccess,
    job: JobId,
    is_paused: bool,
) -> Result<bool, OperationError> {
    let config = pause_config(job).ok_or(OperationError::NotPausable)?;
    let was_paused = access.control.is_paused(job).await?;
    let entity: ConfigEntity = [(EntityKind::Broker, None)].into();
    let changes = [(config.to_owned(), is_paused.then(|| true.to_string()))].into();
    access.control.change_entity_configs(ChangeEntityConfigs::new(entity, changes)).await?;
    if is_paused {
        // Work in progress ends with its next command.
        end_lease(access, job).await?;
        end_assistants(access, job).await?;
    }
    confirm_archived(&*access.control, &access.random, None).await?;
    Ok(was_paused != is_paused)
}

/// The result of merges.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MergeRun {
    /// Objects that were merged.
    pub merged_objects: u64,
    /// Objects that replace them.
    pub new_objects: u64,
    /// The size of the new objects.
    pub bytes: u64,
    /// Index objects that were written or opened.
    #[serde(skip_serializing_if = "is_zero")]
    pub index_objects: u64,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// The result of a sweep.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SweepRun {
    /// Condemned objects that were deleted.
    pub condemned: u64,
    /// Orphans that were deleted.
    pub orphans: u64,
    /// Objects that were not deleted.
    pub failed: u64,
    /// More objects are due, and wait: the bucket has shrunk enough for now.
    pub is_held_back: bool,
}

/// Merges the records that exist now until nothing is worth it, whatever their age. Returns what was done, and the
/// errors about objects and batches that were left out.
///
/// # Errors
/// When the control plane or the store does not answer. Merged objects stay.
pub async fn merge_all(access: &ClusterAccess) -> Result<(MergeRun, Vec<String>), OperationError> {
    as_compactor(access, JobId::MERGE, async |author| {
        // A leader from before the inline route lacks the query. Any other error ends the next step.
        if access.control.inline_extents(None, 0).await.is_ok_and(|page| page.has_more) {
            move_inline(access, author).await?;
        }
        // The small objects are most of the work. Merges of higher levels add to it when they are planned.
        let small = access.objects().await?.into_iter().filter(|object| object.level == 0);
        let bytes = small.map(|object| object.live_bytes).sum();
        progress::begin_counted("merging objects", StepUnit::Bytes, bytes);
        let mut merges = LocalMerges::begin(access, author).await?;
        merges.run(MergeMode::Now).await?;
        Ok((merges.result(), merges.into_failures()))
    })
    .await
}

/// A sweeper that works in this process.
pub fn new_sweeper(access: &ClusterAccess, options: SweepOptions) -> Sweeper {
    let parts = SweepParts {
        cluster: access.cluster,
        store: Arc::clone(&access.store),
        control: Arc::clone(&access.control) as Arc<_>,
        clock: Clock::system(),
        metrics: Arc::clone(&access.metrics),
    };
    Sweeper::new(parts, options)
}

/// The limits that a sweep keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SweepForce {
    /// All of them.
    Limited,
    /// No share limits the deletes. In a full bucket, the objects of deleted records need not be due.
    Forced,
}

/// Deletes the objects that are due and the orphans that are old enough. Returns what was done, and what went wrong.
///
/// # Errors
/// When the control plane or the store does not answer, or there are too many orphans.
pub async fn sweep_all(
    access: &ClusterAccess,
    options: SweepOptions,
    force: SweepForce,
) -> Result<(SweepRun, Vec<String>), OperationError> {
    let sweeper = new_sweeper(access, options);
    let due = access.control.condemned(usize::MAX).await?.due.len() as u64;
    progress::begin_counted("deleting condemned objects", StepUnit::Objects, due);
    let (condemned, orphans) = as_compactor(access, JobId::SWEEP, async |author| {
        let acquire = async || {
            let command = AcquireLease { author, job: JobId::SWEEP, nonce: None };
            match access.control.acquire_lease(command).await {
                Ok(lease) => Ok(Some(lease)),
                Err(OpError::Refused(LeaseRefusal::Held(_))) => Ok(None),
                Err(error) => Err(error.into()),
            }
        };
        let lease = take_lease(access, JobId::SWEEP, acquire).await?;
        let mut deleted = 0;
        let mut last = loop {
            // Each pass deletes at most a share of all objects.
            let pass = sweeper.sweep_condemned(Some(lease)).await?;
            deleted += pass.deleted;
            progress::advance(pass.deleted);
            if pass.deleted == 0 || pass.is_held_back {
                break pass;
            }
        };
        last.deleted = deleted;
        if force == SweepForce::Forced {
            let early = Box::pin(make_room(access, &sweeper, lease)).await?;
            last.deleted += early.deleted;
            last.failed += early.failed;
        }
        Ok((last, sweep_orphans(&sweeper, last.applied).await?))
    })
    .await?;
    let still_full = orphans.is_none().then(|| still_full_text(force));
    let orphans = orphans.unwrap_or_default();
    if orphans.missing > 0 {
        return Err(SweepError::ObjectsMissing(orphans.missing).into());
    }
    if orphans.refused {
        return Err(OperationError::TooManyOrphans {
            orphans: orphans.orphans,
            listed: orphans.listed,
        });
    }
    let CondemnedPass { deleted, failed, is_held_back, .. } = condemned;
    let failed = failed + orphans.failed;
    let failures = (failed > 0).then(|| {
        format!("the object store failed to delete {failed} objects; run the sweep again")
    });
    let held_back = is_held_back
        .then(|| "deletions that are due wait for sweep.share_percent; pass --force".to_owned());
    let surplus = orphans.orphans.saturating_sub(orphans.deleted + orphans.failed);
    let unfinished =
        (surplus > 0).then(|| format!("{surplus} orphans exceed one pass; run the sweep again"));
    let done = SweepRun { condemned: deleted, orphans: orphans.deleted, failed, is_held_back };
    Ok((done, [failures, still_full, held_back, unfinished].into_iter().flatten().collect()))
}

/// Writes the height, and then deletes orphans. `None`: the bucket is full.
async fn sweep_orphans(
    sweeper: &Sweeper,
    height: AppliedIndex,
) -> Result<Option<OrphanPass>, OperationError> {
    match sweeper.write_height(height, None).await {
        Err(StoreError::Full { .. }) => return Ok(None),
        written => written.map_err(|error| {
            OperationError::Store("write the cluster's last Raft log index".to_owned(), error)
        })?,
    }
    progress::begin("listing the bucket and deleting orphans");
    Ok(Some(sweeper.sweep_orphans().await?))
}

fn still_full_text(force: SweepForce) -> String {
    let remedy = match force {
        SweepForce::Limited => "pass --force to delete the objects of deleted records now",
        SweepForce::Forced => {
            "some stores count freed space only after minutes. Otherwise delete more topics or \
             records and run this command again, or raise the quota"
        }
    };
    format!("the object store is still full: {remedy}")
}

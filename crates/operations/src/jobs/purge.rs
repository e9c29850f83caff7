//! `ottla topic purge`: removes the bytes of all records that are deleted by now.
//!
//! | They can be in | The purge |
//! | --- | --- |
//! | inline extents | moves these into an object |
//! | the dirty part of a compacted topic | compacts the named topics |
//! | live objects | rewrites these without them |
//! | condemned objects | waits for the sweep, which keeps its delay and its pace |
//! | the archive | has the leader renew it, and waits |
//! | orphans | deletes these, whatever their age |
//! | foreign objects, copies of damaged objects | reports these |
//!
//! It deletes no record that a consumer could still rely on, so it is harmless on the wrong cluster.

use std::time::Duration;

use ottla_control_api::{CallError, MergeMode, PurgeProgress, Query, QueryResult, retry};
use ottla_env::delay;
use ottla_format::command::{CommandBody, ReleaseLease};
use ottla_format::feature_level::REWRITES_FROM;
use ottla_model::{AppliedIndex, BrokerAuthor, JobId, TopicId};
use ottla_object_io::keys;
use ottla_storage::merge::{MergeLease, move_all};
use ottla_storage::sweep::{SweepError, SweepOptions};
use tokio::time::Instant;

use super::MergeRun;
use super::local_merges::LocalMerges;
use super::runs::new_sweeper;
use crate::access::ClusterAccess;
use crate::error::OperationError;
use crate::lease::{as_compactor, take_lease};
use crate::progress;

/// The interval at which a purge asks for its progress.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// The time for which it outlasts a control plane without a leader.
const LEADER_WAIT_MAX: Duration = Duration::from_secs(60);

/// Purges the cluster, after the key compaction of these topics. Returns its rewrites, and a line for each place
/// that may still have deleted records.
///
/// # Errors
/// When the purge cannot end, or the control plane or the store does not answer. It can be repeated.
pub async fn purge_all(
    access: &ClusterAccess,
    compacted: Vec<TopicId>,
    sweep: SweepOptions,
) -> Result<(MergeRun, Vec<String>), OperationError> {
    check_purgeable(access).await?;
    let (done, mut left) = as_compactor(access, JobId::MERGE, async |author| {
        progress::begin("moving inline records");
        move_inline(access, author).await?;
        let mut merges = LocalMerges::begin(access, author).await?;
        progress::begin("compacting keys");
        merges.run(MergeMode::Compact(compacted)).await?;
        progress::begin("rewriting objects");
        merges.run(MergeMode::Purge(tick(access, AppliedIndex(0)).await?.1.time)).await?;
        if let count @ 1.. = merges.total.opaque_batches {
            merges.failures.push(format!(
                "{count} batches are malformed or too large to rewrite, and keep all their records: trim past them"
            ));
        }
        Ok((merges.result(), merges.failures))
    })
    .await?;
    until_deleted(access).await?;
    progress::begin("listing the bucket and deleting orphans");
    left.extend(delete_orphans(access, sweep).await?);
    Ok((done, left))
}

async fn check_purgeable(access: &ClusterAccess) -> Result<(), OperationError> {
    let obstacle = if access.stopped.is_some() {
        "a purge needs a running cluster: start the node".to_owned()
    } else if access.control.feature_level().await? < REWRITES_FROM {
        format!(
            "a purge needs feature level {}: upgrade all nodes, then raise the level",
            REWRITES_FROM.0
        )
    } else if access.control.is_paused(JobId::SWEEP).await? {
        "the sweep is paused, so nothing leaves the bucket: run `ottla sweep resume`".to_owned()
    } else {
        return Ok(());
    };
    Err(OperationError::Refused(obstacle))
}

/// The change of the lease also fences a move in flight, whose object may have deleted records.
async fn move_inline(access: &ClusterAccess, author: BrokerAuthor) -> Result<(), OperationError> {
    let control = &*access.control;
    let acquire =
        async || Ok(MergeLease::acquire_of(JobId::MOVE, control, author, &access.random).await?);
    let mut lease = take_lease(access, JobId::MOVE, acquire).await?;
    move_all(&access.merger(), control, &mut lease).await?;
    Ok(control.release_lease(ReleaseLease { job: lease.job, lease: lease.epoch }).await?)
}

/// Waits until the objects that are condemned now, and the present archive, are deleted.
async fn until_deleted(access: &ClusterAccess) -> Result<(), OperationError> {
    let (start, PurgeProgress { time, .. }) = tick(access, AppliedIndex(0)).await?;
    progress::begin("waiting for the sweep, which takes sweep.condemned_delay");
    while tick(access, start).await?.1.oldest_condemned.is_some_and(|oldest| oldest <= time) {
        delay(PROGRESS_INTERVAL).await;
    }
    progress::begin("waiting for the renewal of the metadata archive");
    while tick(access, start).await?.1.archive_start.is_some_and(|present| present < start) {
        delay(PROGRESS_INTERVAL).await;
    }
    Ok(())
}

/// Advances replicated time, which an idle cluster seldom does. Returns the tick's entry, and the progress after it.
async fn tick(
    access: &ClusterAccess,
    start: AppliedIndex,
) -> Result<(AppliedIndex, PurgeProgress), CallError> {
    retry(&access.random, Some(Instant::now() + LEADER_WAIT_MAX), || async {
        let index = access.control.propose(CommandBody::Tick).await?.index;
        match access.control.query(Query::PurgeProgress(start)).await? {
            QueryResult::PurgeProgress(progress) => Ok((index, progress)),
            other => Err(CallError::unexpected(&other)),
        }
    })
    .await
}

/// Returns a line for each kind of object that stays.
async fn delete_orphans(
    access: &ClusterAccess,
    sweep: SweepOptions,
) -> Result<Vec<String>, OperationError> {
    let pass = new_sweeper(access, SweepOptions { orphan_age: Duration::ZERO, ..sweep })
        .sweep_orphans()
        .await?;
    if pass.missing > 0 {
        return Err(SweepError::ObjectsMissing(pass.missing).into());
    }
    let folder = keys::damaged_folder(access.cluster);
    let damaged = access
        .store
        .list(&folder)
        .await
        .map_err(|error| OperationError::Store(format!("list {folder}"), error))?;
    let left = [
        (pass.orphans - pass.deleted, "orphans", "run `ottla sweep run`".to_owned()),
        (
            pass.foreign,
            "foreign objects",
            "review them with `ottla sweep run --foreign --dry-run`".to_owned(),
        ),
        (damaged.len() as u64, "copies of damaged objects", format!("delete {folder}/ by hand")),
    ];
    let left = left.into_iter().filter(|(count, ..)| *count > 0);
    Ok(left
        .map(|(count, what, advice)| format!("{count} {what} may hold deleted records: {advice}"))
        .collect())
}

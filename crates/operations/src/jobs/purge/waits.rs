//! The waits of a purge. Each ends when the cluster makes no progress.

use std::time::Duration;

use ottla_control_api::{
    CallError, PurgeProgress, STAGING_VOTERS, TypedCalls as _, queries, retry,
};
use ottla_env::delay;
use ottla_format::command::CommandBody;
use ottla_model::{AppliedIndex, JobId};
use ottla_storage::limits::STAGED_AGE_MAX;
use tokio::time::Instant;

use super::PurgeOptions;
use crate::access::ClusterAccess;
use crate::error::OperationError;
use crate::progress;

/// The interval at which a purge asks for its progress.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// The time for which it outlasts a control plane without a leader.
const LEADER_WAIT_MAX: Duration = Duration::from_secs(60);

/// The time for transactions to end, for trims, and for the commits of uploads.
const MOMENT: Duration = Duration::from_secs(10);

/// The time that a pass of the sweep, or an archived snapshot, may take without a visible result.
const STEP_TIME_MAX: Duration = Duration::from_secs(30);

/// The passes of the sweep, and the snapshots of the archive, after which a result is overdue.
const STEPS_MAX: u32 = 4;

/// The end of the wait for the sweep and the archive.
pub(super) struct Deletion {
    /// Whether the leader writes an archive.
    pub has_archive: bool,
    /// A line for each of the two that has stalled.
    pub stalled: Vec<String>,
}

/// Waits a moment at most for a condition. The caller checks the outcome.
pub(super) async fn within_a_moment(
    access: &ClusterAccess,
    mut holds: impl AsyncFnMut() -> Result<bool, OperationError>,
) -> Result<(), OperationError> {
    let deadline = Instant::now() + MOMENT;
    while !holds().await? && Instant::now() < deadline {
        delay(PROGRESS_INTERVAL).await;
        tick(access, AppliedIndex(0)).await?;
    }
    Ok(())
}

/// Waits until the objects that are condemned now, and the present archive, are deleted.
pub(super) async fn until_deleted(
    access: &ClusterAccess,
    options: &PurgeOptions,
) -> Result<Deletion, OperationError> {
    let (start, first) = tick(access, AppliedIndex(0)).await?;
    let mut stalled = Vec::new();
    progress::begin("waiting for the sweep, which takes sweep.condemned_delay");
    if !until_swept(access, options, (start, first)).await? {
        stalled.push(
            "condemned objects still hold deleted records, and the sweep does not delete them: see \
             `ottla doctor`, or run `ottla sweep run --force` after a mass deletion"
                .to_owned(),
        );
    }
    progress::begin("waiting for the renewal of the metadata archive");
    let deadline = Instant::now() + (options.condemned_delay + STEP_TIME_MAX) * STEPS_MAX;
    while tick(access, start).await?.1.archive_start.is_some_and(|present| present < start) {
        if !stalled.is_empty() || Instant::now() >= deadline || is_paused(access).await? {
            stalled.push(
                "the metadata archive may hold deleted records, because its old objects are not \
                 deleted yet: see `ottla doctor`"
                    .to_owned(),
            );
            break;
        }
        delay(PROGRESS_INTERVAL).await;
    }
    Ok(Deletion { has_archive: first.archive_start.is_some(), stalled })
}

/// Waits for the deletion of the objects that were condemned at the first tick. `false`: the sweep has stalled.
async fn until_swept(
    access: &ClusterAccess,
    options: &PurgeOptions,
    (start, first): (AppliedIndex, PurgeProgress),
) -> Result<bool, OperationError> {
    let patience = options.sweep.interval * STEPS_MAX + STEP_TIME_MAX;
    // The leader's delay counts, and this process may lack its setting. So only a due object can be overdue.
    let mut oldest_due = None;
    let mut due_since = Instant::now();
    while tick(access, start).await?.1.oldest_condemned.is_some_and(|oldest| oldest <= first.time) {
        let page = retry(&access.random, Some(Instant::now() + LEADER_WAIT_MAX), || {
            access.control.condemned(1)
        });
        let due = page.await?.due.first().map(|object| object.id);
        if due.is_none() || due != oldest_due {
            oldest_due = due;
            due_since = Instant::now();
        }
        if due_since.elapsed() >= patience || is_paused(access).await? {
            return Ok(false);
        }
        delay(PROGRESS_INTERVAL).await;
    }
    Ok(true)
}

async fn is_paused(access: &ClusterAccess) -> Result<bool, CallError> {
    let deadline = Instant::now() + LEADER_WAIT_MAX;
    retry(&access.random, Some(deadline), || access.control.is_paused(JobId::SWEEP)).await
}

/// Advances replicated time, which an idle cluster seldom does. Returns the tick's entry, and the progress after it.
pub(super) async fn tick(
    access: &ClusterAccess,
    start: AppliedIndex,
) -> Result<(AppliedIndex, PurgeProgress), CallError> {
    retry(&access.random, Some(Instant::now() + LEADER_WAIT_MAX), || async {
        let index = access.control.propose(CommandBody::Tick).await?.index;
        Ok((index, access.control.ask(queries::purge_progress(start)).await?))
    })
    .await
}

/// A broker uploads a staged batch even if it was deleted meanwhile, together with later ones. Waits until every such upload
/// is committed or can never be.
pub(super) async fn until_staged_are_uploaded(
    access: &ClusterAccess,
) -> Result<(), OperationError> {
    let is_running = access.stopped.is_none();
    if is_running && access.control.ask(queries::quorum()).await?.members.len() >= STAGING_VOTERS {
        delay(STAGED_AGE_MAX + PROGRESS_INTERVAL).await;
        access.control.settle_staged().await?;
    }
    Ok(())
}

//! The supervisor of one job on one node. It runs none of the job's code, so that it outlives a hang and a panic.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::CallError;
use ottla_env::delay;
use ottla_format::command::{JobUpdate, ReleaseLease};
use tokio::task::JoinSet;

use crate::run::JobSlot;
use crate::worker::work;
use crate::{JobKind, JobProgress, JobRun};

/// The pause between two releases: after one that has failed, and while the broker has stepped aside.
const RELEASE_PAUSE: Duration = Duration::from_secs(1);

/// The time that a stop waits for a cancelled worker. Only one that blocks its thread needs any.
const CANCEL_WAIT_MAX: Duration = Duration::from_secs(1);

/// Keeps a worker running until `stopped`.
pub(crate) async fn supervise(slot: Arc<JobSlot>, kind: JobKind, stopped: impl Future) {
    let mut workers = JoinSet::new();
    tokio::select! {
        biased;
        _ = stopped => {}
        () = replace_workers(&slot, &kind, &mut workers) => {}
        () = release_while_aside(&slot) => {}
    }
    drop(tokio::time::timeout(CANCEL_WAIT_MAX, workers.shutdown()).await);
}

async fn replace_workers(slot: &Arc<JobSlot>, kind: &JobKind, workers: &mut JoinSet<()>) {
    let terms = slot.terms;
    let mut first_pause = terms.interval;
    let mut failures: u32 = 0;
    loop {
        let progress = JobProgress::default();
        let run = JobRun::new(Arc::clone(slot), progress.clone());
        let new_worker = Arc::clone(&kind.new_worker);
        workers
            .spawn(async move { work(new_worker(run.progress.clone()), run, first_pause).await });
        let failure = tokio::select! {
            biased;
            _ = workers.join_next() => Some(("panic", "its worker failed with an internal error")),
            () = progress.until_stalled(terms.stall_max) => Some(("stall", "its worker made no progress")),
            () = slot.place.hand_over.notified() => None,
        };
        progress.abandon();
        // Cancels the old worker, and does not wait for it.
        *workers = JoinSet::new();
        let metrics = slot.host.metrics.jobs();
        let cause = match failure {
            Some((reason, text)) => {
                failures = failures.saturating_add(1);
                slot.place.decline();
                metrics.failures.with([terms.kind, reason]).inc();
                tracing::error!(
                    kind = terms.kind, job = %slot.job,
                    "a background job gives up its lease and starts again: {text}"
                );
                ReleaseCause::Failure(text)
            }
            None => {
                metrics.hand_overs.with([terms.kind]).inc();
                ReleaseCause::Planned("another node has fewer jobs")
            }
        };
        // The new worker would get the same lease, and leave the old one unfenced.
        while let Err(error) = release(slot, cause).await {
            tracing::debug!(%error, job = %slot.job, "cannot release a lease");
            delay(RELEASE_PAUSE).await;
        }
        // Other nodes get their turn.
        let back_off = if failure.is_some() { terms.back_off(failures) } else { Duration::ZERO };
        first_pause = back_off.max(terms.interval.saturating_mul(2));
    }
}

/// Why a supervisor releases a lease.
#[derive(Clone, Copy)]
enum ReleaseCause {
    /// The job shows this as its last failure.
    Failure(&'static str),
    /// Only the log has this.
    Planned(&'static str),
}

/// A broker that has stepped aside cannot write to the store. Its session continues, and so would its leases.
async fn release_while_aside(slot: &JobSlot) {
    let Some(mut is_aside) = slot.host.is_aside.clone() else { return pending().await };
    while is_aside.wait_for(|is_aside| *is_aside).await.is_ok() {
        // Again and again: an earlier request for a lease can arrive late.
        if let Err(error) =
            release(slot, ReleaseCause::Planned("this broker has stepped aside")).await
        {
            tracing::debug!(%error, job = %slot.job, "cannot release a lease");
        }
        delay(RELEASE_PAUSE).await;
    }
    pending().await
}

/// Releases the leases that this node holds for the job. It asks the control plane, because a reply may have been lost.
async fn release(slot: &JobSlot, cause: ReleaseCause) -> Result<(), CallError> {
    let (ReleaseCause::Failure(text) | ReleaseCause::Planned(text)) = cause;
    let own = *slot.host.author.borrow();
    let requested = slot.requested.lock().clone();
    for job in requested {
        let held = slot.host.leases.held_lease(job).await?;
        let Some(held) = held.filter(|held| held.holder == own) else { continue };
        if let ReleaseCause::Failure(failure) = cause {
            drop(slot.report(held.epoch, JobUpdate::Failure(Some(failure.into()))).await);
        }
        slot.host.leases.release_lease(ReleaseLease { job, lease: held.epoch }).await?;
        tracing::info!(%job, "released a lease: {text}");
    }
    Ok(())
}

//! The loop of a worker: steps, pauses and failures.

use std::time::Duration;

use ottla_env::delay;

use crate::{Job, JobError, JobRun, JobStep};

/// Works for ever.
pub(crate) async fn work(mut job: Box<dyn Job>, mut run: JobRun, first_pause: Duration) {
    let terms = *run.terms();
    let mut pause = first_pause;
    let mut failures: u32 = 0;
    loop {
        run.progress.note_pause(pause);
        delay(pause).await;
        pause = terms.interval;
        let Err(error) = steps(&mut *job, &mut run).await else {
            failures = 0;
            run.report_failure(None).await;
            continue;
        };
        failures = failures.saturating_add(1);
        run.slot.host.metrics.jobs().failures.with([terms.kind, "error"]).inc();
        job.failed(&run, &error);
        after_failure(&mut run, &error).await;
        // Within `lease_min` the worker keeps its pace. Afterwards, the pause also gives other nodes their turn.
        if run.lease_age().is_none_or(|age| age >= terms.lease_min) {
            pause = terms.back_off(failures);
        }
    }
}

/// Does steps until the job is idle, paused or another node's.
async fn steps(job: &mut dyn Job, run: &mut JobRun) -> Result<(), JobError> {
    let steps = run.slot.host.metrics.jobs().steps.with([run.terms().kind]);
    loop {
        run.progress.note();
        let is_paused =
            !run.terms().runs_while_paused && run.slot.host.leases.is_paused(run.job()).await?;
        if is_paused {
            run.release().await?;
        }
        if is_paused || !job.acquire(run).await? {
            job.stand_by();
            return Ok(());
        }
        let step_bytes = if run.definition().is_some() { run.terms().step_bytes } else { 0 };
        let memory = run.memory().reserve(step_bytes).await;
        let step = job.step(run).await?;
        drop(memory);
        steps.inc();
        if step == JobStep::Idle {
            return Ok(());
        }
        // A step need not wait for anything, and the worker has to be cancellable.
        tokio::task::yield_now().await;
    }
}

async fn after_failure(run: &mut JobRun, error: &JobError) {
    let (JobError::Failed(reason) | JobError::BadInput(reason)) = error else {
        return run.forget_lease();
    };
    run.report_failure(Some(reason)).await;
    let has_had_its_turn = run.lease_age().is_some_and(|age| age >= run.terms().lease_min);
    if matches!(error, JobError::Failed(_)) && has_had_its_turn {
        run.slot.place.decline();
        if let Err(error) = run.release().await {
            tracing::debug!(%error, job = %run.job(), "a lease was not released");
        }
    }
}

//! Keeps a stored job for each lane with a table. Every compactor does so; the changes are idempotent.

use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::{
    CallError, ControlPlane, TABLE_JOB_KIND, TableLane, TypedCalls as _, commands, queries,
};
use ottla_env::{StoppableTask, delay};
use ottla_format::command::{JobChange, JobDefinition};

use crate::limits::SCHEDULE_INTERVAL;

/// Starts this node's scheduler. Without a table it costs one query in each interval.
pub fn start_scheduler(control: Arc<dyn ControlPlane>) -> StoppableTask {
    StoppableTask::start("the scheduler of tables", |stopped| async move {
        tokio::select! {
            biased;
            _ = stopped => {}
            () = schedule(&*control) => {}
        }
    })
}

async fn schedule(control: &dyn ControlPlane) {
    let mut may_have_jobs = true;
    loop {
        delay(SCHEDULE_INTERVAL).await;
        match adjust(control, may_have_jobs).await {
            Ok(has_jobs) => may_have_jobs = has_jobs,
            // A leader of an earlier version has no tables, and the session reports one that is away.
            Err(error) => tracing::debug!(%error, "cannot schedule the tables"),
        }
    }
}

/// Returns whether any lane has work.
async fn adjust(control: &dyn ControlPlane, may_have_jobs: bool) -> Result<bool, CallError> {
    let wanted = control.ask(queries::table_lanes()).await?;
    if wanted == 0 && !may_have_jobs {
        return Ok(false);
    }
    let jobs = control.ask(queries::jobs()).await?;
    for lane in TableLane::all() {
        let name: Arc<str> = lane.name().into();
        let present = jobs.iter().find(|job| *job.kind == *TABLE_JOB_KIND && job.name == name);
        let change = match (present, wanted & lane.bit() != 0) {
            (Some(present), false) => JobChange::Delete(present.job),
            (None, true) => {
                let kind = TABLE_JOB_KIND.into();
                JobChange::Create(Arc::new(JobDefinition {
                    kind,
                    name,
                    spec: Bytes::new(),
                    owner: None,
                }))
            }
            _ => continue,
        };
        if let Err(refusal) = control.apply(commands::change_job(change)).await?.reply {
            tracing::debug!(?refusal, "the job of a lane of tables is unchanged");
        }
    }
    Ok(wanted != 0)
}

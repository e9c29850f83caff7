//! A broker that has stepped aside leaves the merge, the move and the sweep to other nodes.
//!
//! Its session continues, and so would its leases: the merge keeps one through ten minutes of failures. So the node
//! releases them. Meanwhile its jobs ask for leases under an epoch that is never assigned, and are refused as fenced.

use std::sync::Arc;

use ottla_control_api::{CallError, ControlPlane, TypedCalls as _, queries};
use ottla_env::StoppableTask;
use ottla_format::command::ReleaseLease;
use ottla_model::{BrokerAuthor, BrokerEpoch, JobId};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::limits::JOB_LEASE_STEP;

/// The name by which `log.filter` selects these lines.
const LOG_TARGET: &str = "ottla::server::job_leases";

/// Returns the registration under which the jobs of a broker's node hold leases, and the task that maintains it.
pub fn start_job_leases(
    control: Arc<dyn ControlPlane>,
    mut author: watch::Receiver<BrokerAuthor>,
    is_aside: watch::Receiver<bool>,
) -> (watch::Receiver<BrokerAuthor>, StoppableTask) {
    let (sender, holder) = watch::channel(*author.borrow());
    let follow = async move {
        // An error means that the broker's session has ended.
        while !matches!(timeout(JOB_LEASE_STEP, author.changed()).await, Ok(Err(_))) {
            let own = *author.borrow();
            if !*is_aside.borrow() {
                sender.send_replace(own);
                continue;
            }
            sender.send_replace(BrokerAuthor { epoch: BrokerEpoch(u64::MAX), ..own });
            // At every step: an earlier request for a lease can arrive late.
            let assistants =
                control.merge_overview().await.into_iter().flat_map(|found| found.assistants);
            let assisted: Vec<JobId> =
                assistants.filter(|(_, held)| held.holder == own).map(|(job, _)| job).collect();
            for job in [JobId::MERGE, JobId::SWEEP, JobId::MOVE].into_iter().chain(assisted) {
                if let Err(error) = release(&*control, job, own).await {
                    tracing::debug!(target: LOG_TARGET, %error, ?job, "cannot release a lease");
                }
            }
        }
    };
    let task = StoppableTask::start("the leases of jobs", |stopped| async move {
        tokio::select! {
            biased;
            _ = stopped => {}
            () = follow => {}
        }
    });
    (holder, task)
}

/// Releases the lease of a job, if this registration holds it.
async fn release(
    control: &dyn ControlPlane,
    job: JobId,
    own: BrokerAuthor,
) -> Result<(), CallError> {
    let held = control.ask(queries::lease(job)).await?.filter(|held| held.holder == own);
    let Some(held) = held else { return Ok(()) };
    control.release_lease(ReleaseLease { job, lease: held.epoch }).await?;
    tracing::info!(target: LOG_TARGET, ?job, "released a lease: this broker has stepped aside");
    Ok(())
}

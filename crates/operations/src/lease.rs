//! Doing a compactor's work in the process of a command.
//!
//! A lease lets one process of the cluster do a job. The command registers for a moment, takes the lease from
//! the compactor that holds it, and gives it back with its registration.

use ottla_control_api::{CallError, ControlPlane, TypedCalls as _, queries};
use ottla_format::command::ReleaseLease;
use ottla_model::{BrokerAuthor, BrokerId, BrokerProfile, JobId};
use ottla_service::JobSession;

use crate::access::ClusterAccess;
use crate::error::OperationError;

/// The id under which a command registers, less the number of its job.
const COMMAND_ID: i32 = i32::MAX;

/// The distance to the next id for the same job, when a node has one. Above the number of every job.
const COMMAND_ID_STEP: i32 = 1_000;

/// How often the lease is taken from the compactor.
const LEASE_ATTEMPTS_MAX: u32 = 10;

/// Runs `work` with a registration that can hold the lease of a job. It ends with it. Another command that does
/// the same job takes over.
///
/// # Errors
/// The errors of `work`, or when the control plane does not answer.
pub async fn as_compactor<T>(
    access: &ClusterAccess,
    job: JobId,
    work: impl AsyncFnOnce(BrokerAuthor) -> Result<T, OperationError>,
) -> Result<T, OperationError> {
    let control = access.control.clone() as _;
    let profile = BrokerProfile::default();
    let id = command_id(&*access.control, job).await?;
    let session = JobSession::start(control, id, profile, access.random.clone()).await;
    let session = session.map_err(|error| OperationError::Register(error.into()))?;
    let author = *session.author().borrow();
    let done = work(author).await;
    session.leave().await;
    done
}

/// The id of the commands that do a job. It is never that of a running node, which the registration would
/// fence. Only a node has an address for other nodes.
async fn command_id(control: &dyn ControlPlane, job: JobId) -> Result<BrokerId, CallError> {
    let registered = control.ask(queries::brokers()).await?;
    let nodes = || registered.iter().filter(|one| !one.profile.internal.host.is_empty());
    let mut id = BrokerId(COMMAND_ID - (job.0 % COMMAND_ID_STEP as u64) as i32);
    while nodes().any(|node| node.author.broker == id) {
        id.0 -= COMMAND_ID_STEP;
    }
    Ok(id)
}

/// Takes the lease of a job with `acquire`, which returns `None` while another process holds it. That one ends
/// its work early, and continues later.
///
/// # Errors
/// When the control plane does not answer, or the compactor is always faster.
pub async fn take_lease<L>(
    access: &ClusterAccess,
    job: JobId,
    acquire: impl AsyncFn() -> Result<Option<L>, OperationError>,
) -> Result<L, OperationError> {
    for _ in 0..LEASE_ATTEMPTS_MAX {
        if let Some(lease) = acquire().await? {
            end_assistants(access, job).await?;
            return Ok(lease);
        }
        end_lease(access, job).await?;
    }
    Err(OperationError::LeaseHeld)
}

/// Ends the leases of a job's assistants. They get no further work beside a command, or during a pause.
///
/// # Errors
/// When the control plane does not answer.
pub async fn end_assistants<S>(
    access: &ClusterAccess<S>,
    job: JobId,
) -> Result<(), OperationError> {
    if job == JobId::MERGE {
        for (job, held) in access.control.merge_overview().await?.assistants {
            access.control.release_lease(ReleaseLease { job, lease: held.epoch }).await?;
        }
    }
    Ok(())
}

/// Ends the lease of a job, if a process holds it: its next command is refused.
///
/// # Errors
/// When the control plane does not answer.
pub async fn end_lease<S>(access: &ClusterAccess<S>, job: JobId) -> Result<(), OperationError> {
    if let Some(held) = access.control.ask(queries::lease(job)).await? {
        access.control.release_lease(ReleaseLease { job, lease: held.epoch }).await?;
    }
    Ok(())
}

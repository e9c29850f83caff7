//! The state of the merge and the sweep, and the objects that they process next.

use ottla_control_api::{MergePlan, PlanMerge, TypedCalls as _, queries};
use ottla_model::JobId;
use serde::Serialize;

use crate::access::{ClusterAccess, ControlAccess, bytes_of_plan};
use crate::error::OperationError;

/// An object that a job takes next.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NextObject {
    /// Its name.
    pub object: String,
    /// Its size.
    pub bytes: u64,
}

/// The merge.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MergeStatus {
    /// The node id of the compactor. Not set: none merges now.
    pub node: Option<i32>,
    /// No node merges until it is resumed.
    pub is_paused: bool,
    /// The objects of the next merge, whatever their age.
    pub next_objects: usize,
    /// The number of their extents.
    pub next_extents: usize,
    /// The size of these extents.
    pub next_bytes: u64,
    /// How many merges their records will have been through.
    pub next_level: u8,
}

/// The sweep.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SweepStatus {
    /// The node id of the compactor. Not set: none sweeps now.
    pub node: Option<i32>,
    /// No node sweeps until it is resumed.
    pub is_paused: bool,
    /// Objects that lost their last record.
    pub condemned: usize,
    /// Their size.
    pub condemned_bytes: u64,
    /// Those among them whose delay is over, of which the next pass deletes the first.
    pub due: usize,
}

/// The state of the merge.
///
/// # Errors
/// When no leader answers.
pub async fn merge_status(access: &ControlAccess) -> Result<MergeStatus, OperationError> {
    let plan = next_merge(access).await?;
    Ok(MergeStatus {
        node: holder(access, JobId::MERGE).await?,
        is_paused: access.control.is_paused(JobId::MERGE).await?,
        next_objects: plan.inputs.len(),
        next_extents: plan.extents.len(),
        next_bytes: bytes_of_plan(&plan),
        next_level: plan.level,
    })
}

/// The state of the sweep.
///
/// # Errors
/// When no leader answers.
pub async fn sweep_status(access: &ControlAccess) -> Result<SweepStatus, OperationError> {
    let mut condemned = access.objects().await?;
    condemned.retain(|object| object.condemned_at.is_some());
    Ok(SweepStatus {
        node: holder(access, JobId::SWEEP).await?,
        is_paused: access.control.is_paused(JobId::SWEEP).await?,
        condemned: condemned.len(),
        condemned_bytes: condemned.iter().map(|object| object.size).sum(),
        due: sweep_plan(access).await?.len(),
    })
}

/// The objects of the next merge, whatever their age.
///
/// # Errors
/// When no leader answers.
pub async fn merge_plan(access: &ControlAccess) -> Result<Vec<NextObject>, OperationError> {
    let inputs = next_merge(access).await?.inputs;
    Ok(inputs
        .iter()
        .map(|one| NextObject { object: one.name.to_string(), bytes: one.size })
        .collect())
}

/// The condemned objects whose delay is over.
///
/// # Errors
/// When no leader answers.
pub async fn sweep_plan<S>(access: &ClusterAccess<S>) -> Result<Vec<NextObject>, OperationError> {
    let due = access.control.condemned(usize::MAX).await?.due;
    Ok(due.iter().map(|one| NextObject { object: one.name.to_string(), bytes: one.size }).collect())
}

/// The next merge, whatever the age of its objects.
async fn next_merge(access: &ControlAccess) -> Result<MergePlan, OperationError> {
    Ok(access.control.plan_merge(PlanMerge::ALL).await?)
}

/// The node that holds the lease of a job.
async fn holder(access: &ControlAccess, job: JobId) -> Result<Option<i32>, OperationError> {
    Ok(access.control.ask(queries::lease(job)).await?.map(|lease| lease.holder.broker.0))
}

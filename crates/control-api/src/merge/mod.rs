//! The merge of objects: what the compactor asks of the control plane.
//!
//! The leader assigns merges over disjoint extents to the holders of leases. Each reads its planned extents, writes
//! them into new objects, and has the state refer to those.

mod assignment;
mod configs;
mod indexes;
mod layout;
mod plan;
mod purge;

use async_trait::async_trait;
use ottla_format::command::{
    CommitMerge, CommitOutput, Fenced, FinishMerge, MergeOutcome, OpenIndex,
};
use ottla_format::state::is_index_level;
use ottla_model::{ExtentFlags, JobId};

use crate::{CallError, ControlPlane, JobLeases, OpError, TypedCalls as _, commands, queries};

pub use assignment::{
    AssignMerge, MergeAssignment, MergeMode, MergeOverview, PlannedCompaction, PurgeProgress,
};
pub use configs::MergeConfigs;
pub use indexes::{INDEX_EXTENTS_MAX, INDEXED_EXTENT_BYTES, IndexedRun, LISTED_EXTENTS_MAX};
pub use layout::{
    LARGE_OBJECT_BYTES, MERGED_EXTENT_BYTES, MERGED_OBJECT_BYTES, MERGED_OBJECT_EXTENTS,
    OUTPUT_EXCESS_BYTES, OutputLimit, TopicLayout,
};
pub use plan::{
    MergeCursor, MergeCursors, MergePlan, MergeStep, PlanMerge, PlannedExtent, PlannedTransactions,
    PlannedWork,
};
pub use purge::{PartitionCleanup, PurgeBacklog};

/// The control plane as the merge sees it.
#[async_trait]
pub trait MergeControl: JobLeases {
    /// The merge that the state alone suggests. Without inputs: there is nothing to merge now.
    async fn plan_merge(&self, request: PlanMerge) -> Result<MergePlan, CallError>;

    /// The leases of merges, and the need for a further one.
    async fn merge_overview(&self) -> Result<MergeOverview, CallError>;

    /// The next merge for the holder of a lease. No other holder gets its extents meanwhile.
    async fn assign_merge(&self, request: AssignMerge) -> Result<MergeAssignment, OpError<Fenced>>;

    /// Commits an object of a merge or of the move, or an index object. May be repeated.
    async fn commit_merge(
        &self,
        job: JobId,
        output: CommitMerge,
    ) -> Result<MergeOutcome, OpError<Fenced>>;

    /// See [`FinishMerge`]. May be repeated.
    async fn finish_merge(&self, command: FinishMerge) -> Result<(), OpError<Fenced>>;

    /// See [`OpenIndex`]. May be repeated.
    async fn open_index(&self, command: OpenIndex) -> Result<(), OpError<Fenced>>;
}

#[async_trait]
impl<C: ControlPlane> MergeControl for C {
    async fn plan_merge(&self, request: PlanMerge) -> Result<MergePlan, CallError> {
        self.ask(queries::plan_merge(request)).await
    }

    async fn merge_overview(&self) -> Result<MergeOverview, CallError> {
        match self.ask(queries::merge_overview()).await {
            // A leader of an earlier version lacks the query.
            Err(CallError::Internal(_)) => {
                let next_object = self.plan_merge(PlanMerge::NOTHING).await?.next_object;
                Ok(MergeOverview { next_object, assistants: Vec::new(), vacancy: None })
            }
            result => result,
        }
    }

    async fn assign_merge(&self, request: AssignMerge) -> Result<MergeAssignment, OpError<Fenced>> {
        match self.ask(queries::assign_merge(request.clone())).await {
            Ok(assigned) => assigned.map_err(OpError::Refused),
            // A leader of an earlier version does not know this field.
            Err(CallError::Internal(_)) if request.inputs_max.is_some() => {
                self.assign_merge(AssignMerge { inputs_max: None, ..request }).await
            }
            // An even earlier one lacks the query. It would plan unfinished merges again.
            Err(CallError::Internal(_))
                if matches!(request.mode, MergeMode::Background | MergeMode::Now) =>
            {
                let objects =
                    if request.unfinished == 0 { request.objects } else { PlanMerge::NOTHING };
                Ok(self.plan_merge(objects).await?.into())
            }
            Err(error) => Err(error.into()),
        }
    }

    async fn commit_merge(
        &self,
        job: JobId,
        output: CommitMerge,
    ) -> Result<MergeOutcome, OpError<Fenced>> {
        let has_long = output.extents.iter().any(|extent| extent.flags.contains(ExtentFlags::LONG));
        let command = match job {
            _ if is_index_level(output.level) => {
                commands::commit_index(CommitOutput { job, output })
            }
            JobId::MOVE => commands::commit_move(output),
            JobId::MERGE if !has_long => commands::commit_merge(output),
            _ => commands::commit_output(CommitOutput { job, output }),
        };
        self.apply(command).await?.reply.map_err(OpError::Refused)
    }

    async fn finish_merge(&self, command: FinishMerge) -> Result<(), OpError<Fenced>> {
        self.apply(commands::finish_merge(command)).await?.reply.map_err(OpError::Refused)
    }

    async fn open_index(&self, command: OpenIndex) -> Result<(), OpError<Fenced>> {
        self.apply(commands::open_index(command)).await?.reply.map_err(OpError::Refused)
    }
}

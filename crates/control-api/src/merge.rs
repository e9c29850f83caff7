//! The merge of objects: what the compactor asks of the control plane.
//!
//! The control plane plans a merge from its state alone. The holder of the merge's lease reads the
//! planned extents, writes them into new objects, and has the state refer to those.

use std::sync::Arc;

use async_trait::async_trait;
use ottla_format::command::{CommandBody, CommandReply, CommitMerge, Fenced, MergeOutcome};
use ottla_format::wire_value::wire_struct;
use ottla_model::{BytePosition, ExtentFlags, ObjectId, Offset, PartitionId, TimestampMs};

use crate::view::ObjectRef;
use crate::{CallError, ControlPlane, JobLeases, OpError, Query, QueryResult};

/// A merged object ends with the extent that reaches this. It is in memory until the store has it.
pub const MERGED_OBJECT_BYTES: u64 = 64 << 20;

/// A merged object ends with this number of extents. The state machine replaces those of one object at
/// once, which takes a few milliseconds.
pub const MERGED_OBJECT_EXTENTS: usize = 1_024;

/// A request for the next merge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanMerge {
    /// Only objects below this number: newer ones are read by consumers at the tail, and their blocks are
    /// in the caches under their present names.
    pub before: ObjectId,
    /// Objects that could not be read lately, ascending.
    pub except: Vec<ObjectId>,
}

wire_struct!(PlanMerge { before, except });

/// Objects that are worth a merge, with all their live extents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MergePlan {
    /// How many merges the records will have been through.
    pub level: u8,
    /// The objects to read, ascending by number.
    pub inputs: Vec<Arc<ObjectRef>>,
    /// Their live extents, ascending by partition and offset. Within an input, positions ascend, too.
    pub extents: Vec<PlannedExtent>,
    /// The number of the next object that is committed.
    pub next_object: ObjectId,
}

wire_struct!(MergePlan { level, inputs, extents, next_object });

/// An extent that a merge replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlannedExtent {
    /// Its partition.
    pub partition: PartitionId,
    /// Offset of its first record.
    pub base_offset: Offset,
    /// Offset of its last record.
    pub last_offset: Offset,
    /// The largest timestamp of its records.
    pub max_timestamp: TimestampMs,
    /// Properties of all its batches.
    pub flags: ExtentFlags,
    /// The index of its object among the inputs.
    pub input: u32,
    /// First byte in the object.
    pub position: BytePosition,
    /// Length in bytes.
    pub length: u32,
}

wire_struct!(PlannedExtent {
    partition,
    base_offset,
    last_offset,
    max_timestamp,
    flags,
    input,
    position,
    length
});

/// The control plane as the merge sees it.
#[async_trait]
pub trait MergeControl: JobLeases {
    /// The next merge. Without inputs: there is nothing to merge now.
    async fn plan_merge(&self, request: PlanMerge) -> Result<MergePlan, CallError>;

    /// Commits a merged object. May be repeated.
    async fn commit_merge(&self, command: CommitMerge) -> Result<MergeOutcome, OpError<Fenced>>;
}

#[async_trait]
impl<C: ControlPlane> MergeControl for C {
    async fn plan_merge(&self, request: PlanMerge) -> Result<MergePlan, CallError> {
        match self.query(Query::PlanMerge(request)).await? {
            QueryResult::MergePlan(plan) => Ok(plan),
            other => Err(CallError::unexpected(&other)),
        }
    }

    async fn commit_merge(&self, command: CommitMerge) -> Result<MergeOutcome, OpError<Fenced>> {
        match self.propose(CommandBody::CommitMerge(command)).await?.reply {
            CommandReply::MergeCommitted(result) => result.map_err(OpError::Refused),
            other => Err(CallError::unexpected(&other).into()),
        }
    }
}

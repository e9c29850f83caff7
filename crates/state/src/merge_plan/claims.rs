//! The extents of the merges in progress.
//!
//! Claims only avoid double work. A new leader has none, and the state machine accepts the first of two outputs.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;

use ottla_control_api::{AssignMerge, MergeAssignment};
use ottla_format::state::ExtentEntry;
use ottla_model::{JobId, LeaseEpoch, ObjectId, Offset, PartitionId};

use crate::State;

/// The most unfinished merges of one lease: each has an upload in flight.
const CLAIMS_PER_LEASE_MAX: usize = 16;

/// The claims of each lease, the newest first.
#[derive(Debug, Default)]
pub(super) struct MergeClaims(BTreeMap<(JobId, LeaseEpoch), VecDeque<MergeClaim>>);

#[derive(Debug)]
struct MergeClaim {
    inputs: BTreeSet<ObjectId>,
    offsets: BTreeMap<PartitionId, RangeInclusive<Offset>>,
    /// Key compaction also claims its outputs, which it has to find in place at its end.
    is_compaction: bool,
}

/// The claims in one partition.
pub(super) struct PartitionClaims<'a>(Vec<(&'a MergeClaim, &'a RangeInclusive<Offset>)>);

impl MergeClaims {
    /// Drops the claims that a request has finished, and those of ended leases. Returns whether one had any.
    pub fn release(&mut self, state: &State, request: &AssignMerge) -> bool {
        if let Some(own) = self.0.get_mut(&(request.job, request.lease)) {
            own.truncate(request.unfinished.min(CLAIMS_PER_LEASE_MAX));
        }
        self.0.retain(|_, claims| !claims.is_empty());
        let before = self.0.len();
        self.0.retain(|(job, lease), _| state.lease(*job).is_some_and(|held| held.epoch == *lease));
        self.0.len() < before
    }

    pub fn add(
        &mut self,
        request: &AssignMerge,
        MergeAssignment { plan, compactions, .. }: &MergeAssignment,
    ) {
        let runs = plan.extents.chunk_by(|a, b| a.partition == b.partition);
        let claim = MergeClaim {
            inputs: plan.inputs.iter().map(|input| input.id).collect(),
            offsets: runs
                .map(|run| (run[0].partition, run[0].base_offset..=run[run.len() - 1].last_offset))
                .collect(),
            is_compaction: !compactions.is_empty(),
        };
        self.0.entry((request.job, request.lease)).or_default().push_front(claim);
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn has_input(&self, object: ObjectId) -> bool {
        self.0.values().flatten().any(|claim| claim.inputs.contains(&object))
    }

    pub fn of(&self, partition: PartitionId) -> PartitionClaims<'_> {
        let all = self.0.values().flatten();
        PartitionClaims(
            all.filter_map(|claim| Some((claim, claim.offsets.get(&partition)?))).collect(),
        )
    }
}

impl PartitionClaims<'_> {
    pub fn has(&self, extent: &ExtentEntry) -> bool {
        self.0.iter().any(|(claim, offsets)| {
            let is_input = || extent.object().is_some_and(|object| claim.inputs.contains(&object));
            offsets.contains(&extent.base_offset) && (claim.is_compaction || is_input())
        })
    }
}

//! Planning merges: which extents are rewritten together, as a pure function of the state and of cursors.
//!
//! # Costs
//!
//! A reader of one partition makes one request for each extent, and a controller holds each extent in
//! memory. Brokers write objects with a little of every partition, so a partition of a busy cluster gets
//! four extents a second, of a few KiB each. A merge replaces the extents of many objects by one for each
//! partition. It reads and writes every byte once more.
//!
//! # Levels and passes
//!
//! An object's level counts the passes behind its records: 0 for a broker's. A *pass* rewrites the oldest
//! [unfinished](crate::tables::object_index) objects of one level into the next level. It consists of merges, each
//! of one *range* of partitions. The size of a plan thus limits the width of a range, and not the number of extents
//! that become one. Lower levels go first, also between two ranges of a pass.
//!
//! A pass over brokers' objects is due with [`INPUTS_MIN`] of them, unless more will come and save a later merge. The number of merged objects says little: one pass
//! over 100,000 partitions writes a hundred, which have nothing to join. So a *survey* examines one range in each step,
//! until it finds one whose merge is due.
//!
//! A cluster that stores much writes *large* objects, and moves the extents of finished objects into index objects. Below
//! feature level 16 it merges them further instead, into long extents.
//!
//! | Module | Decides |
//! | --- | --- |
//! | `scheduler`, `claims` | which compactor gets which merge |
//! | `goal`, `first_pass` | the length of finished extents, and the size of the passes that reach it |
//! | `levels`, `range` | passes and their ranges |
//! | `compaction`, `pace` | the partitions whose key compaction is due |
//! | `expiring` | the records that are not worth a merge |
//! | `dead_bytes` | the objects that are rewritten without their dead records |
//! | `transitions` | the records that move to a cheaper storage class |
//! | `indexes` | the extents that move into index objects, and the index objects that pin too much |
//! | `content` | everything that a compactor needs to know about the chosen extents |
//!
//! Without new data the plan is empty after a few passes: see the tests.

mod backlog;
mod claims;
mod compaction;
mod content;
mod dead_bytes;
mod expiring;
mod first_pass;
mod goal;
mod indexes;
mod levels;
mod pace;
mod range;
mod scheduler;
mod transitions;

use ottla_control_api::{MergeConfigs, MergeCursors, MergePlan, MergeStep, PlanMerge};
use ottla_format::state::ObjectEntry;
use ottla_model::{ObjectId, PartitionId, PartitionIndex, TopicId};

use crate::State;
pub use backlog::MergeBacklog;
use claims::MergeClaims;
use expiring::ExpiringRecords;
pub use scheduler::MergeScheduler;

/// The fewest objects of a pass, unless they have very many extents.
pub const INPUTS_MIN: usize = 32;

/// The most objects of a merge: bounds the buffers of the process that reads them.
pub const INPUTS_MAX: usize = 1_024;

/// The same for a pass over brokers' objects, if the compactor has the memory.
pub const PASS_INPUTS_MAX: usize = 4 * INPUTS_MAX;

/// A pass over brokers' objects ends with the one that reaches this many bytes, at [`INPUTS_MIN`] at least. It has more
/// if that saves a later merge.
pub const BYTES_MAX: u64 = 256 << 20;

/// The most extents of a range: bounds the plan's size in memory and in a message.
pub const EXTENTS_MAX: usize = 100_000;

/// A pass over merged objects has about this many of them for one partition at most. More would shorten the reads.
pub const DEPTH_MAX: usize = 2 * INPUTS_MIN;

const FIRST_PARTITION: PartitionId = PartitionId { topic: TopicId::ZERO, index: PartitionIndex(0) };

impl State {
    /// The first merge of a compactor without cursors. Surveys all levels if need be.
    pub fn plan_merge(&self, request: &PlanMerge) -> MergePlan {
        let mut step = self.next_merge(request, MergeCursors::new(), EXTENTS_MAX);
        while step.plan.inputs.is_empty() && !step.is_last() {
            step = self.next_merge(request, step.cursors, EXTENTS_MAX);
        }
        step.plan
    }

    /// One step: the merge of the lowest level that has one. Examines at most three ranges in each level.
    pub fn next_merge(
        &self,
        request: &PlanMerge,
        mut cursors: MergeCursors,
        extents_max: usize,
    ) -> MergeStep {
        let plan = MergePlanner::new(self, request, &MergeClaims::default(), extents_max)
            .merge(&mut cursors);
        let assigned = self.assignment(plan.unwrap_or_else(|| self.plan_of(0, &[])), false);
        let segment_ms =
            assigned.topics.iter().map(|(id, layout)| (*id, layout.segment_ms)).collect();
        MergeStep { cursors, segment_ms, plan: assigned.plan }
    }

    /// The configs of merges.
    pub fn merge_configs(&self) -> MergeConfigs {
        self.entity_configs.entry().map_or(MergeConfigs::DEFAULT, MergeConfigs::new)
    }
}

/// Plans a merge for one request.
#[derive(Clone, Copy)]
struct MergePlanner<'a> {
    state: &'a State,
    request: &'a PlanMerge,
    claims: &'a MergeClaims,
    /// The records that it leaves alone.
    expiring: Option<&'a ExpiringRecords>,
    extents_max: usize,
    /// The most objects that a first pass waits for.
    inputs_max: usize,
}

impl<'a> MergePlanner<'a> {
    fn new(
        state: &'a State,
        request: &'a PlanMerge,
        claims: &'a MergeClaims,
        extents_max: usize,
    ) -> Self {
        let extents_max = extents_max.clamp(INPUTS_MIN, EXTENTS_MAX);
        Self { state, request, claims, expiring: None, extents_max, inputs_max: INPUTS_MIN }
    }

    fn object(self, id: ObjectId) -> &'a ObjectEntry {
        self.state
            .objects
            .get(id)
            .expect("I-LIVE: extents and indexes name only objects of the table")
    }

    fn is_allowed(self, id: ObjectId) -> bool {
        id < self.request.before
            && !self.request.skips(id)
            && !self.expiring.is_some_and(|expiring| expiring.has_object(id))
    }

    /// Whether an object may be merged, and no merge in progress reads it.
    fn is_free(self, id: ObjectId) -> bool {
        self.is_allowed(id) && !self.claims.has_input(id)
    }

    /// The first of these objects that fit together, and the number of their extents.
    fn fitting(
        self,
        candidates: impl Iterator<Item = ObjectId>,
        extents_max: usize,
        bytes_max: u64,
    ) -> (Vec<ObjectId>, usize) {
        let (mut objects, mut extents, mut bytes) = (Vec::new(), 0, 0);
        for id in candidates.filter(|id| self.is_free(*id)).take(INPUTS_MAX.max(self.inputs_max)) {
            let object = self.object(id);
            let with_it = extents + object.references as usize;
            let has_enough = objects.len() >= INPUTS_MIN && bytes >= bytes_max;
            if has_enough || (with_it > extents_max && !objects.is_empty()) {
                break;
            }
            objects.push(id);
            (extents, bytes) = (with_it, bytes + object.live_bytes);
        }
        (objects, extents)
    }
}

//! The pass over brokers' objects. Its size decides how many merges follow.
//!
//! A pass that has a full extent of each active partition finishes its records at once. So a pass waits for further objects
//! while they arrive fast enough. Those that are too young for a merge show the pace. It waits four times `merge.age` at
//! most, and not at all when the producers have stopped.

use ottla_control_api::{MergeCursor, PlanMerge};
use ottla_format::state::ExtentEntry;
use ottla_model::ObjectId;

use super::goal::ExtentGoal;
use super::{BYTES_MAX, EXTENTS_MAX, FIRST_PARTITION, INPUTS_MIN, MergePlanner, PASS_INPUTS_MAX};

/// The most extents of a pass. Each of its ranges costs requests for all of its objects.
const PASS_EXTENTS_MAX: usize = 20 * EXTENTS_MAX;

/// The longest wait for further objects, in multiples of `merge.age`.
const AGES_WAITED_MAX: usize = 4;

impl MergePlanner<'_> {
    /// The beginning of a pass, if one is due.
    pub(super) fn first_pass(self, goal: ExtentGoal) -> Option<MergeCursor> {
        let unmerged = |before| self.state.objects.index().candidates(goal.reason, 0, before);
        let old = || unmerged(self.request.before);
        let (usual, extents) = self.fitting(old(), PASS_EXTENTS_MAX, BYTES_MAX);
        if usual.len() < INPUTS_MIN && (usual.len() < 2 || extents <= EXTENTS_MAX) {
            return None;
        }
        let without_age = PlanMerge { before: ObjectId(u64::MAX), ..self.request.clone() };
        let later = MergePlanner { request: &without_age, ..self };
        let coming = || unmerged(without_age.before).filter(|id| later.is_free(*id));
        let young = coming().rev().take_while(|id| *id >= self.request.before);
        let young = young.take(PASS_INPUTS_MAX).count();
        let present = old().filter(|id| self.is_free(*id)).take(PASS_INPUTS_MAX).count();
        // The objects that the pass can have after its wait. Later ones are expected to be like the known ones.
        let count = self.inputs_max.min(present.max(AGES_WAITED_MAX * young));
        let known: Vec<ObjectId> = coming().take(count).collect();
        let coming = known.iter().copied().cycle().take(count);
        let partitions = self.partitions_written_since(usual[0]);
        let wanted = goal.first_pass_bytes(partitions, self.bytes_that_fit(coming));
        let (objects, _) = self.fitting(old(), PASS_EXTENTS_MAX, wanted.max(BYTES_MAX));
        let newest = *objects.last()?;
        let is_enough = self.bytes_that_fit(objects.into_iter()) >= wanted;
        is_enough.then_some(MergeCursor::Pass { newest, from: FIRST_PARTITION })
    }

    /// The bytes of the first of these objects, as far as one pass has room for their extents.
    fn bytes_that_fit(self, objects: impl Iterator<Item = ObjectId>) -> u64 {
        let mut extents = 0;
        let objects = objects.map(|id| self.object(id)).take_while(|object| {
            extents += object.references as usize;
            extents <= PASS_EXTENTS_MAX
        });
        objects.map(|object| object.live_bytes).sum()
    }

    /// The number of partitions that end in this object of a broker or a later one, or with inline records.
    fn partitions_written_since(self, first: ObjectId) -> u64 {
        let is_recent = |last: &&ExtentEntry| {
            last.object().is_none_or(|id| id >= first && self.object(id).level == 0)
        };
        let partitions = self.state.topics.partitions();
        partitions.filter_map(|(_, partition)| partition.extents().last()).filter(is_recent).count()
            as u64
    }
}

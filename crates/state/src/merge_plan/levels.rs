//! Surveys and passes.

use ottla_control_api::{MergeCursor, MergeCursors, MergePlan};
use ottla_model::{ObjectId, PartitionId, PartitionIndex};

use super::goal::ExtentGoal;
use super::range::MergeRange;
use super::{DEPTH_MAX, FIRST_PARTITION, INPUTS_MIN, MergePlanner};
use crate::tables::object_index::LEVEL_MAX;

impl MergePlanner<'_> {
    /// The merge of the lowest level that has one.
    pub(super) fn merge(self, cursors: &mut MergeCursors) -> Option<MergePlan> {
        let goal = ExtentGoal::of(self.state);
        cursors.retain(|level, _| *level < LEVEL_MAX);
        (0..=LEVEL_MAX).find_map(|level| {
            let (cursor, plan) =
                LevelPlanner { planner: self, level, goal }.step(cursors.remove(&level));
            cursors.extend(cursor.map(|cursor| (level, cursor)));
            plan.filter(|plan| !plan.inputs.is_empty())
        })
    }
}

/// Plans the merges of one level.
struct LevelPlanner<'a> {
    planner: MergePlanner<'a>,
    level: u8,
    goal: ExtentGoal,
}

impl<'a> LevelPlanner<'a> {
    fn step(&self, cursor: Option<MergeCursor>) -> (Option<MergeCursor>, Option<MergePlan>) {
        let cursor = match cursor {
            Some(MergeCursor::Pass { .. }) => cursor,
            _ if self.level == 0 => self.planner.first_pass(self.goal),
            _ => self.survey(cursor),
        };
        // During a pass its inputs are half dead, and its later ranges need the rest.
        let Some(MergeCursor::Pass { mut newest, from }) = cursor else {
            return (cursor, self.planner.half_dead(self.level));
        };
        let mut range = self.range(newest, from);
        if let Some(last) = range.deepest.iter().nth(DEPTH_MAX - 1).filter(|_| self.level > 0) {
            newest = *last;
            range = self.range(newest, from);
        }
        let cursor = range.next.map(|from| MergeCursor::Pass { newest, from });
        (cursor, Some(self.planner.state.plan_of(self.level + 1, &range.extents)))
    }

    /// Examines the next range of a survey. A new survey needs a new object.
    fn survey(&self, cursor: Option<MergeCursor>) -> Option<MergeCursor> {
        self.candidates().nth(INPUTS_MIN - 1)?;
        let present = self.candidates().next_back()?;
        let (newest, from) = match cursor {
            Some(MergeCursor::Idle { newest }) if newest == present => return cursor,
            Some(MergeCursor::Survey { newest, from }) => (newest, from),
            _ => (present, FIRST_PARTITION),
        };
        let range = self.range(present, from);
        if range.is_due(self.goal) {
            return Some(MergeCursor::Pass { newest: present, from: FIRST_PARTITION });
        }
        // A range can end in its first partition.
        let second = PartitionId { index: PartitionIndex(from.index.0.saturating_add(1)), ..from };
        let survey = |next: PartitionId| MergeCursor::Survey { newest, from: next.max(second) };
        Some(range.next.map_or(MergeCursor::Idle { newest }, survey))
    }

    /// The range that begins at a partition, in the unfinished objects up to `newest`.
    fn range(&self, newest: ObjectId, from: PartitionId) -> MergeRange<'a> {
        let Some(oldest) = self.candidates().next() else {
            return MergeRange::default();
        };
        let is_input = |id| {
            let object = self.planner.object(id);
            object.level == self.level
                && self.goal.reason.applies_to(object)
                && self.planner.is_allowed(id)
        };
        let inputs_max = if self.level == 0 { self.planner.inputs_max } else { INPUTS_MIN };
        MergeRange::collect(
            MergePlanner { inputs_max, ..self.planner },
            from,
            oldest..=newest,
            is_input,
        )
    }

    fn candidates(&self) -> impl DoubleEndedIterator<Item = ObjectId> {
        let MergePlanner { state, request, .. } = self.planner;
        state
            .objects
            .index()
            .candidates(self.goal.reason, self.level, request.before)
            .filter(|id| self.planner.is_allowed(*id))
    }
}

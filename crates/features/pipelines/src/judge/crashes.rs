//! The search for a task that crashes the members of a consumer group.
//!
//! Such a member commits nothing, so its successor reads the same record. The engine sees only that members leave, and
//! each had many tasks. A deployment looks the same, so that alone uses no attempt:
//!
//! 1. Members keep leaving, and none answers a task of some partition. The engine takes their tasks back, and moves the
//!    group's offsets behind those in the same transaction.
//! 2. The stage is now *isolated*: it writes the tasks again as the same attempts, first one at a time, then ever more.
//! 3. A task that is the only one of two lost members has failed its attempt. Its retry is written alone too.
//!
//! Only the phases of the tasks are stored. A new judge writes them all, and begins again at the first step. Share groups
//! need none of this, because their delivery limit isolates a record.

use std::collections::{BTreeMap, VecDeque};

use super::lane::{TaskHolder, TaskLane};
use super::timers::TaskRef;
use super::workers::{StageSighting, StageTasks};
use super::{PipelineJudge, ReadyTask};
use crate::limits::{
    ISOLATED_STRIKES_MAX, ISOLATION_WINDOW_MAX, LOST_MEMBERS_PER_ATTEMPT, RECALLED_TASKS_MAX,
    STRIKES_MAX, SUSPECTS_MAX,
};
use crate::reports::InstanceEventKind;
use crate::stored::{InstanceId, StagePhase};

/// The reason of an attempt whose worker has left. The next attempt is written alone.
pub(super) const WORKER_LOST: &str = "its worker has crashed or left while it had the task";

/// The search in one stage.
#[derive(Default)]
pub(super) struct StageCrashes {
    /// The members that have left with tasks, since the stage has last worked normally.
    pub lost_members: u32,
    isolation: Option<StageIsolation>,
    /// The generation of the consumer group at the last look, if it had no members.
    empty_generation: Option<i32>,
    /// The offsets that the round commits for the consumer group, by partition.
    skips: BTreeMap<i32, i64>,
}

#[derive(Default)]
struct StageIsolation {
    /// The tasks to write, in order.
    withheld: VecDeque<ReadyTask>,
    /// So many of the first ones are written alone.
    suspects: usize,
    /// The tasks that may be unanswered, besides one. Each answer adds one.
    window: usize,
    /// The last task was written alone.
    is_alone: bool,
}

/// New offsets of a stage's consumer group.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SkippedTasks {
    pub slot: usize,
    pub offsets: BTreeMap<i32, i64>,
}

/// The effect of a lost member.
enum CrashVerdict {
    /// The attempt of this instance has failed.
    Guilty(InstanceId),
    /// These tasks are written again.
    Recalled(Vec<InstanceId>),
}

impl StageCrashes {
    pub fn withheld(&self) -> u64 {
        self.isolation.as_ref().map_or(0, |isolation| isolation.withheld.len() as u64)
    }

    pub fn note_answer(&mut self) {
        match &mut self.isolation {
            Some(isolation) => isolation.window += usize::from(isolation.suspects == 0),
            None => self.lost_members = 0,
        }
    }

    /// Keeps a task back if the stage is isolated, or the task must be written alone. Returns whether it has.
    pub fn withhold(&mut self, task: ReadyTask, is_suspect: bool) -> bool {
        if is_suspect {
            self.isolation.get_or_insert_default();
        }
        self.isolation.as_mut().map(|isolation| isolation.withheld.push_back(task)).is_some()
    }
}

impl StageTasks {
    /// The first withheld task, if the stage has room for it. `is_suspect` tells whether it must be alone.
    pub fn next_withheld(&self, is_suspect: impl Fn(TaskRef) -> bool) -> Option<ReadyTask> {
        let isolation = self.crashes.isolation.as_ref()?;
        let next = *isolation.withheld.front()?;
        let unanswered = self.unanswered();
        let has_room = unanswered == 0
            || (unanswered <= isolation.window
                && !isolation.is_alone
                && isolation.suspects == 0
                && !is_suspect(next.task));
        has_room.then_some(next)
    }

    /// Removes that task.
    pub fn pop_withheld(&mut self, is_suspect: bool) {
        let isolation = self.crashes.isolation.as_mut().expect("it has a withheld task");
        isolation.withheld.pop_front();
        isolation.is_alone = is_suspect || isolation.suspects > 0;
        isolation.suspects = isolation.suspects.saturating_sub(1);
    }

    /// The members that were lost with the same tasks. A deployment loses many, but each with other partitions.
    pub fn lost_in_a_row(&self) -> u32 {
        let strikes = self.lanes.iter().map(|lane| lane.crashes.strikes).max().unwrap_or(0);
        match self.crashes.isolation {
            Some(_) => self.crashes.lost_members,
            None => self.crashes.lost_members.min(strikes / 2),
        }
    }

    pub fn has_skips(&self) -> bool {
        !self.crashes.skips.is_empty()
    }

    fn unanswered(&self) -> usize {
        let of_lane = |lane: &TaskLane| {
            let started = lane.taken.range(lane.passed..).take(ISOLATION_WINDOW_MAX).count();
            lane.waiting.len() + lane.held.len() + started
        };
        self.lanes.iter().map(of_lane).sum()
    }

    fn end_isolation_if_done(&mut self) {
        let Some(isolation) = &self.crashes.isolation else { return };
        let is_proven = !isolation.is_alone && isolation.window >= ISOLATION_WINDOW_MAX;
        if isolation.withheld.is_empty() && (is_proven || self.unanswered() == 0) {
            self.crashes.isolation = None;
            self.crashes.lost_members = 0;
        }
    }

    /// The partitions of each member that has left since the last look.
    fn lost_members(&mut self, sighting: &StageSighting) -> Vec<Vec<usize>> {
        let empty = sighting.consumers.is_empty().then_some(sighting.generation);
        let before = std::mem::replace(&mut self.crashes.empty_generation, empty);
        if before.is_some() && empty > before {
            // It has joined and left between two looks.
            return vec![(0..self.lanes.len()).collect()];
        }
        let mut lost: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
        for (index, lane) in self.lanes.iter().enumerate() {
            if let Some(TaskHolder::Member(id)) = &lane.holder
                && !sighting.consumers.contains(id)
            {
                lost.entry(lane.tag).or_default().push(index);
            }
        }
        lost.into_values().collect()
    }

    /// Judges the loss of a member that had these partitions.
    fn judge_loss(&mut self, indexes: &[usize], sighting: &StageSighting) -> Option<CrashVerdict> {
        let mut strikes = 0;
        let mut tasks = Vec::new();
        let mut is_only_cause = true;
        for &index in indexes {
            let lane = &mut self.lanes[index];
            lane.note_lost_member(sighting.lanes.get(index).and_then(|seen| seen.passed));
            strikes = strikes.max(lane.crashes.strikes);
            tasks.extend(lane.unread().take(2).map(|(_, task)| *task));
            is_only_cause &= lane.passed >= lane.crashes.skipped_to
                && lane.abandoned.range(lane.passed..).next().is_none();
        }
        if !tasks.is_empty() && strikes > 0 {
            self.crashes.lost_members = self.crashes.lost_members.saturating_add(1);
        }
        let is_isolated = self.crashes.isolation.is_some();
        if let [task] = tasks[..]
            && is_isolated
            && is_only_cause
        {
            if task.lost_members < LOST_MEMBERS_PER_ATTEMPT {
                return None;
            }
            self.skip_unread(indexes);
            return Some(CrashVerdict::Guilty(task.instance));
        }
        let strikes_max = if is_isolated { ISOLATED_STRIKES_MAX } else { STRIKES_MAX };
        (strikes >= strikes_max).then(|| CrashVerdict::Recalled(self.skip_unread(indexes)))
    }

    /// Moves the consumer group behind the first unread tasks of these partitions. Returns those, the first of each
    /// partition before all others.
    fn skip_unread(&mut self, indexes: &[usize]) -> Vec<InstanceId> {
        let count = (RECALLED_TASKS_MAX / indexes.len()).max(1);
        let mut skipped = Vec::new();
        for &index in indexes {
            let lane = &mut self.lanes[index];
            let mut unread: Vec<i64> = lane.unread().map(|(offset, _)| offset).collect();
            unread.sort_unstable();
            let end = unread.get(count).copied().unwrap_or(lane.end.max(lane.crashes.seen_end));
            for (depth, offset) in unread.into_iter().take(count).enumerate() {
                skipped.extend(lane.remove(offset).map(|task| (depth, task.instance)));
            }
            lane.abandoned = lane.abandoned.split_off(&end);
            lane.crashes.strikes = 0;
            if end > lane.passed {
                lane.crashes.skipped_to = end;
                self.crashes.skips.insert(index as i32, end);
            }
        }
        skipped.sort_unstable();
        skipped.into_iter().map(|(_, instance)| instance).collect()
    }
}

impl TaskLane {
    /// Counts the loss of its member, which has committed `passed`, against the records that the member could read.
    fn note_lost_member(&mut self, passed: Option<i64>) {
        self.passed = passed.unwrap_or(0);
        self.crashes.has_lost_member = true;
        let seen_end = self.crashes.seen_end;
        let maps = [&mut self.taken, &mut self.held, &mut self.waiting];
        let tasks = maps.into_iter().flat_map(|tasks| tasks.range_mut(..seen_end));
        for (_, task) in tasks.take(SUSPECTS_MAX) {
            task.lost_members = task.lost_members.saturating_add(1);
        }
        // The record of an attempt that has ended can crash a member too. The last offset may be a marker.
        if self.passed + 1 < seen_end || self.first_unread().is_some_and(|first| first < seen_end) {
            // A member that has answered may only have been too slow to reach this partition.
            self.crashes.strikes += if self.crashes.has_member_answered { 1 } else { 2 };
        }
    }
}

impl PipelineJudge {
    /// Judges the members of a stage that have left since the last look.
    pub(super) fn observe_crashes(&mut self, slot: usize, sighting: &StageSighting) {
        self.stages[slot].end_isolation_if_done();
        for indexes in self.stages[slot].lost_members(sighting) {
            match self.stages[slot].judge_loss(&indexes, sighting) {
                Some(CrashVerdict::Guilty(instance)) => self.convict(TaskRef { instance, slot }),
                Some(CrashVerdict::Recalled(instances)) => self.recall(slot, &instances),
                None => {}
            }
        }
    }

    /// The offsets that must commit with the round.
    pub fn take_skips(&mut self) -> Vec<SkippedTasks> {
        let stages = self.stages.iter_mut().enumerate().filter(|(_, stage)| stage.has_skips());
        let skips = stages.map(|(slot, stage)| SkippedTasks {
            slot,
            offsets: std::mem::take(&mut stage.crashes.skips),
        });
        skips.collect()
    }

    fn convict(&mut self, task: TaskRef) {
        let (mut instance, position) = self.open_task(task).expect("a lane has only present tasks");
        self.attempts.errors += 1;
        instance.record.note(position, InstanceEventKind::Error, Some(WORKER_LOST), self.now.wall);
        self.fail_attempt(&mut instance, position, WORKER_LOST, true);
        self.settle(instance);
        if let Some(isolation) = &mut self.stages[task.slot].crashes.isolation {
            isolation.suspects = 0;
            isolation.window = 0;
        }
    }

    fn recall(&mut self, slot: usize, instances: &[InstanceId]) {
        for &key in instances.iter().rev() {
            let task = TaskRef { instance: key, slot };
            let (mut instance, position) =
                self.open_task(task).expect("a lane has only present tasks");
            self.withdraw(key, &instance.record.stages[position]);
            instance.record.stages[position].phase = StagePhase::Ready;
            self.settle(instance);
            let isolation = self.stages[slot].crashes.isolation.get_or_insert_default();
            isolation.withheld.push_front(ReadyTask { task, replaces: None });
            isolation.suspects = instances.len().min(SUSPECTS_MAX);
            isolation.window = 0;
        }
    }
}

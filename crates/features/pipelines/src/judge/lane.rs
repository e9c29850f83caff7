//! The unanswered tasks of one partition of a task topic. `workers` has the rules for their time-outs.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::timers::{RunningClock, TaskRef, TaskTimers};
use crate::limits::{ABANDONED_TASKS_MAX, RETURN_GRACE_MS};
use crate::stored::InstanceId;

/// The tags of holders that are no members.
pub(super) const NO_HOLDER: u64 = 0;
pub(super) const LOCKS_HOLDER: u64 = 1;

/// The party that can have the tasks of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TaskHolder {
    /// The member of a consumer group with this id.
    Member(Arc<str>),
    /// A share group, which has delivered all tasks below this offset, and has locks.
    Locks(i64),
}

impl TaskHolder {
    /// Its stored name. That of a member is the FNV-1a hash of its id.
    fn tag(&self) -> u64 {
        let Self::Member(id) = self else { return LOCKS_HOLDER };
        let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        id.bytes().fold(0xcbf2_9ce4_8422_2325, mix).max(LOCKS_HOLDER + 1)
    }
}

/// One look at a partition of a task topic.
#[derive(Clone, Debug, Default)]
pub(crate) struct LaneSighting {
    pub log_start: i64,
    /// Its last stable offset.
    pub end: i64,
    /// The offset below which a group is done; `None` if neither group has read the partition.
    pub passed: Option<i64>,
    pub holder: Option<TaskHolder>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct LaneTask {
    pub instance: InstanceId,
    pub attempt: u32,
    pub timeout_ms: i64,
    /// Its time-out, unless it waits.
    pub clock: RunningClock,
    /// The members that have left their group while they may have had it.
    pub lost_members: u8,
    /// It replaces an earlier record of the same attempt.
    pub is_rewritten: bool,
}

/// The timers of one stage's tasks.
pub(super) struct LaneTimers<'a> {
    pub slot: usize,
    pub timers: &'a mut TaskTimers,
    pub now: i64,
}

impl LaneTimers<'_> {
    /// Begins a whole time-out.
    pub fn start(&mut self, task: &mut LaneTask, holder: u64) {
        let due = self.now + task.timeout_ms;
        task.clock = RunningClock { due, holder, ..RunningClock::default() };
        self.run(task);
    }

    /// Begins the short wait after which a task is written again, as the same attempt.
    fn start_return(&mut self, task: &mut LaneTask) {
        let due = self.now + task.timeout_ms.min(RETURN_GRACE_MS);
        task.clock = RunningClock { due, is_returned: true, ..RunningClock::default() };
        self.run(task);
    }

    fn run(&mut self, task: &LaneTask) {
        self.timers.run(TaskRef { instance: task.instance, slot: self.slot }, task.clock);
    }
}

/// The only locked task of a partition that can time out. A worker may merely have prefetched the others.
pub(super) struct FirstLockedTask {
    pub offset: i64,
    /// The locks when it became the first. Only their results can show that its worker is busy with another task.
    pub locks: StageLocks,
}

/// The records that a share group has locked at one time.
#[derive(Clone, Default)]
pub(super) struct StageLocks {
    /// By partition, an offset above them.
    pub ends: Vec<i64>,
    /// Their number. Each renewal of a time-out by a repeated result uses one up.
    pub count: i64,
}

impl StageLocks {
    pub fn of(lanes: &[TaskLane], sightings: &[LaneSighting]) -> Self {
        let mut locks = Self::default();
        for (lane, seen) in lanes.iter().zip(sightings) {
            let start = seen.passed.unwrap_or(0);
            let count = match seen.holder {
                Some(TaskHolder::Locks(below)) => below - start,
                _ => 0,
            };
            locks.count += count;
            // A marker can follow each task.
            locks.ends.push(lane.end.min(start + 2 * count));
        }
        locks
    }
}

/// The signs that a record in a partition crashes the members that read it.
#[derive(Default)]
pub(super) struct LaneCrashes {
    /// They grow with each member that leaves before it answers a task of the partition.
    pub strikes: u32,
    /// Whether the present member has answered a task of any partition.
    pub has_member_answered: bool,
    /// The end of the partition at the last look.
    pub seen_end: i64,
    /// The offset to which the engine has last moved the consumer group.
    pub skipped_to: i64,
    /// Whether a member has left since the last look.
    pub has_lost_member: bool,
    /// The first task, if a share group's locks on it have ended without a result.
    pub lost_locks: Option<LostLocks>,
}

#[derive(Clone, Copy)]
pub(super) struct LostLocks {
    pub offset: i64,
    pub count: u32,
}

/// Tasks are by their offsets.
#[derive(Default)]
pub(super) struct TaskLane {
    pub waiting: BTreeMap<i64, LaneTask>,
    pub held: BTreeMap<i64, LaneTask>,
    pub taken: BTreeMap<i64, LaneTask>,
    /// The attempts that have ended without their result. A worker still spends its time on them.
    pub abandoned: BTreeMap<i64, LaneTask>,
    pub holder: Option<TaskHolder>,
    /// The tag of that holder. Before the first look, it is that of the recovered time-outs.
    pub tag: u64,
    pub passed: i64,
    /// The offset behind the last task with a result.
    pub answered: i64,
    /// The offset behind its last task.
    pub end: i64,
    pub first_locked: Option<FirstLockedTask>,
    /// The instance whose task has timed out at its member, which has been silent since.
    pub overdue: Option<InstanceId>,
    /// Its held tasks are recovered, and get their timers with the first look.
    pub is_recovered: bool,
    pub crashes: LaneCrashes,
}

impl TaskLane {
    pub fn has_member(&self) -> bool {
        self.tag > LOCKS_HOLDER
    }

    pub fn remove(&mut self, offset: i64) -> Option<LaneTask> {
        let maps = [&mut self.waiting, &mut self.held, &mut self.taken];
        maps.into_iter().find_map(|tasks| tasks.remove(&offset))
    }

    pub fn abandon(&mut self, offset: i64) {
        let Some(task) = self.remove(offset) else { return };
        self.abandoned.insert(offset, task);
        if self.abandoned.len() > ABANDONED_TASKS_MAX {
            self.abandoned.pop_last();
        }
    }

    /// The tasks that a group would deliver to its next reader, in no order.
    pub fn unread(&self) -> impl Iterator<Item = (i64, &LaneTask)> {
        let maps = [&self.taken, &self.held, &self.waiting];
        let tasks = maps.into_iter().flat_map(|tasks| tasks.range(self.passed..));
        tasks.map(|(offset, task)| (*offset, task))
    }

    /// The offset of the first of those.
    pub fn first_unread(&self) -> Option<i64> {
        let maps = [&self.taken, &self.held, &self.waiting];
        let firsts = maps.into_iter().filter_map(|tasks| tasks.range(self.passed..).next());
        firsts.map(|(offset, _)| *offset).min()
    }

    /// Applies a look, apart from the new tasks of its holder. Returns the tasks that the topic has lost.
    pub fn follow(
        &mut self,
        seen: &LaneSighting,
        has_stale_results: bool,
        timers: &mut LaneTimers<'_>,
    ) -> BTreeMap<i64, LaneTask> {
        let tag = seen.holder.as_ref().map_or(NO_HOLDER, TaskHolder::tag);
        if std::mem::take(&mut self.is_recovered) {
            for task in self.held.values() {
                let timed = TaskRef { instance: task.instance, slot: timers.slot };
                timers.timers.set(timed, task.clock.due);
            }
        }
        let is_same_member = tag == self.tag && self.has_member();
        if tag != self.tag && self.has_member() {
            // The next member begins at the committed offset.
            self.answered = 0;
        }
        let passed = seen.passed.unwrap_or(if tag == NO_HOLDER { self.answered } else { 0 });
        self.passed = seen.passed.unwrap_or(0);
        self.crashes.seen_end = seen.end.max(self.end);
        let is_open = |offset| self.held.contains_key(offset) || self.waiting.contains_key(offset);
        if !self.first_locked.as_ref().is_some_and(|first| is_open(&first.offset)) {
            self.first_locked = None;
        }
        if self.tag == LOCKS_HOLDER && tag == NO_HOLDER {
            self.note_lost_lock();
        }
        let has_lost_member = std::mem::take(&mut self.crashes.has_lost_member);
        if has_lost_member || (tag != self.tag && self.has_member()) {
            self.return_passed(passed, seen.log_start, timers);
        }
        // A task at the delivery limit is passed. Its last worker gets the whole time-out.
        if let Some(first) = &mut self.first_locked
            && (first.offset < passed || (has_stale_results && first.locks.count > 1))
        {
            first.locks.count -= 1;
            self.release_from(0, timers);
        }
        for (offset, mut task) in take_below(&mut self.held, passed) {
            task.clock.holder = NO_HOLDER;
            timers.run(&task);
            self.taken.insert(offset, task);
        }
        if tag != self.tag {
            self.release_from(0, timers);
            self.first_locked = None;
            self.overdue = None;
            self.crashes.has_member_answered = false;
        }
        self.tag = tag;
        self.holder.clone_from(&seen.holder);
        let lost = take_below(&mut self.waiting, seen.log_start);
        for (offset, mut task) in take_below(&mut self.waiting, passed) {
            timers.start(&mut task, NO_HOLDER);
            self.taken.insert(offset, task);
        }
        // Its member may still work on the last record that it has received.
        let done = if is_same_member { passed - 1 } else { passed };
        self.abandoned = self.abandoned.split_off(&done.max(seen.log_start));
        lost
    }

    /// Takes back the unanswered tasks that a member has committed as it left. librdkafka then commits the last
    /// transaction marker that it has prefetched, and so passes tasks that the worker has never seen.
    ///
    /// A worker that closes its consumer as it crashes does the same. So the first task returns only once.
    fn return_passed(&mut self, passed: i64, log_start: i64, timers: &mut LaneTimers<'_>) {
        let maps = [&self.held, &self.waiting];
        let tasks = maps.into_iter().flat_map(|tasks| tasks.range(log_start.min(passed)..passed));
        let mut tasks: Vec<(i64, LaneTask)> = tasks.map(|(at, task)| (*at, *task)).collect();
        tasks.sort_unstable_by_key(|(offset, _)| *offset);
        let suspects = usize::from(tasks.first().is_some_and(|(_, first)| first.is_rewritten));
        for (offset, mut task) in tasks.into_iter().skip(suspects) {
            self.remove(offset);
            timers.start_return(&mut task);
            self.taken.insert(offset, task);
        }
    }

    fn note_lost_lock(&mut self) {
        let Some(offset) = self.first_locked.as_ref().map(|first| first.offset) else { return };
        let earlier = self.crashes.lost_locks.filter(|lost| lost.offset == offset);
        let count = earlier.map_or(1, |lost| lost.count.saturating_add(1));
        self.crashes.lost_locks = Some(LostLocks { offset, count });
    }

    /// The unanswered task whose locks keep ending, and how often they have.
    pub fn task_with_lost_locks(&self) -> Option<(InstanceId, u32)> {
        let LostLocks { offset, count } = self.crashes.lost_locks?;
        let maps = [&self.waiting, &self.held, &self.taken];
        maps.into_iter().find_map(|tasks| Some((tasks.get(&offset)?.instance, count)))
    }

    /// Starts the time-out of the first locked task, unless its worker is busy with an abandoned or a started one.
    pub fn hold_first_locked(
        &mut self,
        below: i64,
        locks: &StageLocks,
        timers: &mut LaneTimers<'_>,
    ) {
        let busy = self
            .abandoned
            .range(self.passed..)
            .take(1)
            .chain(self.taken.range(self.passed..).take(1));
        let below = busy.fold(below.max(self.answered), |below, (offset, _)| below.min(*offset));
        let first = self.waiting.keys().next().copied().filter(|_| self.held.is_empty());
        if let Some(offset) = first.filter(|first| *first < below) {
            self.hold(offset, timers);
            if self.first_locked.as_ref().is_none_or(|first| first.offset != offset) {
                self.first_locked = Some(FirstLockedTask { offset, locks: locks.clone() });
            }
        }
    }

    /// Starts the time-outs of the tasks before one that its member has answered.
    pub fn hold_skipped(&mut self, timers: &mut LaneTimers<'_>) {
        for (offset, mut task) in take_below(&mut self.waiting, self.answered) {
            timers.start(&mut task, self.tag);
            self.held.insert(offset, task);
        }
        for (_, task) in self.held.range_mut(..self.answered) {
            if !std::mem::replace(&mut task.clock.is_skipped, true) {
                timers.run(task);
            }
        }
    }

    /// Starts the time-out of a waiting task.
    pub fn hold(&mut self, offset: i64, timers: &mut LaneTimers<'_>) {
        if let Some(mut task) = self.waiting.remove(&offset) {
            timers.start(&mut task, self.tag);
            self.held.insert(offset, task);
        }
    }

    /// Lets the held tasks from an offset on wait again.
    pub fn release_from(&mut self, offset: i64, timers: &mut LaneTimers<'_>) {
        for (offset, task) in self.held.split_off(&offset) {
            timers.timers.stop(TaskRef { instance: task.instance, slot: timers.slot });
            self.waiting.insert(offset, task);
        }
    }
}

/// Removes the tasks below an offset.
fn take_below(tasks: &mut BTreeMap<i64, LaneTask>, offset: i64) -> BTreeMap<i64, LaneTask> {
    let rest = tasks.split_off(&offset);
    std::mem::replace(tasks, rest)
}

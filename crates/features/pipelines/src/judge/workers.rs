//! Which tasks the workers of a stage have. Only those can time out.
//!
//! Workers need not report that, so it follows from their groups:
//!
//! | A task is | When | Its time-out |
//! | --- | --- | --- |
//! | waiting | no other row applies | does not run |
//! | held | it is the first locked one of its partition, and the share group answers nothing | runs, and ends with the lock |
//! | held | a member has its partition, and has skipped it, or would answer it next and answers nothing | runs, and ends when the member leaves |
//! | taken | a group's offset has passed it, or a worker has reported its start | runs |
//! | taken | a reader without these groups has answered a later task of its partition | runs |

use std::collections::BTreeMap;
use std::sync::Arc;

use super::memory::{TaskRef, TaskTimers};
use crate::reports::StageHealth;
use crate::stored::{InstanceId, StageProgress, TaskPlace};

/// The party that can have the tasks of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TaskHolder {
    /// The member of a consumer group with this id.
    Member(Arc<str>),
    /// A share group, which has delivered all tasks below this offset, and has locks.
    Locks(i64),
}

/// One look at a stage.
#[derive(Clone, Debug, Default)]
pub(crate) struct StageSighting {
    /// The members of its groups.
    pub members: u32,
    /// By partition.
    pub lanes: Vec<LaneSighting>,
}

/// One look at a partition of a task topic.
#[derive(Clone, Debug, Default)]
pub(crate) struct LaneSighting {
    pub log_start: i64,
    /// The offset below which a group is done; `None` if neither group has read the partition.
    pub passed: Option<i64>,
    pub holder: Option<TaskHolder>,
}

#[derive(Clone, Copy, Debug)]
struct LaneTask {
    instance: InstanceId,
    timeout_ms: i64,
}

/// The unanswered tasks of one partition, by their offsets. The taken ones are only among the timers.
#[derive(Default)]
struct TaskLane {
    waiting: BTreeMap<i64, LaneTask>,
    held: BTreeMap<i64, LaneTask>,
    holder: Option<TaskHolder>,
    passed: i64,
    /// The offset behind the last task with a result.
    answered: i64,
    /// The offset behind its last task.
    end: i64,
    first_locked: Option<FirstLockedTask>,
}

/// The only locked task of a partition that can time out. A worker may merely have prefetched the others.
struct FirstLockedTask {
    offset: i64,
    /// The ends of all partitions when it became the first. Its worker has fetched no later task with it.
    ends: Vec<i64>,
}

/// The tasks of one stage.
#[derive(Default)]
pub(super) struct StageTasks {
    slot: usize,
    /// The tag of its task topic.
    topic: u32,
    lanes: Vec<TaskLane>,
    /// The partition of the last task.
    turn: usize,
    members: u32,
    /// Whether a result has arrived since the last look.
    has_heard: bool,
    /// The results since then that answer no present task, such as those of repeated deliveries.
    stale_results: u64,
    unserved_since: Option<i64>,
}

impl StageTasks {
    pub fn new(slot: usize, topic: u32, partitions: i32) -> Self {
        let lanes = (0..partitions).map(|_| TaskLane::default()).collect();
        Self { slot, topic, lanes, ..Self::default() }
    }

    pub fn next_partition(&mut self) -> i32 {
        self.turn = (self.turn + 1) % self.lanes.len();
        self.turn as i32
    }

    /// Adds a waiting task. Returns false if its record is in an earlier topic of the same name.
    pub fn add(&mut self, place: TaskPlace, instance: InstanceId, timeout_ms: u64) -> bool {
        let task = LaneTask { instance, timeout_ms: timeout_ms.cast_signed() };
        let Some(lane) = self.lane(place) else { return false };
        lane.waiting.insert(place.offset, task);
        lane.end = lane.end.max(place.offset.saturating_add(1));
        true
    }

    /// Removes a task that is answered, or taken.
    pub fn remove(&mut self, place: TaskPlace) {
        if let Some(lane) = self.lane(place) {
            lane.waiting.remove(&place.offset);
            lane.held.remove(&place.offset);
        }
    }

    /// Any record has arrived in the stage's results.
    pub fn note_record(&mut self) {
        self.has_heard = true;
        self.stale_results += 1;
    }

    /// A worker has answered a task. So the other tasks that it may have fetched are a backlog, and not overdue.
    pub fn note_answer(&mut self, place: TaskPlace, timers: &mut TaskTimers) {
        self.stale_results = self.stale_results.saturating_sub(1);
        let Some(lane) = self.lane(place) else { return };
        lane.answered = lane.answered.max(place.offset.saturating_add(1));
        let holder = lane.holder.clone();
        for lane in self.lanes.iter_mut().filter(|lane| !lane.held.is_empty()) {
            match &lane.first_locked {
                Some(first) if place.offset < first.ends[place.partition as usize] => {
                    lane.release_from(0, self.slot, timers);
                }
                None if lane.holder == holder => {
                    lane.release_from(lane.answered, self.slot, timers);
                }
                _ => {}
            }
        }
    }

    /// Notes whether the stage has workers. It precedes [`Self::observe`].
    pub fn note_workers(&mut self, sighting: &StageSighting, has_tasks: bool, wall: i64) {
        let is_active = |(lane, seen): (&TaskLane, &LaneSighting)| {
            seen.holder.is_some() || seen.passed.is_some_and(|passed| passed > lane.passed)
        };
        let is_served = std::mem::take(&mut self.has_heard)
            || sighting.members > 0
            || self.lanes.iter().zip(&sighting.lanes).any(is_active);
        self.members = sighting.members;
        self.unserved_since =
            (has_tasks && !is_served).then(|| self.unserved_since.unwrap_or(wall));
    }

    /// Starts and ends time-outs. Returns the offsets and the instances of the tasks that the topic has lost.
    pub fn observe(
        &mut self,
        sighting: &StageSighting,
        timers: &mut TaskTimers,
        now: i64,
    ) -> Vec<(i64, InstanceId)> {
        let mut lost = Vec::new();
        let has_stale_results = std::mem::take(&mut self.stale_results) > 0;
        let ends: Vec<i64> = self.lanes.iter().map(|lane| lane.end).collect();
        for (lane, seen) in self.lanes.iter_mut().zip(&sighting.lanes) {
            let is_same_holder = match (&lane.holder, &seen.holder) {
                (Some(TaskHolder::Locks(_)), Some(TaskHolder::Locks(_))) => true,
                (before, present) => before == present,
            };
            let passed =
                seen.passed.unwrap_or(if seen.holder.is_none() { lane.answered } else { 0 });
            lane.passed = lane.passed.max(seen.passed.unwrap_or(0));
            // A task at the delivery limit is passed. Its last worker gets the whole time-out.
            let is_renewed = |first: &FirstLockedTask| has_stale_results || first.offset < passed;
            if lane.first_locked.as_ref().is_some_and(is_renewed) {
                lane.release_from(0, self.slot, timers);
            }
            lane.held = lane.held.split_off(&passed);
            if !is_same_holder {
                lane.release_from(0, self.slot, timers);
            }
            lane.holder = seen.holder.clone();
            lost.extend(
                lane.take_waiting(seen.log_start).map(|(offset, task)| (offset, task.instance)),
            );
            let mut start = |task: &LaneTask| {
                timers.set(
                    TaskRef { instance: task.instance, slot: self.slot },
                    now + task.timeout_ms,
                );
            };
            lane.take_waiting(passed).for_each(|(_, task)| start(&task));
            for (offset, task) in lane.take_waiting(lane.held_below()) {
                start(&task);
                lane.held.insert(offset, task);
            }
            lane.note_first_locked(&ends);
        }
        lost
    }

    pub fn health(&self, progress: &StageProgress) -> StageHealth {
        let waiting: u64 = self.lanes.iter().map(|lane| lane.waiting.len() as u64).sum();
        StageHealth {
            name: progress.name.clone(),
            waiting,
            working: progress.issued.saturating_sub(waiting),
            retrying: progress.retrying,
            failed: progress.failed,
            workers: self.members,
            unserved_since: self.unserved_since,
        }
    }

    fn lane(&mut self, place: TaskPlace) -> Option<&mut TaskLane> {
        let index = usize::try_from(place.partition).ok().filter(|_| place.topic == self.topic)?;
        self.lanes.get_mut(index)
    }
}

impl TaskLane {
    /// The offset below which its holder has the tasks.
    fn held_below(&self) -> i64 {
        match self.holder {
            None => 0,
            Some(TaskHolder::Locks(below)) => {
                let first = self.held.keys().chain(self.waiting.keys()).next();
                let locked = first.filter(|offset| **offset < below.max(self.answered));
                locked.map_or(0, |offset| offset + 1)
            }
            Some(TaskHolder::Member(_)) => {
                let first = |tasks: &BTreeMap<i64, LaneTask>| {
                    tasks.range(self.answered..).next().map(|(offset, _)| *offset)
                };
                let next = first(&self.held).or_else(|| first(&self.waiting));
                next.map_or(self.answered, |offset| offset.saturating_add(1))
            }
        }
    }

    fn note_first_locked(&mut self, ends: &[i64]) {
        let has_locks = matches!(self.holder, Some(TaskHolder::Locks(_)));
        let offset = self.held.keys().next().copied().filter(|_| has_locks);
        if offset != self.first_locked.as_ref().map(|first| first.offset) {
            self.first_locked =
                offset.map(|offset| FirstLockedTask { offset, ends: ends.to_vec() });
        }
    }

    /// Removes the waiting tasks below an offset.
    fn take_waiting(&mut self, below: i64) -> impl Iterator<Item = (i64, LaneTask)> + use<> {
        let rest = self.waiting.split_off(&below);
        std::mem::replace(&mut self.waiting, rest).into_iter()
    }

    /// Lets the held tasks from an offset on wait again.
    fn release_from(&mut self, offset: i64, slot: usize, timers: &mut TaskTimers) {
        for (offset, task) in self.held.split_off(&offset) {
            timers.cancel(TaskRef { instance: task.instance, slot });
            self.waiting.insert(offset, task);
        }
    }
}

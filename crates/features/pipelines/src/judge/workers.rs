//! Which tasks the workers of a stage have. Only those can time out.
//!
//! Workers need not report that, so it follows from their groups:
//!
//! | A task is | When | Its time-out |
//! | --- | --- | --- |
//! | waiting | no other row applies | does not run |
//! | held | it is the first locked one of its partition, and no task that was locked with it is answered | runs, and ends with the lock |
//! | held | a member has its partition, and has skipped it, or would answer it next and is not busy | runs, and ends when the member leaves |
//! | taken | a group's offset has passed it, or a worker has reported its start | runs |
//! | taken | a member has committed it as it left | is short, and uses no attempt |
//! | taken | a reader without these groups has answered a later task of its partition | runs |
//!
//! A member is *busy* while it is known to work on something else: an earlier task, a task that has timed out, or records
//! that it reads again. Its other tasks are then only prefetched.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::crashes::StageCrashes;
use super::lane::{
    FirstLockedTask, LOCKS_HOLDER, LaneSighting, LaneTask, LaneTimers, NO_HOLDER, StageLocks,
    TaskHolder, TaskLane,
};
use crate::limits::ISOLATED_STRIKES_MAX;
use crate::reports::StageHealth;
use crate::stored::{InstanceId, StageProgress, TaskPlace};

/// One look at a stage.
#[derive(Clone, Debug, Default)]
pub(crate) struct StageSighting {
    /// The members of its groups.
    pub members: u32,
    /// The ids of those in the consumer group.
    pub consumers: BTreeSet<Arc<str>>,
    /// The generation of that group.
    pub generation: i32,
    /// By partition. Empty if the watch has not looked.
    pub lanes: Vec<LaneSighting>,
}

/// The work of one member in all its partitions.
#[derive(Default)]
struct MemberWork {
    /// Its unanswered tasks, of which each partition counts at most two.
    tasks: usize,
    /// It is known to have a task, or to read earlier records again.
    is_busy: bool,
    /// The time-out of a task that it would answer next already runs.
    has_next: bool,
    overdue: Option<InstanceId>,
    strikes: u32,
}

/// The tasks of one stage.
#[derive(Default)]
pub(super) struct StageTasks {
    /// The tag of its task topic.
    pub topic: u32,
    pub lanes: Vec<TaskLane>,
    pub crashes: StageCrashes,
    /// The partition of the last task.
    turn: usize,
    members: u32,
    /// Whether a result has arrived since the last look.
    has_heard: bool,
    /// Whether one of those answers no present task, such as that of a repeated delivery.
    has_stale_results: bool,
    unserved_since: Option<i64>,
    overdue_since: Option<i64>,
}

impl StageTasks {
    pub fn new(topic: u32, partitions: i32) -> Self {
        let lanes = (0..partitions).map(|_| TaskLane::default()).collect();
        Self { topic, lanes, ..Self::default() }
    }

    /// The partitions take turns. If some have a member, only those do.
    pub fn next_partition(&mut self) -> i32 {
        let count = self.lanes.len();
        let next = (self.turn + 1) % count;
        // Members learn of a new partition only with their next metadata, which can take minutes.
        let mut turns = (next..count).chain(0..next);
        self.turn = turns.find(|turn| self.lanes[*turn].has_member()).unwrap_or(next);
        self.turn as i32
    }

    /// Adds a waiting task. Returns false if its record is in an earlier topic of the same name.
    pub fn add(&mut self, place: TaskPlace, task: LaneTask) -> bool {
        let Some(lane) = self.lane(place) else { return false };
        lane.waiting.insert(place.offset, task);
        lane.end = lane.end.max(place.offset.saturating_add(1));
        true
    }

    /// Makes an added task one whose time-out an earlier judge has started.
    pub fn resume(&mut self, place: TaskPlace) {
        let Some(lane) = self.lane(place) else { return };
        let Some(task) = lane.remove(place.offset) else { return };
        if task.clock.holder == NO_HOLDER {
            lane.taken.insert(place.offset, task);
            return;
        }
        lane.held.insert(place.offset, task);
        lane.tag = task.clock.holder;
        lane.is_recovered = true;
        if task.clock.is_skipped {
            lane.answered = lane.answered.max(place.offset.saturating_add(1));
        }
        if lane.tag == LOCKS_HOLDER {
            lane.first_locked =
                Some(FirstLockedTask { offset: place.offset, locks: StageLocks::default() });
        }
    }

    /// Removes a task whose attempt ends. Without an effect if it is answered.
    pub fn abandon(&mut self, place: TaskPlace) {
        if let Some(lane) = self.lane(place) {
            lane.abandon(place.offset);
        }
    }

    /// Any record has arrived in the stage's results.
    pub fn note_record(&mut self) {
        self.has_heard = true;
    }

    /// A worker has reported the start of a task, which is `known` unless its partition has it.
    pub fn note_start(&mut self, place: TaskPlace, known: LaneTask, timers: &mut LaneTimers<'_>) {
        let lane = self.lane(place);
        let mut task = lane.and_then(|lane| lane.remove(place.offset)).unwrap_or(known);
        timers.start(&mut task, NO_HOLDER);
        if let Some(lane) = self.lane(place) {
            lane.taken.insert(place.offset, task);
            self.note_reached(place.partition as usize, place.offset, timers);
        }
    }

    /// A worker has answered a present task.
    pub fn note_answer(&mut self, place: TaskPlace, timers: &mut LaneTimers<'_>) {
        let Some(lane) = self.lane(place) else { return };
        let task = lane.remove(place.offset);
        self.note_done(place.partition as usize, place.offset, task, timers);
    }

    /// A worker has answered an attempt that has ended. Unless `is_final`, it has only reported its start.
    pub fn note_repeat(
        &mut self,
        instance: InstanceId,
        attempt: u32,
        is_final: bool,
        timers: &mut LaneTimers<'_>,
    ) {
        self.has_stale_results = true;
        if !is_final {
            return;
        }
        let found = self.lanes.iter().enumerate().find_map(|(index, lane)| {
            let mut tasks = lane.abandoned.iter();
            let found =
                tasks.find(|(_, task)| task.instance == instance && task.attempt == attempt);
            Some((index, *found?.0))
        });
        if let Some((index, offset)) = found {
            let task = self.lanes[index].abandoned.remove(&offset);
            self.note_done(index, offset, task, timers);
        }
        for lane in &mut self.lanes {
            lane.overdue.take_if(|overdue| *overdue == instance);
        }
    }

    /// Removes a task whose timer has ended, if it is written again as the same attempt.
    pub fn take_if_returned(&mut self, place: TaskPlace) -> bool {
        let Some(lane) = self.lane(place) else { return false };
        let is_returned = lane.taken.get(&place.offset).is_some_and(|task| task.clock.is_returned);
        is_returned && lane.taken.remove(&place.offset).is_some()
    }

    /// The time-out of a task has ended. Returns whether a member has left while it may have had the task.
    pub fn note_timeout(&mut self, place: TaskPlace) -> bool {
        let Some(lane) = self.lane(place) else { return false };
        let task = lane.held.get(&place.offset).or(lane.taken.get(&place.offset)).copied();
        if lane.has_member() && place.offset >= lane.answered - 1 {
            lane.overdue = task.map(|task| task.instance);
        }
        task.is_some_and(|task| task.lost_members > 0)
    }

    fn note_done(
        &mut self,
        index: usize,
        offset: i64,
        task: Option<LaneTask>,
        timers: &mut LaneTimers<'_>,
    ) {
        self.note_reached(index, offset, timers);
        self.lanes[index].crashes.strikes = 0;
        self.crashes.note_answer();
        let tag = self.lanes[index].tag;
        for lane in self.lanes.iter_mut().filter(|lane| lane.tag == tag && lane.has_member()) {
            lane.crashes.has_member_answered = true;
            // A member that answers a retry has left the earlier attempts behind.
            if let Some(task) = task.filter(|task| task.attempt > 1) {
                lane.abandoned.retain(|_, other| {
                    other.instance != task.instance || other.attempt > task.attempt
                });
            }
        }
    }

    /// A worker has reached a task. So the other tasks that it may have fetched are a backlog, and not overdue.
    fn note_reached(&mut self, index: usize, offset: i64, timers: &mut LaneTimers<'_>) {
        let lane = &mut self.lanes[index];
        lane.answered = lane.answered.max(offset.saturating_add(1));
        let tag = lane.tag;
        for lane in &mut self.lanes {
            lane.overdue.take_if(|_| lane.tag == tag);
            match &lane.first_locked {
                _ if lane.held.is_empty() => {}
                Some(first) if first.locks.ends.get(index).is_some_and(|end| offset < *end) => {
                    lane.release_from(0, timers);
                }
                None if lane.tag == tag => lane.release_from(lane.answered, timers),
                _ => {}
            }
        }
    }

    /// Notes whether the stage has workers, and whether they answer. It precedes [`Self::observe`].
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
        let silent = self.lanes.iter().filter(|lane| lane.overdue.is_some());
        let silent: BTreeSet<u64> = silent.map(|lane| lane.tag).collect();
        let is_blocked = |lane: &TaskLane| !lane.waiting.is_empty() && silent.contains(&lane.tag);
        if self.lanes.iter().any(is_blocked) {
            self.overdue_since.get_or_insert(wall);
        } else if self.crashes.lost_members == 0 || self.unserved_since.is_some() || !has_tasks {
            // The successor of a silent member must answer first.
            self.overdue_since = None;
        }
    }

    /// Starts and ends time-outs. Returns the offsets and the instances of the tasks that the topic has lost.
    pub fn observe(
        &mut self,
        sighting: &StageSighting,
        timers: &mut LaneTimers<'_>,
    ) -> Vec<(i64, InstanceId)> {
        let mut lost = Vec::new();
        let has_stale_results = std::mem::take(&mut self.has_stale_results);
        let locks = StageLocks::of(&self.lanes, &sighting.lanes);
        let mut members: BTreeMap<u64, MemberWork> = BTreeMap::new();
        for (lane, seen) in self.lanes.iter_mut().zip(&sighting.lanes) {
            let has_moved = lane.holder.is_some()
                && lane.holder == seen.holder
                && seen.passed > Some(lane.passed);
            let removed = lane.follow(seen, has_stale_results, timers);
            lost.extend(removed.into_iter().map(|(offset, task)| (offset, task.instance)));
            match seen.holder {
                Some(TaskHolder::Locks(below)) => lane.hold_first_locked(below, &locks, timers),
                Some(TaskHolder::Member(_)) => {
                    lane.hold_skipped(timers);
                    members.entry(lane.tag).or_default().add(lane, has_moved);
                }
                None => {}
            }
        }
        for lane in &mut self.lanes {
            if let Some(work) = members.get(&lane.tag) {
                work.hold_next(lane, timers);
            }
        }
        lost
    }

    pub fn health(&self, progress: &StageProgress) -> StageHealth {
        let waiting: u64 = self.lanes.iter().map(|lane| lane.waiting.len() as u64).sum();
        let withheld = self.crashes.withheld();
        let overdue = self.lanes.iter().filter_map(|lane| lane.overdue);
        let crashing = self.lanes.iter().filter(|lane| lane.crashes.strikes > 0);
        let suspects = crashing.filter_map(|lane| Some(lane.unread().next()?.1.instance));
        let unlocked = self.lanes.iter().filter_map(TaskLane::task_with_lost_locks);
        let (unlocked, lost_locks) = unlocked.max_by_key(|(_, count)| *count).unzip();
        StageHealth {
            name: progress.name.clone(),
            waiting: waiting + withheld,
            working: progress.issued.saturating_sub(waiting),
            retrying: progress.retrying,
            failed: progress.failed,
            workers: self.members,
            unserved_since: self.unserved_since,
            withheld,
            lost_workers: self.lost_in_a_row().max(lost_locks.unwrap_or(0)),
            overdue_since: self.overdue_since,
            suspect: overdue
                .chain(suspects)
                .chain(unlocked)
                .next()
                .map(|instance| instance.to_string()),
        }
    }

    fn lane(&mut self, place: TaskPlace) -> Option<&mut TaskLane> {
        let index = usize::try_from(place.partition).ok().filter(|_| place.topic == self.topic)?;
        self.lanes.get_mut(index)
    }
}

impl MemberWork {
    /// `has_moved`: the member has committed a higher offset since the last look.
    fn add(&mut self, lane: &TaskLane, has_moved: bool) {
        // A commit stops before the marker that follows the last task.
        let is_reading_again = has_moved
            && lane.answered < lane.passed
            && lane.first_unread().is_some_and(|first| first > lane.passed + 1);
        self.tasks += lane.unread().take(2).count();
        self.is_busy |= is_reading_again || lane.taken.range(lane.answered - 1..).next().is_some();
        self.has_next |= lane.held.range(lane.answered..).next().is_some();
        self.overdue = self.overdue.or(lane.overdue);
        self.strikes = self.strikes.max(lane.crashes.strikes);
    }

    /// Starts the time-out of the task that the member would answer next in a partition, if it can have that.
    fn hold_next(&self, lane: &mut TaskLane, timers: &mut LaneTimers<'_>) {
        if self.is_busy {
            return lane.release_from(lane.answered, timers);
        }
        let Some((&offset, task)) = lane.waiting.first_key_value() else { return };
        let is_held = match self.overdue {
            // The member has an earlier attempt of it, and nothing else to do.
            Some(instance) => instance == task.instance && self.tasks == 1,
            None => {
                let is_behind = lane.abandoned.range(lane.answered.min(offset)..offset).next();
                // Members that keep crashing have at most one of their tasks, and `crashes` finds it.
                let is_crashing = self.strikes >= ISOLATED_STRIKES_MAX && self.tasks > 1;
                is_behind.is_none() && !is_crashing
            }
        };
        if is_held && !self.has_next {
            lane.hold(offset, timers);
        }
    }
}

//! The time-outs in the records of instances, with which a new judge continues them.

use super::lane::{LaneTask, NO_HOLDER};
use super::timers::{RunningClock, TaskRef};
use super::{PipelineJudge, ReadyTask};
use crate::limits::OUTAGE_GRACE_MS;
use crate::stored::{StagePhase, StageRun, TaskClock, TaskPlace};

impl LaneTask {
    /// The present attempt of a stage, before its time-out runs.
    pub fn new(task: TaskRef, stage: &StageRun, timeout_ms: u64) -> Self {
        Self {
            instance: task.instance,
            attempt: stage.attempt,
            timeout_ms: timeout_ms.cast_signed(),
            clock: RunningClock::default(),
            lost_members: 0,
            is_rewritten: false,
        }
    }
}

impl PipelineJudge {
    /// Writes a time-out that has started or stopped into its instance. Returns whether there was one.
    pub fn store_next_clock(&mut self) -> bool {
        if !self.stores_clocks {
            self.timers.unstored.clear();
        }
        let Some((task, clock)) = self.timers.unstored.pop_first() else { return false };
        let (mut instance, position) = self.open_task(task).expect("a timer ends with its stage");
        let stage = &mut instance.record.stages[position];
        let place = stage.phase.task().expect("only a task has a time-out");
        let phase = clock.map_or(StagePhase::Issued(place), |clock| {
            let RunningClock { due, holder, is_skipped, is_extended, is_returned } = clock;
            let due = self.now.wall + (due - self.now.steady);
            StagePhase::Timed(TaskClock {
                place,
                due,
                holder,
                is_skipped,
                is_extended,
                is_returned,
            })
        });
        if std::mem::replace(&mut stage.phase, phase) != phase {
            self.instances.put(instance.key, instance.record, &mut self.writes);
        }
        true
    }

    /// Continues with a task that an earlier judge has written.
    pub(super) fn recover_task(
        &mut self,
        task: TaskRef,
        stage: &StageRun,
        place: TaskPlace,
        timeout_ms: u64,
    ) {
        let mut added = LaneTask::new(task, stage, timeout_ms);
        let clock = self.recovered_clock(stage.phase, added.timeout_ms);
        added.clock = clock.map(|(clock, _)| clock).unwrap_or_default();
        if !self.stages[task.slot].add(place, added) && !place.is_started {
            return self.ready.push_back(ReadyTask { task, replaces: Some(place.offset) });
        }
        let Some((clock, is_changed)) = clock else { return };
        self.stages[task.slot].resume(place);
        // A held task gets its timer once a look has shown that its holder is the same.
        if clock.holder == NO_HOLDER {
            self.timers.set(task, clock.due);
        }
        if is_changed {
            self.timers.unstored.insert(task, Some(clock));
        }
    }

    /// The time-out of a phase, and whether it differs from the stored one.
    fn recovered_clock(&self, phase: StagePhase, timeout_ms: i64) -> Option<(RunningClock, bool)> {
        let now = self.now;
        match phase {
            StagePhase::Timed(TaskClock {
                due,
                holder,
                is_skipped,
                is_extended,
                is_returned,
                ..
            }) => {
                let left = due.saturating_sub(now.wall).clamp(0, timeout_ms);
                // It has ended without an engine, so an outage may have kept its result back.
                let extends = left == 0 && !is_extended;
                let due = now.steady + if extends { timeout_ms.min(OUTAGE_GRACE_MS) } else { left };
                let is_extended = is_extended || extends;
                Some((RunningClock { due, holder, is_skipped, is_extended, is_returned }, extends))
            }
            StagePhase::Issued(place) if place.is_started => {
                let due = now.steady + timeout_ms;
                Some((RunningClock { due, ..RunningClock::default() }, true))
            }
            _ => None,
        }
    }
}

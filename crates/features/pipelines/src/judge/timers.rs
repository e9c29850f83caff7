//! The back-offs and the time-outs of a judge, in steady time.

use std::collections::{BTreeMap, BTreeSet};

use crate::stored::InstanceId;

/// One stage of one instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TaskRef {
    pub instance: InstanceId,
    pub slot: usize,
}

/// A time-out that runs. [`TaskClock`](crate::stored::TaskClock) is its stored form, and describes the fields.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RunningClock {
    pub due: i64,
    pub holder: u64,
    pub is_skipped: bool,
    pub is_extended: bool,
    pub is_returned: bool,
}

/// At most one timer for each task.
#[derive(Default)]
pub(super) struct TaskTimers {
    by_task: BTreeMap<TaskRef, i64>,
    by_time: BTreeSet<(i64, TaskRef)>,
    /// The time-outs that differ from those in their instances. `None`: it has stopped.
    pub unstored: BTreeMap<TaskRef, Option<RunningClock>>,
}

impl TaskTimers {
    /// Sets a timer whose time its instance has.
    pub fn set(&mut self, task: TaskRef, due: i64) {
        if let Some(earlier) = self.by_task.insert(task, due) {
            self.by_time.remove(&(earlier, task));
        }
        self.by_time.insert((due, task));
    }

    /// Removes the timer of a stage whose phase changes.
    pub fn cancel(&mut self, task: TaskRef) {
        self.unstored.remove(&task);
        if let Some(due) = self.by_task.remove(&task) {
            self.by_time.remove(&(due, task));
        }
    }

    /// Starts or changes a time-out.
    pub fn run(&mut self, task: TaskRef, clock: RunningClock) {
        self.set(task, clock.due);
        self.unstored.insert(task, Some(clock));
    }

    /// Stops the time-out of a task that waits again.
    pub fn stop(&mut self, task: TaskRef) {
        self.cancel(task);
        self.unstored.insert(task, None);
    }

    pub fn next_due(&self) -> Option<i64> {
        self.by_time.first().map(|(due, _)| *due)
    }

    pub fn pop_due(&mut self, time: i64) -> Option<TaskRef> {
        let (_, task) = self.by_time.first().copied().filter(|(due, _)| *due <= time)?;
        self.cancel(task);
        Some(task)
    }
}

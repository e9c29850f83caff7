//! The assignor of Streams groups: it gives each task to one member, and copies of its state to other processes.
//!
//! A member is a thread. The threads of a *process* share a directory, so a process has a task at most once, and a task
//! moves between its threads without a restore.
//!
//! | Role | The member | Balance |
//! | --- | --- | --- |
//! | active | processes the task | stateful tasks, and all tasks, differ by at most one between members |
//! | standby | follows the task's changelog, for a failover | as even as distinct processes allow |
//! | warm-up | follows it too, and becomes active once it has caught up | a bounded number in the group |
//!
//! Processes get tasks in proportion to their threads. A task moves only for balance, and then to a process with its
//! state if possible. A stateful task stays active where its state is until its destination has caught up. So the group
//! reaches its balance in steps: the caller assigns again whenever [`has_finished_warmup`] holds.
//!
//! The result depends on the arguments alone, and the previous result is the only memory. The time is that of sorting the
//! tasks and the reported offsets. Client tags do not affect the result, as in Kafka 4.4.
//!
//! | Module | Part |
//! | --- | --- |
//! | `inventory` | tasks and processes by number, and the copies of each task's state |
//! | `loads` | members and processes in the order of their loads |
//! | `active` | the balanced destination of each task, and the next step towards it |
//! | `standby` | the standby copies |
//!
//! Sources: KIP-1071, and KIP-441 for warm-up tasks.

mod active;
mod inventory;
mod loads;
mod standby;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::topology::{StreamsTask, SubtopologyTasks};
use inventory::TaskInventory;

/// The offset that a client reports when it does not know one.
const UNKNOWN_OFFSET: i64 = i64::MAX;

/// The tasks of one member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskRoles {
    /// It processes these.
    pub active: BTreeSet<StreamsTask>,
    /// It keeps the state of these for a failover.
    pub standby: BTreeSet<StreamsTask>,
    /// It restores the state of these, to process them next.
    pub warmup: BTreeSet<StreamsTask>,
}

/// The last report of a member about its state. Each number is a sum over the changelogs of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskOffsets {
    /// The positions of the state in its process's directory, also of tasks that it does not have.
    pub offsets: BTreeMap<StreamsTask, i64>,
    /// The ends of the changelogs that it follows.
    pub end_offsets: BTreeMap<StreamsTask, i64>,
}

/// A member, as the assignor sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AssignorMember<'a> {
    /// The id of its process.
    pub process: &'a str,
    /// Its part of the previous result.
    pub target: &'a TaskRoles,
    /// Its last report.
    pub offsets: &'a TaskOffsets,
    /// False for a client before Kafka 4.4. Its warm-up would never end, so tasks move to it at once.
    pub reports_offsets: bool,
}

/// The configs of a group that affect its assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AssignorOptions {
    /// Standby copies of each stateful task.
    pub standby_replicas: usize,
    /// Warm-up tasks of the whole group at one time. With 0, tasks move at once.
    pub warmup_replicas: usize,
    /// The number of changelog records by which a copy that has caught up may lag.
    pub acceptable_recovery_lag: i64,
}

impl TaskOffsets {
    /// Lets those of the tasks count as caught up whose end offsets the member does not know.
    pub fn assume_unknown_ends_reached(&mut self, tasks: &BTreeSet<StreamsTask>) {
        for task in tasks {
            if known(self.end_offsets.get(task)).is_none() {
                self.end_offsets.insert(task.clone(), self.position(task));
            }
        }
    }

    /// The position of a task's state; 0 if it is unknown.
    pub fn position(&self, task: &StreamsTask) -> i64 {
        known(self.offsets.get(task)).unwrap_or(0)
    }

    fn has_caught_up(&self, task: &StreamsTask, options: &AssignorOptions) -> bool {
        known(self.end_offsets.get(task))
            .is_some_and(|end| end - self.position(task) <= options.acceptable_recovery_lag)
    }
}

fn known(offset: Option<&i64>) -> Option<i64> {
    offset.copied().filter(|offset| (0..UNKNOWN_OFFSET).contains(offset))
}

/// Returns the next target of each member, in their order. With that result as the targets, it returns the same again.
///
/// The state of a `small` task is restored within the acceptable lag, so the task moves without a warm-up.
pub fn assign(
    tasks: &BTreeMap<Arc<str>, SubtopologyTasks>,
    small: &BTreeSet<StreamsTask>,
    members: &[AssignorMember<'_>],
    options: &AssignorOptions,
) -> Vec<TaskRoles> {
    let mut targets = vec![TaskRoles::default(); members.len()];
    if members.is_empty() {
        return targets;
    }
    let inventory = TaskInventory::new(tasks, members, options);
    let steps = active::place(&inventory, small, members, options);
    let standbys = standby::place(&inventory, &steps, options);
    for ((task, step), standbys) in inventory.tasks.iter().zip(steps).zip(standbys) {
        targets[step.active].active.insert(task.id.clone());
        if let Some(member) = step.warmup {
            targets[member].warmup.insert(task.id.clone());
        }
        for member in standbys {
            targets[member].standby.insert(task.id.clone());
        }
    }
    targets
}

/// Whether a warm-up task of a member needs no more time. The next assignment then ends that warm-up.
pub fn has_finished_warmup(member: &AssignorMember<'_>, options: &AssignorOptions) -> bool {
    let is_finished =
        |task: &StreamsTask| !member.reports_offsets || member.offsets.has_caught_up(task, options);
    member.target.warmup.iter().any(is_finished)
}

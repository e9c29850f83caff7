//! The tasks of one member, and its step towards its target.
//!
//! A member *holds* a task while it may still run it: the task is assigned, or its revocation is not confirmed yet.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::assignor::TaskRoles;
use super::topology::StreamsTask;
use crate::consumer::AWAY_EPOCH;
use crate::error::GroupError;

/// The tasks of all roles.
pub(super) fn all_tasks(roles: &TaskRoles) -> impl Iterator<Item = &StreamsTask> + Clone {
    roles.active.iter().chain(&roles.standby).chain(&roles.warmup)
}

/// Whether a task is there in any role.
pub(super) fn has_task(roles: &TaskRoles, task: &StreamsTask) -> bool {
    roles.active.contains(task) || roles.standby.contains(task) || roles.warmup.contains(task)
}

fn is_empty(roles: &TaskRoles) -> bool {
    all_tasks(roles).next().is_none()
}

/// The tasks of one member. All of it is stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct MemberTasks {
    /// The epoch that the member has reached.
    pub epoch: i32,
    /// The last epoch that the member itself has named. It still has that one after a lost response.
    pub confirmed_epoch: i32,
    /// The tasks that it may run.
    pub assigned: TaskRoles,
    /// The tasks that it has to revoke, and may still run.
    pub revoking: TaskRoles,
    /// The epoch at which it received each active task that it holds.
    pub active_since: BTreeMap<StreamsTask, i32>,
    /// Its part of the group's assignment.
    pub target: TaskRoles,
}

impl MemberTasks {
    /// Whether its member is a static one that has left and will return.
    pub fn is_away(&self) -> bool {
        self.epoch == AWAY_EPOCH
    }

    /// Whether the member holds the tasks of its target, and no others.
    pub fn has_target(&self) -> bool {
        !self.is_revoking() && self.assigned == self.target
    }

    pub fn is_revoking(&self) -> bool {
        !is_empty(&self.revoking)
    }

    pub fn holds(&self, task: &StreamsTask) -> bool {
        has_task(&self.assigned, task) || has_task(&self.revoking, task)
    }

    /// Checks the epoch of a heartbeat. A member that missed a response names its former epoch, and all its tasks.
    pub fn check_epoch(&self, epoch: i32, owned: Option<&TaskRoles>) -> Result<(), GroupError> {
        let are_held = |owned: &TaskRoles| {
            owned.active.iter().all(|task| self.active_since.contains_key(task))
                && all_tasks(owned).all(|task| self.holds(task))
        };
        let missed_response =
            epoch < self.epoch && epoch == self.confirmed_epoch && owned.is_some_and(are_held);
        let is_current = epoch == self.epoch || missed_response;
        if is_current { Ok(()) } else { Err(GroupError::FencedMemberEpoch) }
    }

    /// Whether the member may still run a task that it has to revoke. `owned`: the tasks that it reports.
    pub fn awaits_revocation(&self, owned: Option<&TaskRoles>) -> bool {
        let Some(owned) = owned else { return self.is_revoking() };
        let is_left_over = |task| has_task(owned, task) && !has_task(&self.assigned, task);
        !self.revoking.active.is_disjoint(&owned.active)
            || all_tasks(&self.revoking).any(is_left_over)
    }

    /// Forgets the tasks that the member had to revoke.
    pub fn end_revocation(&mut self) {
        for task in std::mem::take(&mut self.revoking).active {
            self.active_since.remove(&task);
        }
    }

    /// Moves the member as far as it can go towards its target of `epoch`. It awaits no revocation, and `others` has none of
    /// its tasks.
    pub fn advance(
        &mut self,
        epoch: i32,
        owned: Option<&TaskRoles>,
        process: &str,
        others: &TaskHolders,
    ) {
        if self.is_revoking() {
            self.end_revocation();
            // The new epoch fences late commits of the revoked tasks.
            self.epoch = epoch.min(self.epoch.saturating_add(1));
        }
        self.begin_revocation();
        if self.awaits_revocation(owned) {
            return;
        }
        self.end_revocation();
        self.epoch = epoch;
        self.take_free_tasks(process, others);
    }

    /// Takes away the tasks that the target lacks. A task that stays in another role is not closed in between.
    fn begin_revocation(&mut self) {
        let Self { assigned, revoking, target, .. } = self;
        let before = std::mem::take(assigned);
        assigned.active = &before.active & &target.active;
        revoking.active = &before.active - &target.active;
        for task in all_tasks(&before) {
            let was_standby = before.standby.contains(task);
            let role = match task {
                _ if target.standby.contains(task) => &mut assigned.standby,
                _ if target.warmup.contains(task) => &mut assigned.warmup,
                _ if before.active.contains(task) => continue,
                // It follows the changelog until the former owner has revoked the active task.
                _ if target.active.contains(task) && was_standby => &mut assigned.standby,
                _ if target.active.contains(task) => &mut assigned.warmup,
                _ if was_standby => &mut revoking.standby,
                _ => &mut revoking.warmup,
            };
            role.insert(task.clone());
        }
    }

    fn take_free_tasks(&mut self, process: &str, others: &TaskHolders) {
        let Self { assigned, target, active_since, epoch, .. } = self;
        for task in &target.active - &assigned.active {
            if !others.is_active(&task) && !others.is_in_process(&task, process) {
                assigned.standby.remove(&task);
                assigned.warmup.remove(&task);
                assigned.active.insert(task.clone());
                active_since.insert(task, *epoch);
            }
        }
        let is_free = |task: &&StreamsTask| !others.is_in_process(task, process);
        assigned.standby.extend(target.standby.iter().filter(is_free).cloned());
        assigned.warmup.extend(target.warmup.iter().filter(is_free).cloned());
    }

    fn held(&self) -> impl Iterator<Item = &StreamsTask> {
        all_tasks(&self.assigned).chain(all_tasks(&self.revoking))
    }
}

/// The tasks that the members of a group hold.
#[derive(Debug, Default)]
pub(super) struct TaskHolders {
    active: BTreeSet<StreamsTask>,
    /// The process of each holder, in any role.
    processes: BTreeMap<StreamsTask, Vec<Arc<str>>>,
}

impl TaskHolders {
    /// Adds the tasks of a member.
    pub fn add(&mut self, process: &Arc<str>, tasks: &MemberTasks) {
        self.active.extend(tasks.active_since.keys().cloned());
        for task in tasks.held() {
            self.processes.entry(task.clone()).or_default().push(process.clone());
        }
    }

    /// The reverse of [`TaskHolders::add`].
    pub fn remove(&mut self, process: &Arc<str>, tasks: &MemberTasks) {
        for task in tasks.active_since.keys() {
            self.active.remove(task);
        }
        for task in tasks.held() {
            let processes = self.processes.get_mut(task).expect("a held task was added");
            let position = processes.iter().position(|holder| holder == process);
            processes.swap_remove(position.expect("a held task was added with its process"));
            if processes.is_empty() {
                self.processes.remove(task);
            }
        }
    }

    /// Whether a member holds the task as an active one.
    pub fn is_active(&self, task: &StreamsTask) -> bool {
        self.active.contains(task)
    }

    fn is_in_process(&self, task: &StreamsTask, process: &str) -> bool {
        self.processes.get(task).into_iter().flatten().any(|holder| **holder == *process)
    }
}

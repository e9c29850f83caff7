//! The input of an assignment by numbers: members, processes and tasks are indexes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{AssignorMember, AssignorOptions};
use crate::streams::topology::{StreamsTask, SubtopologyTasks};

/// The tasks of a group with their present places.
pub(super) struct TaskInventory {
    /// In the order of their ids.
    pub tasks: Vec<InventoryTask>,
    /// The process of each member.
    pub process_of: Vec<usize>,
    /// The members of each process.
    pub threads: Vec<Vec<usize>>,
}

/// One task.
pub(super) struct InventoryTask {
    pub id: StreamsTask,
    pub is_stateful: bool,
    /// The member in which it is active. Without such a member, the one with the best copy.
    pub owner: Option<usize>,
    /// The member that warms it up.
    pub warmup: Option<usize>,
    /// The other copies of its state, the best one first.
    pub copies: Vec<StateCopy>,
}

/// The state of a task in a member that does not process it.
pub(super) struct StateCopy {
    pub member: usize,
    pub is_standby: bool,
    pub has_caught_up: bool,
    position: i64,
}

impl TaskInventory {
    /// Ignores the targets and offsets of tasks that do not exist.
    pub fn new(
        subtopologies: &BTreeMap<Arc<str>, SubtopologyTasks>,
        members: &[AssignorMember<'_>],
        options: &AssignorOptions,
    ) -> Self {
        let mut inventory = Self { tasks: Vec::new(), process_of: Vec::new(), threads: Vec::new() };
        for (subtopology, tasks) in subtopologies {
            inventory.tasks.extend((0..tasks.count).map(|partition| InventoryTask {
                id: StreamsTask { subtopology: Arc::clone(subtopology), partition },
                is_stateful: tasks.is_stateful,
                owner: None,
                warmup: None,
                copies: Vec::new(),
            }));
        }
        let mut processes = BTreeMap::new();
        for (index, member) in members.iter().enumerate() {
            let process = *processes.entry(member.process).or_insert_with(|| {
                inventory.threads.push(Vec::new());
                inventory.threads.len() - 1
            });
            inventory.process_of.push(process);
            inventory.threads[process].push(index);
            inventory.add_tasks_of(index, member, options);
        }
        for task in &mut inventory.tasks {
            task.copies
                .sort_by_key(|copy| Reverse((copy.has_caught_up, copy.is_standby, copy.position)));
            task.owner = task.owner.or(task.copies.first().map(|copy| copy.member));
        }
        inventory
    }

    fn add_tasks_of(
        &mut self,
        index: usize,
        member: &AssignorMember<'_>,
        options: &AssignorOptions,
    ) {
        let target = member.target;
        for id in &target.active {
            if let Some(task) = self.task_mut(id) {
                task.owner = Some(index);
            }
        }
        let on_disk = member.offsets.offsets.keys().filter(|id| member.offsets.position(id) > 0);
        let copied: BTreeSet<&StreamsTask> =
            target.standby.iter().chain(&target.warmup).chain(on_disk).collect();
        for id in copied.into_iter().filter(|id| !target.active.contains(id)) {
            let Some(task) = self.task_mut(id).filter(|task| task.is_stateful) else { continue };
            if target.warmup.contains(id) {
                task.warmup = Some(index);
            }
            task.copies.push(StateCopy {
                member: index,
                is_standby: target.standby.contains(id),
                has_caught_up: member.offsets.has_caught_up(id, options),
                position: member.offsets.position(id),
            });
        }
    }

    fn task_mut(&mut self, id: &StreamsTask) -> Option<&mut InventoryTask> {
        let index = self.tasks.binary_search_by(|task| task.id.cmp(id)).ok()?;
        self.tasks.get_mut(index)
    }

    /// Whether two members are threads of one process.
    pub fn share_process(&self, left: usize, right: usize) -> bool {
        self.process_of[left] == self.process_of[right]
    }
}

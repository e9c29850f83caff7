//! Standby tasks.
//!
//! Copies stay where they are, missing ones go to the least loaded processes, and then single copies move while that
//! improves the balance. Loads count only standby tasks, so a move of an active task displaces no other task's copy.

use super::AssignorOptions;
use super::active::TaskStep;
use super::inventory::{InventoryTask, TaskInventory};
use super::loads::{TaskLoad, TaskLoads};

/// Passes over all copies in search of a better balance. The first one makes nearly all moves.
const BALANCE_PASSES_MAX: usize = 16;

/// Returns the members with a standby copy of each task.
pub(super) fn place(
    inventory: &TaskInventory,
    steps: &[TaskStep],
    options: &AssignorOptions,
) -> Vec<Vec<usize>> {
    let loads = TaskLoads::new(inventory, vec![TaskLoad::default(); inventory.process_of.len()]);
    let copies = vec![Vec::new(); steps.len()];
    let mut placement = StandbyPlacement { inventory, steps, loads, copies };
    let stateful = || inventory.tasks.iter().enumerate().filter(|(_, task)| task.is_stateful);
    let replicas = options.standby_replicas.min(inventory.threads.len() - 1);
    // A warm-up task replaces no standby, but it fills a vacancy: the present owner will take its place.
    let needed = |index: usize| replicas.saturating_sub(usize::from(steps[index].warmup.is_some()));
    for (index, task) in stateful() {
        let standbys = task.copies.iter().filter(|copy| copy.is_standby);
        placement.keep(index, standbys.map(|copy| copy.member), replicas);
        placement.keep(index, members_with_state(task), needed(index));
    }
    for (index, _) in stateful() {
        while placement.copies[index].len() < needed(index) {
            let member = placement.lightest_without(index).expect("a process has no copy");
            placement.add(index, member);
        }
    }
    for _ in 0..BALANCE_PASSES_MAX {
        if !placement.improve() {
            break;
        }
    }
    placement.copies
}

fn members_with_state(task: &InventoryTask) -> impl Iterator<Item = usize> {
    task.owner.into_iter().chain(task.copies.iter().map(|copy| copy.member))
}

struct StandbyPlacement<'a> {
    inventory: &'a TaskInventory,
    steps: &'a [TaskStep],
    loads: TaskLoads<'a>,
    /// The members of each task.
    copies: Vec<Vec<usize>>,
}

impl StandbyPlacement<'_> {
    /// Gives a task to those of the members that can have it, until it has `count` copies.
    fn keep(&mut self, index: usize, members: impl Iterator<Item = usize>, count: usize) {
        for member in members {
            if self.copies[index].len() < count && self.can_have(index, member) {
                self.add(index, member);
            }
        }
    }

    /// Moves each copy to a process or a thread with less load. Returns whether any moved.
    fn improve(&mut self) -> bool {
        let mut has_moved = false;
        for index in 0..self.copies.len() {
            for _ in 0..self.copies[index].len() {
                let member = self.copies[index].remove(0);
                self.loads.remove(member);
                let elsewhere = self.lightest_without(index);
                let elsewhere =
                    elsewhere.filter(|other| self.loads.is_process_lighter(*other, member));
                let sibling = Some(self.loads.lightest_in(self.inventory.process_of[member]));
                let sibling = sibling.filter(|other| self.loads.of(*other) < self.loads.of(member));
                let better = elsewhere.or(sibling);
                has_moved |= better.is_some();
                self.add(index, better.unwrap_or(member));
            }
        }
        has_moved
    }

    fn lightest_without(&self, index: usize) -> Option<usize> {
        self.loads.lightest().find(|member| self.can_have(index, *member))
    }

    /// Whether the member's process has the task in no role.
    fn can_have(&self, index: usize, member: usize) -> bool {
        let step = &self.steps[index];
        let mut holders = self.copies[index].iter().chain(&step.warmup).chain([&step.active]);
        !holders.any(|holder| self.inventory.share_process(*holder, member))
    }

    fn add(&mut self, index: usize, member: usize) {
        self.copies[index].push(member);
        self.loads.add(member);
    }
}

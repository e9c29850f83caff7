//! Active and warm-up tasks.
//!
//! Each task gets a *destination* in a balanced assignment: first the stateful tasks, then the others on top of them.
//! A warm-up task counts for the member that warms it up, so a later assignment continues the same moves. A task whose
//! destination lacks its state stays with its owner.

use std::cmp::Reverse;
use std::collections::{BTreeSet, VecDeque};

use super::inventory::{InventoryTask, TaskInventory};
use super::loads::{TaskLoad, TaskLoads};
use super::{AssignorMember, AssignorOptions};
use crate::streams::topology::StreamsTask;

/// The members of one task in the next target.
#[derive(Clone, Copy)]
pub(super) struct TaskStep {
    pub active: usize,
    pub warmup: Option<usize>,
}

/// Returns the step of each task.
pub(super) fn place(
    inventory: &TaskInventory,
    small: &BTreeSet<StreamsTask>,
    members: &[AssignorMember<'_>],
    options: &AssignorOptions,
) -> Vec<TaskStep> {
    let destinations = destinations(inventory);
    let mut steps = Vec::new();
    let mut waiting = Vec::new();
    for (index, (task, destination)) in inventory.tasks.iter().zip(destinations).enumerate() {
        let can_warm_up = task.is_stateful
            && !small.contains(&task.id)
            && options.warmup_replicas > 0
            && members[destination].reports_offsets;
        let has_state = |member: usize| inventory.share_process(member, destination);
        let has_caught_up =
            task.copies.iter().any(|copy| copy.has_caught_up && has_state(copy.member));
        let active = match task.owner {
            Some(owner) if can_warm_up && !has_state(owner) && !has_caught_up => {
                waiting.push((index, destination));
                owner
            }
            _ => destination,
        };
        steps.push(TaskStep { active, warmup: None });
    }
    // Warm-ups that have begun come first.
    waiting
        .sort_by_key(|(index, destination)| inventory.tasks[*index].warmup != Some(*destination));
    for (index, destination) in waiting.into_iter().take(options.warmup_replicas) {
        steps[index].warmup = Some(destination);
    }
    steps
}

/// The member of each task in a balanced assignment.
fn destinations(inventory: &TaskInventory) -> Vec<usize> {
    let mut destinations = vec![0; inventory.tasks.len()];
    let mut counts = vec![0; inventory.process_of.len()];
    for is_stateful in [true, false] {
        let (indexes, tasks): (Vec<usize>, Vec<&InventoryTask>) = inventory
            .tasks
            .iter()
            .enumerate()
            .filter(|(_, task)| task.is_stateful == is_stateful)
            .unzip();
        let mut balance = TaskBalance::new(inventory, tasks, &counts);
        balance.cancel_warmups();
        balance.move_to(|task| task.owner.into_iter().collect());
        balance.move_to(|task| {
            task.copies.iter().filter(|copy| copy.has_caught_up).map(|copy| copy.member).collect()
        });
        balance.move_to(|task| task.copies.iter().map(|copy| copy.member).collect());
        for (index, member) in indexes.into_iter().zip(balance.deal()) {
            destinations[index] = member;
            counts[member] += 1;
        }
    }
    destinations
}

/// Moves tasks of one kind from members above their shares to members below.
struct TaskBalance<'a> {
    inventory: &'a TaskInventory,
    tasks: Vec<&'a InventoryTask>,
    /// By task.
    destinations: Vec<Option<usize>>,
    /// By member: its tasks, less its share.
    surplus: Vec<isize>,
}

impl<'a> TaskBalance<'a> {
    /// `counts` has the tasks of other kinds that each member has received.
    fn new(inventory: &'a TaskInventory, tasks: Vec<&'a InventoryTask>, counts: &[usize]) -> Self {
        let destinations: Vec<_> = tasks.iter().map(|task| task.warmup.or(task.owner)).collect();
        let mut present: Vec<TaskLoad> =
            counts.iter().map(|count| TaskLoad { tasks: *count, wanted: *count }).collect();
        for member in destinations.iter().flatten() {
            present[*member].wanted += 1;
        }
        let mut shares = TaskLoads::new(inventory, present.clone());
        for _ in &tasks {
            let member = shares.lightest().next().expect("the group has a member");
            shares.add(member);
        }
        let surplus = present.iter().enumerate();
        let surplus =
            surplus.map(|(member, load)| load.wanted as isize - shares.of(member) as isize);
        Self { inventory, tasks, destinations, surplus: surplus.collect() }
    }

    /// A member above its share gives up warm-up tasks before active ones.
    fn cancel_warmups(&mut self) {
        for index in 0..self.tasks.len() {
            let task = self.tasks[index];
            if task.warmup.is_some() && self.is_movable(index) {
                self.set(index, task.owner);
            }
        }
    }

    /// Moves tasks to the members that `preferred` lists for them, or to other threads of their processes.
    fn move_to(&mut self, preferred: impl Fn(&InventoryTask) -> Vec<usize>) {
        let mut candidates = self.inventory.threads.clone();
        for index in 0..self.tasks.len() {
            if !self.is_movable(index) {
                continue;
            }
            let with_room = preferred(self.tasks[index]).into_iter().find_map(|member| {
                let threads = &mut candidates[self.inventory.process_of[member]];
                while threads.pop_if(|thread| self.surplus[*thread] >= 0).is_some() {}
                if self.surplus[member] < 0 { Some(member) } else { threads.last().copied() }
            });
            if with_room.is_some() {
                self.set(index, with_room);
            }
        }
    }

    /// Gives the remaining tasks to the members with room, in turns. Returns all destinations.
    fn deal(mut self) -> Vec<usize> {
        // A member gives up its highest partitions, and so keeps a part of each subtopology.
        let mut order: Vec<usize> = (0..self.tasks.len()).collect();
        order.sort_by_key(|index| Reverse(self.tasks[*index].id.partition));
        for index in order {
            if self.is_movable(index) {
                self.set(index, None);
            }
        }
        let mut turns: VecDeque<usize> =
            (0..self.surplus.len()).filter(|member| self.surplus[*member] < 0).collect();
        let mut next = || {
            let member = turns.pop_front().expect("the shares add up to the tasks");
            self.surplus[member] += 1;
            if self.surplus[member] < 0 {
                turns.push_back(member);
            }
            member
        };
        self.destinations.iter().map(|destination| destination.unwrap_or_else(&mut next)).collect()
    }

    fn is_movable(&self, index: usize) -> bool {
        self.destinations[index].is_none_or(|member| self.surplus[member] > 0)
    }

    fn set(&mut self, index: usize, destination: Option<usize>) {
        if let Some(member) = std::mem::replace(&mut self.destinations[index], destination) {
            self.surplus[member] -= 1;
        }
        if let Some(member) = destination {
            self.surplus[member] += 1;
        }
    }
}

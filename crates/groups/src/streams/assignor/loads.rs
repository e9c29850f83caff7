//! Numbers of tasks by member and by process, with the least loaded ones at hand.

use std::collections::BTreeSet;

use super::inventory::TaskInventory;

/// The place of a process or a member in the queue for the next task.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct LoadRank {
    /// Tasks for each thread, as a fraction with 32 binary places.
    per_thread: u64,
    /// Among equal loads, a member that can keep one more of its present tasks comes first.
    is_satisfied: bool,
    index: usize,
}

/// The tasks of a process or a member.
#[derive(Clone, Copy, Default)]
pub(super) struct TaskLoad {
    /// Those counted so far.
    pub tasks: usize,
    /// The count at which it would keep all of its present tasks.
    pub wanted: usize,
}

impl TaskLoad {
    fn rank(self, index: usize, threads: usize) -> LoadRank {
        let per_thread = per_thread(self.tasks, threads);
        LoadRank { per_thread, is_satisfied: self.tasks >= self.wanted, index }
    }
}

fn per_thread(tasks: usize, threads: usize) -> u64 {
    ((tasks as u64) << 32) / threads as u64
}

/// The loads of a group.
pub(super) struct TaskLoads<'a> {
    inventory: &'a TaskInventory,
    members: Vec<TaskLoad>,
    processes: Vec<TaskLoad>,
    process_queue: BTreeSet<LoadRank>,
    /// By process.
    member_queues: Vec<BTreeSet<LoadRank>>,
}

impl<'a> TaskLoads<'a> {
    /// Begins with a load for each member.
    pub fn new(inventory: &'a TaskInventory, members: Vec<TaskLoad>) -> Self {
        let mut processes = Vec::new();
        let mut process_queue = BTreeSet::new();
        let mut member_queues = Vec::new();
        for (process, threads) in inventory.threads.iter().enumerate() {
            let load = TaskLoad {
                tasks: threads.iter().map(|member| members[*member].tasks).sum(),
                wanted: threads.iter().map(|member| members[*member].wanted).sum(),
            };
            processes.push(load);
            process_queue.insert(load.rank(process, threads.len()));
            let ranks = threads.iter().map(|member| members[*member].rank(*member, 1));
            member_queues.push(ranks.collect());
        }
        Self { inventory, members, processes, process_queue, member_queues }
    }

    /// The number of a member's tasks.
    pub fn of(&self, member: usize) -> usize {
        self.members[member].tasks
    }

    /// The least loaded member of each process, beginning with the least loaded process.
    pub fn lightest(&self) -> impl Iterator<Item = usize> {
        self.process_queue.iter().map(move |process| self.lightest_in(process.index))
    }

    /// The least loaded member of a process.
    pub fn lightest_in(&self, process: usize) -> usize {
        self.member_queues[process].first().expect("a process has a member").index
    }

    /// Whether the process of one member has fewer tasks for each thread than that of another.
    pub fn is_process_lighter(&self, member: usize, other: usize) -> bool {
        let load = |member: usize| {
            let process = self.inventory.process_of[member];
            per_thread(self.processes[process].tasks, self.inventory.threads[process].len())
        };
        load(member) < load(other)
    }

    /// Counts one more task of a member.
    pub fn add(&mut self, member: usize) {
        self.set(member, self.of(member) + 1);
    }

    /// Counts one less.
    pub fn remove(&mut self, member: usize) {
        self.set(member, self.of(member) - 1);
    }

    fn set(&mut self, member: usize, tasks: usize) {
        let process = self.inventory.process_of[member];
        let threads = self.inventory.threads[process].len();
        let of_process = &mut self.processes[process];
        let of_member = &mut self.members[member];
        self.process_queue.remove(&of_process.rank(process, threads));
        self.member_queues[process].remove(&of_member.rank(member, 1));
        of_process.tasks = of_process.tasks + tasks - of_member.tasks;
        of_member.tasks = tasks;
        self.process_queue.insert(of_process.rank(process, threads));
        self.member_queues[process].insert(of_member.rank(member, 1));
    }
}

//! The promises about groups (G1, G2), checked against every applied command and every response.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use ottla_control_api::GroupState;
use ottla_groups::streams::assignor::TaskRoles;
use ottla_groups::streams::topology::StreamsTask;
use ottla_model::{GroupId, PartitionId};

/// The first word of a [`Report`] as a line, and of a broken promise.
pub const REPORT: &str = "report";
pub const VIOLATION: &str = "broken";

/// The numbers in a [`Report`] as a line.
pub const COUNTS: usize = 6;

/// How often a run evaluated a promise, and met the events that endanger it.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Acknowledged and fetched offsets.
    pub offsets: u64,
    /// Assignments that members received.
    pub owners: u64,
    /// Writes that the fence refused.
    pub refused: u64,
    /// Loads of groups.
    pub loads: u64,
    /// Changes of the serving brokers.
    pub moves: u64,
    /// Warm-up tasks that became active. Only Streams groups have them, so this number is the last.
    pub warmups: u64,
    /// The digest of the last state.
    pub digest: u128,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { offsets, owners, refused, loads, moves, warmups, digest } = self;
        write!(
            f,
            "{REPORT}: {offsets} offsets, {owners} owners, {refused} refused, {loads} loads, \
             {moves} moves, {warmups} warm-ups, state {digest:032x}"
        )
    }
}

/// See the module.
#[derive(Debug, Default)]
pub struct Checker {
    pub report: Report,
    /// The highest offset that was ever stored.
    stored: BTreeMap<(GroupId, PartitionId), i64>,
    /// The highest offset that a consumer has sent, whether or not it was told the outcome.
    sent: BTreeMap<(GroupId, PartitionId), i64>,
    /// The highest offset that a consumer was told to be stored.
    acknowledged: BTreeMap<(GroupId, PartitionId), i64>,
    /// The member that received a partition in a generation.
    owners: BTreeMap<(GroupId, i32, PartitionId), String>,
    /// The member that has a partition now, in groups with members of the newer protocol.
    holders: BTreeMap<(GroupId, PartitionId), String>,
    /// The tasks that each process of a Streams group has now, in any role.
    process_tasks: BTreeSet<(GroupId, String, StreamsTask)>,
    /// The first broken promise.
    pub violation: Option<String>,
}

impl Checker {
    fn violated(&mut self, what: String) {
        self.violation.get_or_insert_with(|| format!("{VIOLATION}: {what}"));
    }

    /// G1: consumers only commit higher offsets, so a stored one never moves back.
    pub fn applied(&mut self, group: &GroupId, state: &GroupState) {
        for (partition, offset) in &state.offsets {
            let highest = self.stored.entry((group.clone(), *partition)).or_default();
            if offset.offset.0 < *highest {
                let (from, to) = (*highest, offset.offset);
                self.violated(format!("G1: {group} {partition} went back from {from} to {to}"));
                return;
            }
            *highest = offset.offset.0;
        }
    }

    /// A consumer sends the offsets that it has consumed.
    pub fn commits(&mut self, group: &GroupId, offsets: &BTreeMap<PartitionId, i64>) {
        for (partition, offset) in offsets {
            let highest = self.sent.entry((group.clone(), *partition)).or_default();
            *highest = (*highest).max(*offset);
        }
    }

    /// G1: an offset is stored when its consumer is told so.
    pub fn acknowledged(&mut self, group: &GroupId, partition: PartitionId, offset: i64) {
        self.report.offsets += 1;
        let key = (group.clone(), partition);
        let stored = self.stored.get(&key).copied().unwrap_or_default();
        if stored < offset {
            let what =
                format!("G1: {group} {partition}: {offset} was acknowledged, {stored} stored");
            self.violated(what);
        }
        let highest = self.acknowledged.entry(key).or_default();
        *highest = (*highest).max(offset);
    }

    /// The highest acknowledged offset, which a later fetch must return.
    pub fn floor(&self, group: &GroupId, partition: PartitionId) -> i64 {
        self.acknowledged.get(&(group.clone(), partition)).copied().unwrap_or_default()
    }

    /// G1: a fetch finds what was acknowledged before it, or a higher offset that a consumer has sent.
    pub fn fetched(&mut self, group: &GroupId, partition: PartitionId, found: i64, floor: i64) {
        self.report.offsets += 1;
        let sent = self.sent.get(&(group.clone(), partition)).copied().unwrap_or_default();
        if found < floor || found > sent {
            let what = format!("{floor} acknowledged, {sent} sent, {found} found");
            self.violated(format!("G1: {group} {partition}: {what}"));
        }
    }

    /// G2: a partition has one owner at any time, as the members see it.
    pub fn held(&mut self, group: &GroupId, partition: PartitionId, by: &str) {
        self.report.owners += 1;
        let before = self.holders.insert((group.clone(), partition), by.to_owned());
        if let Some(holder) = before {
            self.violated(format!("G2: {group} {partition} belongs to {holder} and to {by}"));
        }
    }

    /// A process has a task at most once: its threads share a folder for the task's state.
    pub fn tasks_changed(
        &mut self,
        group: &GroupId,
        process: &str,
        before: &TaskRoles,
        now: &TaskRoles,
    ) {
        self.report.warmups += before.warmup.intersection(&now.active).count() as u64;
        let key = |task: &StreamsTask| (group.clone(), process.to_owned(), task.clone());
        for task in before.active.iter().chain(&before.standby).chain(&before.warmup) {
            self.process_tasks.remove(&key(task));
        }
        for task in now.active.iter().chain(&now.standby).chain(&now.warmup) {
            if !self.process_tasks.insert(key(task)) {
                self.violated(format!("{group} {task} is twice in the process {process}"));
            }
        }
    }

    /// The number of partitions that have an owner in groups with members of the newer protocol.
    pub fn held_partitions(&self) -> usize {
        self.holders.len()
    }

    /// A member has given up a partition.
    pub fn released(&mut self, group: &GroupId, partition: PartitionId) {
        let holder = self.holders.remove(&(group.clone(), partition));
        assert!(holder.is_some(), "the simulated member had it");
    }

    /// G2: a partition has one owner in a generation.
    pub fn assigned(&mut self, group: &GroupId, generation: i32, partition: PartitionId, to: &str) {
        self.report.owners += 1;
        let key = (group.clone(), generation, partition);
        let owner = self.owners.entry(key).or_insert_with(|| to.to_owned()).clone();
        if owner != to {
            let place = format!("{group} {partition} in generation {generation}");
            self.violated(format!("G2: {place} belongs to {owner} and to {to}"));
        }
    }
}

//! The node on which each stored job belongs, as a pure function of the leader's list.
//!
//! The jobs of each kind are spread evenly over the nodes that run the kind. Among equals, the node with the fewest jobs of
//! all kinds comes first. A running job moves only to a node with at least two fewer, so every move brings the cluster
//! closer to an even spread, and the moves end.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use ottla_control_api::{JobHosts, JobSummary, ListedJobHost};
use ottla_model::{BrokerId, JobId};

use crate::limits::HOST_SETTLE_TIME;

/// The places of the stored jobs.
#[derive(Debug, Default)]
pub(super) struct JobPlan {
    /// The node that should take a job once its lease is free. Any node may take a job without an entry.
    pub next_holders: BTreeMap<JobId, BrokerId>,
    /// The running jobs that should move, the most useful move of each kind first.
    pub moves: Vec<JobMove>,
}

/// A job that its holder should release for another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct JobMove {
    pub job: JobId,
    pub from: BrokerId,
    pub to: BrokerId,
}

/// A node that runs one kind, with the jobs that the plan has given it so far.
#[derive(Clone, Copy)]
struct HostLoad<'a> {
    host: &'a ListedJobHost,
    of_kind: usize,
    of_other_kinds: usize,
}

impl HostLoad<'_> {
    fn node(&self) -> BrokerId {
        self.host.report.author.broker
    }

    fn is_settled(&self) -> bool {
        Duration::from_millis(self.host.age_ms) >= HOST_SETTLE_TIME
    }
}

/// Gives a job to the least loaded of the suitable nodes, and returns that node.
fn assign(
    loads: &mut [HostLoad<'_>],
    job: JobId,
    is_suitable: impl Fn(&HostLoad<'_>) -> bool,
) -> Option<BrokerId> {
    let suitable = loads
        .iter_mut()
        .filter(|load| !load.host.report.declined.contains(&job) && is_suitable(load));
    let least = suitable.min_by_key(|load| (load.of_kind, load.of_other_kinds, load.node()))?;
    least.of_kind += 1;
    Some(least.node())
}

impl JobPlan {
    /// Every node gets the same plan from the same lists.
    pub fn new(jobs: &[JobSummary], listed: &JobHosts) -> Self {
        let mut kinds: BTreeMap<&str, Vec<JobId>> = BTreeMap::new();
        for summary in jobs.iter().filter(|summary| !summary.is_paused) {
            kinds.entry(&summary.kind).or_default().push(summary.job);
        }
        let mut totals: BTreeMap<BrokerId, usize> = BTreeMap::new();
        listed.holders.values().for_each(|holder| *totals.entry(*holder).or_default() += 1);
        let mut plan = Self::default();
        for (kind, jobs) in kinds {
            plan.add_kind(kind, &jobs, listed, &totals);
        }
        plan
    }

    fn add_kind(
        &mut self,
        kind: &str,
        jobs: &[JobId],
        listed: &JobHosts,
        totals: &BTreeMap<BrokerId, usize>,
    ) {
        let mut held: BTreeMap<BrokerId, VecDeque<JobId>> = BTreeMap::new();
        let mut free = Vec::new();
        for job in jobs {
            match listed.holders.get(job) {
                Some(holder) => held.entry(*holder).or_default().push_back(*job),
                None => free.push(*job),
            }
        }
        let mut loads = Vec::new();
        for host in &listed.hosts {
            if host.report.kinds.iter().any(|offered| **offered == *kind) {
                let node = host.report.author.broker;
                let of_kind = held.get(&node).map_or(0, VecDeque::len);
                let total = totals.get(&node).copied().unwrap_or(0);
                loads.push(HostLoad { host, of_kind, of_other_kinds: total - of_kind });
            }
        }
        for job in free {
            self.next_holders.extend(assign(&mut loads, job, |_| true).map(|node| (job, node)));
        }
        // A holder that does not report has an earlier version, and would take every lease that is released.
        if held.keys().all(|holder| loads.iter().any(|load| load.node() == *holder)) {
            self.add_moves(&mut loads, &mut held);
        }
        // The successors are known in advance, so a take-over does not wait for the next plan.
        for (holder, jobs) in held {
            let mut loads = loads.clone();
            for job in jobs {
                let successor = assign(&mut loads, job, |load| load.node() != holder);
                self.next_holders.extend(successor.map(|node| (job, node)));
            }
        }
    }

    /// Moves the oldest jobs of the fullest nodes, and removes those jobs from `held`.
    fn add_moves(
        &mut self,
        loads: &mut [HostLoad<'_>],
        held: &mut BTreeMap<BrokerId, VecDeque<JobId>>,
    ) {
        let mut exhausted = BTreeSet::new();
        loop {
            let sources = loads.iter().enumerate().filter(|(at, _)| !exhausted.contains(at));
            let Some((at, &source)) = sources.max_by_key(|(_, load)| load.of_kind) else { return };
            let is_target =
                |load: &HostLoad<'_>| load.is_settled() && load.of_kind + 2 <= source.of_kind;
            if !loads.iter().any(is_target) {
                return;
            }
            let jobs = held.entry(source.node()).or_default();
            let found = jobs.iter().enumerate().find_map(|(position, job)| {
                Some((position, *job, assign(loads, *job, is_target)?))
            });
            let Some((position, job, to)) = found else {
                exhausted.insert(at);
                continue;
            };
            jobs.remove(position);
            loads[at].of_kind -= 1;
            self.next_holders.insert(job, to);
            self.moves.push(JobMove { job, from: source.node(), to });
        }
    }
}

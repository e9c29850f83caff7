//! The nodes that can run stored jobs, from which each node derives where the jobs belong.
//!
//! The list is only in the leader's memory, and is a hint: leases alone decide who runs a job. A new leader begins with an
//! empty list. A node of an earlier version never reports, and so is in no list.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_format::wire_value::wire_struct;
use ottla_model::{BrokerAuthor, BrokerId, JobId};
use tokio::time::Instant;

/// A node leaves the list after this time without a report. It reports every two seconds.
const REPORT_LIFE: Duration = Duration::from_secs(7);

/// A node's offer to run stored jobs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobHostReport {
    /// The registration that would hold the leases.
    pub author: BrokerAuthor,
    /// The kinds that the node runs.
    pub kinds: Vec<Arc<str>>,
    /// The jobs that have lately failed on this node.
    pub declined: BTreeSet<JobId>,
}

wire_struct!(JobHostReport { author, kinds, declined });

/// A node in the leader's list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedJobHost {
    /// Its last report.
    pub report: JobHostReport,
    /// The time for which it has reported without a gap, under this registration.
    pub age_ms: u64,
}

wire_struct!(ListedJobHost { report, age_ms });

/// The nodes that can run stored jobs, and the jobs that each runs now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobHosts {
    /// In the order of their ids.
    pub hosts: Vec<ListedJobHost>,
    /// The holder of each stored job whose lease is held. A holder need not be among the hosts.
    pub holders: BTreeMap<JobId, BrokerId>,
}

wire_struct!(JobHosts { hosts, holders });

/// The leader's list. It has at most one entry for each registered node.
#[derive(Debug, Default)]
pub struct JobHostRoster(BTreeMap<BrokerId, RosterEntry>);

#[derive(Debug)]
struct RosterEntry {
    report: JobHostReport,
    first: Instant,
    last: Instant,
}

impl JobHostRoster {
    /// Notes a report, and returns the list. `available` has the registrations that are neither fenced nor draining.
    pub fn report(
        &mut self,
        report: JobHostReport,
        available: &BTreeSet<BrokerAuthor>,
        now: Instant,
    ) -> Vec<ListedJobHost> {
        self.0.retain(|_, entry| {
            available.contains(&entry.report.author) && now - entry.last < REPORT_LIFE
        });
        if available.contains(&report.author) {
            let node = report.author.broker;
            let first = self.0.get(&node).map_or(now, |entry| entry.first);
            self.0.insert(node, RosterEntry { report, first, last: now });
        }
        let listed = |entry: &RosterEntry| ListedJobHost {
            report: entry.report.clone(),
            age_ms: u64::try_from((now - entry.first).as_millis()).unwrap_or(u64::MAX),
        };
        self.0.values().map(listed).collect()
    }
}

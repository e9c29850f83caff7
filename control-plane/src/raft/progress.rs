//! The progress of a Raft node, for checks and inspection.

use std::collections::{BTreeMap, BTreeSet};

use openraft::async_runtime::watch::WatchReceiver;
use ottla_format::raft_entry::LogId;
use ottla_format::vote::VoteRecord;

use super::types::log_id;
use super::{Raft, StateMachine};
use crate::raft_log::RaftLog;

/// The term, the vote and the log entries that a node has reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftProgress {
    /// The node, by its Raft id. A machine with another disk is another node.
    pub node: u64,
    /// Its term.
    pub term: u64,
    /// Whether it leads in this term.
    pub leads: bool,
    /// The last vote on its disk.
    pub vote: Option<VoteRecord>,
    /// The last purged entry.
    pub purged: Option<LogId>,
    /// The last applied entry.
    pub applied: Option<LogId>,
    /// The last entry that came in a snapshot of another node. The log need not have held it.
    pub installed: Option<LogId>,
    /// The last entry that the node knows to be committed.
    pub committed: Option<LogId>,
    /// The last entry of the log, or the last purged one when there is none.
    pub last: Option<LogId>,
    /// The sets of voters, as of the last applied entry.
    pub voters: Vec<BTreeSet<u64>>,
    /// The same as of the last entry of the log. These decide what is committed.
    pub effective_voters: Vec<BTreeSet<u64>>,
    /// The last entry that each node has acknowledged to this one, while it leads.
    pub acknowledged: BTreeMap<u64, LogId>,
}

impl RaftProgress {
    /// The present progress of a node.
    pub(crate) fn of(raft: &Raft, log: &RaftLog, machine: &StateMachine) -> Self {
        let (purged, last) = log.ends();
        let position = machine.position();
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        let mut acknowledged = BTreeMap::new();
        for (node, entry) in metrics.replication.iter().flatten() {
            acknowledged.extend(entry.as_ref().map(|entry| (*node, log_id(entry))));
        }
        Self {
            node: metrics.id,
            term: metrics.current_term,
            leads: metrics.state.is_leader(),
            vote: log.vote(),
            purged,
            applied: position.last,
            installed: position.installed,
            committed: metrics.local_committed.as_ref().map(log_id),
            last,
            voters: position.membership.voters,
            effective_voters: metrics.membership_config.membership().get_joint_config().clone(),
            acknowledged,
        }
    }
}

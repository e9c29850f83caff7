//! The members of the control plane: who is one, who votes, and how that changes.
//!
//! # Contract
//!
//! Only the leader answers; others name it. One change at a time. A change is finished although its caller gives
//! up, and a leader finishes what its predecessor began: between two sets of voters both must agree to every
//! entry, which is no state to stay in.
//!
//! A change that would leave the control plane without a majority that answers is refused: it could not be
//! undone. So is the promotion of a learner that lacks entries: the others would have to wait for it.
//!
//! The voters change only while no record is staged in their journals (I-HELD).
//!
//! A machine that got a new disk is a new member under its old node id. Its promotion removes the old member.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use async_trait::async_trait;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, Fatal, LinearizableReadError, RaftError};
use openraft::impls::BasicNode;
use openraft::{ChangeMembers, Instant as _, RaftMetrics, ReadPolicy};
use ottla_control_api::{MemberRole, MemberStatus, QuorumStatus};
use ottla_env::{Clock, VitalTasks};
use ottla_model::BrokerId;
use tokio::sync::oneshot;

use super::hand_over::choose_successor;
use super::messages::quorum::{QuorumReply, QuorumRequest};
use super::types::TypeConfig;
use super::{MemberAddress, Raft};
use crate::limits::{MEMBER_SILENT, PROMOTED_LAG_MAX, TRANSFER_DEADLINE};

/// Answers questions and orders about members. Cheap to clone.
#[derive(Clone, Debug)]
pub struct QuorumService {
    raft: Raft,
    vital: VitalTasks,
    clock: Clock,
    leader: Arc<OnceLock<Weak<dyn HandsOver>>>,
}

/// The work of a leader before it transfers its leadership, or changes the voters.
#[async_trait]
pub(crate) trait HandsOver: Send + Sync {
    /// Prepares the hand-over to the voter with this Raft id.
    async fn prepare_hand_over(&self, successor: u64);

    /// Prepares a change of the voters that removes `leaving`. The result is kept until the change has ended.
    async fn prepare_voter_change(&self, leaving: BTreeSet<u64>) -> Result<Box<dyn Send>, String>;
}

type MemberChange = ChangeMembers<u64, BasicNode>;

impl QuorumService {
    /// The service over this node's Raft.
    pub fn new(raft: Raft, vital: VitalTasks, clock: Clock) -> Self {
        Self { raft, vital, clock, leader: Arc::default() }
    }

    /// Lets `leader` prepare each transfer that an operator asks for.
    pub(crate) fn hand_over_with(&self, leader: Weak<dyn HandsOver>) {
        assert!(self.leader.set(leader).is_ok(), "a controller starts once");
    }

    /// Answers a request.
    pub async fn answer(&self, request: QuorumRequest) -> QuorumReply {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let change = match request {
            QuorumRequest::Clock => return QuorumReply::Clock(self.clock.now()),
            _ if !metrics.state.is_leader() => {
                return QuorumReply::NotLeader(leader_address(&metrics));
            }
            QuorumRequest::ReadIndex => return self.read_index().await,
            QuorumRequest::TransferLeadership(to) => return self.transfer(&metrics, to).await,
            QuorumRequest::Join { raft_id, address } => join(&metrics, raft_id, address),
            QuorumRequest::Promote(raft_id) => promote(&metrics, raft_id),
            QuorumRequest::Remove(raft_id) if raft_id == metrics.id => {
                return self.leave(&metrics).await;
            }
            QuorumRequest::Remove(raft_id) => remove(&metrics, raft_id).map(Some),
        };
        match change {
            Ok(Some(change)) => self.change(change).await,
            Ok(None) => QuorumReply::Done,
            Err(reason) => QuorumReply::Refused(reason),
        }
    }

    /// Finishes a change that an earlier leader began, in the background.
    pub fn finish_change(&self) {
        let is_between = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.membership_config.membership().get_joint_config().len() > 1
        };
        if is_between {
            tracing::info!("completing a membership change that an earlier leader began");
            drop(self.start_change(keep_last_voters()));
        }
    }

    /// The last entry that was committed before the call, once a majority has confirmed that this node leads.
    async fn read_index(&self) -> QuorumReply {
        match self.raft.get_read_log_id(ReadPolicy::ReadIndex).await {
            Ok((read, _)) => QuorumReply::ReadIndex(read.log_id().index),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                QuorumReply::NotLeader(forward.leader_node.and_then(|node| host_port(&node.addr)))
            }
            Err(error) => QuorumReply::Refused(error.to_string()),
        }
    }

    async fn transfer(&self, metrics: &RaftMetrics<TypeConfig>, to: u64) -> QuorumReply {
        if to == metrics.id {
            return QuorumReply::Done;
        }
        if !metrics.membership_config.voter_ids().any(|voter| voter == to) {
            return QuorumReply::Refused(format!("Raft node {to} is not a voter"));
        }
        if let Err(fatal) = self.begin_transfer(to).await {
            return QuorumReply::Refused(fatal.to_string());
        }
        let wait = self.raft.wait(Some(TRANSFER_DEADLINE));
        match wait.metrics(|metrics| metrics.current_leader == Some(to), "the transfer").await {
            Ok(_) => QuorumReply::Done,
            Err(_) => QuorumReply::Refused(
                "the leadership transfer has not completed yet; check `ottla quorum status`"
                    .to_owned(),
            ),
        }
    }

    async fn begin_transfer(&self, to: u64) -> Result<(), Fatal<TypeConfig>> {
        if let Some(leader) = self.leader.get().and_then(Weak::upgrade) {
            leader.prepare_hand_over(to).await;
        }
        self.raft.trigger().transfer_leader(to).await
    }

    /// Removes this leader, and hands over. openraft would pass the leadership on a moment later, but not the lease.
    async fn leave(&self, metrics: &RaftMetrics<TypeConfig>) -> QuorumReply {
        let reply = match remove(metrics, metrics.id) {
            Ok(change) => self.change(change).await,
            Err(reason) => QuorumReply::Refused(reason),
        };
        if matches!(reply, QuorumReply::Done)
            && let Some(successor) = choose_successor(&self.raft)
        {
            // The removal stands even if Raft has stopped meanwhile.
            drop(self.begin_transfer(successor).await);
        }
        reply
    }

    async fn change(&self, change: MemberChange) -> QuorumReply {
        // A change that names no voter would keep both sets of voters, and delay `finish_change` until the next term.
        let change = ChangeMembers::Batch(vec![change, keep_last_voters()]);
        match self.start_change(change).await {
            Ok(Ok(())) => QuorumReply::Done,
            Ok(Err(reason)) => QuorumReply::Refused(reason),
            Err(_) => QuorumReply::Refused(
                "the membership change was interrupted; check `ottla quorum status`".to_owned(),
            ),
        }
    }

    /// Starts a change, which ends whether its caller waits or not.
    fn start_change(&self, change: MemberChange) -> oneshot::Receiver<Result<(), String>> {
        let (sender, changed) = oneshot::channel();
        let raft = self.raft.clone();
        let leader = self.leader.get().and_then(Weak::upgrade);
        tracing::info!(%change, "changing the Raft membership");
        self.vital.spawn("a membership change", async move {
            let result = change_members(&raft, leader, change).await;
            if let Err(reason) = &result {
                tracing::warn!(reason, "the Raft membership change failed");
            }
            let _ = sender.send(result);
        });
        changed
    }
}

async fn change_members(
    raft: &Raft,
    leader: Option<Arc<dyn HandsOver>>,
    change: MemberChange,
) -> Result<(), String> {
    let _prepared = match leader.zip(leaving_voters(&change)) {
        Some((leader, leaving)) => Some(leader.prepare_voter_change(leaving).await?),
        None => None,
    };
    match raft.change_membership(change, false).await {
        Ok(_) => Ok(()),
        Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => {
            Err("this node is no longer the leader; check `ottla quorum status`".to_owned())
        }
        Err(error) => Err(error.to_string()),
    }
}

/// The voters that a change removes. `None`: it neither adds nor removes any.
fn leaving_voters(change: &MemberChange) -> Option<BTreeSet<u64>> {
    match change {
        ChangeMembers::AddVoterIds(added) => (!added.is_empty()).then(BTreeSet::new),
        ChangeMembers::RemoveVoters(removed) => Some(removed.clone()),
        ChangeMembers::Batch(changes) => {
            changes.iter().filter_map(leaving_voters).reduce(|all, more| &all | &more)
        }
        _ => None,
    }
}

/// The change that leaves only the later of two sets of voters.
fn keep_last_voters() -> MemberChange {
    ChangeMembers::AddVoterIds(BTreeSet::new())
}

fn host_port(member: &str) -> Option<String> {
    member.parse().ok().map(|member: MemberAddress| member.address.to_string())
}

fn leader_address(metrics: &RaftMetrics<TypeConfig>) -> Option<String> {
    let node = metrics.membership_config.membership().get_node(&metrics.current_leader?)?;
    host_port(&node.addr)
}

/// The last entry that the leader knows a member to have.
fn last_entry(metrics: &RaftMetrics<TypeConfig>, raft_id: u64) -> Option<u64> {
    if raft_id == metrics.id {
        return metrics.last_log_index;
    }
    metrics.replication.as_ref()?.get(&raft_id)?.map(|id| id.index)
}

/// The members, as this node sees them while it leads.
pub(crate) fn quorum_status(raft: &Raft) -> QuorumStatus {
    let metrics = &raft.metrics().borrow_watched().clone();
    let voters: BTreeSet<u64> = metrics.membership_config.voter_ids().collect();
    let member = |(raft_id, node): (&u64, &BasicNode)| {
        let known: Option<MemberAddress> = node.addr.parse().ok();
        MemberStatus {
            raft_id: *raft_id,
            node: known.as_ref().and_then(|known| known.node),
            address: known.map(|known| known.address).unwrap_or_default(),
            role: match voters.contains(raft_id) {
                _ if *raft_id == metrics.id => MemberRole::Leader,
                true => MemberRole::Voter,
                false => MemberRole::Learner,
            },
            last_entry: last_entry(metrics, *raft_id),
            silent_ms: silence(metrics, *raft_id).map(|time| time.as_millis() as u64),
        }
    };
    QuorumStatus {
        term: metrics.current_term,
        committed: metrics.cluster_committed.as_ref().map_or(0, |entry| entry.index),
        last_entry: metrics.last_log_index.unwrap_or_default(),
        members: metrics.membership_config.nodes().map(member).collect(),
    }
}

/// A controller announces itself: a new one becomes a learner, and a known one may have moved. `None` when that is
/// committed already. An entry that is not may be discarded with its leader.
fn join(
    metrics: &RaftMetrics<TypeConfig>,
    raft_id: u64,
    address: String,
) -> Result<Option<MemberChange>, String> {
    if address.parse::<MemberAddress>().is_err() {
        return Err(format!("{address:?} is not a valid controller address"));
    }
    let node = BasicNode { addr: address };
    let known = metrics.membership_config.membership().get_node(&raft_id);
    if known == Some(&node) {
        let committed = metrics.committed_membership_config.membership().get_node(&raft_id);
        return match committed == known {
            true => Ok(None),
            false => Err(format!("the addition of Raft node {raft_id} is not committed yet")),
        };
    }
    let nodes = BTreeMap::from([(raft_id, node)]);
    Ok(Some(match known {
        Some(_) => ChangeMembers::SetNodes(nodes),
        None => ChangeMembers::AddNodes(nodes),
    }))
}

/// The change that lets a learner vote, in place of older disks of its machine. `None` when it votes already:
/// it may be one of those older disks, and its successor a learner that must stay.
fn promote(
    metrics: &RaftMetrics<TypeConfig>,
    raft_id: u64,
) -> Result<Option<MemberChange>, String> {
    if metrics.membership_config.membership().get_node(&raft_id).is_none() {
        return Err(format!("Raft node {raft_id} is not a member"));
    }
    if metrics.membership_config.voter_ids().any(|voter| voter == raft_id) {
        return Ok(None);
    }
    let last = last_entry(metrics, raft_id);
    let behind = metrics.last_log_index.unwrap_or(0).saturating_sub(last.unwrap_or(0));
    if last.is_none() || behind > PROMOTED_LAG_MAX {
        return Err(format!(
            "Raft node {raft_id} is {behind} entries behind: retry when it has caught up"
        ));
    }
    if !is_answering(metrics, raft_id) {
        return Err(format!("Raft node {raft_id} does not answer: start it first"));
    }
    let (lost_voters, lost_learners) = predecessors(metrics, raft_id);
    let voters = metrics.membership_config.voter_ids().chain([raft_id]);
    check_majority(metrics, &voters.filter(|voter| !lost_voters.contains(voter)).collect())?;
    let mut changes = vec![ChangeMembers::AddVoterIds(BTreeSet::from([raft_id]))];
    if !lost_voters.is_empty() {
        changes.push(ChangeMembers::RemoveVoters(lost_voters));
    }
    if !lost_learners.is_empty() {
        changes.push(ChangeMembers::RemoveNodes(lost_learners));
    }
    Ok(Some(ChangeMembers::Batch(changes)))
}

/// Voters and learners with the node id of this member: its machine had other disks then.
fn predecessors(metrics: &RaftMetrics<TypeConfig>, raft_id: u64) -> (BTreeSet<u64>, BTreeSet<u64>) {
    let members = metrics.membership_config.nodes();
    let node_ids: BTreeMap<u64, Option<BrokerId>> = members
        .map(|(id, node)| (*id, node.addr.parse::<MemberAddress>().ok().and_then(|m| m.node)))
        .collect();
    let own = node_ids.get(&raft_id).copied().flatten();
    let lost =
        node_ids.iter().filter(|(id, node)| **id != raft_id && node.is_some() && **node == own);
    let voters: BTreeSet<u64> = metrics.membership_config.voter_ids().collect();
    lost.map(|(id, _)| *id).partition(|id| voters.contains(id))
}

fn remove(metrics: &RaftMetrics<TypeConfig>, raft_id: u64) -> Result<MemberChange, String> {
    if metrics.membership_config.membership().get_node(&raft_id).is_none() {
        return Err(format!("Raft node {raft_id} is not a member"));
    }
    let mut voters: BTreeSet<u64> = metrics.membership_config.voter_ids().collect();
    if !voters.remove(&raft_id) {
        return Ok(ChangeMembers::RemoveNodes(BTreeSet::from([raft_id])));
    }
    check_majority(metrics, &voters)?;
    Ok(ChangeMembers::RemoveVoters(BTreeSet::from([raft_id])))
}

/// Refuses new voters of which no majority answers.
fn check_majority(metrics: &RaftMetrics<TypeConfig>, voters: &BTreeSet<u64>) -> Result<(), String> {
    let answering = voters.iter().filter(|voter| is_answering(metrics, **voter)).count();
    if answering > voters.len() / 2 {
        return Ok(());
    }
    let voters = voters.len();
    Err(format!(
        "only {answering} of the {voters} voters after this change are reachable, which is not a \
         majority: start the others first"
    ))
}

/// Whether a member has answered the leader lately.
fn is_answering(metrics: &RaftMetrics<TypeConfig>, raft_id: u64) -> bool {
    silence(metrics, raft_id).is_some_and(|time| time < MEMBER_SILENT)
}

/// The time since a member last answered the leader; `None`: it never has.
fn silence(metrics: &RaftMetrics<TypeConfig>, raft_id: u64) -> Option<Duration> {
    if raft_id == metrics.id {
        return Some(Duration::ZERO);
    }
    let acknowledged = metrics.heartbeat.as_ref().and_then(|all| all.get(&raft_id).copied());
    acknowledged.flatten().map(|at| at.elapsed())
}

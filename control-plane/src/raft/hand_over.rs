//! The transfer of leadership.

use std::cmp::Reverse;
use std::sync::Arc;

use openraft::async_runtime::watch::WatchReceiver as _;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::Raft;
use crate::limits::{LOAN_STEP_MAX, TRANSFER_DEADLINE};

/// The Raft id of the last successor that a leader has named, and when. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct NamedSuccessor(Arc<Mutex<Option<(u64, Instant)>>>);

impl NamedSuccessor {
    pub fn note(&self, raft_id: u64) {
        *self.0.lock() = Some((raft_id, Instant::now()));
    }

    /// The node to which the leader has just begun to hand over.
    pub fn present(&self) -> Option<u64> {
        let (raft_id, named) = (*self.0.lock())?;
        (named.elapsed() < LOAN_STEP_MAX).then_some(raft_id)
    }
}

/// Hands leadership, if this node has it, to the voter with the most entries, and waits until that one leads.
/// Without an answer the others elect a leader when they miss the heartbeats.
pub(crate) async fn hand_over(raft: &Raft) {
    if let Some(successor) = choose_successor(raft) {
        hand_over_to(raft, successor).await;
    }
}

/// The Raft id of the other voter with the most entries, if this node leads.
pub(crate) fn choose_successor(raft: &Raft) -> Option<u64> {
    let own = *raft.node_id();
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let voters: Vec<u64> = metrics.membership_config.voter_ids().collect();
    let followers = metrics.replication.iter().flatten();
    let others = followers.filter(|(id, _)| **id != own && voters.contains(id));
    // Among equals the next in a ring, so that repeated hand-overs reach every voter.
    let ranked = others
        .map(|(id, matched)| (matched.map(|id| id.index), Reverse(id.wrapping_sub(own)), *id));
    ranked.max().map(|(_, _, id)| id)
}

/// Whether Raft knows another node as the leader.
pub(crate) fn follows_another(raft: &Raft) -> bool {
    let leader = raft.metrics().borrow_watched().current_leader;
    leader.is_some_and(|leader| leader != *raft.node_id())
}

/// [`hand_over`] to one voter.
pub(crate) async fn hand_over_to(raft: &Raft, successor: u64) {
    let own = *raft.node_id();
    tracing::info!(successor, "transferring leadership");
    if raft.trigger().transfer_leader(successor).await.is_ok() {
        let wait = raft.wait(Some(TRANSFER_DEADLINE));
        let is_taken = |leader: Option<u64>| leader.is_some_and(|leader| leader != own);
        if let Err(error) = wait.metrics(|m| is_taken(m.current_leader), "a successor").await {
            tracing::warn!(%error, "the leadership transfer has not completed yet");
        }
    }
}

//! The values with which a leader governs staged flushes: its calls for uploads, and the admission of references.

use std::collections::BTreeSet;
use std::sync::Arc;

use openraft::async_runtime::watch::WatchReceiver as _;
use ottla_control_api::STAGING_VOTERS;
use ottla_model::{AppliedIndex, BrokerAuthor, MemberAddress, ObjectSeq};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::flush_journal::ControllerAddress;
use crate::raft::{Raft, StateMachine};
use crate::state::State;

/// A controller's calls for uploads and its pauses of staging. It outlasts a term, and is cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct StagingControl {
    raft: Raft,
    machine: StateMachine,
    /// Brokers shall upload the staged batches of the entries up to this one.
    called: watch::Sender<AppliedIndex>,
    /// Whether this node has ever proposed a reference.
    is_used: watch::Sender<bool>,
    /// The voters that each change under way removes.
    changes: Arc<Mutex<Vec<Arc<BTreeSet<u64>>>>>,
}

/// No reference is proposed until this is dropped.
#[derive(Debug)]
pub(crate) struct StagingPause {
    control: StagingControl,
    leaving: Arc<BTreeSet<u64>>,
}

impl Drop for StagingPause {
    fn drop(&mut self) {
        self.control.changes.lock().retain(|leaving| !Arc::ptr_eq(leaving, &self.leaving));
    }
}

impl StagingControl {
    pub fn new(raft: Raft, machine: StateMachine) -> Self {
        Self {
            raft,
            machine,
            called: watch::Sender::default(),
            is_used: watch::Sender::default(),
            changes: Arc::default(),
        }
    }

    /// Whether these controllers are among exactly three voters of the newest membership.
    pub fn are_eligible(&self, holders: &[u64]) -> bool {
        let metrics = self.raft.server_metrics();
        let server = metrics.borrow_watched();
        matches!(&server.membership_config.membership().get_joint_config()[..], [voters]
            if voters.len() == STAGING_VOTERS && holders.iter().all(|holder| voters.contains(holder)))
    }

    /// The other voters.
    pub fn other_voters(&self) -> Vec<ControllerAddress> {
        let metrics = self.raft.server_metrics();
        let server = metrics.borrow_watched();
        let membership = server.membership_config.membership();
        let others = membership.voter_ids().filter(|voter| voter != self.raft.node_id());
        let with_address = |raft_id| {
            let member: MemberAddress = membership.get_node(&raft_id)?.addr.parse().ok()?;
            Some(ControllerAddress { raft_id, address: member.address })
        };
        others.filter_map(with_address).collect()
    }

    /// Whether every voter that stays is among these.
    pub fn are_all_voters(&self, controllers: &BTreeSet<u64>) -> bool {
        let changes = self.changes.lock();
        let is_leaving = |voter: &u64| changes.iter().any(|leaving| leaving.contains(voter));
        self.raft.voter_ids().all(|voter| controllers.contains(&voter) || is_leaving(&voter))
    }

    /// I-HELD: whether a reference to these holders may be the next entry of the log. Only the proposer asks.
    pub fn admits(&self, holders: &[u64]) -> bool {
        let changes = self.changes.lock();
        // Under the lock: a pause that begins later sees it.
        self.is_used.send_if_modified(|is_used| !std::mem::replace(is_used, true));
        changes.is_empty() && holders.len() >= 2 && self.are_eligible(holders)
    }

    /// Stops the admission of references for a change of the voters, which removes `leaving`.
    pub fn pause(&self, leaving: BTreeSet<u64>) -> StagingPause {
        let leaving = Arc::new(leaving);
        self.changes.lock().push(Arc::clone(&leaving));
        StagingPause { control: self.clone(), leaving }
    }

    /// Whether a staged extent exists, or one may be on its way into the state.
    pub fn is_used(&self) -> bool {
        *self.is_used.borrow() || self.machine.with(State::oldest_staged).is_some()
    }

    /// Waits for [`Self::is_used`], in a term of this node.
    pub async fn until_used(&self) {
        if !self.is_used() {
            // The sender lives as long as this.
            drop(self.is_used.subscribe().wait_for(|is_used| *is_used).await);
        }
    }

    /// Follows the calls for uploads.
    pub fn calls(&self) -> watch::Receiver<AppliedIndex> {
        self.called.subscribe()
    }

    /// Calls for uploads, and waits until no extent of an entry up to `last` is staged.
    pub async fn settle(&self, last: AppliedIndex) {
        let mut applied = self.machine.applied();
        if self.has_staged(last) {
            self.called
                .send_if_modified(|called| std::mem::replace(called, last.max(*called)) < last);
        }
        // The sender lives as long as this.
        while self.has_staged(last) && applied.changed().await.is_ok() {}
    }

    /// Whether an extent of an entry up to `last` is staged.
    pub fn has_staged(&self, last: AppliedIndex) -> bool {
        self.machine.with(State::oldest_staged).is_some_and(|oldest| oldest <= last)
    }

    /// Waits for a call that concerns a flush of this author from the number `first` on, and returns the last such flush.
    pub async fn until_called(&self, author: BrokerAuthor, first: ObjectSeq) -> Option<ObjectSeq> {
        let mut calls = self.calls();
        loop {
            let called = *calls.borrow_and_update();
            let state = self.machine.state();
            let batches = state.staged_extents().map(|extent| &extent.batch);
            let places = batches.take_while(|batch| batch.entry <= called).map(|batch| batch.place);
            let last = places.filter(|place| place.author == author).map(|place| place.seq).max();
            if last >= Some(first) {
                return last;
            }
            drop(state);
            calls.changed().await.ok()?;
        }
    }
}

//! Receives the lease that a leader lends before it hands over.
//!
//! Two machines share no clock. So the successor first notes its own time, and the leader then tells it how much of the
//! lease is left. Counted from the noted time, the loan ends before the lease does.

use std::sync::Arc;

use ottla_env::Clock;
use ottla_model::TimestampMs;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::NamedSuccessor;
use super::messages::lease_loan::{LeaseGrant, LoanStamp, LoanStep};
use crate::raft_log::RaftLog;

/// The last loan to this controller; cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct LoanReceiver {
    /// The hand-over that is under way, with a loan or without.
    pub successor: NamedSuccessor,
    clock: Clock,
    log: RaftLog,
    state: Arc<Mutex<ReceiverState>>,
}

#[derive(Debug, Default)]
struct ReceiverState {
    /// Names `noted`.
    stamp: u64,
    noted: Option<LoanStart>,
    loan: Option<(LoanStart, LeaseGrant)>,
    is_closed: bool,
}

/// A moment before the leader measured its lease.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LoanStart {
    pub at: Instant,
    pub wall: TimestampMs,
    /// The end of the log.
    last_index: u64,
}

impl LoanReceiver {
    pub fn new(clock: Clock, log: RaftLog) -> Self {
        Self { successor: NamedSuccessor::default(), clock, log, state: Arc::default() }
    }

    pub fn receive(&self, step: LoanStep) -> LoanStamp {
        let mut state = self.state.lock();
        match step {
            LoanStep::Prepare if state.is_closed => return LoanStamp(None),
            LoanStep::Prepare => {
                let last_index = self.log.ends().1.map_or(0, |last| last.index);
                state.stamp += 1;
                state.noted =
                    Some(LoanStart { at: Instant::now(), wall: self.clock.now(), last_index });
            }
            LoanStep::Grant(grant) => {
                let start = state.noted.take().filter(|_| grant.stamp == state.stamp);
                state.loan = start.map(|start| (start, grant));
            }
        }
        LoanStamp(Some(state.stamp))
    }

    /// Refuses further loans. A controller that stops might leave the lender's claim unreleased.
    pub fn close(&self) {
        self.state.lock().is_closed = true;
    }

    /// The loan for a leader, by its term and Raft id. It counts only if nobody has led since its lender: another leader
    /// may have released the claim.
    pub fn take(&self, leader: (u64, u64)) -> Option<(LoanStart, LeaseGrant)> {
        let (start, grant) = self.state.lock().loan.take()?;
        let ids = self.log.ids(start.last_index);
        let is_next = ids.first().is_some_and(|first| first.index == start.last_index)
            && ids.iter().all(|id| [grant.leader, leader].contains(&(id.term, id.node)));
        is_next.then_some((start, grant))
    }
}

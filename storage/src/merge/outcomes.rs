//! The outcomes of transactions, which a merge writes into their batches.

use ottla_control_api::{MergePlan, PlannedTransactions};
use ottla_model::{AbortedRange, Offset, PartitionId, ProducerId};

/// The outcome of a batch's transaction, as far as a plan has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TransactionOutcome {
    /// It stays in the state.
    Unknown,
    Committed,
    /// With the first offset of the transaction.
    Aborted(Offset),
}

/// The transactions of one partition in a plan.
#[derive(Clone, Copy, Debug)]
pub(super) struct Outcomes<'a>(Option<&'a PlannedTransactions>);

impl<'a> Outcomes<'a> {
    /// No outcome is known.
    pub const UNKNOWN: Self = Self(None);

    pub fn of(plan: &'a MergePlan, partition: PartitionId) -> Self {
        let at = plan.transactions.binary_search_by_key(&partition, |known| known.partition);
        Self(at.ok().and_then(|at| plan.transactions.get(at)))
    }

    /// The outcome of a transactional batch.
    pub fn of_batch(self, producer: ProducerId, offset: Offset) -> TransactionOutcome {
        let Some(PlannedTransactions { aborted, open, .. }) = self.0 else {
            return TransactionOutcome::Unknown;
        };
        let at = open.binary_search_by_key(&producer, |(open, _)| *open);
        if at.is_ok_and(|at| open[at].1 <= offset) {
            return TransactionOutcome::Unknown;
        }
        let range = AbortedRange::find(aborted, producer, offset);
        range
            .map_or(TransactionOutcome::Committed, |range| TransactionOutcome::Aborted(range.first))
    }
}

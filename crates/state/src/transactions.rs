//! Queries about transactions, and the commands that are due as time passes.

use ottla_control_api::{
    OpenRange, TRANSACTION_PAGE, TransactionConfigs, TransactionDescription, TransactionSummary,
};
use ottla_format::command::{CommandBody, TransactionRef};
use ottla_model::{PartitionId, TimestampMs, TransactionalId};

use super::State;
use crate::ages::ClockObservations;
use crate::limits::{TRANSACTIONAL_IDS_CROWDED_MS, TRANSACTIONS_ABORTED_MAX};
use crate::semantics::{TRANSACTION_BYTES_MAX, TRANSACTIONAL_IDS_BYTES_MAX};
use crate::tables::transactions::Transaction;

impl State {
    /// The first [`TRANSACTION_PAGE`] transactional ids behind `after`, in order.
    pub fn transactions(
        &self,
        after: Option<&TransactionalId>,
        only_open: bool,
    ) -> Vec<TransactionSummary> {
        let wanted = self.transactions.after(after).filter(|id| !only_open || id.open().is_some());
        wanted.take(TRANSACTION_PAGE).map(|id| self.summary(id)).collect()
    }

    /// A transactional id with the content of its open transaction.
    pub fn transaction(&self, id: &TransactionalId) -> Option<TransactionDescription> {
        let known = self.transactions.get(id)?;
        Some(TransactionDescription {
            summary: self.summary(known),
            partitions: self.transactions.partitions_of(known.producer).collect(),
            groups: known.entry.groups.clone(),
        })
    }

    fn summary(&self, known: &Transaction) -> TransactionSummary {
        let entry = &known.entry;
        let offset_ms = if entry.started == TimestampMs::NONE { 0 } else { self.wall_offset_ms() };
        TransactionSummary {
            id: entry.id.clone(),
            producer: known.current(),
            state: entry.state,
            timeout_ms: entry.timeout_ms,
            started: TimestampMs(entry.started.0.saturating_add(offset_ms)),
        }
    }

    /// The open transactions with records in a partition, the oldest first.
    pub fn open_ranges(&self, partition: PartitionId) -> Vec<OpenRange> {
        // The producer ids in a mirrored topic are those of its source.
        let is_own = self.topic_info(partition.topic).is_some_and(|one| !one.settings.is_mirrored);
        let stored = self.topics.partition(partition).filter(|_| is_own);
        let open = stored.into_iter().flat_map(|p| p.ranges.open());
        open.filter_map(|(producer, first)| {
            Some(OpenRange { transaction: self.transactions.of_producer(producer)?.open()?, first })
        })
        .collect()
    }

    /// The age of the oldest open transaction in milliseconds; 0 without one. No last stable offset has stood longer.
    pub fn oldest_transaction_ms(&self) -> i64 {
        self.transactions
            .oldest_begin()
            .map_or(0, |started| self.time().0.saturating_sub(started.0))
    }

    /// The command that aborts transactions whose time-out has passed at the leader's replicated time `now`. Its
    /// transactions have about as much content as a single one may have.
    pub fn timed_out_transactions(
        &self,
        now: TimestampMs,
        clocks: &ClockObservations,
    ) -> Option<CommandBody> {
        // Replicated time can pass faster than real time.
        let is_over = |known: &&Transaction| {
            let timeout_ms = clocks.replicated_ms(known.entry.timeout_ms.into());
            known.entry.started.0.saturating_add(timeout_ms) <= now.0
        };
        let mut bytes = 0;
        let over = self.transactions.due(now).filter(is_over).take_while(|known| {
            let fits = bytes < TRANSACTION_BYTES_MAX;
            bytes += self.transactions.bytes_of(known.producer);
            fits
        });
        let open: Vec<TransactionRef> =
            over.take(TRANSACTIONS_ABORTED_MAX).filter_map(Transaction::open).collect();
        (!open.is_empty()).then_some(CommandBody::AbortTransactions(open))
    }

    /// The command that forgets unused transactional ids after their time, or before it when there are too many.
    pub fn expired_transactional_ids(
        &self,
        now: TimestampMs,
        clocks: &ClockObservations,
    ) -> Option<CommandBody> {
        self.transactions.idle_since(now)?;
        let configs = self.entity_configs.entry().map(TransactionConfigs::new);
        let mut kept_ms =
            i64::from(configs.unwrap_or(TransactionConfigs::DEFAULT).id_expiration_ms);
        if self.transactions.bytes().0 > TRANSACTIONAL_IDS_BYTES_MAX / 2 {
            kept_ms = kept_ms.min(TRANSACTIONAL_IDS_CROWDED_MS);
        }
        let until = TimestampMs(now.0.saturating_sub(clocks.replicated_ms(kept_ms)));
        self.transactions.idle_since(until).map(|_| CommandBody::ExpireTransactionalIds { until })
    }
}

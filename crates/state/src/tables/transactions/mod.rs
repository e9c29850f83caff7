//! Transactional ids, and the partitions and groups of their open transactions.
//!
//! The key of an id is its producer id: a batch names nothing else. An id whose epochs are exhausted moves to a new key.

mod offsets;
mod records;

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use ottla_format::command::{
    BatchRefusal, BatchTransaction, CommitBatch, IdFingerprint, TransactionRef, TransactionRefusal,
};
use ottla_format::state::{AddedPartitionEntry, PendingOffsetEntry, StateKey, TransactionEntry};
use ottla_model::{
    GroupId, PartitionId, PartitionIndex, ProducerId, ProducerIdAndEpoch, Sequence, TimestampMs,
    TopicId, TransactionState, TransactionalId,
};

use super::partition::Admit;
use crate::change_tracker::ChangeTracker;
use crate::semantics::{
    LOSS_FENCES_PRODUCERS_FROM, MARKERS_INLINE_BYTES_MAX, OPEN_TRANSACTIONS_BYTES_MAX,
    PRODUCER_IDS_SKIPPED, TRANSACTION_BYTES_MAX, TRANSACTION_ENTRY_BYTES, TRANSACTION_GROUPS_MAX,
    TRANSACTIONAL_IDS_BYTES_MAX, inline_bytes_added,
};
pub(crate) use offsets::PendingOffset;

const FIRST_PARTITION: PartitionId =
    PartitionId { topic: TopicId::ZERO, index: PartitionIndex(i32::MIN) };

/// A transactional id.
#[derive(Clone, Debug, PartialEq)]
pub struct Transaction {
    /// Its producer id.
    pub producer: ProducerId,
    /// The value of its record.
    pub entry: TransactionEntry,
    fingerprint: IdFingerprint,
}

impl Transaction {
    /// Its current producer.
    pub fn current(&self) -> ProducerIdAndEpoch {
        ProducerIdAndEpoch { id: self.producer, epoch: self.entry.epoch }
    }

    /// Its open transaction.
    pub fn open(&self) -> Option<TransactionRef> {
        let open = TransactionRef { producer: self.current(), started: self.entry.started };
        (self.entry.state == TransactionState::Ongoing).then_some(open)
    }

    /// Checks that `producer` is the current one.
    pub(crate) fn check(&self, producer: ProducerIdAndEpoch) -> Result<(), TransactionRefusal> {
        if producer == self.current() {
            Ok(())
        } else if producer.id == self.producer || Some(producer) == self.entry.previous {
            Err(TransactionRefusal::Fenced)
        } else {
            Err(TransactionRefusal::UnknownProducer)
        }
    }

    fn deadline(&self) -> TimestampMs {
        TimestampMs(self.entry.started.0.saturating_add(self.entry.timeout_ms.into()))
    }
}

/// See the module. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Transactions {
    by_producer: OrdMap<ProducerId, Arc<Transaction>>,
    by_id: OrdMap<TransactionalId, ProducerId>,
    partitions: OrdSet<(ProducerId, PartitionId)>,
    /// By the position of their group in the transaction's entry.
    offsets: OrdMap<(ProducerId, u16, PartitionId), PendingOffsetEntry>,
    offsets_by_group: OrdSet<(GroupId, PartitionId, ProducerId)>,
    /// The open transactions by their deadline, and by their begin.
    by_deadline: OrdSet<(TimestampMs, ProducerId)>,
    by_begin: OrdSet<(TimestampMs, ProducerId)>,
    /// The other ids, the longest unused first.
    idle: OrdSet<(TimestampMs, ProducerId)>,
    /// The weight of the ids.
    id_bytes: u64,
    /// The weight of the content of each open transaction that has any, and their sum.
    content_bytes: OrdMap<ProducerId, u64>,
    open_bytes: u64,
}

/// The weight of an entry with a text: its approximate memory.
fn weight(text: &str) -> u64 {
    TRANSACTION_ENTRY_BYTES + text.len() as u64
}

impl Transactions {
    /// Whether a producer id was assigned before the last accepted loss, or in the time that it gave up.
    ///
    /// Ordinary assignments also pass a multiple of the skipped ids. Unlike a loss, that leaves producers in this table.
    pub(crate) fn precedes_loss(&self, producer: ProducerId, tracker: &ChangeTracker) -> bool {
        let next = tracker.counters.next_producer_id.0;
        (0..next - next % PRODUCER_IDS_SKIPPED).contains(&producer.0)
            && self.of_producer(producer).is_none()
    }

    /// The transactional id with this name.
    pub fn get(&self, id: &TransactionalId) -> Option<&Arc<Transaction>> {
        self.of_producer(*self.by_id.get(id)?)
    }

    /// The transactional id with this producer id.
    pub fn of_producer(&self, producer: ProducerId) -> Option<&Arc<Transaction>> {
        self.by_producer.get(&producer)
    }

    /// The ids behind `after`, in order.
    pub fn after(&self, after: Option<&TransactionalId>) -> impl Iterator<Item = &Transaction> {
        use std::ops::Bound::{Excluded, Unbounded};
        let ids = self.by_id.range((after.cloned().map_or(Unbounded, Excluded), Unbounded));
        ids.map(|(_, producer)| self.indexed(*producer))
    }

    /// The ids with an open transaction whose deadline is `until` or earlier, the earliest first.
    pub fn due(&self, until: TimestampMs) -> impl Iterator<Item = &Transaction> {
        let due = self.by_deadline.iter().take_while(move |(deadline, _)| *deadline <= until);
        due.map(|(_, producer)| self.indexed(*producer))
    }

    /// The producer of the longest unused id, if it has been unused since `until` or longer.
    pub fn idle_since(&self, until: TimestampMs) -> Option<ProducerId> {
        self.idle.get_min().filter(|(since, _)| *since <= until).map(|(_, producer)| *producer)
    }

    /// The begin of the oldest open transaction.
    pub fn oldest_begin(&self) -> Option<TimestampMs> {
        self.by_begin.get_min().map(|(started, _)| *started)
    }

    /// The partitions of a producer's open transaction, in order.
    pub fn partitions_of(&self, producer: ProducerId) -> impl Iterator<Item = PartitionId> {
        let from = self.partitions.range((producer, FIRST_PARTITION)..);
        from.take_while(move |(owner, _)| *owner == producer).map(|(_, partition)| *partition)
    }

    /// Whether a partition is in a producer's open transaction.
    pub fn has_partition(&self, producer: ProducerId, partition: PartitionId) -> bool {
        self.partitions.contains(&(producer, partition))
    }

    /// The numbers of ids and of open transactions.
    pub fn counts(&self) -> (u64, u64) {
        (self.by_producer.len() as u64, self.by_begin.len() as u64)
    }

    /// The weights of all ids and of the content of all open transactions.
    pub fn bytes(&self) -> (u64, u64) {
        (self.id_bytes, self.open_bytes)
    }

    /// The weight of the content of a producer's open transaction.
    pub fn bytes_of(&self, producer: ProducerId) -> u64 {
        self.content_bytes.get(&producer).copied().unwrap_or(0)
    }

    fn indexed(&self, producer: ProducerId) -> &Transaction {
        self.of_producer(producer).expect("an index has only producers of the table")
    }

    /// Whether one more id fits (I-BOUND).
    pub(crate) fn has_room_for(&self, id: &TransactionalId) -> bool {
        self.id_bytes + weight(id.as_str()) <= TRANSACTIONAL_IDS_BYTES_MAX
    }

    /// Stores an id, in place of the one with this producer id.
    pub(crate) fn put(
        &mut self,
        producer: ProducerId,
        entry: TransactionEntry,
        tracker: &mut ChangeTracker,
    ) {
        let before = self.by_producer.get(&producer).cloned();
        let key = StateKey::Transaction(producer);
        tracker.replaced(key, before.as_ref().map(|before| &before.entry), &entry);
        let Some(before) = before else { return self.insert(producer, entry) };
        assert_eq!(before.entry.id, entry.id, "I-ONE: a producer id has one transactional id");
        let transaction = Transaction { producer, entry, fingerprint: before.fingerprint };
        self.unindex(&before);
        self.index(&transaction);
        self.by_producer.insert(producer, Arc::new(transaction));
    }

    fn insert(&mut self, producer: ProducerId, entry: TransactionEntry) {
        self.id_bytes += weight(entry.id.as_str());
        self.by_id.insert(entry.id.clone(), producer);
        let fingerprint = IdFingerprint::of(entry.id.as_str());
        let transaction = Transaction { producer, entry, fingerprint };
        self.index(&transaction);
        self.by_producer.insert(producer, Arc::new(transaction));
    }

    /// Gives a producer another transactional id, and the groups of its open transaction other ids, in their order.
    pub(crate) fn rename(
        &mut self,
        producer: ProducerId,
        id: TransactionalId,
        groups: Vec<GroupId>,
        tracker: &mut ChangeTracker,
    ) {
        let before = self.indexed(producer).clone();
        assert_eq!(groups.len(), before.entry.groups.len(), "{producer} keeps its groups");
        let offsets = self.take_offsets(producer, tracker);
        let entry = TransactionEntry { id, groups: groups.clone(), ..before.entry.clone() };
        tracker.replaced(StateKey::Transaction(producer), Some(&before.entry), &entry);
        self.unindex(&before);
        self.by_id.remove(&before.entry.id);
        self.id_bytes -= weight(before.entry.id.as_str());
        self.insert(producer, entry);
        for (old, new) in before.entry.groups.iter().zip(&groups) {
            let added = weight(new.as_str()).checked_sub(weight(old.as_str()));
            self.charge(producer, added.expect("a new id is no shorter"));
            for offset in offsets.iter().filter(|offset| offset.group == *old) {
                self.put_offset(producer, (new, offset.partition), offset.entry.clone(), tracker);
            }
        }
    }

    /// Forgets an id whose transaction has no content.
    pub(crate) fn remove(&mut self, producer: ProducerId, tracker: &mut ChangeTracker) {
        let Some(transaction) = self.by_producer.remove(&producer) else { return };
        assert_eq!(self.bytes_of(producer), 0, "I-TXN: {producer} is forgotten while it is open");
        tracker.removed(StateKey::Transaction(producer), &transaction.entry);
        self.unindex(&transaction);
        self.by_id.remove(&transaction.entry.id);
        self.id_bytes -= weight(transaction.entry.id.as_str());
    }

    fn index(&mut self, transaction: &Transaction) {
        let Transaction { producer, ref entry, .. } = *transaction;
        if transaction.open().is_some() {
            self.by_deadline.insert((transaction.deadline(), producer));
            self.by_begin.insert((entry.started, producer));
        } else {
            self.idle.insert((entry.ended, producer));
        }
    }

    fn unindex(&mut self, transaction: &Transaction) {
        let Transaction { producer, ref entry, .. } = *transaction;
        if transaction.open().is_some() {
            self.by_deadline.remove(&(transaction.deadline(), producer));
            self.by_begin.remove(&(entry.started, producer));
        } else {
            self.idle.remove(&(entry.ended, producer));
        }
    }

    /// Checks that a transaction can grow by this weight (I-BOUND). An end is never refused, so the markers count here.
    fn check_room(
        &self,
        producer: ProducerId,
        bytes: u64,
        tracker: &ChangeTracker,
    ) -> Result<(), TransactionRefusal> {
        let added = inline_bytes_added(tracker.counters.feature_level);
        let is_full = self.open_bytes + bytes > OPEN_TRANSACTIONS_BYTES_MAX
            || tracker.inline_weight() > MARKERS_INLINE_BYTES_MAX + added;
        match bytes {
            0 => Ok(()),
            _ if self.bytes_of(producer) + bytes > TRANSACTION_BYTES_MAX => {
                Err(TransactionRefusal::TooLarge)
            }
            _ if is_full => Err(TransactionRefusal::Full),
            _ => Ok(()),
        }
    }

    fn charge(&mut self, producer: ProducerId, bytes: u64) {
        *self.content_bytes.entry(producer).or_default() += bytes;
        self.open_bytes += bytes;
    }

    /// Adds partitions and a group to a producer's transaction, and begins it unless it is open. Checks that `more`
    /// bytes fit besides. A refusal changes nothing.
    pub(crate) fn add(
        &mut self,
        producer: ProducerId,
        (partitions, group): (&[PartitionId], Option<&GroupId>),
        more: u64,
        tracker: &mut ChangeTracker,
    ) -> Result<(), TransactionRefusal> {
        let known = &self.indexed(producer).entry;
        let group = group.filter(|group| !known.groups.contains(group));
        if group.is_some() && known.groups.len() >= TRANSACTION_GROUPS_MAX {
            return Err(TransactionRefusal::TooLarge);
        }
        let new = partitions.iter().filter(|id| !self.has_partition(producer, **id)).count();
        let of_group = group.map_or(0, |group| weight(group.as_str()));
        self.check_room(producer, new as u64 * weight("") + of_group + more, tracker)?;
        let begins = known.state != TransactionState::Ongoing;
        if begins || group.is_some() {
            let started = if begins { tracker.counters.time } else { known.started };
            let mut entry =
                TransactionEntry { state: TransactionState::Ongoing, started, ..known.clone() };
            entry.groups.extend(group.cloned());
            self.put(producer, entry, tracker);
        }
        if group.is_some() {
            self.charge(producer, of_group);
        }
        for partition in partitions {
            if self.partitions.insert((producer, *partition)).is_none() {
                let key = StateKey::AddedPartition(producer, *partition);
                tracker.added(key, &AddedPartitionEntry {});
                self.charge(producer, weight(""));
            }
        }
        Ok(())
    }

    /// The check of transactional batches, for a partition.
    pub(crate) fn admission(&mut self) -> impl Admit {
        |batch: (&CommitBatch, BatchTransaction), is_known, tracker: &mut ChangeTracker| {
            self.admit(batch, is_known, tracker)
        }
    }

    /// Checks that a batch belongs to an open transaction, after adding its partition if it may (KIP-890).
    /// `is_known`: the partition remembers its producer.
    fn admit(
        &mut self,
        (batch, sent): (&CommitBatch, BatchTransaction),
        is_known: bool,
        tracker: &mut ChangeTracker,
    ) -> Result<(), BatchRefusal> {
        let sender = batch.producer.ok_or(BatchRefusal::UnknownTransaction)?;
        if tracker.counters.feature_level >= LOSS_FENCES_PRODUCERS_FROM
            && self.precedes_loss(sender.id, tracker)
        {
            return Err(BatchRefusal::StaleProducerEpoch);
        }
        let transaction = self.of_producer(sender.id).filter(|known| known.fingerprint == sent.id);
        if transaction.ok_or(BatchRefusal::UnknownTransaction)?.entry.epoch != sender.epoch {
            return Err(BatchRefusal::StaleProducerEpoch);
        }
        if self.has_partition(sender.id, batch.partition) {
            return Ok(());
        }
        if !sent.adds_partition {
            return Err(BatchRefusal::OutsideTransaction);
        }
        // Each of its transactions has a new epoch, so an earlier batch is missing.
        if !is_known && sender.base_sequence != Sequence::ZERO {
            return Err(BatchRefusal::OutOfOrderSequence);
        }
        self.add(sender.id, (&[batch.partition], None), 0, tracker).map_err(|refusal| match refusal
        {
            TransactionRefusal::Full => BatchRefusal::TransactionsFull,
            _ => BatchRefusal::OutsideTransaction,
        })
    }

    /// Removes and returns the partitions and offsets of a producer's transaction. The caller stores its new entry.
    pub(crate) fn take_content(
        &mut self,
        producer: ProducerId,
        tracker: &mut ChangeTracker,
    ) -> (Vec<PartitionId>, Vec<PendingOffset>) {
        let partitions: Vec<PartitionId> = self.partitions_of(producer).collect();
        for partition in &partitions {
            self.partitions.remove(&(producer, *partition));
            let key = StateKey::AddedPartition(producer, *partition);
            tracker.removed(key, &AddedPartitionEntry {});
        }
        let offsets = self.take_offsets(producer, tracker);
        self.open_bytes -= self.content_bytes.remove(&producer).unwrap_or(0);
        (partitions, offsets)
    }
}

//! Transactions: each one ends with a single command (I-TXN).
//!
//! That command appends a marker to each partition, moves their last stable offsets, and applies or drops the pending
//! offsets. No state lies between "open" and "ended", so no crash leaves a transaction half committed.
//!
//! # Epochs
//!
//! The epoch of a transactional id rises with each initialization, with an abort that its producer has not asked for,
//! and under KIP-890 with each end. Batches are checked against it here, so a fence takes effect in all partitions at
//! once. When the epochs are exhausted, the id gets a new producer id.
//!
//! # Repeated ends
//!
//! | State | Same epoch | Same epoch, KIP-890 | Previous epoch, KIP-890 |
//! | --- | --- | --- | --- |
//! | empty | refused | an abort succeeds | fenced |
//! | complete | the same outcome succeeds | an abort succeeds | the same outcome succeeds |
//!
//! # After a loss
//!
//! The lost time may have used any later epoch of an id, so an accepted loss gives each id a new producer id. Every
//! earlier producer is fenced, even one that repeats a commit which this state has. In the older protocol, that
//! request looks like the commit of a later, lost transaction.
//!
//! Sources: KIP-98, KIP-360, KIP-890; Kafka's `TransactionCoordinator`.

use std::sync::Arc;

use ottla_control_api::view::Change;
use ottla_format::command::{
    AddToTransaction, CommitPendingOffsets, EndTransaction, InitTransactions, OffsetsTransaction,
    TransactionRef, TransactionRefusal as Refusal,
};
use ottla_format::state::{PendingOffsetEntry, TransactionEntry};
use ottla_model::{
    AppliedIndex, PartitionId, ProducerEpoch, ProducerId, ProducerIdAndEpoch, TimestampMs,
    TransactionState, TransactionalId,
};

use crate::State;
use crate::semantics::{LOSS_FENCES_PRODUCERS_FROM, TRANSACTIONAL_IDS_EXPIRED_MAX};
use crate::tables::transactions::{PendingOffset, Transaction};
use crate::view_changes::{ViewChanges, view_extent};

type ProducerResult = Result<ProducerIdAndEpoch, Refusal>;

impl State {
    pub(super) fn init_transactions(
        &mut self,
        init: &InitTransactions,
        changes: &mut ViewChanges,
    ) -> ProducerResult {
        let InitTransactions { ref id, seen, timeout_ms, expected } = *init;
        if !self.is_open(id.as_str()) {
            return Err(Refusal::Fenced);
        }
        if self.feature_level() >= LOSS_FENCES_PRODUCERS_FROM {
            expected.map_or(Ok(()), |expected| self.check_after_loss(expected))?;
        }
        let known = match self.unchanged_since(id, seen) {
            Err(Refusal::UnknownProducer) => return self.create_transactional_id(id, timeout_ms),
            known => known?,
        };
        let is_open = known.open().is_some();
        let is_repeated = expected.is_some() && expected == known.entry.previous && !is_open;
        if !is_repeated && expected.is_some_and(|expected| expected != known.current()) {
            return Err(Refusal::Fenced);
        }
        if is_open {
            self.close(&known, false, 1, changes);
        }
        // A new instance skips the epoch of the marker, as in Kafka.
        let bumps = if is_repeated { 0 } else { 1 + i16::from(is_open && expected.is_none()) };
        let entry = TransactionEntry {
            previous: expected,
            timeout_ms,
            state: TransactionState::Empty,
            started: TimestampMs::NONE,
            ..known.entry.clone()
        };
        Ok(self.store_ended(known.producer, entry, bumps))
    }

    pub(super) fn add_to_transaction(
        &mut self,
        add: &AddToTransaction,
        _: &mut ViewChanges,
    ) -> ProducerResult {
        self.check_after_loss(add.producer)?;
        self.unchanged_since(&add.id, add.seen)?.check(add.producer)?;
        let added = (&add.partitions[..], add.group.as_ref());
        self.transactions.add(add.producer.id, added, 0, &mut self.tracker)?;
        Ok(add.producer)
    }

    pub(super) fn end_transaction(
        &mut self,
        end: &EndTransaction,
        changes: &mut ViewChanges,
    ) -> ProducerResult {
        use TransactionState::{CompleteAbort, CompleteCommit, Ongoing};
        let EndTransaction { ref id, seen, producer, commits, bumps_epoch } = *end;
        self.check_after_loss(producer)?;
        let known = self.unchanged_since(id, seen)?;
        let (state, outcome) =
            (known.entry.state, if commits { CompleteCommit } else { CompleteAbort });
        let is_complete = matches!(state, CompleteCommit | CompleteAbort);
        let repeated =
            if state == outcome { Ok(known.current()) } else { Err(Refusal::InvalidState) };
        if bumps_epoch && is_complete && known.entry.previous == Some(producer) {
            return repeated;
        }
        known.check(producer)?;
        match state {
            Ongoing => self.close(&known, commits, i16::from(bumps_epoch), changes),
            _ if !bumps_epoch => return repeated,
            _ if commits => return Err(Refusal::InvalidState),
            // A batch that would have begun the transaction may still be in flight. The new epoch fences it.
            _ => {}
        }
        let entry = TransactionEntry {
            previous: bumps_epoch.then_some(producer),
            state: outcome,
            started: known.open().map_or(self.time(), |open| open.started),
            ..known.entry.clone()
        };
        Ok(self.store_ended(producer.id, entry, i16::from(bumps_epoch)))
    }

    /// The id of a producer that can commit. Its transaction may be empty.
    pub(super) fn committable(
        &self,
        id: &TransactionalId,
        producer: ProducerIdAndEpoch,
    ) -> Result<Arc<Transaction>, Refusal> {
        self.check_after_loss(producer)?;
        let known = self.transactions.get(id).ok_or(Refusal::UnknownProducer)?;
        known.check(producer).map(|()| Arc::clone(known))
    }

    /// Commits the transaction of such an id, and returns its next producer.
    pub(super) fn commit_with_next_epoch(
        &mut self,
        known: &Transaction,
        changes: &mut ViewChanges,
    ) -> ProducerIdAndEpoch {
        if known.open().is_some() {
            self.close(known, true, 1, changes);
        }
        let entry = TransactionEntry {
            previous: Some(known.current()),
            state: TransactionState::CompleteCommit,
            started: known.open().map_or(self.time(), |open| open.started),
            ..known.entry.clone()
        };
        self.store_ended(known.producer, entry, 1)
    }

    /// That next producer again, unless it is fenced by now.
    pub(super) fn producer_after(
        &self,
        id: &TransactionalId,
        committed: ProducerIdAndEpoch,
    ) -> ProducerResult {
        self.check_after_loss(committed)?;
        let known = self.transactions.get(id).ok_or(Refusal::UnknownProducer)?;
        if known.entry.previous == Some(committed) {
            Ok(known.current())
        } else {
            Err(Refusal::Fenced)
        }
    }

    /// Stores pending offsets and returns the partitions that do not exist.
    pub(super) fn commit_pending_offsets(
        &mut self,
        commit: &CommitPendingOffsets,
        _: &mut ViewChanges,
    ) -> Result<Vec<PartitionId>, Refusal> {
        let CommitPendingOffsets { author, ref group, fence, .. } = *commit;
        let OffsetsTransaction { ref id, producer, adds_group } = commit.transaction;
        let coordinator = self.check_not_fenced(author);
        let coordinator = coordinator.and(self.groups.check_fence(group, Some(fence)));
        let coordinator = coordinator.and(self.check_group_is_open(group));
        coordinator.map_err(|_| Refusal::CoordinatorFenced)?;
        let (known, unknown) = self.split_by_existence(&commit.offsets);
        // A delayed copy must not reach the next transaction.
        if self.groups.fence(group) == Some(fence) {
            return Ok(unknown);
        }
        self.check_after_loss(producer)?;
        self.transactions.get(id).ok_or(Refusal::UnknownProducer)?.check(producer)?;
        if !adds_group && self.transactions.slot(producer.id, group).is_none() {
            return Err(Refusal::InvalidState);
        }
        let Self { transactions, groups, tracker, applied, .. } = self;
        let bytes = transactions.added_bytes(producer.id, group, &known);
        transactions.add(producer.id, (&[], Some(group)), bytes, tracker)?;
        for (partition, offset) in known {
            let entry = PendingOffsetEntry { committed: offset.clone(), written_at: *applied };
            transactions.put_offset(producer.id, (group, *partition), entry, tracker);
        }
        groups.note_write(group, fence, tracker);
        Ok(unknown)
    }

    pub(super) fn abort_transactions(
        &mut self,
        open: &[TransactionRef],
        changes: &mut ViewChanges,
    ) {
        for open in open {
            let known = self.transactions.of_producer(open.producer.id);
            let Some(known) = known.filter(|known| known.open() == Some(*open)).cloned() else {
                continue;
            };
            self.close(&known, false, 1, changes);
            let entry = TransactionEntry {
                previous: Some(open.producer),
                state: TransactionState::CompleteAbort,
                ..known.entry.clone()
            };
            self.store_ended(known.producer, entry, 1);
        }
    }

    pub(super) fn expire_transactional_ids(&mut self, &until: &TimestampMs, _: &mut ViewChanges) {
        for _ in 0..TRANSACTIONAL_IDS_EXPIRED_MAX {
            let Some(producer) = self.transactions.idle_since(until) else { break };
            self.transactions.remove(producer, &mut self.tracker);
        }
    }

    /// Aborts every open transaction, and removes and returns every id, after a loss. A producer of the lost time could
    /// otherwise commit a transaction that lacks its lost part, or take an earlier outcome for its own.
    pub(super) fn remove_transactions(&mut self, changes: &mut ViewChanges) -> Vec<Transaction> {
        let all: Vec<Transaction> = self.transactions.after(None).cloned().collect();
        all.iter().for_each(|known| self.remove_transaction(known, changes));
        all
    }

    /// Removes a transactional id, and aborts its open transaction.
    pub(super) fn remove_transaction(&mut self, known: &Transaction, changes: &mut ViewChanges) {
        if known.open().is_some() {
            self.close(known, false, 1, changes);
        }
        self.transactions.remove(known.producer, &mut self.tracker);
    }

    /// Stores the ids that a loss has removed, each with a producer id that no client has.
    pub(super) fn keep_transactional_ids(&mut self, removed: Vec<Transaction>) {
        use TransactionState::{CompleteAbort, CompleteCommit, Empty, Ongoing};
        for Transaction { entry, .. } in removed {
            // The last transaction of the id may be a lost one, so none counts as committed.
            let (state, started) = match entry.state {
                Ongoing | CompleteAbort => (CompleteAbort, entry.started),
                Empty | CompleteCommit => (Empty, TimestampMs::NONE),
            };
            let epoch = ProducerEpoch(0);
            let entry = TransactionEntry { epoch, previous: None, state, started, ..entry };
            let producer = self.new_producer_id();
            self.store_ended(producer, entry, 0);
        }
    }

    /// Fences a producer from before the last loss, whether its transactional id is known or not. No id has such a
    /// producer at any feature level, so this only chooses the refusal.
    fn check_after_loss(&self, producer: ProducerIdAndEpoch) -> Result<(), Refusal> {
        let is_lost = self.transactions.precedes_loss(producer.id, &self.tracker);
        if is_lost { Err(Refusal::Fenced) } else { Ok(()) }
    }

    /// A transactional id, unless an epoch or a transaction of it has ended after the log entry `seen`.
    fn unchanged_since(
        &self,
        id: &TransactionalId,
        seen: AppliedIndex,
    ) -> Result<Arc<Transaction>, Refusal> {
        let known = self.transactions.get(id).ok_or(Refusal::UnknownProducer)?;
        // A later entry than this one is of a lost time.
        let is_current = (known.entry.ended_at..self.applied).contains(&seen);
        if is_current { Ok(Arc::clone(known)) } else { Err(Refusal::Stale) }
    }

    fn create_transactional_id(&mut self, id: &TransactionalId, timeout_ms: i32) -> ProducerResult {
        if !self.transactions.has_room_for(id) {
            return Err(Refusal::Full);
        }
        let entry = TransactionEntry {
            id: id.clone(),
            epoch: ProducerEpoch(0),
            previous: None,
            timeout_ms,
            state: TransactionState::Empty,
            started: TimestampMs::NONE,
            ended: self.time(),
            ended_at: self.applied,
            groups: Vec::new(),
        };
        let producer = self.new_producer_id();
        Ok(self.store_ended(producer, entry, 0))
    }

    /// Stores an id without an open transaction, `bumps` epochs later. Returns its producer.
    fn store_ended(
        &mut self,
        mut id: ProducerId,
        entry: TransactionEntry,
        bumps: i16,
    ) -> ProducerIdAndEpoch {
        let mut epoch = ProducerEpoch(entry.epoch.0.saturating_add(bumps));
        // The last epoch is for markers only.
        if epoch.0 == i16::MAX {
            self.transactions.remove(id, &mut self.tracker);
            (id, epoch) = (self.new_producer_id(), ProducerEpoch(0));
        }
        let (ended, ended_at, groups) = (self.time(), self.applied, Vec::new());
        let entry = TransactionEntry { epoch, ended, ended_at, groups, ..entry };
        self.transactions.put(id, entry, &mut self.tracker);
        ProducerIdAndEpoch { id, epoch }
    }

    pub(super) fn new_producer_id(&mut self) -> ProducerId {
        let id = self.tracker.counters.next_producer_id;
        self.tracker.counters.next_producer_id = ProducerId(id.0.saturating_add(1));
        self.producer_ids.assigned(id, &mut self.tracker);
        id
    }

    /// Writes the markers of an open transaction, `bumps` epochs later, and applies or drops its offsets.
    fn close(&mut self, open: &Transaction, commits: bool, bumps: i16, changes: &mut ViewChanges) {
        let epoch = ProducerEpoch(open.entry.epoch.0.saturating_add(bumps));
        let producer = ProducerIdAndEpoch { id: open.producer, epoch };
        let (partitions, offsets) = self.transactions.take_content(producer.id, &mut self.tracker);
        partitions.into_iter().for_each(|id| self.write_marker(id, producer, commits, changes));
        if commits {
            offsets.chunk_by(|a, b| a.group == b.group).for_each(|same| self.apply_offsets(same));
        }
    }

    /// Appends a marker. A deleted topic needs none, and a mirrored one has no record of the transaction.
    pub(super) fn write_marker(
        &mut self,
        id: PartitionId,
        producer: ProducerIdAndEpoch,
        commits: bool,
        changes: &mut ViewChanges,
    ) {
        let Some((topic, _)) = self.topics.topic_for_producers(id.topic) else { return };
        let stamps = topic.has_log_append_time();
        let stamps = stamps.unwrap_or_else(|| self.entity_configs.has_log_append_time());
        let Some(partition) = topic.partition_mut(id.index) else { return };
        let aborted = partition.append_marker(id, (producer, commits), stamps, &mut self.tracker);
        if let Some(range) = aborted {
            changes.push(Change::Aborted { partition: id, range });
        }
        let marker = partition.extents.last().and_then(|extent| view_extent(extent, |_| None));
        changes.push_extents(id, partition.bounds(), marker.map(Arc::new).into_iter().collect());
    }

    /// Stores the offsets that a committed transaction has for one group.
    fn apply_offsets(&mut self, pending: &[PendingOffset]) {
        let Some(group) = pending.first().map(|first| &first.group) else { return };
        let mut offsets = Vec::with_capacity(pending.len());
        for PendingOffset { partition, entry, .. } in pending {
            self.transactions.supersede((group, *partition), entry.written_at, &mut self.tracker);
            offsets.push((*partition, entry.committed.clone()));
        }
        self.tombstones.expire(&mut self.tracker);
        let (known, _) = self.split_by_existence(&offsets);
        if !known.is_empty() {
            self.groups.commit_offsets((group, None), &known, &mut self.tracker);
        }
    }
}

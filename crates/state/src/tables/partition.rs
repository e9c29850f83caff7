//! One partition: its offsets, extents, producers and transactions.

use std::sync::Arc;

use ottla_control_api::PartitionBounds;
use ottla_format::command::{
    BatchOutcome, BatchRefusal, BatchTransaction, CommitBatch, InlineBatch,
};
use ottla_format::marker::marker;
use ottla_format::state::{ExtentEntry, ExtentLocation, PartitionEntry, StateKey};
use ottla_model::{
    AbortedRange, BytePosition, ExtentFlags, ObjectId, Offset, PartitionId, ProducerIdAndEpoch,
    TimestampMs,
};

use super::extents::Extents;
use super::extents::splice::SpliceResult;
use super::producer_ids::NewProducers;
use super::producers::{Producers, SequenceCheck, check_sequence, record_count, sequence_owner};
use super::released_extents::ReleasedExtents;
use super::transaction_ranges::TransactionRanges;
use crate::assertions::assert_invariant;
use crate::change_tracker::{ChangeTracker, CheckpointPeriod};
use crate::semantics::REWRITES_FROM;

/// A partition. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Partition {
    pub(crate) log_start: Offset,
    pub(crate) next_offset: Offset,
    pub(crate) extents: Extents,
    pub(crate) producers: Producers,
    pub(crate) ranges: TransactionRanges,
    /// Its time in the index of producer expiry; `None` without producers.
    pub(crate) expiry_time: Option<TimestampMs>,
    /// The checkpoint period in which it was last marked as changed.
    marked_in: CheckpointPeriod,
    /// The chunk of extents that was marked last in that period: appends change the same one
    /// repeatedly.
    marked_chunk: Option<Offset>,
}

/// The rules under which a partition accepts batches.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AppendTerms {
    pub(crate) partition: PartitionId,
    /// `message.timestamp.type` of the topic is `LogAppendTime`.
    pub(crate) has_log_append_time: bool,
    /// The producers that begin with sequence 0.
    pub(crate) new_producers: NewProducers,
}

/// A run of a commit: the batches of one object that go to one partition, in order of position.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CommitRun<'a> {
    pub(crate) terms: AppendTerms,
    pub(crate) object: ObjectId,
    pub(crate) batches: &'a [CommitBatch],
}

/// The check of a transactional batch against its transaction. The flag says that the partition remembers its producer.
pub(crate) trait Admit:
    FnMut((&CommitBatch, BatchTransaction), bool, &mut ChangeTracker) -> Result<(), BatchRefusal>
{
}

impl<F> Admit for F where
    F: FnMut(
        (&CommitBatch, BatchTransaction),
        bool,
        &mut ChangeTracker,
    ) -> Result<(), BatchRefusal>
{
}

impl Partition {
    /// The offsets that readers see.
    pub fn bounds(&self) -> PartitionBounds {
        let first_open = self.ranges.first_open().unwrap_or(self.next_offset);
        PartitionBounds {
            log_start: self.log_start,
            high_watermark: self.next_offset,
            last_stable: first_open.max(self.log_start),
        }
    }

    /// Its extents.
    pub fn extents(&self) -> &Extents {
        &self.extents
    }

    /// The extent that has records below the log start, if there is one.
    pub(crate) fn partly_trimmed(&self) -> Option<&ExtentEntry> {
        self.extents.iter().next().filter(|first| first.base_offset < self.log_start)
    }

    /// Its producers.
    pub fn producers(&self) -> &Producers {
        &self.producers
    }

    /// The value of its own record. Extents and producers have theirs.
    pub fn entry(&self) -> PartitionEntry {
        PartitionEntry {
            log_start: self.log_start,
            next_offset: self.next_offset,
            extents: self.extents.len() as u64,
        }
    }

    /// A partition from its record; extents and producers follow.
    pub(crate) fn load(entry: PartitionEntry) -> Self {
        Self { log_start: entry.log_start, next_offset: entry.next_offset, ..Self::default() }
    }

    /// Marks the partition for the next checkpoint.
    pub(crate) fn mark_changed(&mut self, id: PartitionId, tracker: &mut ChangeTracker) {
        let period = tracker.dirty.period();
        if self.marked_in != period {
            self.marked_in = period;
            self.marked_chunk = None;
            tracker.dirty.mark_once(StateKey::Partition(id));
        }
    }

    /// Stores the valid batches of a run and pushes one outcome per batch to `outcomes`. The new
    /// extents begin at the next offset from before.
    ///
    /// An extent holds batches that follow each other in the object without a gap, so that base
    /// offsets within it follow from last offset deltas alone. A batch that is not stored is dead
    /// bytes and ends the extent before it. An extent also ends when one more batch would exceed 32
    /// bits of offsets or bytes.
    pub(crate) fn append(
        &mut self,
        run: CommitRun<'_>,
        admit: &mut impl Admit,
        tracker: &mut ChangeTracker,
        outcomes: &mut Vec<BatchOutcome>,
    ) {
        let (id, before) = (run.terms.partition, self.entry());
        self.mark_changed(id, tracker);
        // The extent that the next batch may continue.
        let mut open: Option<ExtentEntry> = None;
        for batch in run.batches {
            let outcome = self.assign_offsets(run.terms, batch, admit, tracker);
            outcomes.push(outcome);
            let BatchOutcome::Appended { base_offset, append_time, .. } = outcome else {
                self.push_extent(id, open.take(), tracker);
                continue;
            };
            if !open.as_mut().is_some_and(|extent| try_extend(extent, batch, self.next_offset)) {
                let (object, position, length) = (run.object, batch.position, batch.length);
                let location = ExtentLocation::Object { object, position, length };
                let next = new_extent(batch, (base_offset, append_time), location);
                self.push_extent(id, open.replace(next), tracker);
            }
        }
        self.push_extent(id, open, tracker);
        self.assert_dense(id);
        self.record_entry(id, before, tracker);
    }

    /// Stores a valid batch as an inline or staged extent of its own.
    pub(crate) fn append_inline(
        &mut self,
        terms: AppendTerms,
        (batch, location): (&InlineBatch, ExtentLocation),
        admit: &mut impl Admit,
        tracker: &mut ChangeTracker,
    ) -> BatchOutcome {
        let (id, before, summary) = (terms.partition, self.entry(), batch.summary());
        self.mark_changed(id, tracker);
        let outcome = self.assign_offsets(terms, &summary, admit, tracker);
        if let BatchOutcome::Appended { base_offset, append_time, .. } = outcome {
            let extent = new_extent(&summary, (base_offset, append_time), location);
            self.push_extent(id, Some(extent), tracker);
        }
        self.assert_dense(id);
        self.record_entry(id, before, tracker);
        outcome
    }

    /// Appends the marker of a transaction as an inline extent. Returns the range of an aborted one with records here.
    pub(crate) fn append_marker(
        &mut self,
        id: PartitionId,
        (producer, commits): (ProducerIdAndEpoch, bool),
        has_log_append_time: bool,
        tracker: &mut ChangeTracker,
    ) -> Option<AbortedRange> {
        let (before, base_offset) = (self.entry(), self.next_offset);
        self.mark_changed(id, tracker);
        let time = tracker.counters.append_time();
        // The flags of its neighbours, which it joins in a merge.
        let flags =
            if has_log_append_time { ExtentFlags::LOG_APPEND_TIME } else { ExtentFlags::NONE };
        let extent = ExtentEntry {
            base_offset,
            last_offset_delta: 0,
            max_timestamp: time,
            flags: flags.with(ExtentFlags::TRANSACTIONAL),
            location: ExtentLocation::Inline(Arc::new(marker(producer, commits, time))),
        };
        self.next_offset = base_offset.plus(1);
        self.push_extent(id, Some(extent), tracker);
        self.assert_dense(id);
        self.record_entry(id, before, tracker);
        self.ranges.end(id, (producer.id, base_offset), commits, tracker)
    }

    /// Checks a batch against its transaction (I-TXN) and its producer (I-IDEM, I-ORDER), on either route. The caller
    /// adds the extent of one that is appended.
    fn assign_offsets(
        &mut self,
        terms: AppendTerms,
        batch: &CommitBatch,
        admit: &mut impl Admit,
        tracker: &mut ChangeTracker,
    ) -> BatchOutcome {
        let producer = batch.producer.map(|sender| sender.id);
        let counted = sequence_owner(batch);
        let admitted = match batch.transaction {
            Some(sent) => {
                let is_known = counted.is_some_and(|owner| self.producers.get(owner.id).is_some());
                admit((batch, sent), is_known, tracker)
            }
            None if producer.is_some_and(|id| self.ranges.is_open(id)) => {
                Err(BatchRefusal::OutsideTransaction)
            }
            None => Ok(()),
        };
        if let Err(refusal) = admitted {
            return BatchOutcome::Refused(refusal);
        }
        let log_start = self.log_start;
        let records = record_count(batch);
        let check = match counted {
            Some(sender) => {
                let known = self.producers.get(sender.id);
                check_sequence(known, sender, records, terms.new_producers)
            }
            None => SequenceCheck::Next,
        };
        match check {
            SequenceCheck::Next => {}
            SequenceCheck::Duplicate(stored) => {
                let append_time = Some(stored.append_time).filter(|t| *t != TimestampMs::NONE);
                let base_offset = stored.base_offset;
                return BatchOutcome::Duplicate { base_offset, append_time, log_start };
            }
            SequenceCheck::Refused(refusal) => return BatchOutcome::Refused(refusal),
        }
        let base_offset = self.next_offset;
        let append_time = terms.has_log_append_time.then_some(tracker.counters.append_time());
        // Saturates after 2^63 records, which nobody stores.
        self.next_offset = Offset(base_offset.0.saturating_add(i64::from(records)));
        if let Some((sender, owner)) = batch.producer.zip(counted) {
            let stored = (base_offset, append_time.unwrap_or(TimestampMs::NONE));
            self.producers.remember(terms.partition, batch, owner, stored, tracker);
            if batch.transaction.is_some() {
                self.ranges.append(terms.partition, (sender.id, base_offset), tracker);
            }
        }
        BatchOutcome::Appended { base_offset, append_time, log_start }
    }

    /// Moves the log start forward, to the next offset at most; never back. Extents that end before
    /// it are released. The first remaining extent may begin before the log start.
    pub(crate) fn trim(
        &mut self,
        id: PartitionId,
        log_start: Offset,
        released: &mut ReleasedExtents,
        tracker: &mut ChangeTracker,
    ) {
        let log_start = log_start.min(self.next_offset);
        if log_start <= self.log_start {
            return;
        }
        let before = self.entry();
        self.log_start = log_start;
        self.ranges.trim(id, log_start, tracker);
        let hashes = self.extents.digest();
        let spliced = self.extents.trim(log_start, |extent| tracker.extent_hash(id, extent));
        self.record_splice(id, (before, hashes), &spliced, tracker);
        released.add(&spliced.removed);
    }

    /// Replaces extents by merged ones, which cover the same offsets and refer to one new object. Only
    /// extents that are inputs are replaced; a range with another one stays as it is. Merged extents below
    /// the log start are left out. Returns those that are now part of the partition, of which the
    /// caller counts the references.
    pub(crate) fn replace_by_merged<'a>(
        &mut self,
        id: PartitionId,
        merged: &'a [ExtentEntry],
        is_input: impl Fn(&ExtentEntry) -> bool,
        released: &mut ReleasedExtents,
        tracker: &mut ChangeTracker,
    ) -> &'a [ExtentEntry] {
        let Some((begin, front)) =
            merged.first().map(|e| e.base_offset).zip(self.extents.first_offset())
        else {
            return &[];
        };
        let trimmed = merged.partition_point(|extent| extent.last_offset() < self.log_start);
        let merged = merged.get(trimmed..).unwrap_or_default();
        let Some(last) = merged.last().map(ExtentEntry::last_offset) else { return &[] };
        let replaced = self.extents.from_offset(begin.max(front));
        let has_only_inputs =
            replaced.take_while(|extent| extent.base_offset <= last).all(is_input);
        if !has_only_inputs {
            return &[];
        }
        let before = self.entry();
        let hashes = self.extents.digest();
        // A merge removes the records below the log start.
        let may_be_cut = tracker.counters.feature_level >= REWRITES_FROM;
        let is_front = begin <= if may_be_cut { self.log_start } else { front };
        let hash = |extent: &ExtentEntry| tracker.extent_hash(id, extent);
        let spliced = if is_front {
            self.extents.replace_front(last, merged, hash)
        } else {
            self.extents.replace(begin, last, merged, hash)
        };
        let Ok(spliced) = spliced else { return &[] };
        self.record_splice(id, (before, hashes), &spliced, tracker);
        released.add(&spliced.removed);
        self.ranges.forget_merged(id, (&self.extents, begin..=last), tracker);
        merged
    }

    /// Records a splice of the extents. `before` and `hashes` are the partition's entry and the sum
    /// of its extents' hashes from before.
    pub(super) fn record_splice(
        &mut self,
        id: PartitionId,
        (before, hashes): (PartitionEntry, u128),
        spliced: &SpliceResult,
        tracker: &mut ChangeTracker,
    ) {
        self.assert_dense(id);
        self.assert_trimmed(id);
        self.mark_changed(id, tracker);
        for chunk in &spliced.changed_chunks {
            tracker.dirty.mark_once(StateKey::Extents(id, *chunk));
        }
        tracker.extents_removed(id, &spliced.removed);
        tracker.digest.remove_hashes(hashes);
        tracker.digest.add_hashes(self.extents.digest());
        let counts = &mut tracker.counts;
        counts.extents = counts.extents + self.extents.len() as u64 - before.extents;
        self.record_entry(id, before, tracker);
    }

    /// Adjusts the digest when the partition's own entry is not what it was before.
    pub(super) fn record_entry(
        &self,
        id: PartitionId,
        before: PartitionEntry,
        tracker: &mut ChangeTracker,
    ) {
        let after = self.entry();
        if after != before {
            let key = StateKey::Partition(id);
            tracker.digest.remove(&key, |out| before.put(out));
            tracker.digest.add(&key, |out| after.put(out));
        }
    }

    /// I-DENSE at both ends: the extents begin at the log start or before it, and reach to the next
    /// offset. [`Extents`] asserts that they follow each other. The first extent itself is not read:
    /// each append would wait for its memory.
    pub(super) fn assert_dense(&self, id: PartitionId) {
        let (first, last) = (self.extents.first_offset(), self.extents.last());
        let is_dense = match (first, last) {
            (Some(first), Some(last)) => {
                first <= self.log_start
                    && self.log_start <= self.next_offset
                    && last.last_offset().plus(1) == self.next_offset
            }
            _ => self.log_start == self.next_offset,
        };
        assert_invariant("I-DENSE", is_dense, || {
            format!("partition {id} is {:?} with extents from {first:?} to {last:?}", self.entry())
        });
    }

    /// After a change at the front: no remaining extent ends before the log start.
    fn assert_trimmed(&self, id: PartitionId) {
        let first = self.extents.iter().next();
        assert_invariant("I-DENSE", first.is_none_or(|first| first.holds(self.log_start)), || {
            format!("partition {id} is {:?} with extents from {first:?}", self.entry())
        });
    }

    /// Appends an extent, if there is one. The caller has moved the next offset and marked the
    /// partition.
    pub(super) fn push_extent(
        &mut self,
        id: PartitionId,
        extent: Option<ExtentEntry>,
        tracker: &mut ChangeTracker,
    ) {
        let Some(extent) = extent else { return };
        let hash = tracker.extent_added(id, &extent);
        let chunk = self.extents.push(extent, hash);
        if self.marked_chunk != Some(chunk) {
            self.marked_chunk = Some(chunk);
            tracker.dirty.mark_once(StateKey::Extents(id, chunk));
        }
    }
}

/// The extent that begins with a batch.
fn new_extent(
    batch: &CommitBatch,
    (base_offset, append_time): (Offset, Option<TimestampMs>),
    location: ExtentLocation,
) -> ExtentEntry {
    let flags = append_time.map_or(ExtentFlags::NONE, |_| ExtentFlags::LOG_APPEND_TIME);
    ExtentEntry {
        base_offset,
        last_offset_delta: (record_count(batch) - 1).unsigned_abs(),
        max_timestamp: append_time.unwrap_or(batch.max_timestamp),
        flags: flags.with(transaction_flag(batch)),
        location,
    }
}

fn transaction_flag(batch: &CommitBatch) -> ExtentFlags {
    batch.transaction.map_or(ExtentFlags::NONE, |_| ExtentFlags::TRANSACTIONAL)
}

/// Adds the next batch of the object to an extent. Returns `false`, and changes nothing, when the
/// batch does not follow in the object or the extent would exceed 32 bits.
fn try_extend(extent: &mut ExtentEntry, batch: &CommitBatch, next_offset: Offset) -> bool {
    let ExtentLocation::Object { position, length, .. } = &mut extent.location else {
        return false;
    };
    let end = position.0.checked_add(u64::from(*length)).map(BytePosition);
    let new_length = length.checked_add(batch.length);
    let last_offset_delta = u32::try_from(next_offset.0 - 1 - extent.base_offset.0);
    let (Some(new_length), Ok(last_offset_delta)) = (new_length, last_offset_delta) else {
        return false;
    };
    if end != Some(batch.position) {
        return false;
    }
    *length = new_length;
    extent.flags = extent.flags.with(transaction_flag(batch));
    extent.last_offset_delta = last_offset_delta;
    if !extent.flags.contains(ExtentFlags::LOG_APPEND_TIME) {
        extent.max_timestamp = extent.max_timestamp.max(batch.max_timestamp);
    }
    true
}

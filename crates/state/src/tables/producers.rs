//! The idempotent producers of a partition, by Kafka's rules.
//!
//! The checks have the order of Kafka's broker (`UnifiedLog.analyzeAndValidateProducerState`,
//! `ProducerAppendInfo.checkProducerEpoch` and `checkSequence`; KIP-98):
//!
//! 1. An unknown producer may begin with any sequence: its older state may have expired. A
//!    [new one](super::producer_ids) must begin with 0, or behind its first batches if those were refused for good.
//! 2. A batch with the epoch and the exact sequence range of one of the last five is a duplicate.
//! 3. An older epoch is refused.
//! 4. A newer epoch must begin with sequence 0.
//! 5. In the same epoch, a batch must begin where the last one ended (0 follows 2147483647).
//!
//! In one thing Ottla knows more than Kafka. A client may have more than five batches in flight when a partition
//! moves: five at each broker. When the first ones are sent again, nobody remembers them. Kafka calls them out of
//! order, and the Java client sends their records once more in a new epoch. Here a producer that began its epoch with
//! sequence 0 has stored every sequence up to its last one. So such a batch is a duplicate, and the answer is the
//! one that Kafka's protocol has for it.

use std::sync::Arc;

use imbl::OrdMap;
use ottla_format::command::{BatchRefusal, CommitBatch, SkippedSequences};
use ottla_format::state::{ProducerEntry, RecentBatch, StateKey};
use ottla_model::{BatchProducer, Offset, PartitionId, ProducerId, Sequence, TimestampMs};

use super::producer_ids::NewProducers;
use crate::change_tracker::{ChangeTracker, CheckpointPeriod};
use crate::semantics::OLD_DUPLICATES_FROM;

/// The result of the sequence check of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SequenceCheck {
    /// The batch is the producer's next one.
    Next,
    /// The batch was stored before.
    Duplicate(RecentBatch),
    /// The batch must not be stored.
    Refused(BatchRefusal),
}

/// Checks a batch of `records` records against the known state of its producer.
///
/// The refusal of a new producer's later batch has Kafka's own code for it (`ProducerAppendInfo`,
/// "expected sequence 0"). The Java client sends such a batch again behind the first one. Others
/// send nothing to another broker while a batch of the partition is in flight.
pub fn check_sequence(
    known: Option<&ProducerEntry>,
    batch: BatchProducer,
    records: i32,
    new_producers: NewProducers,
) -> SequenceCheck {
    let Some(known) = known else {
        if batch.base_sequence == Sequence::ZERO || !new_producers.contain(batch.id) {
            return SequenceCheck::Next;
        }
        return SequenceCheck::Refused(BatchRefusal::OutOfOrderSequence);
    };
    if batch.epoch < known.epoch {
        return SequenceCheck::Refused(BatchRefusal::StaleProducerEpoch);
    }
    let begins_the_epoch = batch.base_sequence == Sequence::ZERO;
    let in_order = if batch.epoch > known.epoch {
        begins_the_epoch
    } else if let Some(next) = known.behind_skipped() {
        // Some libraries use the sequences of a refused batch again.
        begins_the_epoch || batch.base_sequence == next
    } else {
        let last_sequence = batch.base_sequence.plus(records - 1);
        // After a wrap to 0 nobody knows which of the larger sequences were stored.
        let is_old = |first: &RecentBatch| {
            last_sequence.precedes(first.base_sequence) && last_sequence < first.base_sequence
        };
        if known.began_with_zero && known.batches().first().is_some_and(is_old) {
            return SequenceCheck::Refused(BatchRefusal::DuplicateSequence);
        }
        let same = |stored: &&RecentBatch| {
            stored.base_sequence == batch.base_sequence && stored.last_sequence == last_sequence
        };
        if let Some(stored) = known.batches().iter().find(same) {
            return SequenceCheck::Duplicate(*stored);
        }
        match known.batches().last() {
            Some(last) => last.last_sequence.is_followed_by(batch.base_sequence),
            None => begins_the_epoch,
        }
    };
    if in_order {
        SequenceCheck::Next
    } else {
        SequenceCheck::Refused(BatchRefusal::OutOfOrderSequence)
    }
}

/// The producer whose sequences a batch continues. Each name of a topic has its own.
pub(crate) fn sequence_owner(batch: &CommitBatch) -> Option<BatchProducer> {
    let sender = batch.producer?;
    let alias = batch.transaction.and_then(|sent| sent.alias);
    Some(BatchProducer {
        id: alias.map_or(sender.id, |alias| sender.id.under_alias(alias)),
        ..sender
    })
}

/// The number of records in a batch of a commit. A negative delta, which no broker sends, counts as
/// one record.
pub(crate) fn record_count(batch: &CommitBatch) -> i32 {
    batch.last_offset_delta.clamp(0, i32::MAX - 1) + 1
}

/// A producer with the checkpoint period in which it was last marked as changed.
#[derive(Clone, Debug)]
struct Producer {
    entry: ProducerEntry,
    marked_in: CheckpointPeriod,
}

/// See the module. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Producers(OrdMap<ProducerId, Arc<Producer>>);

impl Producers {
    /// Their number.
    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    /// All producers, by id.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (ProducerId, &ProducerEntry)> {
        self.0.iter().map(|(id, producer)| (*id, &producer.entry))
    }

    /// The producer with this id.
    pub fn get(&self, id: ProducerId) -> Option<&ProducerEntry> {
        self.0.get(&id).map(|producer| &producer.entry)
    }

    /// Remembers a batch that was stored at `base_offset`, after [`check_sequence`] called it the
    /// next one.
    pub(crate) fn remember(
        &mut self,
        partition: PartitionId,
        batch: &CommitBatch,
        sender: BatchProducer,
        (base_offset, append_time): (Offset, TimestampMs),
        tracker: &mut ChangeTracker,
    ) {
        let key = StateKey::Producer(partition, sender.id);
        let period = tracker.dirty.period();
        let known = self.0.get_mut(&sender.id);
        let is_known = known.is_some();
        let mut new;
        let producer = match known {
            Some(producer) => {
                let producer = Arc::make_mut(producer);
                tracker.digest.remove(&key, |out| producer.entry.put(out));
                producer
            }
            None => {
                let entry = ProducerEntry::new(sender.epoch);
                new = Producer { entry, marked_in: period.wrapping_sub(1) };
                &mut new
            }
        };
        if sender.epoch != producer.entry.epoch || producer.entry.behind_skipped().is_some() {
            producer.entry.begin_epoch(sender.epoch);
        }
        if producer.entry.batches().is_empty() {
            let knows_zero = tracker.counters.feature_level >= OLD_DUPLICATES_FROM;
            producer.entry.began_with_zero = knows_zero && sender.base_sequence == Sequence::ZERO;
        }
        producer.entry.push(RecentBatch {
            base_sequence: sender.base_sequence,
            last_sequence: sender.base_sequence.plus(record_count(batch) - 1),
            base_offset,
            append_time,
        });
        producer.entry.last_use = tracker.counters.time;
        tracker.digest.add(&key, |out| producer.entry.put(out));
        if producer.marked_in != period {
            producer.marked_in = period;
            tracker.dirty.mark_once(StateKey::Producer(partition, sender.id));
        }
        if !is_known {
            let producer = producer.clone();
            self.0.insert(sender.id, Arc::new(producer));
            tracker.counts.producers += 1;
        }
    }

    /// Lets a producer that has stored nothing here continue behind refused batches, if those were its first ones.
    pub(crate) fn skip(
        &mut self,
        skipped: &SkippedSequences,
        new_producers: NewProducers,
        tracker: &mut ChangeTracker,
    ) {
        let SkippedSequences { partition, producer, first, next } = *skipped;
        let known = self.get(producer.id).copied();
        let are_first = match known {
            // Any other producer may begin anywhere.
            None => first == Sequence::ZERO && new_producers.contain(producer.id),
            Some(known) => known.behind_skipped().is_some_and(|expected| {
                (first == Sequence::ZERO && producer.epoch >= known.epoch)
                    || (first == expected && producer.epoch == known.epoch)
            }),
        };
        if !are_first || next <= first {
            return;
        }
        let entry = ProducerEntry::skipped_to(producer.epoch, next).used_at(tracker.counters.time);
        tracker.replaced(StateKey::Producer(partition, producer.id), known.as_ref(), &entry);
        tracker.counts.producers += u64::from(known.is_none());
        let marked_in = tracker.dirty.period();
        self.0.insert(producer.id, Arc::new(Producer { entry, marked_in }));
    }

    /// Inserts a producer from its record.
    pub(crate) fn load(&mut self, id: ProducerId, entry: ProducerEntry) {
        self.0.insert(id, Arc::new(Producer { entry, marked_in: 0 }));
    }

    /// The last use of the least recently used producer; `None` without producers. Scans all of
    /// them.
    pub(crate) fn oldest_use(&self) -> Option<TimestampMs> {
        self.iter().map(|(_, entry)| entry.last_use).min()
    }

    /// Forgets producers that were last used at `until` or earlier: at most `max`, the lowest ids
    /// first. Returns their number. One with an open transaction counts as used now instead.
    pub(crate) fn expire(
        &mut self,
        partition: PartitionId,
        (until, max): (TimestampMs, usize),
        is_open: impl Fn(ProducerId) -> bool,
        tracker: &mut ChangeTracker,
    ) -> usize {
        let due = self.iter().filter(|(_, entry)| entry.last_use <= until);
        let due: Vec<ProducerId> = due.map(|(id, _)| id).take(max).collect();
        for id in &due {
            if let Some(producer) = self.0.remove(id) {
                let key = StateKey::Producer(partition, *id);
                tracker.digest.remove(&key, |out| producer.entry.put(out));
                if is_open(*id) {
                    let entry = ProducerEntry::used_at(producer.entry, tracker.counters.time);
                    tracker.digest.add(&key, |out| entry.put(out));
                    self.0.insert(*id, Arc::new(Producer { entry, ..*producer }));
                } else {
                    tracker.counts.producers -= 1;
                }
                tracker.dirty.mark_once(key);
            }
        }
        due.len()
    }
}

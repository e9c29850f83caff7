//! A failed batch fails its successors.
//!
//! An idempotent producer has several batches in flight. When one is abandoned and later ones are
//! not, the state machine usually refuses the later ones, because their sequences do not follow.
//! But a producer it does not know may start at any sequence. It would accept the later batch, and
//! then refuse the retry of the first. Besides, librdkafka treats the success of a later sequence
//! as proof that the earlier one was stored.
//!
//! So every later batch of the same (topic id, partition, producer id, producer epoch) on this
//! broker is answered "not stored" as well, until the client sends the first failed sequence again.
//! I-ORDER rests on this.
//!
//! **Earlier batches** are always accepted, and do not end the failure. A client may have been told
//! "undecided" of a batch that *is* stored. It sends that one again first, and nothing else until
//! it is acknowledged. Rejected, it would wait for ever.
//!
//! **Order of the walk.** The table is asked once per batch, in seal order and, within a buffer, in
//! arrival order: first for buffered batches when the failure is decided, then for each batch that
//! arrives. A batch that arrived *before* the decision can already be the client's second try,
//! because its first was answered "undecided". It ends the failure like one that comes later, and
//! its successors are kept.
//!
//! **Across broker epochs.** A fence fails everything a writer holds, and the writer of the next
//! broker epoch would meet the successors. So the writers of a process share one table. A writer
//! that ends records in it, in order, all batches that are not certainly stored, and all that it
//! rejects.
//!
//! **End.** The client may send its retry to another broker; this one would then wait for a
//! sequence that never comes. Once the control plane has a batch with that sequence or a later one, its
//! own check is enough: see [`stored_elsewhere`](super::stored_elsewhere). After
//! [`FAILED_PRODUCERS_KEPT`], longer than any client keeps a batch, nothing from before the failure can
//! arrive any more. The table is bounded; the oldest entry is removed first.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use ottla_control_api::ProducerStatus;
use ottla_model::{BatchProducer, PartitionId, ProducerEpoch, ProducerId, Sequence};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::limits::{FAILED_PRODUCERS_KEPT, FAILED_PRODUCERS_MAX};

/// A producer on one partition. Its batches have an order to keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct PartitionProducer {
    partition: PartitionId,
    producer: ProducerId,
    epoch: ProducerEpoch,
}

impl PartitionProducer {
    fn new(partition: PartitionId, batch: BatchProducer) -> Self {
        Self { partition, producer: batch.id, epoch: batch.epoch }
    }
}

/// The table that the writers of a process share. Locked after the accumulator, never before it.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedFailedProducers(Arc<Mutex<FailedProducers>>);

impl SharedFailedProducers {
    pub(crate) fn lock(&self) -> MutexGuard<'_, FailedProducers> {
        self.0.lock()
    }

    /// Waits until a producer was refused since the last call.
    pub(crate) async fn refusal(&self) {
        let refusal = Arc::clone(&self.lock().refusal);
        refusal.notified().await;
    }
}

/// The first failed sequence of each producer that has one.
#[derive(Debug, Default)]
pub(crate) struct FailedProducers {
    first: BTreeMap<PartitionProducer, (Sequence, Instant)>,
    /// Oldest first. An element counts only while the map has its time: others were replaced.
    ages: VecDeque<(Instant, PartitionProducer)>,
    /// Producers of which a later batch was refused since they were last [taken](Self::take_refused).
    refused: BTreeSet<PartitionProducer>,
    /// The last one that was taken: the next ones are behind it, so that each has its turn.
    last_taken: Option<PartitionProducer>,
    /// Has a permit while there may be some.
    refusal: Arc<Notify>,
}

impl FailedProducers {
    /// Records batches that failed together, in seal and arrival order. The first of each producer
    /// counts, unless an earlier sequence is recorded already: after a fence, replies in flight
    /// arrive in any order.
    pub(crate) fn record(
        &mut self,
        batches: impl Iterator<Item = (PartitionId, BatchProducer)>,
        now: Instant,
    ) {
        let mut first_failed = BTreeMap::new();
        for (partition, batch) in batches {
            let producer = PartitionProducer::new(partition, batch);
            first_failed.entry(producer).or_insert(batch.base_sequence);
        }
        for (producer, sequence) in first_failed {
            if self.first.get(&producer).is_some_and(|(known, _)| known.precedes(sequence)) {
                continue;
            }
            self.first.insert(producer, (sequence, now));
            self.ages.push_back((now, producer));
        }
        while self.ages.len() > FAILED_PRODUCERS_MAX {
            self.forget_oldest();
        }
    }

    /// Records a batch that was rejected. It comes after all recorded ones.
    pub(crate) fn record_rejected(
        &mut self,
        partition: PartitionId,
        producer: Option<BatchProducer>,
        now: Instant,
    ) {
        let Some(batch) = producer else { return };
        if !self.first.contains_key(&PartitionProducer::new(partition, batch)) {
            self.record(std::iter::once((partition, batch)), now);
        }
    }

    /// Whether a batch may be stored. A batch with its producer's first failed sequence may, and
    /// ends the failure. An earlier one may, too.
    pub(crate) fn admit(
        &mut self,
        partition: PartitionId,
        producer: Option<BatchProducer>,
        now: Instant,
    ) -> bool {
        if self.ages.is_empty() {
            return true;
        }
        while self.ages.front().is_some_and(|(since, _)| *since + FAILED_PRODUCERS_KEPT <= now) {
            self.forget_oldest();
        }
        let Some(batch) = producer else { return true };
        let producer = PartitionProducer::new(partition, batch);
        match self.first.get(&producer) {
            None => true,
            Some((first, _)) if *first == batch.base_sequence => {
                self.end(producer);
                true
            }
            Some((first, _)) if batch.base_sequence.precedes(*first) => true,
            Some(_) => {
                self.refused.insert(producer);
                // Every time: the writer that was notified before can have ended without taking the producer.
                self.refusal.notify_one();
                false
            }
        }
    }

    /// Takes up to `max` producers that were refused, in turn.
    pub(crate) fn take_refused(&mut self, max: usize) -> Vec<(PartitionId, ProducerId)> {
        let mut taken = Vec::new();
        while taken.len() < max {
            let behind = self.last_taken.map_or(Unbounded, Excluded);
            let next = self.refused.range((behind, Unbounded)).next().copied();
            let Some(next) = next.or_else(|| self.refused.first().copied()) else { break };
            self.refused.remove(&next);
            self.last_taken = Some(next);
            taken.push((next.partition, next.producer));
        }
        if !self.refused.is_empty() {
            self.refusal.notify_one();
        }
        taken
    }

    /// Ends the failure of a producer when the control plane has a batch with the first failed sequence or a
    /// later one.
    pub(crate) fn end_if_stored(&mut self, partition: PartitionId, stored: &ProducerStatus) {
        let ProducerStatus { id, epoch, last_sequence, .. } = *stored;
        let producer = PartitionProducer { partition, producer: id, epoch };
        let is_stored = |first: Sequence| last_sequence.is_some_and(|last| !last.precedes(first));
        if self.first.get(&producer).is_some_and(|(first, _)| is_stored(*first)) {
            self.end(producer);
        }
    }

    fn end(&mut self, producer: PartitionProducer) {
        self.first.remove(&producer);
        self.refused.remove(&producer);
    }

    fn forget_oldest(&mut self) {
        if let Some((since, producer)) = self.ages.pop_front()
            && self.first.get(&producer).is_some_and(|(_, recorded)| *recorded == since)
        {
            self.end(producer);
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::{PartitionIndex, TimestampMs, TopicId};

    use super::*;

    fn partition(index: i32) -> PartitionId {
        PartitionId { topic: TopicId(1), index: PartitionIndex(index) }
    }

    fn producer(id: i64, epoch: i16, sequence: i32) -> BatchProducer {
        BatchProducer {
            id: ProducerId(id),
            epoch: ProducerEpoch(epoch),
            base_sequence: Sequence(sequence),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn successors_fail_until_the_first_failed_sequence_comes_again() {
        let (mut failed, now) = (FailedProducers::default(), Instant::now());
        let p = partition(0);
        failed.record([(p, producer(7, 0, 10)), (p, producer(7, 0, 15))].into_iter(), now);
        assert!(!failed.admit(p, Some(producer(7, 0, 15)), now));
        assert!(!failed.admit(p, Some(producer(7, 0, 20)), now));
        assert!(failed.admit(p, Some(producer(7, 0, 10)), now));
        assert!(failed.admit(p, Some(producer(7, 0, 15)), now));
    }

    #[tokio::test(start_paused = true)]
    async fn earlier_batches_are_admitted_and_do_not_end_the_failure() {
        let (mut failed, now) = (FailedProducers::default(), Instant::now());
        let p = partition(0);
        failed.record([(p, producer(7, 0, 10))].into_iter(), now);
        assert!(failed.admit(p, Some(producer(7, 0, 5)), now), "stored, and not known to be");
        assert!(!failed.admit(p, Some(producer(7, 0, 15)), now));
        failed.record([(p, producer(8, 0, 2))].into_iter(), now);
        assert!(failed.admit(p, Some(producer(8, 0, i32::MAX)), now), "the sequence wrapped");
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_ends_when_another_broker_has_stored_the_failed_batch() {
        let (mut failed, now) = (FailedProducers::default(), Instant::now());
        let p = partition(0);
        let stored = |epoch, last| ProducerStatus {
            id: ProducerId(7),
            epoch: ProducerEpoch(epoch),
            last_sequence: Some(Sequence(last)),
            last_use: TimestampMs(0),
        };
        failed.record([(p, producer(7, 0, 10))].into_iter(), now);
        assert_eq!(failed.take_refused(8), []);
        assert!(!failed.admit(p, Some(producer(7, 0, 50)), now));
        assert_eq!(failed.take_refused(8), [(p, ProducerId(7))]);
        assert_eq!(failed.take_refused(8), []);
        for (epoch, last) in [(0, 9), (1, 12)] {
            failed.end_if_stored(p, &stored(epoch, last));
            assert!(!failed.admit(p, Some(producer(7, 0, 50)), now), "{epoch}, {last}");
        }
        failed.end_if_stored(p, &stored(0, 10));
        assert!(failed.admit(p, Some(producer(7, 0, 50)), now));
        assert_eq!(failed.take_refused(8), [], "nothing would refuse it now");
    }

    #[tokio::test(start_paused = true)]
    async fn refused_producers_are_asked_about_in_turn() {
        let (mut failed, now) = (FailedProducers::default(), Instant::now());
        let p = partition(0);
        failed.record((1..=3).map(|id| (p, producer(id, 0, 10))), now);
        let refuse = |failed: &mut FailedProducers| {
            (1..=3).for_each(|id| assert!(!failed.admit(p, Some(producer(id, 0, 20)), now)));
        };
        for turn in [[1, 2], [3, 1], [2, 3]] {
            refuse(&mut failed);
            assert_eq!(failed.take_refused(2), turn.map(|id| (p, ProducerId(id))));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_writer_is_notified_of_a_refusal_that_a_fenced_one_has_left() {
        let (failed, now) = (SharedFailedProducers::default(), Instant::now());
        failed.lock().record([(partition(0), producer(7, 0, 10))].into_iter(), now);
        for _writer in 0..2 {
            assert!(!failed.lock().admit(partition(0), Some(producer(7, 0, 20)), now));
            assert_eq!(futures_util::FutureExt::now_or_never(failed.refusal()), Some(()));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn other_producers_and_partitions_are_not_affected() {
        let (mut failed, now) = (FailedProducers::default(), Instant::now());
        failed.record([(partition(0), producer(7, 0, 10))].into_iter(), now);
        assert!(failed.admit(partition(0), None, now), "plain producers have no order to keep");
        assert!(failed.admit(partition(1), Some(producer(7, 0, 15)), now));
        assert!(failed.admit(partition(0), Some(producer(8, 0, 15)), now));
        assert!(failed.admit(partition(0), Some(producer(7, 1, 15)), now), "a newer epoch");
    }

    #[tokio::test(start_paused = true)]
    async fn a_rejected_batch_comes_after_recorded_failures() {
        let (mut failed, now) = (FailedProducers::default(), Instant::now());
        let p = partition(0);
        failed.record_rejected(p, Some(producer(7, 0, 12)), now);
        failed.record_rejected(p, Some(producer(7, 0, 13)), now);
        assert!(!failed.admit(p, Some(producer(7, 0, 13)), now));
        failed.record([(p, producer(7, 0, 10))].into_iter(), now);
        failed.record_rejected(p, Some(producer(7, 0, 11)), now);
        assert!(!failed.admit(p, Some(producer(7, 0, 12)), now));
        assert!(failed.admit(p, Some(producer(7, 0, 10)), now));
    }

    #[tokio::test(start_paused = true)]
    async fn a_later_failure_does_not_hide_an_earlier_one() {
        let (mut failed, now) = (FailedProducers::default(), Instant::now());
        let p = partition(0);
        failed.record([(p, producer(7, 0, 10))].into_iter(), now);
        failed.record([(p, producer(7, 0, 14))].into_iter(), now);
        assert!(!failed.admit(p, Some(producer(7, 0, 13)), now));
        assert!(!failed.admit(p, Some(producer(7, 0, 14)), now));
        assert!(failed.admit(p, Some(producer(7, 0, 10)), now));
        assert!(failed.admit(p, Some(producer(7, 0, 13)), now));
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_is_forgotten_when_no_old_batch_can_arrive_any_more() {
        let (mut failed, now) = (FailedProducers::default(), Instant::now());
        let p = partition(0);
        failed.record([(p, producer(7, 0, 10))].into_iter(), now);
        let later = now + FAILED_PRODUCERS_KEPT;
        failed.record([(p, producer(8, 0, 1))].into_iter(), later);
        assert!(failed.admit(p, Some(producer(7, 0, 99)), later));
        assert!(!failed.admit(p, Some(producer(8, 0, 99)), later));
        assert_eq!((failed.first.len(), failed.ages.len()), (1, 1));
    }
}

//! The choice of the next object to commit, among those that were committed at nearly the same time.
//!
//! The bucket tells in which second an object was written, and the order within that second is lost. Most records
//! can be in any. But an idempotent producer may have changed brokers in that second, and the state refuses a
//! batch before its predecessor, with everything behind it. Therefore an object waits while another one near it has
//! earlier records of one of its producers. When objects wait for each other, the first of them is next.

use std::collections::BTreeMap;

use ottla_format::command::CommitObject;
use ottla_model::{BatchProducer, PartitionId, ProducerId};

use super::late_objects::LateObject;

/// Objects with a larger distance were committed in the order of their times: a second for those that are rounded,
/// and another one for the clocks of the store's servers.
const NEAR_MS_MAX: i64 = 2_000;

/// Batches of objects that wait: with their index, about 200 MB.
const BATCHES_MAX: usize = 1_000_000;

/// Objects that were read and not committed yet.
#[derive(Debug, Default)]
pub struct WaitingObjects {
    /// By their places in the order of times.
    objects: BTreeMap<u64, (LateObject, CommitObject)>,
    /// The first batch that each of them has of a producer.
    producers: BTreeMap<(PartitionId, ProducerId), BTreeMap<u64, BatchProducer>>,
    next_place: u64,
    batches: usize,
}

impl WaitingObjects {
    /// Adds the next object in the order of times.
    pub fn push(&mut self, object: LateObject, content: CommitObject) {
        let place = self.next_place;
        self.next_place += 1;
        self.batches += content.batches.len();
        for (partition, batch) in producers(&content) {
            let firsts = self.producers.entry((partition, batch.id)).or_default();
            firsts.entry(place).or_insert(batch);
        }
        self.objects.insert(place, (object, content));
    }

    /// Whether it has all objects near the first one, or as many as it can hold.
    pub fn is_full(&self) -> bool {
        let last = self.objects.values().next_back();
        let is_beyond = last.is_some_and(|(last, _)| !self.is_near_first(last));
        is_beyond || self.batches >= BATCHES_MAX
    }

    /// Removes the object that is committed next.
    pub fn pop(&mut self) -> Option<(LateObject, CommitObject)> {
        let first = *self.objects.keys().next()?;
        let place = self.first_free().unwrap_or(first);
        let (object, content) = self.objects.remove(&place)?;
        self.batches -= content.batches.len();
        for (partition, batch) in producers(&content) {
            let producer = (partition, batch.id);
            let firsts = self.producers.entry(producer).or_default();
            firsts.remove(&place);
            if firsts.is_empty() {
                self.producers.remove(&producer);
            }
        }
        Some((object, content))
    }

    fn is_near_first(&self, object: &LateObject) -> bool {
        let first = self.objects.values().next().map_or(i64::MAX, |(first, _)| first.committed_ms);
        object.committed_ms.saturating_sub(first) <= NEAR_MS_MAX
    }

    /// The first object near the first one that waits for no other.
    fn first_free(&self) -> Option<u64> {
        let near = self.objects.iter().take_while(|(_, (object, _))| self.is_near_first(object));
        let mut held: Vec<&LateObject> = Vec::new();
        for (place, (object, content)) in near {
            if held.iter().any(|earlier| earlier.must_precede(object)) {
                continue;
            }
            if !self.is_too_early(*place, object, content) {
                return Some(*place);
            }
            held.push(object);
        }
        None
    }

    /// Whether an object that can be committed first has earlier records of one of this one's producers.
    fn is_too_early(&self, place: u64, object: &LateObject, content: &CommitObject) -> bool {
        producers(content).any(|(partition, batch)| {
            let Some(firsts) = self.producers.get(&(partition, batch.id)) else { return false };
            let own = firsts.get(&place).copied().unwrap_or(batch);
            let earlier = firsts.iter().filter(|(_, first)| is_before(**first, own));
            let mut earlier = earlier.filter_map(|(earlier, _)| self.objects.get(earlier));
            earlier.any(|(other, _)| self.is_near_first(other) && !object.must_precede(other))
        })
    }
}

/// The batches of idempotent producers, with their partitions.
fn producers(content: &CommitObject) -> impl Iterator<Item = (PartitionId, BatchProducer)> {
    content.batches.iter().filter_map(|batch| Some((batch.partition, batch.producer?)))
}

/// Whether a batch comes before another one of the same producer.
fn is_before(batch: BatchProducer, other: BatchProducer) -> bool {
    let is_in_order = batch.base_sequence.precedes(other.base_sequence);
    batch.epoch < other.epoch || (batch.epoch == other.epoch && is_in_order)
}

#[cfg(test)]
mod tests {
    use ottla_format::command::CommitBatch;
    use ottla_model::{
        Attempt, BrokerAuthor, BrokerEpoch, BrokerId, BytePosition, ObjectSeq, PartitionIndex,
        ProcessNonce, ProducerEpoch, Sequence, TimestampMs, TopicId,
    };

    use super::*;

    /// The object `seq` of a broker. Its epoch is its id.
    fn object((broker, seq): (i32, u64), committed_ms: i64) -> LateObject {
        let epoch = BrokerEpoch(broker as u64);
        LateObject {
            author: BrokerAuthor { broker: BrokerId(broker), epoch },
            nonce: ProcessNonce(1),
            seq: ObjectSeq(seq),
            committed_ms,
            fenced_by: None,
            attempts: vec![Attempt(0)],
        }
    }

    /// An object with these batches: the producer, its epoch, and the sequence.
    fn content(batches: &[(i64, i16, i32)]) -> CommitObject {
        let batch = |(id, epoch, sequence): &(i64, i16, i32)| CommitBatch {
            partition: PartitionId { topic: TopicId(5), index: PartitionIndex(0) },
            position: BytePosition(0),
            length: 80,
            last_offset_delta: 0,
            max_timestamp: TimestampMs(1),
            producer: Some(BatchProducer {
                id: ProducerId(*id),
                epoch: ProducerEpoch(*epoch),
                base_sequence: Sequence(*sequence),
            }),
            transaction: None,
        };
        let batches = batches.iter().map(batch).collect();
        CommitObject { seq: ObjectSeq(0), attempt: Attempt(0), size: 100, batches }
    }

    /// Broker and number of each object, in the order of the commits.
    fn commits(mut waiting: WaitingObjects) -> Vec<(i32, u64)> {
        let next = || waiting.pop().map(|(object, _)| (object.author.broker.0, object.seq.0));
        let order = std::iter::from_fn(next).collect();
        assert!(waiting.producers.is_empty() && waiting.batches == 0);
        order
    }

    #[test]
    fn a_producer_that_changed_brokers_keeps_its_order() {
        let mut waiting = WaitingObjects::default();
        waiting.push(object((1, 0), 5_000), content(&[(7, 0, 6), (8, 0, 0)]));
        waiting.push(object((1, 1), 5_000), content(&[(7, 1, 0)]));
        waiting.push(object((2, 0), 5_000), content(&[(9, 0, 0)]));
        waiting.push(object((3, 0), 5_000), content(&[(7, 0, i32::MAX), (7, 0, 0)]));
        waiting.push(object((3, 1), 5_000), content(&[(7, 0, 9)]));
        assert_eq!(commits(waiting), [(2, 0), (3, 0), (1, 0), (3, 1), (1, 1)]);
    }

    #[test]
    fn the_time_decides_about_all_others() {
        let mut waiting = WaitingObjects::default();
        waiting.push(object((3, 0), 5_000), content(&[(7, 0, 6)]));
        waiting.push(object((2, 0), 5_001), content(&[]));
        assert!(!waiting.is_full());
        waiting.push(object((1, 0), 5_001 + NEAR_MS_MAX), content(&[(7, 0, 5)]));
        assert!(waiting.is_full(), "the last one is not near the first");
        assert_eq!(commits(waiting), [(3, 0), (2, 0), (1, 0)]);
    }

    #[test]
    fn no_object_overtakes_the_run_that_its_own_one_has_fenced() {
        let mut waiting = WaitingObjects::default();
        let old = LateObject { fenced_by: Some(BrokerEpoch(4)), ..object((1, 0), 5_000) };
        waiting.push(old, content(&[(7, 0, 6)]));
        waiting.push(object((4, 0), 5_000), content(&[(8, 0, 0)]));
        waiting.push(object((5, 0), 5_000), content(&[(8, 0, 1)]));
        waiting.push(object((3, 0), 5_000), content(&[(7, 0, 5)]));
        assert_eq!(commits(waiting), [(3, 0), (1, 0), (4, 0), (5, 0)]);
    }

    #[test]
    fn of_objects_that_wait_for_each_other_the_first_is_next() {
        let mut waiting = WaitingObjects::default();
        waiting.push(object((1, 0), 5_000), content(&[(7, 0, 6), (8, 0, 0)]));
        waiting.push(object((2, 0), 5_000), content(&[(7, 0, 5), (8, 0, 1)]));
        assert_eq!(commits(waiting), [(1, 0), (2, 0)]);
    }
}

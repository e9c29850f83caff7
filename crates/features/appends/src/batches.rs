//! The new records of one transaction, on their way into batches.

use std::collections::{BTreeMap, VecDeque};

use ottla_model::{ProducerIdAndEpoch, Sequence, TimestampMs, TopicId};
use ottla_service::records::Partitioner;
use ottla_wire::batch::packer::{BatchSender, PackedBatch};
use ottla_wire::fetched::FetchedRecord;

use crate::error::{BrokenRecord, SourceRefusal};
use crate::limits::{BATCH_BYTES, RECORD_BYTES_MAX};
use crate::port::{TransactionalBatch, WritableTopic};
use crate::request::PositionedRecord;

/// The usual bytes of the lengths around a record or a header.
const OVERHEAD_BYTES: usize = 12;

/// The records that a partition waits for.
struct PartitionBacklog {
    /// Their indexes in the append. Never empty.
    indexes: VecDeque<usize>,
    /// The sequence of the first.
    sequence: Sequence,
    /// It shrinks until the topic accepts the batches.
    batch_bytes_max: usize,
}

/// The records that a transaction lacks.
pub(crate) struct UnsentRecords<'a> {
    records: &'a [PositionedRecord<'a>],
    backlogs: BTreeMap<(&'a str, i32), PartitionBacklog>,
    /// The name under which each partition is written. Records under two names of a topic would have no order.
    names: BTreeMap<(TopicId, i32), &'a str>,
    now: TimestampMs,
}

impl<'a> UnsentRecords<'a> {
    pub fn new(records: &'a [PositionedRecord<'a>], now: TimestampMs) -> Self {
        Self { records, backlogs: BTreeMap::new(), names: BTreeMap::new(), now }
    }

    /// Adds the next record. `turn` chooses the partition of those without a key.
    pub fn add(
        &mut self,
        index: usize,
        topic: WritableTopic,
        turn: u32,
    ) -> Result<(), BrokenRecord> {
        let record = &self.records[index];
        let by_key = || Partitioner::Java.partition(record.key, topic.partitions, turn);
        let partition = record.partition.unwrap_or_else(by_key);
        check(record, partition, topic).map_err(|refusal| BrokenRecord { index, refusal })?;
        let name = *self.names.entry((topic.id, partition)).or_insert(record.topic);
        let batch_bytes_max = BATCH_BYTES.min(topic.batch_bytes_max.unwrap_or(usize::MAX));
        let empty = || PartitionBacklog {
            indexes: VecDeque::new(),
            sequence: Sequence::ZERO,
            batch_bytes_max,
        };
        self.backlogs.entry((name, partition)).or_insert_with(empty).indexes.push_back(index);
        Ok(())
    }

    pub fn is_empty(&self) -> bool {
        self.backlogs.is_empty()
    }

    /// The next batch of each partition, until they have `bytes_max`. A partition's batch stays the same until it is
    /// stored or divided, so a repetition is recognized by its sequence.
    pub fn next_round(
        &self,
        producer: ProducerIdAndEpoch,
        bytes_max: usize,
    ) -> Vec<TransactionalBatch<'a>> {
        let mut round = Vec::new();
        let mut bytes = 0;
        for (&(topic, partition), backlog) in &self.backlogs {
            let batch = self.next_batch(topic, partition, backlog, producer);
            bytes += batch.bytes.len();
            round.push(batch);
            if bytes >= bytes_max {
                break;
            }
        }
        round
    }

    fn next_batch(
        &self,
        topic: &'a str,
        partition: i32,
        backlog: &PartitionBacklog,
        producer: ProducerIdAndEpoch,
    ) -> TransactionalBatch<'a> {
        let contents = backlog.indexes.iter().map(|index| content(&self.records[*index], self.now));
        let batch = PackedBatch::of_first(contents, backlog.batch_bytes_max);
        let count = batch.count();
        let indexes = backlog.indexes.iter().take(count).copied().collect();
        TransactionalBatch {
            topic,
            partition,
            count,
            indexes,
            bytes: batch.stamp(BatchSender::Transactional(producer, backlog.sequence)),
        }
    }

    pub fn note_stored(&mut self, batch: &TransactionalBatch<'a>) {
        let backlog = self.backlog(batch);
        backlog.indexes.drain(..batch.count);
        backlog.sequence = backlog.sequence.plus(batch.count as i32);
        if backlog.indexes.is_empty() {
            self.backlogs.remove(&(batch.topic, batch.partition));
        }
    }

    /// Makes later batches shorter than one that is refused.
    pub fn divide(&mut self, batch: &TransactionalBatch<'a>) {
        self.backlog(batch).batch_bytes_max = batch.bytes.len() / 2;
    }

    /// The index in the append of a record in a batch.
    pub fn index_of(&mut self, batch: &TransactionalBatch<'a>, in_batch: usize) -> usize {
        self.backlog(batch).indexes[in_batch]
    }

    fn backlog(&mut self, batch: &TransactionalBatch<'a>) -> &mut PartitionBacklog {
        let found = self.backlogs.get_mut(&(batch.topic, batch.partition));
        found.expect("a batch has the first records of a backlog")
    }
}

fn check(
    record: &PositionedRecord<'_>,
    partition: i32,
    topic: WritableTopic,
) -> Result<(), SourceRefusal> {
    if !(0..topic.partitions).contains(&partition) {
        return Err(SourceRefusal::UnknownPartition(topic.partitions));
    }
    if record.timestamp.is_some_and(|time| time < 0) {
        return Err(SourceRefusal::NegativeTimestamp);
    }
    let mut bytes = record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
    for (name, value) in record.headers {
        bytes += OVERHEAD_BYTES + name.len() + value.as_deref().map_or(0, <[u8]>::len);
    }
    if bytes > RECORD_BYTES_MAX { Err(SourceRefusal::TooLarge) } else { Ok(()) }
}

fn content<'a>(record: &PositionedRecord<'a>, now: TimestampMs) -> FetchedRecord<'a> {
    let headers = record.headers.iter().map(|(name, value)| (&name[..], value.as_deref()));
    FetchedRecord {
        offset: 0,
        timestamp: record.timestamp.unwrap_or(now.0),
        key: record.key,
        value: record.value,
        headers: headers.collect(),
    }
}

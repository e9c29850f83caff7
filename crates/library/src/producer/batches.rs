//! The records of one send, on their way into batches.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use ottla_model::{BatchProducer, TimestampMs};
use ottla_service::records::Partitioner;
use ottla_wire::batch::Compression;
use ottla_wire::batch::builder::{BatchBuilder, BatchStamp, RecordDeltas};

use crate::error::{Error, ErrorKind, Result};
use crate::limits::{BATCH_BYTES, RECORD_BYTES_MAX, REQUEST_BYTES};
use crate::options::Codec;
use crate::record::{PartitionKey, Position, Record};
use crate::source::KnownTopic;

/// A level that costs little time, for gzip and zstd.
const COMPRESSION_LEVEL: i32 = 3;

/// The usual bytes of a record's lengths, offset and timestamp.
const RECORD_OVERHEAD_BYTES: usize = 12;

/// The first records that a partition waits for.
pub(super) struct OutgoingBatch {
    pub partition: PartitionKey,
    pub count: usize,
    pub bytes: Bytes,
}

/// The records of one send, with the positions of those that are stored.
pub(super) struct PendingRecords {
    topic: KnownTopic,
    records: Vec<Record>,
    /// The places of the records that are not stored, by partition. No list is empty.
    waiting: BTreeMap<i32, VecDeque<usize>>,
    /// The position of each record, once it is stored.
    pub positions: Vec<Option<Position>>,
    /// It shrinks until the topic accepts the batches.
    batch_bytes_max: usize,
    now: TimestampMs,
}

impl PendingRecords {
    /// The records before `first` are not sent. `turn` chooses the partition of the records without a key.
    pub fn new(
        topic: KnownTopic,
        records: Vec<Record>,
        first: usize,
        turn: u32,
        now: TimestampMs,
    ) -> Result<Self> {
        let mut waiting: BTreeMap<i32, VecDeque<usize>> = BTreeMap::new();
        for (place, record) in records.iter().enumerate().skip(first) {
            if record.timestamp.is_some_and(|time| time < 0) {
                let message = format!("record {place} has a negative timestamp");
                return Err(Error::invalid(message).with_refused_record(place));
            }
            let partition = match record.partition {
                Some(index) => {
                    topic
                        .checked_key(index)
                        .map_err(|error| error.with_refused_record(place))?
                        .index
                }
                None => Partitioner::Java.partition(record.key.as_deref(), topic.partitions, turn),
            };
            waiting.entry(partition).or_default().push_back(place);
        }
        let positions = vec![None; records.len()];
        Ok(Self { topic, records, waiting, positions, batch_bytes_max: BATCH_BYTES, now })
    }

    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// The next batch of each partition, as far as they fit into a request.
    pub fn next_batches(
        &self,
        producer_of: impl Fn(&PartitionKey) -> BatchProducer,
        is_transactional: bool,
        codec: Codec,
    ) -> Result<Vec<OutgoingBatch>> {
        let mut batches = Vec::new();
        let mut request_bytes = 0;
        for (index, places) in &self.waiting {
            let partition = self.topic.key(*index);
            let base_time = self.time_of(places[0]);
            let producer = producer_of(&partition);
            let mut stamp =
                BatchStamp { producer, is_transactional, base_time, max_time: base_time };
            let mut builder = BatchBuilder::with_capacity(self.expected_bytes(places));
            let mut count = 0;
            for place in places {
                let time = self.time_of(*place);
                let deltas = RecordDeltas { offset: count as i64, time_ms: time.0 - base_time.0 };
                // The broker refuses a record that is too large, and that one alone.
                let bytes_max = if count == 0 { usize::MAX } else { self.batch_bytes_max };
                if !builder.push_at(&self.records[*place].content(), deltas, bytes_max) {
                    break;
                }
                stamp.max_time = stamp.max_time.max(time);
                count += 1;
            }
            let bytes = compress(builder, codec)?.finish_stamped(stamp);
            if bytes.len() > RECORD_BYTES_MAX {
                let place = places[0];
                let message = format!("record {place} has more than {RECORD_BYTES_MAX} bytes");
                return Err(Error::invalid(message).with_refused_record(place));
            }
            request_bytes += bytes.len();
            batches.push(OutgoingBatch { partition, count, bytes });
            if request_bytes >= REQUEST_BYTES {
                break;
            }
        }
        Ok(batches)
    }

    pub fn note_stored(&mut self, batch: &OutgoingBatch, base_offset: i64) {
        let partition = batch.partition.index;
        let places = self.waiting.get_mut(&partition).expect("the batch has its first records");
        for (offset, place) in (base_offset..).zip(places.drain(..batch.count)) {
            self.positions[place] =
                Some(Position { topic: self.topic.name.clone(), partition, offset });
        }
        if places.is_empty() {
            self.waiting.remove(&partition);
        }
    }

    /// The place in the send of the record that a broker has refused in a batch, if its answer tells.
    pub fn refused_in(
        &self,
        batch: &OutgoingBatch,
        answer: &PartitionProduceResponse,
    ) -> Option<usize> {
        let is_of_record = matches!(
            Kafka::try_from_code(answer.error_code)?,
            Kafka::MessageTooLarge | Kafka::InvalidRecord | Kafka::InvalidTimestamp
        );
        let index = match answer.record_errors.first() {
            Some(record) => usize::try_from(record.batch_index).ok()?,
            None => (is_of_record && batch.count == 1).then_some(0)?,
        };
        self.waiting.get(&batch.partition.index)?.get(index).copied()
    }

    /// Makes later batches shorter than one that the topic has refused.
    pub fn shrink(&mut self, batch: &OutgoingBatch) {
        self.batch_bytes_max = self.batch_bytes_max.min(batch.bytes.len()) / 2;
    }

    /// The size of the next batch of these records. A buffer that grows would be copied, and mapped anew.
    fn expected_bytes(&self, places: &VecDeque<usize>) -> usize {
        let mut bytes = 0;
        for record in places.iter().map(|place| &self.records[*place]) {
            let parts = [&record.key, &record.value].into_iter().flatten();
            bytes += RECORD_OVERHEAD_BYTES + parts.map(Bytes::len).sum::<usize>();
            if bytes >= self.batch_bytes_max {
                return self.batch_bytes_max;
            }
        }
        bytes
    }

    fn time_of(&self, place: usize) -> TimestampMs {
        self.records[place].timestamp.map_or(self.now, TimestampMs)
    }
}

fn compress(plain: BatchBuilder, codec: Codec) -> Result<BatchBuilder> {
    let compression = match codec {
        Codec::None => return Ok(plain),
        Codec::Gzip => Compression::Gzip,
        Codec::Snappy => Compression::Snappy,
        Codec::Lz4 => Compression::Lz4,
        Codec::Zstd => Compression::Zstd,
    };
    let packed = plain.clone().compressed(compression, COMPRESSION_LEVEL);
    let packed = packed.map_err(|error| Error::of(ErrorKind::Other, &error))?;
    // Random bytes grow, and might no longer fit.
    Ok(if packed.bytes() < plain.bytes() { packed } else { plain })
}

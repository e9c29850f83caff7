//! Packs new records into the batches that a producer sends.

use std::io;

use bytes::Bytes;
use ottla_model::{
    BatchProducer, ProducerEpoch, ProducerId, ProducerIdAndEpoch, Sequence, TimestampMs,
};

use super::Compression;
use super::builder::{BatchBuilder, BatchStamp, RecordDeltas};
use crate::fetched::FetchedRecord;

/// A level that costs little time, for gzip and zstd.
pub const USUAL_COMPRESSION_LEVEL: i32 = 3;

/// The usual bytes of the lengths, offset and timestamp around a record or a header.
const OVERHEAD_BYTES: usize = 12;

/// The producer's fields of a batch from a producer that is not idempotent.
const NO_PRODUCER: BatchProducer =
    BatchProducer { id: ProducerId(-1), epoch: ProducerEpoch(-1), base_sequence: Sequence(-1) };

/// The producer of a batch, with the sequence of the batch's first record.
#[derive(Clone, Copy, Debug)]
pub enum BatchSender {
    /// A producer without an id. A repetition of its batch is stored again.
    Plain,
    /// An idempotent producer outside of a transaction.
    Idempotent(ProducerIdAndEpoch, Sequence),
    /// A producer in a transaction.
    Transactional(ProducerIdAndEpoch, Sequence),
}

/// A batch of at least one record, before it gets its producer and sequence.
#[derive(Clone, Debug)]
pub struct PackedBatch {
    builder: BatchBuilder,
    count: usize,
    base_time: TimestampMs,
    max_time: TimestampMs,
}

impl PackedBatch {
    /// Packs records from the first on, until the next one would exceed `bytes_max`. Their offsets are ignored.
    ///
    /// The batch takes the first record whatever its size. A broker then refuses that record alone.
    ///
    /// # Panics
    /// Without a record.
    pub fn of_first<'a>(
        records: impl Iterator<Item = FetchedRecord<'a>> + Clone,
        bytes_max: usize,
    ) -> Self {
        let mut builder = BatchBuilder::with_capacity(expected_bytes(records.clone(), bytes_max));
        let mut records = records.peekable();
        let base_time = records.peek().expect("a batch has a record").timestamp;
        let mut max_time = base_time;
        let mut count = 0;
        for record in records {
            let Some(time_ms) = record.timestamp.checked_sub(base_time) else { break };
            let deltas = RecordDeltas { offset: count as i64, time_ms };
            let bytes_max = if count == 0 { usize::MAX } else { bytes_max };
            if !builder.push_at(&record, deltas, bytes_max) {
                break;
            }
            max_time = max_time.max(record.timestamp);
            count += 1;
        }
        assert!(count > 0, "an empty batch takes any record");
        Self { builder, count, base_time: TimestampMs(base_time), max_time: TimestampMs(max_time) }
    }

    /// Packs all records into consecutive batches, each as [`Self::of_first`] does.
    pub fn of_all<'a, R>(
        mut records: &'a [R],
        content: impl Fn(&'a R) -> FetchedRecord<'a>,
        bytes_max: usize,
    ) -> Vec<Self> {
        let mut batches = Vec::new();
        while !records.is_empty() {
            let batch = Self::of_first(records.iter().map(&content), bytes_max);
            records = &records[batch.count..];
            batches.push(batch);
        }
        batches
    }

    /// The number of its records.
    pub fn count(&self) -> usize {
        self.count
    }

    /// Its length.
    pub fn bytes(&self) -> usize {
        self.builder.bytes()
    }

    /// Compresses the batch, unless that makes it longer: random bytes grow, and might no longer fit their topic.
    pub fn compressed(self, codec: Compression, level: i32) -> io::Result<Self> {
        if codec == Compression::None {
            return Ok(self);
        }
        let builder = self.builder.clone().compressed(codec, level)?;
        Ok(if builder.bytes() < self.bytes() { Self { builder, ..self } } else { self })
    }

    /// Encodes the batch. The sender's next sequence is [`Sequence::plus`] its count.
    pub fn stamp(self, sender: BatchSender) -> Bytes {
        let producer = match sender {
            BatchSender::Plain => NO_PRODUCER,
            BatchSender::Idempotent(producer, base_sequence)
            | BatchSender::Transactional(producer, base_sequence) => {
                BatchProducer { id: producer.id, epoch: producer.epoch, base_sequence }
            }
        };
        self.builder.finish_stamped(BatchStamp {
            producer,
            is_transactional: matches!(sender, BatchSender::Transactional(..)),
            base_time: self.base_time,
            max_time: self.max_time,
        })
    }
}

/// The size of the next batch of these records. A buffer that grows would be copied, and mapped anew.
fn expected_bytes<'a>(records: impl Iterator<Item = FetchedRecord<'a>>, bytes_max: usize) -> usize {
    let length = |part: Option<&[u8]>| part.map_or(0, <[u8]>::len);
    let mut bytes = 0;
    for record in records {
        bytes += OVERHEAD_BYTES + length(record.key) + length(record.value);
        for (name, value) in record.headers {
            bytes += OVERHEAD_BYTES + name.len() + length(value);
        }
        if bytes >= bytes_max {
            return bytes_max;
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch;
    use crate::decompress::Scratch;
    use crate::fetched::PlainBatch;

    fn record(value: &[u8], timestamp: i64) -> FetchedRecord<'_> {
        FetchedRecord { value: Some(value), timestamp, ..FetchedRecord::default() }
    }

    fn counts(lengths: &[usize], bytes_max: usize) -> Vec<usize> {
        let values: Vec<Vec<u8>> = lengths.iter().map(|length| vec![7; *length]).collect();
        let batches = PackedBatch::of_all(&values, |value| record(value, 5), bytes_max);
        assert!(batches.iter().all(|batch| batch.count() == 1 || batch.bytes() <= bytes_max));
        batches.iter().map(PackedBatch::count).collect()
    }

    #[test]
    fn a_record_that_is_too_large_gets_a_batch_of_its_own() {
        assert_eq!(counts(&[100, 100, 100], 1_000), [3]);
        assert_eq!(counts(&[400, 400, 400], 1_000), [2, 1]);
        assert_eq!(counts(&[100, 5_000, 100, 100], 1_000), [1, 1, 2]);
        assert_eq!(counts(&[], 1_000), [0; 0]);
    }

    #[test]
    fn records_keep_timestamps_in_any_order() {
        let times = [500, 900, 100];
        let batch = PackedBatch::of_first(times.iter().map(|time| record(b"v", *time)), 1_000);
        let bytes = batch.stamp(BatchSender::Plain);
        let header = batch::check(&bytes).unwrap();
        assert_eq!((header.max_timestamp, header.producer_id), (900, -1));
        let plain = PlainBatch::new(&bytes, &mut Scratch::default()).unwrap();
        let read: Vec<_> =
            plain.records().flatten().map(|one| (one.offset, one.timestamp)).collect();
        assert_eq!(read, [(0, 500), (1, 900), (2, 100)]);
    }

    #[test]
    fn a_timestamp_too_far_from_the_first_begins_the_next_batch() {
        let batches = PackedBatch::of_all(&[-2, i64::MAX], |time| record(b"v", *time), 1_000);
        assert_eq!(batches.len(), 2);
    }

    #[test]
    fn the_stamp_has_the_producer_and_its_transaction() {
        let producer = ProducerIdAndEpoch { id: ProducerId(4), epoch: ProducerEpoch(2) };
        let stamped = |sender| {
            let bytes = PackedBatch::of_first([b"v"].iter().map(|value| record(*value, 0)), 100)
                .stamp(sender);
            let header = batch::check(&bytes).unwrap();
            (header.producer_id, header.base_sequence, header.is_transactional())
        };
        assert_eq!(stamped(BatchSender::Idempotent(producer, Sequence(9))), (4, 9, false));
        assert_eq!(stamped(BatchSender::Transactional(producer, Sequence(9))), (4, 9, true));
    }

    #[test]
    fn compression_never_makes_a_batch_longer() {
        for (length, expected) in [(1, Compression::None), (1_000, Compression::Gzip)] {
            let values = [vec![7; length]];
            let batch = PackedBatch::of_first(values.iter().map(|value| record(value, 0)), 100);
            let bytes = batch.compressed(Compression::Gzip, 1).unwrap().stamp(BatchSender::Plain);
            assert_eq!(batch::check(&bytes).unwrap().compression().unwrap(), expected);
        }
    }
}

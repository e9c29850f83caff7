//! A batch of records that the broker writes itself. A header's name may repeat, and need not be text.

use std::io;

use bytes::Bytes;
use ottla_model::{BatchProducer, ProducerIdAndEpoch, Sequence, TimestampMs, varint};

use super::{ATTRIBUTE_TRANSACTIONAL, BATCH_HEADER_BYTES, BatchHeader, Compression};
use crate::compress::compress;
use crate::fetched::FetchedRecord;

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct BatchBuilder {
    body: Vec<u8>,
    count: u32,
    /// Set once the body is compressed.
    codec: Option<Compression>,
}

/// The distances of a record from the first offset and the first timestamp of its batch.
#[derive(Clone, Copy, Debug)]
pub struct RecordDeltas {
    /// In offsets.
    pub offset: i64,
    /// In milliseconds.
    pub time_ms: i64,
}

/// The producer's fields of a new batch.
#[derive(Clone, Copy, Debug)]
pub struct BatchStamp {
    /// Its producer, and the sequence of its first record.
    pub producer: BatchProducer,
    /// Whether it belongs to a transaction.
    pub is_transactional: bool,
    /// The timestamp from which those of its records count.
    pub base_time: TimestampMs,
    /// The latest timestamp of its records.
    pub max_time: TimestampMs,
}

impl BatchBuilder {
    /// Appends the key, the value and the headers of a record, unless the batch would exceed `bytes_max`.
    pub fn push(&mut self, record: &FetchedRecord<'_>, bytes_max: usize) -> bool {
        self.push_at(record, RecordDeltas { offset: self.count.into(), time_ms: 0 }, bytes_max)
    }

    /// The same for a record with an offset and a timestamp of its own.
    pub fn push_at(
        &mut self,
        record: &FetchedRecord<'_>,
        deltas: RecordDeltas,
        bytes_max: usize,
    ) -> bool {
        assert!(self.codec.is_none(), "a compressed batch takes no more records");
        let header_bytes = record
            .headers
            .iter()
            .map(|(name, value)| nullable_bytes(Some(name)) + nullable_bytes(*value));
        let length = 1
            + signed_bytes(deltas.time_ms)
            + signed_bytes(deltas.offset)
            + nullable_bytes(record.key)
            + nullable_bytes(record.value)
            + signed_bytes(record.headers.len() as i64)
            + header_bytes.sum::<usize>();
        if self.bytes() + signed_bytes(length as i64) + length > bytes_max {
            return false;
        }
        let body = &mut self.body;
        varint::put_signed(body, length as i64);
        let start = body.len();
        // Attributes.
        body.push(0);
        varint::put_signed(body, deltas.time_ms);
        varint::put_signed(body, deltas.offset);
        put_nullable(record.key, body);
        put_nullable(record.value, body);
        varint::put_signed(body, record.headers.len() as i64);
        for (name, value) in &record.headers {
            put_nullable(Some(name), body);
            put_nullable(*value, body);
        }
        assert_eq!(body.len() - start, length, "a record has the length that precedes it");
        self.count += 1;
        true
    }

    /// An empty batch with room for records of these bytes.
    pub fn with_capacity(bytes: usize) -> Self {
        Self { body: Vec::with_capacity(bytes), ..Self::default() }
    }

    /// The length of the batch so far.
    pub fn bytes(&self) -> usize {
        BATCH_HEADER_BYTES + self.body.len()
    }

    /// The same records, compressed. `level` applies to gzip and zstd.
    pub fn compressed(self, codec: Compression, level: i32) -> io::Result<Self> {
        assert!(self.codec.is_none(), "a batch is compressed once");
        let body = compress(codec, Some(level), self.body)?;
        Ok(Self { body, count: self.count, codec: Some(codec) })
    }

    /// The first batch of a producer epoch, whose records all have one timestamp.
    pub fn finish(self, producer: ProducerIdAndEpoch, time: TimestampMs) -> Bytes {
        let producer =
            BatchProducer { id: producer.id, epoch: producer.epoch, base_sequence: Sequence::ZERO };
        self.finish_stamped(BatchStamp {
            producer,
            is_transactional: false,
            base_time: time,
            max_time: time,
        })
    }

    /// Any batch of an idempotent producer.
    pub fn finish_stamped(self, stamp: BatchStamp) -> Bytes {
        let header = BatchHeader {
            base_offset: 0,
            length: 0,
            leader_epoch: -1,
            crc: 0,
            attributes: if stamp.is_transactional { ATTRIBUTE_TRANSACTIONAL } else { 0 },
            last_offset_delta: self.count.cast_signed() - 1,
            base_timestamp: stamp.base_time.0,
            max_timestamp: stamp.max_time.0,
            producer_id: stamp.producer.id.0,
            producer_epoch: stamp.producer.epoch.0,
            base_sequence: stamp.producer.base_sequence.0,
            record_count: 0,
        };
        self.finish_as(header)
    }

    /// The batch with the offsets, the times and the producer of a header.
    pub fn finish_as(self, header: BatchHeader) -> Bytes {
        let header = BatchHeader { record_count: self.count.cast_signed(), ..header };
        let codec = self.codec.unwrap_or(Compression::None);
        [&header.for_body(codec, &self.body)[..], &self.body].concat().into()
    }
}

/// The length of a signed varint.
fn signed_bytes(value: i64) -> usize {
    let zigzag = ((value << 1) ^ (value >> 63)).cast_unsigned();
    (zigzag | 1).ilog2() as usize / 7 + 1
}

fn nullable_bytes(bytes: Option<&[u8]>) -> usize {
    bytes.map_or(1, |bytes| signed_bytes(bytes.len() as i64) + bytes.len())
}

fn put_nullable(bytes: Option<&[u8]>, out: &mut Vec<u8>) {
    let Some(bytes) = bytes else { return varint::put_signed(out, -1) };
    varint::put_signed(out, bytes.len() as i64);
    out.extend_from_slice(bytes);
}

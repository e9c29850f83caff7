//! An uncompressed batch of records that the broker writes itself. A header's name may repeat, and need not be text.

use bytes::Bytes;
use ottla_model::{ProducerIdAndEpoch, TimestampMs};

use super::{BATCH_HEADER_BYTES, BatchHeader, Compression};
use crate::fetched::FetchedRecord;
use crate::records::put_varint;

/// See the module.
#[derive(Debug, Default)]
pub struct BatchBuilder {
    body: Vec<u8>,
    count: u32,
}

impl BatchBuilder {
    /// Appends the key, the value and the headers of a record, unless the batch would exceed `bytes_max`.
    pub fn push(&mut self, record: &FetchedRecord<'_>, bytes_max: usize) -> bool {
        // Attributes and timestamp delta.
        let mut fields = vec![0, 0];
        put_varint(self.count.into(), &mut fields);
        put_nullable(record.key, &mut fields);
        put_nullable(record.value, &mut fields);
        put_varint(record.headers.len() as u64, &mut fields);
        for (name, value) in &record.headers {
            put_nullable(Some(name), &mut fields);
            put_nullable(*value, &mut fields);
        }
        let before = self.body.len();
        put_nullable(Some(&fields), &mut self.body);
        let fits = BATCH_HEADER_BYTES + self.body.len() <= bytes_max;
        match fits {
            true => self.count += 1,
            false => self.body.truncate(before),
        }
        fits
    }

    /// The first batch of a producer epoch, whose records all have one timestamp.
    pub fn finish(self, producer: ProducerIdAndEpoch, time: TimestampMs) -> Bytes {
        let header = BatchHeader {
            base_offset: 0,
            length: 0,
            leader_epoch: -1,
            crc: 0,
            attributes: 0,
            last_offset_delta: self.count.cast_signed() - 1,
            base_timestamp: time.0,
            max_timestamp: time.0,
            producer_id: producer.id.0,
            producer_epoch: producer.epoch.0,
            base_sequence: 0,
            record_count: self.count.cast_signed(),
        };
        [&header.for_body(Compression::None, &self.body)[..], &self.body].concat().into()
    }
}

fn put_nullable(bytes: Option<&[u8]>, out: &mut Vec<u8>) {
    // 1 is the zigzag encoding of −1.
    let Some(bytes) = bytes else { return out.push(1) };
    put_varint(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

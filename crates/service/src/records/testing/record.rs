//! The records of fetched batches.

use bytes::Bytes;
use ottla_model::{ClientName, Offset, PartitionId, TimestampMs};
use ottla_wire::decompress::Scratch;
use ottla_wire::fetched::PlainBatch;
use ottla_wire::fetched_batches::{FetchedBatch, FetchedBatches};

use crate::records::RecordHeader;
use crate::service::{ServiceError, ServiceErrorKind as Kind};

/// The bytes of batches that one poll fetches, unless its first batch has more.
pub(super) const POLL_BYTES: usize = 1 << 20;

/// A poll decodes no further batch once its records have this much memory.
pub(super) const DECODED_BYTES: usize = 16 << 20;

/// The most headers of a record that is read. A compressed batch could have so many that they fill the memory.
const HEADERS_MAX: usize = 100_000;

/// A record that was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumedRecord {
    /// The name of its topic.
    pub topic: ClientName,
    /// Its partition.
    pub partition: PartitionId,
    /// Its offset.
    pub offset: Offset,
    /// Its timestamp; −1 for none.
    pub timestamp: TimestampMs,
    /// `None` is null.
    pub key: Option<Bytes>,
    /// `None` is a tombstone.
    pub value: Option<Bytes>,
    /// Its headers, in order.
    pub headers: Vec<RecordHeader>,
}

/// The fetched batches of one partition.
pub(super) struct PartitionBatches {
    pub topic: ClientName,
    pub partition: PartitionId,
    pub batches: FetchedBatches,
}

/// The records of one poll, while they are decoded.
#[derive(Default)]
pub(super) struct DecodedRecords {
    pub records: Vec<ConsumedRecord>,
    /// Their memory.
    pub bytes: usize,
    scratch: Scratch,
}

impl PartitionBatches {
    pub fn walk(&self) -> impl Iterator<Item = Result<FetchedBatch<&[u8]>, ServiceError>> {
        self.batches.iter().map(|batch| batch.map_err(|error| self.damage(&error)))
    }

    fn damage(&self, reason: &dyn std::fmt::Display) -> ServiceError {
        let Self { topic, partition, .. } = self;
        let index = partition.index.0;
        let message = format!("topic {topic}, partition {index}: cannot read a batch: {reason}");
        ServiceError::new(Kind::Corrupt, message)
    }
}

impl DecodedRecords {
    /// Adds the wanted records of one batch of a partition.
    pub fn add(
        &mut self,
        source: &PartitionBatches,
        batch: &[u8],
        is_wanted: impl Fn(Offset) -> bool,
    ) -> Result<(), ServiceError> {
        let plain =
            PlainBatch::new(batch, &mut self.scratch).map_err(|error| source.damage(&error))?;
        self.bytes += plain.plain_bytes();
        for record in plain.records_within(HEADERS_MAX + 1) {
            let record = record.ok_or_else(|| source.damage(&"a record is malformed"))?;
            if !is_wanted(Offset(record.offset)) {
                continue;
            }
            if record.headers.len() > HEADERS_MAX {
                return Err(source.damage(&format!("a record has more than {HEADERS_MAX} headers")));
            }
            self.bytes +=
                size_of::<ConsumedRecord>() + record.headers.len() * size_of::<RecordHeader>();
            let copy = Bytes::copy_from_slice;
            self.records.push(ConsumedRecord {
                topic: source.topic.clone(),
                partition: source.partition,
                offset: Offset(record.offset),
                timestamp: TimestampMs(record.timestamp),
                key: record.key.map(copy),
                value: record.value.map(copy),
                headers: record
                    .headers
                    .iter()
                    .map(|(name, value)| (copy(name), value.map(copy)))
                    .collect(),
            });
        }
        Ok(())
    }
}

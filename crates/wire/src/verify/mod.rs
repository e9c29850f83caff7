//! The verification of a batch before it is stored.
//!
//! The number of records, their offset deltas (0, 1, 2, …) and the largest timestamp come from the
//! records, not from the header. A batch that consumers cannot read is refused: wrong lengths,
//! headers without a name, invalid compressed data. The bytes are never changed.
//!
//! A [`ReceivedBatch`] has a consistent header and a valid checksum. [`ReceivedBatch::verify`]
//! checks its records and returns a [`VerifiedBatch`]; the write path accepts nothing else. An
//! operator can switch the decompression of large batches off, and then
//! [`ReceivedBatch::with_unchecked_records`] trusts the header.
//!
//! Source: Kafka's `LogValidator`, `DefaultRecordBatch`.

use bytes::Bytes;
use ottla_model::{BatchProducer, TimestampMs, TimestampType};

use crate::batch::{BATCH_HEADER_BYTES, BatchHeader, Compression, check};
use crate::batch_error::{BatchError, RefusedReason, RefusedRecord};
use crate::decompress::{self, OutputLimits, Scratch};
use crate::limits;
use crate::lz4_frame;
use crate::records::{RecordHead, RecordsError, records};

/// A batch with a valid header.
#[derive(Clone, Debug)]
pub struct ReceivedBatch {
    header: BatchHeader,
    codec: Compression,
    bytes: Bytes,
}

/// The rules of a topic for its records.
#[derive(Clone, Copy, Debug)]
pub struct RecordRules {
    /// Every record needs a key, because the topic is compacted.
    pub keys_required: bool,
    /// The limits of timestamps; `None` if the topic replaces them.
    pub timestamps: Option<TimestampLimits>,
    /// The longest record in a compressed batch; `None` without a limit.
    pub decompressed_bytes_max: Option<usize>,
    /// The largest number of refused records in an error; at least one is in it.
    pub refused_max: usize,
}

/// The allowed distance of timestamps from the broker's time.
#[derive(Clone, Copy, Debug)]
pub struct TimestampLimits {
    /// The broker's time.
    pub now: TimestampMs,
    /// `message.timestamp.before.max.ms`
    pub before_max_ms: i64,
    /// `message.timestamp.after.max.ms`
    pub after_max_ms: i64,
}

impl RecordRules {
    /// Accepts every record.
    pub const NONE: Self = Self {
        keys_required: false,
        timestamps: None,
        decompressed_bytes_max: None,
        refused_max: 1,
    };
}

impl TimestampLimits {
    /// Whether a record may have this timestamp. Kafka's "no timestamp" is always allowed.
    pub fn allow(&self, timestamp: TimestampMs) -> bool {
        let behind = self.now.0.saturating_sub(timestamp.0);
        let ahead = timestamp.0.saturating_sub(self.now.0);
        timestamp == TimestampMs::NONE
            || (behind <= self.before_max_ms && ahead <= self.after_max_ms)
    }
}

impl RecordRules {
    fn refusal(&self, has_key: bool, timestamp: TimestampMs) -> Option<RefusedReason> {
        if self.keys_required && !has_key {
            return Some(RefusedReason::NoKey);
        }
        let limits = self.timestamps.filter(|limits| !limits.allow(timestamp))?;
        Some(RefusedReason::Timestamp { timestamp, now: limits.now })
    }
}

/// A batch that can be stored. Its fields need no further check.
#[derive(Clone, Debug)]
pub struct VerifiedBatch {
    header: BatchHeader,
    max_timestamp: TimestampMs,
    bytes: Bytes,
}

impl ReceivedBatch {
    /// Checks that `bytes` are exactly one batch, with a valid checksum, consistent counts, a known
    /// codec, and without the bits that only brokers set. The caller checks whether it is
    /// transactional.
    ///
    /// The CRC costs one pass over the bytes.
    pub fn read(bytes: Bytes) -> Result<Self, BatchError> {
        let header = check(&bytes)?;
        let codec = header.compression()?;
        check_attributes(&header)?;
        check_producer(&header)?;
        let batch = Self { header, codec, bytes };
        batch.check_count()?;
        Ok(batch)
    }

    /// The codec of its records.
    pub fn codec(&self) -> Compression {
        self.codec
    }

    /// Whether it belongs to a transaction.
    pub fn is_transactional(&self) -> bool {
        self.header.is_transactional()
    }

    /// The idempotent producer's fields; `None` for a plain producer.
    pub fn producer(&self) -> Option<ottla_model::BatchProducer> {
        self.header.producer()
    }

    /// A copy with another producer id.
    #[must_use]
    pub fn with_producer_id(&self, id: ottla_model::ProducerId) -> Self {
        let changed = BatchHeader { producer_id: id.0, ..self.header };
        let bytes =
            Bytes::from([&changed.for_body(self.codec, self.body())[..], self.body()].concat());
        Self::read(bytes).expect("the batch is as valid as before")
    }

    /// Its records, as received.
    fn body(&self) -> &[u8] {
        self.bytes.get(BATCH_HEADER_BYTES..).unwrap_or_default()
    }

    /// The length of its records, as received.
    pub fn body_bytes(&self) -> usize {
        self.body().len()
    }

    /// Whether the maximum timestamp in the header is possible. Old clients send −1.
    pub fn has_plausible_max_timestamp(&self) -> bool {
        let BatchHeader { base_timestamp, max_timestamp, .. } = self.header;
        max_timestamp != TimestampMs::NONE.0 && max_timestamp >= base_timestamp
    }

    /// Checks every record. With smaller limits than [`OutputLimits::full`] the error
    /// [`BatchError::Unreadable`] may only mean that they were too small.
    pub fn verify(
        &self,
        rules: &RecordRules,
        limits: OutputLimits,
        scratch: &mut Scratch,
    ) -> Result<VerifiedBatch, BatchError> {
        let max_timestamp = match self.codec {
            Compression::None => self.check_records(self.body(), rules)?,
            codec => {
                let unreadable = |reason| BatchError::Unreadable { record: 0, reason };
                if codec == Compression::Lz4 {
                    lz4_frame::check(self.body()).map_err(|e| unreadable(e.to_owned()))?;
                }
                let plain = decompress::plain(codec, self.body(), limits, scratch);
                self.check_records(plain.map_err(|e| unreadable(e.to_string()))?, rules)?
            }
        };
        Ok(VerifiedBatch { header: self.header, max_timestamp, bytes: self.bytes.clone() })
    }

    /// Trusts the header of the batch. Only its first and its largest timestamp are checked against
    /// the rules.
    pub fn with_unchecked_records(&self, rules: &RecordRules) -> Result<VerifiedBatch, BatchError> {
        let BatchHeader { base_timestamp, max_timestamp, .. } = self.header;
        for timestamp in [base_timestamp, max_timestamp].map(TimestampMs) {
            if let Some(reason) = rules.refusal(true, timestamp) {
                return Err(BatchError::Refused(vec![RefusedRecord { record: 0, reason }]));
            }
        }
        let max_timestamp = TimestampMs(max_timestamp);
        Ok(VerifiedBatch { header: self.header, max_timestamp, bytes: self.bytes.clone() })
    }

    /// Checks that record count and last offset delta match, and that the bytes can have so many
    /// records. The latter matters for compressed batches whose records are not checked.
    fn check_count(&self) -> Result<(), BatchError> {
        let BatchHeader { record_count: count, last_offset_delta, .. } = self.header;
        if count < 1 || last_offset_delta != count - 1 {
            return Err(BatchError::Count { count, last_offset_delta });
        }
        let bytes = self.body_bytes();
        let capacity = match self.codec {
            Compression::None => bytes,
            _ => limits::decompressed_bytes_max(bytes),
        };
        match usize::try_from(count) {
            Ok(records) if records <= capacity / limits::RECORD_BYTES_MIN => Ok(()),
            _ => Err(BatchError::CountTooLarge { count, bytes }),
        }
    }

    /// Checks all records and returns their largest timestamp.
    fn check_records(
        &self,
        plain: impl std::io::BufRead,
        rules: &RecordRules,
    ) -> Result<TimestampMs, BatchError> {
        let claimed = self.header.record_count;
        let bytes_max = rules.decompressed_bytes_max.filter(|_| self.codec != Compression::None);
        let mut found = 0;
        let mut largest = TimestampMs::NONE;
        let mut refused = Vec::new();
        for record in records(plain) {
            let RecordHead { offset_delta, timestamp_delta, has_key, bytes } =
                record.map_err(batch_error)?;
            if found == claimed {
                return Err(BatchError::WrongCount { claimed, found: found.saturating_add(1) });
            }
            let timestamp = self.header.base_timestamp.checked_add(timestamp_delta);
            // Consumers compute offsets from these deltas, and the next batch begins after the
            // count.
            let Some(timestamp) = timestamp.filter(|_| offset_delta == found) else {
                return Err(BatchError::Record { record: found });
            };
            let timestamp = TimestampMs(timestamp);
            largest = largest.max(timestamp);
            let exceeded = bytes_max.filter(|max| bytes > *max);
            let too_large = exceeded.map(|max| RefusedReason::TooLarge { bytes, max });
            if let Some(reason) = too_large.or_else(|| rules.refusal(has_key, timestamp))
                && refused.len() < rules.refused_max.max(1)
            {
                refused.push(RefusedRecord { record: found, reason });
            }
            found += 1;
        }
        if found != claimed {
            return Err(BatchError::WrongCount { claimed, found });
        }
        if refused.is_empty() { Ok(largest) } else { Err(BatchError::Refused(refused)) }
    }
}

fn batch_error(error: RecordsError) -> BatchError {
    let number = |record| i32::try_from(record).unwrap_or(i32::MAX);
    match error {
        RecordsError::Malformed { record } => BatchError::Record { record: number(record) },
        RecordsError::Unreadable { record, reason } => {
            BatchError::Unreadable { record: number(record), reason }
        }
    }
}

fn check_attributes(header: &BatchHeader) -> Result<(), BatchError> {
    if header.is_control() {
        return Err(BatchError::Control);
    }
    if header.has_abort_mark() {
        return Err(BatchError::AbortMark);
    }
    if header.has_delete_horizon() {
        return Err(BatchError::DeleteHorizon);
    }
    if header.timestamp_type() == TimestampType::LogAppendTime {
        return Err(BatchError::TimestampType);
    }
    Ok(())
}

fn check_producer(header: &BatchHeader) -> Result<(), BatchError> {
    if header.producer_id >= 0 && (header.producer_epoch < 0 || header.base_sequence < 0) {
        return Err(BatchError::Producer {
            id: header.producer_id,
            epoch: header.producer_epoch,
            sequence: header.base_sequence,
        });
    }
    Ok(())
}

impl VerifiedBatch {
    /// The received bytes: exactly one batch.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Copies its bytes, which otherwise keep the whole frame in memory.
    pub fn detach(&mut self) {
        self.bytes = Bytes::copy_from_slice(&self.bytes);
    }

    /// The number of records.
    pub fn record_count(&self) -> u32 {
        self.header.record_count.unsigned_abs()
    }

    /// Offset of the last record, relative to the first.
    pub fn last_offset_delta(&self) -> i32 {
        self.header.last_offset_delta
    }

    /// The largest timestamp of its records.
    pub fn max_timestamp(&self) -> TimestampMs {
        self.max_timestamp
    }

    /// Whether it belongs to a transaction.
    pub fn is_transactional(&self) -> bool {
        self.header.is_transactional()
    }

    /// Its verified checksum.
    pub fn crc(&self) -> u32 {
        self.header.crc
    }

    /// The idempotent producer's fields; `None` for a plain producer.
    pub fn producer(&self) -> Option<BatchProducer> {
        self.header.producer()
    }
}

#[cfg(test)]
mod tests;

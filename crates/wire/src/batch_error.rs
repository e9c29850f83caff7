//! The errors of record batches.

use ottla_model::TimestampMs;

/// An invalid batch. The message is for the producer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// There are no bytes.
    #[error("there is no record batch")]
    Empty,
    /// The batch is incomplete.
    #[error("the record batch is truncated: {have} bytes of {need}")]
    Truncated {
        /// The received bytes.
        have: usize,
        /// The length of the batch.
        need: usize,
    },
    /// The length is impossible.
    #[error("the record batch has an invalid length field: {0}")]
    Length(i32),
    /// The format is not record batch version 2.
    #[error("the record batch has magic {0}; only 2 is supported")]
    Magic(i8),
    /// The checksum does not match the bytes.
    #[error("the record batch is corrupt: CRC-32C {computed:#010x}, stored {stored:#010x}")]
    Crc {
        /// The checksum of the received bytes.
        computed: u32,
        /// The checksum in the header.
        stored: u32,
    },
    /// Bytes follow the first batch.
    #[error("exactly one record batch per partition is allowed; {0} bytes follow the first")]
    SeveralBatches(usize),
    /// The codec in the attributes does not exist.
    #[error("the record batch uses unknown compression codec {0}")]
    UnknownCompression(u16),
    /// A bit that only brokers may set.
    #[error("clients cannot write control batches")]
    Control,
    /// A bit that only brokers may set.
    #[error("clients cannot set a delete horizon")]
    DeleteHorizon,
    /// A bit that only brokers may set, also for topics with this timestamp type.
    #[error("a producer cannot set the timestamp type LogAppendTime")]
    TimestampType,
    /// Bits that only merges may set, or a damaged value in them.
    #[error("a transactional batch has invalid attribute bits above bit 6")]
    AbortMark,
    /// The producer id has no valid epoch or sequence.
    #[error(
        "producer id {id} needs an epoch and a sequence of 0 or more, not {epoch} and {sequence}"
    )]
    Producer {
        /// The producer id.
        id: i64,
        /// The producer epoch.
        epoch: i16,
        /// The base sequence.
        sequence: i32,
    },
    /// Record count and last offset delta do not match, or there is no record.
    #[error("record count {count} does not match last offset delta {last_offset_delta}")]
    Count {
        /// The record count.
        count: i32,
        /// The last offset delta.
        last_offset_delta: i32,
    },
    /// The record count is larger than the bytes allow.
    #[error("{count} records cannot fit in the {bytes} bytes of the record batch")]
    CountTooLarge {
        /// The record count.
        count: i32,
        /// Bytes after the header.
        bytes: usize,
    },
    /// A record has wrong lengths, a wrong offset delta, an overflowing timestamp, or a header
    /// without a name.
    #[error("record {record} of the batch is malformed")]
    Record {
        /// The number of the record, from 0.
        record: i32,
    },
    /// The records could not be decompressed up to their end.
    #[error("record {record} of the batch cannot be read: {reason}")]
    Unreadable {
        /// The number of the first unread record, from 0.
        record: i32,
        /// The message of the decoder.
        reason: String,
    },
    /// The number of records differs from the header.
    #[error("the record batch has {found} records, but its header says {claimed}")]
    WrongCount {
        /// The number in the header.
        claimed: i32,
        /// The number of records; one more than `claimed` stands for any larger number.
        found: i32,
    },
    /// The topic refuses records.
    #[error("the topic rejects {} of the records; the first: {}", .0.len(), first(.0))]
    Refused(Vec<RefusedRecord>),
}

fn first(refused: &[RefusedRecord]) -> String {
    refused.first().map(ToString::to_string).unwrap_or_default()
}

/// A record that the topic refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("record {record}: {reason}")]
pub struct RefusedRecord {
    /// The number of the record, from 0.
    pub record: i32,
    /// The reason.
    pub reason: RefusedReason,
}

impl RefusedRecord {
    fn is_for_timestamp(&self) -> bool {
        matches!(self.reason, RefusedReason::Timestamp { .. })
    }
}

/// The reason why a topic refuses a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RefusedReason {
    /// The record has no key, and the topic is compacted.
    #[error("records in a compacted topic need a key")]
    NoKey,
    /// The record is too long after its decompression.
    #[error("it has {bytes} bytes after decompression; max.decompressed.message.bytes is {max}")]
    TooLarge {
        /// Its length.
        bytes: usize,
        /// The topic's limit.
        max: usize,
    },
    /// The timestamp is too far from the broker's time.
    #[error("timestamp {timestamp} is too far from the broker's time {now}")]
    Timestamp {
        /// The record's timestamp.
        timestamp: TimestampMs,
        /// The broker's time.
        now: TimestampMs,
    },
}

/// The kind of a [`BatchError`], which decides the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchErrorKind {
    /// The bytes were damaged in transit or in memory.
    Corrupt,
    /// The sender broke a rule.
    Invalid,
    /// The topic refuses a timestamp.
    InvalidTimestamp,
    /// The codec is unknown.
    UnsupportedCompression,
}

impl BatchError {
    /// The kind of the error.
    pub fn kind(&self) -> BatchErrorKind {
        match self {
            Self::Truncated { .. } | Self::Length(_) | Self::Crc { .. } => BatchErrorKind::Corrupt,
            // 0 and 1 are Kafka's older formats, which it refuses as invalid.
            Self::Magic(0 | 1) => BatchErrorKind::Invalid,
            Self::Magic(_) => BatchErrorKind::Corrupt,
            Self::UnknownCompression(_) => BatchErrorKind::UnsupportedCompression,
            Self::Empty
            | Self::SeveralBatches(_)
            | Self::Control
            | Self::DeleteHorizon
            | Self::AbortMark
            | Self::Producer { .. }
            | Self::Count { .. }
            | Self::CountTooLarge { .. }
            | Self::Record { .. }
            | Self::Unreadable { .. }
            | Self::WrongCount { .. } => BatchErrorKind::Invalid,
            Self::TimestampType => BatchErrorKind::InvalidTimestamp,
            // One refused timestamp is enough, as in Kafka.
            Self::Refused(refused) => match refused.iter().any(RefusedRecord::is_for_timestamp) {
                true => BatchErrorKind::InvalidTimestamp,
                false => BatchErrorKind::Invalid,
            },
        }
    }
}

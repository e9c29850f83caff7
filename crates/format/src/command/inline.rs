//! The command of the inline route: record batches that are part of their commit.

use std::fmt;
use std::sync::Arc;

use ottla_model::{BatchProducer, BrokerAuthor, BytePosition, ObjectSeq, PartitionId, TimestampMs};

use super::field::CommandField;
use super::objects::{BATCH_BYTES_MIN, PreviousBatch, put_batch, read_batch};
use super::{BatchTransaction, CommitBatch};
use crate::codec::{ByteReader, DecodeError, Result, put_flag, put_varint};
use crate::wire_value::WireValue;

/// See [`CommandBody::CommitInline`](super::CommandBody::CommitInline). The reply has one outcome:
/// [`Abandoned`](super::ObjectOutcome::Abandoned) says that the flush is declined, and none of its batches is stored.
#[derive(Clone, Debug, PartialEq)]
pub struct CommitInline {
    /// The writer.
    pub author: BrokerAuthor,
    /// The number of the flush, apart from those of the writer's objects.
    pub seq: ObjectSeq,
    /// How many flushes right before it the writer has not finished. It knows the outcomes of all lower ones. With a value
    /// above 0, the flush is not decided before its predecessor, and is declined if its predecessor was.
    pub follows: u8,
    /// Those of one producer and partition are in send order. A flush without any is declined.
    pub batches: Vec<InlineBatch>,
    /// The Raft ids of the controllers that have synced its staged batches. Only the leader checks them.
    pub holders: Vec<u64>,
}

/// One record batch of a flush. The other fields are those of a [`CommitBatch`].
#[derive(Clone, PartialEq)]
pub struct InlineBatch {
    /// Its partition.
    pub partition: PartitionId,
    /// Its number of records less one.
    pub last_offset_delta: i32,
    /// The largest timestamp of its records.
    pub max_timestamp: TimestampMs,
    /// Its producer, when it is idempotent.
    pub producer: Option<BatchProducer>,
    /// Its transaction, when it is transactional.
    pub transaction: Option<BatchTransaction>,
    /// As the producer sent them.
    pub bytes: BatchBytes,
}

/// The bytes of an [`InlineBatch`].
#[derive(Clone, PartialEq)]
pub enum BatchBytes {
    /// In the command.
    Carried(Arc<[u8]>),
    /// In the journals of two controllers.
    Staged {
        /// Their number.
        length: u32,
        /// Their CRC-32C.
        checksum: u32,
    },
}

impl BatchBytes {
    /// Their number.
    pub fn length(&self) -> usize {
        match self {
            Self::Carried(bytes) => bytes.len(),
            Self::Staged { length, .. } => *length as usize,
        }
    }

    /// The bytes, unless they are staged.
    pub fn carried(&self) -> Option<&Arc<[u8]>> {
        match self {
            Self::Carried(bytes) => Some(bytes),
            Self::Staged { .. } => None,
        }
    }
}

impl From<Vec<u8>> for BatchBytes {
    fn from(bytes: Vec<u8>) -> Self {
        Self::Carried(bytes.into())
    }
}

/// More than the encoding of a batch has besides its bytes, unless it is transactional.
const SUMMARY_BYTES_USUAL: usize = 64;

impl CommitInline {
    /// The bytes of all its batches.
    pub fn record_bytes(&self) -> usize {
        self.batches.iter().map(|batch| batch.bytes.length()).sum()
    }

    /// The bytes of those that are not staged.
    pub fn carried_bytes(&self) -> usize {
        self.batches.iter().filter_map(|batch| Some(batch.bytes.carried()?.len())).sum()
    }

    /// The number of its staged batches.
    pub fn staged_batches(&self) -> usize {
        self.batches.iter().filter(|batch| batch.bytes.carried().is_none()).count()
    }
}

impl InlineBatch {
    /// The batch without its bytes, at position 0.
    pub fn summary(&self) -> CommitBatch {
        let Self { partition, last_offset_delta, max_timestamp, producer, transaction, .. } = *self;
        let length = u32::try_from(self.bytes.length()).unwrap_or(u32::MAX);
        let position = BytePosition(0);
        CommitBatch {
            partition,
            position,
            length,
            last_offset_delta,
            max_timestamp,
            producer,
            transaction,
        }
    }
}

/// Records never reach a log line.
impl fmt::Debug for InlineBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.summary().fmt(f)
    }
}

/// The first version with [`CommitInline::follows`].
const FOLLOWING_VERSION: u8 = 4;

/// The first version with [`BatchBytes::Staged`].
const STAGED_VERSION: u8 = 5;

/// ```text
/// author · seq varint · from version 4 on: follows u8 · from version 5 on: list of holder varint · list of batch
/// batch   as the first of an object at position 0 · from version 5 on: is staged u8 · its bytes, or their checksum u32
/// ```
impl CommandField for CommitInline {
    fn version(&self) -> u8 {
        if !self.holders.is_empty() || self.staged_batches() > 0 {
            return STAGED_VERSION;
        }
        if self.follows > 0 {
            return FOLLOWING_VERSION;
        }
        self.batches
            .iter()
            .filter_map(|batch| Some(batch.transaction?.version()))
            .max()
            .unwrap_or(1)
    }

    fn encode(&self, out: &mut Vec<u8>) {
        let version = self.version();
        out.reserve(self.carried_bytes() + (self.batches.len() + 1) * SUMMARY_BYTES_USUAL);
        self.author.encode(out);
        self.seq.encode(out);
        if version >= FOLLOWING_VERSION {
            out.push(self.follows);
        }
        if version >= STAGED_VERSION {
            self.holders.put(out);
        }
        put_varint(out, self.batches.len() as u64);
        let mut previous = PreviousBatch::NONE;
        for batch in &self.batches {
            let summary = batch.summary();
            previous.begin_object();
            put_batch(out, &summary, &previous);
            previous.advance(&summary);
            if version >= STAGED_VERSION {
                put_flag(out, batch.bytes.carried().is_none());
            }
            match &batch.bytes {
                BatchBytes::Carried(bytes) => out.extend_from_slice(bytes),
                BatchBytes::Staged { checksum, .. } => out.extend(checksum.to_le_bytes()),
            }
        }
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        let (author, seq) = (BrokerAuthor::decode(r, version)?, ObjectSeq::decode(r, version)?);
        let follows = if version >= FOLLOWING_VERSION { r.u8("unfinished flushes")? } else { 0 };
        let may_stage = version >= STAGED_VERSION;
        let holders = if may_stage { WireValue::read(r, "holders")? } else { Vec::new() };
        let mut previous = PreviousBatch::NONE;
        let mut batches = Vec::new();
        for _ in 0..r.count(BATCH_BYTES_MIN, "batch count")? {
            previous.begin_object();
            let summary = read_batch(r, &previous)?;
            previous.advance(&summary);
            if summary.position != BytePosition(0) {
                let value = summary.position.0.into();
                return Err(DecodeError::Invalid { what: "position of an inline batch", value });
            }
            let length = summary.length;
            let bytes = match may_stage && r.flag("is staged")? {
                true => BatchBytes::Staged { length, checksum: r.u32("batch checksum")? },
                false => BatchBytes::Carried(r.take(length as usize, "inline batch")?.into()),
            };
            let CommitBatch {
                partition,
                last_offset_delta,
                max_timestamp,
                producer,
                transaction,
                ..
            } = summary;
            batches.push(InlineBatch {
                partition,
                last_offset_delta,
                max_timestamp,
                producer,
                transaction,
                bytes,
            });
        }
        Ok(Self { author, seq, follows, batches, holders })
    }
}

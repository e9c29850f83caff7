//! The command of the inline route: record batches that are part of their commit.

use std::fmt;
use std::sync::Arc;

use ottla_model::{BatchProducer, BrokerAuthor, BytePosition, ObjectSeq, PartitionId, TimestampMs};

use super::field::CommandField;
use super::objects::{BATCH_BYTES_MIN, PreviousBatch, put_batch, read_batch};
use super::{BatchTransaction, CommitBatch};
use crate::codec::{ByteReader, DecodeError, Result, put_varint};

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
}

/// One record batch with its bytes. The other fields are those of a [`CommitBatch`].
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
    pub bytes: Arc<[u8]>,
}

/// More than the encoding of a batch has besides its bytes, unless it is transactional.
const SUMMARY_BYTES_USUAL: usize = 64;

impl CommitInline {
    /// The bytes of all its batches.
    pub fn record_bytes(&self) -> usize {
        self.batches.iter().map(|batch| batch.bytes.len()).sum()
    }
}

impl InlineBatch {
    /// The batch without its bytes, at position 0.
    pub fn summary(&self) -> CommitBatch {
        let Self { partition, last_offset_delta, max_timestamp, producer, transaction, .. } = *self;
        let length = u32::try_from(self.bytes.len()).unwrap_or(u32::MAX);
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

/// `author · seq varint · from version 4 on: follows u8 · list of (batch, as the first of an object at position 0 · its bytes)`
impl CommandField for CommitInline {
    fn version(&self) -> u8 {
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
        out.reserve(self.record_bytes() + (self.batches.len() + 1) * SUMMARY_BYTES_USUAL);
        self.author.encode(out);
        self.seq.encode(out);
        if self.follows > 0 {
            out.push(self.follows);
        }
        put_varint(out, self.batches.len() as u64);
        let mut previous = PreviousBatch::NONE;
        for batch in &self.batches {
            let summary = batch.summary();
            previous.begin_object();
            put_batch(out, &summary, &previous);
            previous.advance(&summary);
            out.extend_from_slice(&batch.bytes);
        }
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        let (author, seq) = (BrokerAuthor::decode(r, version)?, ObjectSeq::decode(r, version)?);
        let follows = if version >= FOLLOWING_VERSION { r.u8("unfinished flushes")? } else { 0 };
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
            let bytes = Arc::from(r.take(summary.length as usize, "inline batch")?);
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
        Ok(Self { author, seq, follows, batches })
    }
}

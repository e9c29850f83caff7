//! The commands that end the staging of batches.

use std::fmt;
use std::sync::Arc;

use ottla_model::{
    Attempt, BrokerAuthor, BytePosition, ObjectSeq, Offset, PartitionId, PartitionIndex, TopicId,
};

use super::field::{CommandField, ListedField};
use crate::codec::{ByteReader, Result, put_bytes, put_flag, put_varint, put_zigzag};

/// See [`CommandBody::CommitUpload`](super::CommandBody::CommitUpload).
#[derive(Clone, Debug, PartialEq)]
pub struct CommitUpload {
    /// The writer of the flushes and of the object.
    pub author: BrokerAuthor,
    /// The last flush with a batch in the object. It is part of the object's [name](crate::staged::upload_seq).
    pub last_flush: ObjectSeq,
    /// The verified upload.
    pub attempt: Attempt,
    /// The object's length in bytes.
    pub size: u64,
    /// Its batches, ascending by partition and offset.
    pub batches: Vec<UploadedBatch>,
}

/// A staged batch in an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UploadedBatch {
    /// Its partition.
    pub partition: PartitionId,
    /// Offset of its first record.
    pub base_offset: Offset,
    /// Its first byte in the object.
    pub position: BytePosition,
}

/// The batch before the first one.
const NO_BATCH: UploadedBatch = UploadedBatch {
    partition: PartitionId { topic: TopicId::ZERO, index: PartitionIndex(0) },
    base_offset: Offset(0),
    position: BytePosition(0),
};

/// ```text
/// author · last flush varint · attempt varint · size varint · list of batch
/// batch   same partition u8: 0 or 1 · [partition] · base offset zigzag · position zigzag
/// ```
///
/// Offset and position are differences to those of the batch before.
impl CommandField for CommitUpload {
    fn encode(&self, out: &mut Vec<u8>) {
        self.author.encode(out);
        self.last_flush.encode(out);
        self.attempt.encode(out);
        self.size.encode(out);
        put_varint(out, self.batches.len() as u64);
        let mut previous = &NO_BATCH;
        for batch in &self.batches {
            put_flag(out, batch.partition == previous.partition);
            if batch.partition != previous.partition {
                batch.partition.encode(out);
            }
            put_zigzag(out, batch.base_offset.0.wrapping_sub(previous.base_offset.0));
            put_zigzag(out, batch.position.0.wrapping_sub(previous.position.0).cast_signed());
            previous = batch;
        }
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        let author = BrokerAuthor::decode(r, version)?;
        let last_flush = ObjectSeq::decode(r, version)?;
        let attempt = Attempt::decode(r, version)?;
        let size = u64::decode(r, version)?;
        let mut batches: Vec<UploadedBatch> = Vec::new();
        for _ in 0..r.count(3, "batch count")? {
            let previous = *batches.last().unwrap_or(&NO_BATCH);
            let partition = match r.flag("same partition")? {
                true => previous.partition,
                false => super::merge::read_other_partition(r, version, previous.partition)?,
            };
            let base_offset = Offset(previous.base_offset.0.wrapping_add(r.zigzag("base offset")?));
            let position = previous.position.0.wrapping_add_signed(r.zigzag("batch position")?);
            batches.push(UploadedBatch {
                partition,
                base_offset,
                position: BytePosition(position),
            });
        }
        Ok(Self { author, last_flush, attempt, size, batches })
    }
}

/// A staged batch that becomes an inline extent.
#[derive(Clone, PartialEq, Eq)]
pub struct UnstagedBatch {
    /// Its partition.
    pub partition: PartitionId,
    /// Offset of its first record.
    pub base_offset: Offset,
    /// Its bytes. `None`: no journal has them, so its offsets stay without records.
    pub bytes: Option<Arc<[u8]>>,
}

/// Records never reach a log line.
impl fmt::Debug for UnstagedBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let length = self.bytes.as_ref().map(|bytes| bytes.len());
        write!(f, "{length:?} bytes at {} of {}", self.base_offset, self.partition)
    }
}

/// `partition · base offset zigzag · has bytes u8: 0 or 1 · [bytes]`
impl CommandField for UnstagedBatch {
    fn encode(&self, out: &mut Vec<u8>) {
        self.partition.encode(out);
        self.base_offset.encode(out);
        put_flag(out, self.bytes.is_some());
        if let Some(bytes) = &self.bytes {
            put_bytes(out, bytes);
        }
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        let partition = PartitionId::decode(r, version)?;
        let base_offset = Offset::decode(r, version)?;
        let bytes = r.flag("has bytes")?.then(|| r.bytes("unstaged batch")).transpose()?;
        Ok(Self { partition, base_offset, bytes: bytes.map(Arc::from) })
    }
}

impl ListedField for UnstagedBatch {
    const BYTES_MIN: usize = 19;
    const COUNT: &'static str = "batch count";
}

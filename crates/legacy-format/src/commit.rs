//! The objects of a commit. Each batch is written as its difference to the one before.
//!
//! ```text
//! object    seq varint · attempt varint · size varint · list of batch
//! batch     flags u8 · [topic u128] · [partition zigzag] · [gap zigzag] · length varint
//!           · last offset delta zigzag · difference of the largest timestamp zigzag
//!           · [producer id zigzag · producer epoch zigzag] · [base sequence zigzag]
//! ```

use ottla_format::codec::{ByteReader, Result};
use ottla_model::{
    Attempt, BatchProducer, PartitionId, PartitionIndex, ProducerEpoch, ProducerId, Sequence,
    TimestampMs, TopicId,
};

use crate::identity::invalid;
use crate::record::read_list;

const SAME_TOPIC: u8 = 1 << 0;
const SAME_INDEX: u8 = 1 << 1;
const CONTIGUOUS: u8 = 1 << 2;
const HAS_PRODUCER: u8 = 1 << 3;
const SAME_PRODUCER: u8 = 1 << 4;

/// An uploaded object.
#[derive(Clone, Debug, PartialEq)]
pub struct V1Upload {
    pub seq: u64,
    pub attempt: Attempt,
    pub size: u64,
    pub batches: Vec<V1Batch>,
}

/// A record batch in an uploaded object.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct V1Batch {
    pub partition: PartitionId,
    pub position: u64,
    pub length: u32,
    /// 1 or more.
    pub records: i32,
    pub max_timestamp: TimestampMs,
    pub producer: Option<BatchProducer>,
}

/// The values that the next batch refers to.
struct V1BatchReader {
    partition: PartitionId,
    end: u64,
    max_timestamp: i64,
    producer: (ProducerId, ProducerEpoch),
}

pub fn read_uploads(r: &mut ByteReader<'_>) -> Result<Vec<V1Upload>> {
    let mut batches = V1BatchReader {
        partition: PartitionId { topic: TopicId(0), index: PartitionIndex(0) },
        end: 0,
        max_timestamp: 0,
        producer: (ProducerId(0), ProducerEpoch(0)),
    };
    read_list(r, |r| {
        batches.end = 0;
        Ok(V1Upload {
            seq: r.varint("object sequence")?,
            attempt: Attempt(r.narrow("attempt")?),
            size: r.varint("object size")?,
            batches: read_list(r, |r| batches.read(r))?,
        })
    })
}

impl V1BatchReader {
    fn read(&mut self, r: &mut ByteReader<'_>) -> Result<V1Batch> {
        let flags = r.u8("batch flags")?;
        let has = |flag: u8| flags & flag != 0;
        if flags >= SAME_PRODUCER << 1 || (has(SAME_PRODUCER) && !has(HAS_PRODUCER)) {
            return Err(invalid("batch flags", flags));
        }
        if !has(SAME_TOPIC) {
            self.partition.topic = TopicId(r.u128("topic id")?);
        }
        if !has(SAME_INDEX) {
            self.partition.index = PartitionIndex(r.narrow_zigzag("partition index")?);
        }
        let gap = if has(CONTIGUOUS) { 0 } else { r.zigzag("batch position")? };
        let position = self.end.wrapping_add(gap as u64);
        let length: u32 = r.narrow("batch length")?;
        self.end = position.wrapping_add(u64::from(length));
        let last_offset_delta: i32 = r.narrow_zigzag("last offset delta")?;
        self.max_timestamp = self.max_timestamp.wrapping_add(r.zigzag("largest timestamp")?);
        let mut producer = None;
        if has(HAS_PRODUCER) {
            if !has(SAME_PRODUCER) {
                let id = ProducerId(r.zigzag("producer id")?);
                self.producer = (id, ProducerEpoch(r.narrow_zigzag("producer epoch")?));
            }
            let (id, epoch) = self.producer;
            let base_sequence = Sequence(r.narrow_zigzag("base sequence")?);
            producer = Some(BatchProducer { id, epoch, base_sequence });
        }
        Ok(V1Batch {
            partition: self.partition,
            position,
            length,
            records: last_offset_delta.clamp(0, i32::MAX - 1) + 1,
            max_timestamp: TimestampMs(self.max_timestamp),
            producer,
        })
    }
}

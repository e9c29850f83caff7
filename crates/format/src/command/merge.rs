//! The commands of the merge job.

use ottla_model::{
    Attempt, BytePosition, ExtentFlags, JobOutput, LeaseEpoch, ObjectId, Offset, PartitionId,
    PartitionIndex, TimestampMs, TopicId,
};

use super::field::{CommandField, ListedField};
use super::jobs::{put_object_ids, read_object_ids};
use super::lists::{ListedExtent, put_list, read_list};
use crate::codec::{ByteReader, DecodeError, Result, put_flag, put_varint, put_zigzag};
use crate::wire_value::{WireValue, wire_struct};

/// See [`CommandBody::CommitMerge`](super::CommandBody::CommitMerge).
///
/// The new extents replace those that cover the same offsets. Each partition stands for itself: one
/// that was deleted or trimmed meanwhile gets less than the object has for it, or nothing.
#[derive(Clone, Debug, PartialEq)]
pub struct CommitMerge {
    /// The lease of the merge, whose nonce is in the object's name.
    pub lease: LeaseEpoch,
    /// The object's number under this lease. It decides the lower ones: those without a commit never
    /// get one.
    pub output: JobOutput,
    /// The verified upload.
    pub attempt: Attempt,
    /// The object's length in bytes.
    pub size: u64,
    /// How many merges its records have been through, this one included.
    pub level: u8,
    /// The objects that were read, ascending. Extents of others are not replaced.
    pub inputs: Vec<ObjectId>,
    /// The extents of the object, ascending by partition and offset.
    pub extents: Vec<MergedExtent>,
}

/// An extent of a merged object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MergedExtent {
    /// Its partition.
    pub partition: PartitionId,
    /// Offset of its first record.
    pub base_offset: Offset,
    /// Offset of its last record, less that of its first.
    pub last_offset_delta: u32,
    /// The largest timestamp of its records.
    pub max_timestamp: TimestampMs,
    /// Properties of all its batches.
    pub flags: ExtentFlags,
    /// First byte in the object.
    pub position: BytePosition,
    /// Length in bytes.
    pub length: u32,
}

impl MergedExtent {
    /// Offset of its last record.
    pub fn last_offset(&self) -> Offset {
        self.base_offset.plus(i64::from(self.last_offset_delta))
    }

    /// Whether `next` continues it: the same partition, without a gap in offsets.
    pub fn is_followed_by(&self, next: &Self) -> bool {
        self.partition == next.partition && self.last_offset().plus(1) == next.base_offset
    }
}

/// Each extent is written as its difference from the one before.
///
/// ```text
/// lease epoch varint · output varint · attempt varint · size varint · level u8 · object ids
/// · list of extent
/// extent   same partition u8: 0 or 1 · [partition]
///          · base offset zigzag, as the difference to the end of the one before
///          · last less base varint · max timestamp zigzag, as the difference to the one before
///          · flags u8 · position zigzag, as the difference to the end of the one before
///          · length varint
/// ```
impl CommandField for CommitMerge {
    fn encode(&self, out: &mut Vec<u8>) {
        put_varint(out, self.lease.0);
        put_varint(out, u64::from(self.output.0));
        put_varint(out, u64::from(self.attempt.0));
        put_varint(out, self.size);
        out.push(self.level);
        put_object_ids(out, &self.inputs);
        put_varint(out, self.extents.len() as u64);
        let mut previous = PreviousExtent::NONE;
        for extent in &self.extents {
            let is_same = extent.partition == previous.partition;
            put_flag(out, is_same);
            if !is_same {
                extent.partition.encode(out);
            }
            put_zigzag(out, extent.base_offset.0.wrapping_sub(previous.end_offset));
            put_varint(out, u64::from(extent.last_offset_delta));
            put_zigzag(out, extent.max_timestamp.0.wrapping_sub(previous.max_timestamp));
            out.push(extent.flags.bits());
            put_zigzag(out, extent.position.0.wrapping_sub(previous.end) as i64);
            put_varint(out, u64::from(extent.length));
            previous = PreviousExtent::of(extent);
        }
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        let lease = LeaseEpoch::decode(r, version)?;
        let output = JobOutput(r.narrow("output")?);
        let attempt = Attempt(r.narrow("attempt")?);
        let size = r.varint("object size")?;
        let level = r.u8("object level")?;
        let inputs = read_object_ids(r)?;
        let count = r.count(EXTENT_BYTES_MIN, "extent count")?;
        let mut extents = Vec::with_capacity(count);
        let mut previous = PreviousExtent::NONE;
        for _ in 0..count {
            let extent = read_extent(r, version, &previous)?;
            previous = PreviousExtent::of(&extent);
            extents.push(extent);
        }
        Ok(Self { lease, output, attempt, size, level, inputs, extents })
    }
}

/// The fewest bytes of an extent in the list, for [`ByteReader::count`].
const EXTENT_BYTES_MIN: usize = 7;

/// The fields of the previous extent, from which the next one is written as a difference.
struct PreviousExtent {
    partition: PartitionId,
    end_offset: i64,
    max_timestamp: i64,
    end: u64,
}

impl PreviousExtent {
    const NONE: Self = Self {
        partition: PartitionId { topic: TopicId::ZERO, index: PartitionIndex(0) },
        end_offset: 0,
        max_timestamp: 0,
        end: 0,
    };

    fn of(extent: &MergedExtent) -> Self {
        let records = i64::from(extent.last_offset_delta) + 1;
        Self {
            partition: extent.partition,
            end_offset: extent.base_offset.0.wrapping_add(records),
            max_timestamp: extent.max_timestamp.0,
            end: extent.position.0.wrapping_add(u64::from(extent.length)),
        }
    }
}

/// Reads a partition that is not the one before, so that a list has one encoding.
pub(super) fn read_other_partition(
    r: &mut ByteReader<'_>,
    version: u8,
    previous: PartitionId,
) -> Result<PartitionId> {
    let partition = PartitionId::decode(r, version)?;
    if partition == previous {
        return Err(DecodeError::Invalid { what: "repeated partition", value: 0 });
    }
    Ok(partition)
}

fn read_extent(
    r: &mut ByteReader<'_>,
    version: u8,
    previous: &PreviousExtent,
) -> Result<MergedExtent> {
    let partition = if r.flag("same partition")? {
        previous.partition
    } else {
        read_other_partition(r, version, previous.partition)?
    };
    let base_offset = Offset(previous.end_offset.wrapping_add(r.zigzag("extent base offset")?));
    let last_offset_delta = r.narrow("extent last offset")?;
    if base_offset.0.checked_add(i64::from(last_offset_delta)).is_none() {
        let value = i128::from(last_offset_delta);
        return Err(DecodeError::Invalid { what: "extent last offset", value });
    }
    let time = previous.max_timestamp.wrapping_add(r.zigzag("extent max timestamp")?);
    let bits = r.u8("extent flags")?;
    let flags = ExtentFlags::from_bits(bits)
        .ok_or(DecodeError::Invalid { what: "extent flags", value: bits.into() })?;
    let position = previous.end.wrapping_add(r.zigzag("extent position")? as u64);
    Ok(MergedExtent {
        partition,
        base_offset,
        last_offset_delta,
        max_timestamp: TimestampMs(time),
        flags,
        position: BytePosition(position),
        length: r.narrow("extent length")?,
    })
}

/// The result of key compaction in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactedPartition {
    /// The partition.
    pub partition: PartitionId,
    /// Below this offset, no key has two records.
    pub clean_until: Offset,
    /// The tombstones below this offset are removed.
    pub expired_until: Offset,
    /// Whether tombstones or markers were cleaned for the first time.
    pub has_new_tombstones: bool,
}

wire_struct!(CompactedPartition { partition, clean_until, expired_until, has_new_tombstones });

/// `partition · clean until zigzag · expired until zigzag · has new tombstones u8: 0 or 1`
impl CommandField for CompactedPartition {
    fn encode(&self, out: &mut Vec<u8>) {
        self.put(out);
    }

    fn decode(r: &mut ByteReader<'_>, _: u8) -> Result<Self> {
        Self::read(r, "compacted partition")
    }
}

impl ListedField for CompactedPartition {
    const BYTES_MIN: usize = 20;
    const COUNT: &'static str = "partition count";
}

/// The list of one indexed extent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenedList {
    /// The partition of the indexed extent.
    pub partition: PartitionId,
    /// At least one. They follow each other, and cover its offsets.
    pub extents: Vec<ListedExtent>,
}

/// `partition · list` of [`ListedExtent`]
impl CommandField for OpenedList {
    fn encode(&self, out: &mut Vec<u8>) {
        self.partition.encode(out);
        put_list(out, &self.extents);
    }

    fn decode(r: &mut ByteReader<'_>, version: u8) -> Result<Self> {
        Ok(Self { partition: PartitionId::decode(r, version)?, extents: read_list(r)? })
    }
}

impl ListedField for OpenedList {
    const BYTES_MIN: usize = 25;
    const COUNT: &'static str = "list count";
}

/// The outcome of a merge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MergeOutcome {
    /// The object is committed with this number of extents. Without any it is condemned at once.
    Committed {
        /// The extents that partitions refer to.
        extents: u32,
    },
    /// Its number was decided by an earlier command, perhaps by this one whose reply was lost.
    DecidedEarlier,
}

/// The number of extents; nothing when the output was decided earlier.
impl WireValue for MergeOutcome {
    fn put(&self, out: &mut Vec<u8>) {
        let extents = match self {
            Self::Committed { extents } => Some(*extents),
            Self::DecidedEarlier => None,
        };
        extents.put(out);
    }

    fn read(r: &mut ByteReader<'_>, what: &'static str) -> Result<Self> {
        let extents = Option::read(r, what)?;
        Ok(extents.map_or(Self::DecidedEarlier, |extents| Self::Committed { extents }))
    }
}

//! The plan of a merge: the extents that are rewritten together.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_format::codec::{ByteReader, DecodeError};
use ottla_format::command::MergedExtent;
use ottla_format::state::is_index_level;
use ottla_format::wire_value::{WireValue, put_trailing, read_trailing, wire_enum, wire_struct};
use ottla_model::{
    AbortedRange, BytePosition, ExtentFlags, ObjectId, Offset, PartitionId, ProducerId,
    TimestampMs, TopicId,
};

use crate::view::{Extent, ExtentBytes, ObjectRange, ObjectRef};

/// A request for the next merge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanMerge {
    /// Only objects below this number: newer ones are read by consumers at the tail, and their blocks are
    /// in the caches under their present names.
    pub before: ObjectId,
    /// Objects that could not be read lately, ascending.
    pub except: Vec<ObjectId>,
}

wire_struct!(PlanMerge { before, except });

impl PlanMerge {
    /// No object may be merged.
    pub const NOTHING: Self = Self { before: ObjectId(0), except: Vec::new() };

    /// Every object may be merged.
    pub const ALL: Self = Self { before: ObjectId(u64::MAX), except: Vec::new() };

    /// Whether an object is among the exceptions.
    pub fn skips(&self, object: ObjectId) -> bool {
        self.except.binary_search(&object).is_ok()
    }
}

/// The planner's position in each level that has one. Any value is safe: an empty or stale one only changes which merge
/// comes next.
pub type MergeCursors = BTreeMap<u8, MergeCursor>;

/// The planner's position among the objects of one level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MergeCursor {
    /// No merge is due.
    Idle {
        /// The newest object that the last survey has covered.
        newest: ObjectId,
    },
    /// The planner looks for a range of partitions in which a merge is due.
    Survey {
        /// The newest object at the start of the survey.
        newest: ObjectId,
        /// The first partition of the next range.
        from: PartitionId,
    },
    /// A pass rewrites objects, range by range.
    Pass {
        /// Its newest object.
        newest: ObjectId,
        /// The first partition of the next range.
        from: PartitionId,
    },
}

wire_enum!(MergeCursor, "merge cursor", {
    0 Idle { newest },
    1 Survey { newest, from },
    2 Pass { newest, from },
});

/// One step of the planner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MergeStep {
    /// The cursors for the next request, once the plan is carried out.
    pub cursors: MergeCursors,
    /// For each topic of the plan, the length of its segments: the periods of record time that no joined extent spans.
    pub segment_ms: BTreeMap<TopicId, i64>,
    /// The merge. It may have no inputs.
    pub plan: MergePlan,
}

wire_struct!(MergeStep { cursors, segment_ms, plan });

impl MergeStep {
    /// Whether nothing is left to merge or to survey.
    pub fn is_last(&self) -> bool {
        let is_idle = |cursor: &MergeCursor| matches!(cursor, MergeCursor::Idle { .. });
        self.plan.inputs.is_empty() && self.cursors.values().all(is_idle)
    }
}

/// Objects that are worth a merge, with their live extents in a range of partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MergePlan {
    /// How many merges the records will have been through.
    pub level: u8,
    /// The objects to read, ascending by number.
    pub inputs: Vec<Arc<ObjectRef>>,
    /// The extents, ascending by partition and offset. Within an input, positions ascend, too.
    pub extents: Vec<PlannedExtent>,
    /// The number of the next object that is committed.
    pub next_object: ObjectId,
    /// The transactions in the [transactional](ExtentFlags::TRANSACTIONAL) extents, ascending by partition. The
    /// extents of a partition that is missing here keep their flag.
    pub transactions: Vec<PlannedTransactions>,
}

impl MergePlan {
    /// The plan that reads these extents, which are in order. Inline ones are left out.
    pub fn of_extents(extents: &[(PartitionId, Extent)]) -> Self {
        let stored = extents.iter().filter_map(|(partition, extent)| match &extent.bytes {
            ExtentBytes::Object(range) => Some((*partition, extent, range)),
            ExtentBytes::Inline(_) | ExtentBytes::Flushed(..) | ExtentBytes::Staged(_) => None,
        });
        let objects: BTreeMap<ObjectId, &Arc<ObjectRef>> =
            stored.clone().map(|(.., range)| (range.object.id, &range.object)).collect();
        let inputs: BTreeMap<ObjectId, u32> = objects.keys().copied().zip(0..).collect();
        let planned = stored.map(|(partition, extent, range)| PlannedExtent {
            partition,
            base_offset: extent.base_offset,
            last_offset: extent.last_offset,
            max_timestamp: extent.max_timestamp,
            flags: extent.flags,
            input: inputs[&range.object.id],
            position: range.position,
            length: range.length,
        });
        Self {
            level: 0,
            extents: planned.collect(),
            inputs: objects.into_values().cloned().collect(),
            next_object: ObjectId(0),
            transactions: Vec::new(),
        }
    }

    /// A planned extent with its object; `None` when the plan lacks that.
    pub fn extent(&self, planned: &PlannedExtent) -> Option<Extent> {
        let PlannedExtent { base_offset, last_offset, max_timestamp, flags, .. } = *planned;
        let object = Arc::clone(self.inputs.get(planned.input as usize)?);
        let range = ObjectRange { object, position: planned.position, length: planned.length };
        let bytes = ExtentBytes::Object(range);
        Some(Extent { base_offset, last_offset, max_timestamp, flags, bytes })
    }

    /// The work that the plan asks of a compactor.
    pub fn work(&self) -> PlannedWork {
        if is_index_level(self.level) {
            PlannedWork::WriteIndex
        } else if self.extents.iter().any(PlannedExtent::is_indexed) {
            PlannedWork::OpenIndex
        } else {
            PlannedWork::Merge
        }
    }
}

/// The kinds of plans.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlannedWork {
    /// The records are read and written anew.
    Merge,
    /// The extents are listed in an index object. No record is read.
    WriteIndex,
    /// The indexed extents are replaced by those that they list. No record is read.
    OpenIndex,
}

impl WireValue for MergePlan {
    fn put(&self, out: &mut Vec<u8>) {
        let Self { level, inputs, extents, next_object, transactions } = self;
        level.put(out);
        inputs.put(out);
        extents.put(out);
        next_object.put(out);
        put_trailing(out, transactions);
    }

    fn read(r: &mut ByteReader<'_>, _: &'static str) -> Result<Self, DecodeError> {
        Ok(Self {
            level: WireValue::read(r, "level")?,
            inputs: WireValue::read(r, "inputs")?,
            extents: WireValue::read(r, "extents")?,
            next_object: WireValue::read(r, "next_object")?,
            transactions: read_trailing(r, "transactions")?,
        })
    }
}

/// The transactions in the planned extents of one partition. Any other transaction there is committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedTransactions {
    /// The partition.
    pub partition: PartitionId,
    /// The aborted ones, ascending by producer and offset.
    pub aborted: Vec<AbortedRange>,
    /// The producers of the open ones with their first offsets, ascending by producer.
    pub open: Vec<(ProducerId, Offset)>,
}

wire_struct!(PlannedTransactions { partition, aborted, open });

/// An extent that a merge replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlannedExtent {
    /// Its partition.
    pub partition: PartitionId,
    /// Offset of its first record.
    pub base_offset: Offset,
    /// Offset of its last record.
    pub last_offset: Offset,
    /// The largest timestamp of its records.
    pub max_timestamp: TimestampMs,
    /// Properties of all its batches.
    pub flags: ExtentFlags,
    /// The index of its object among the inputs.
    pub input: u32,
    /// First byte in the object.
    pub position: BytePosition,
    /// Length in bytes.
    pub length: u32,
}

impl PlannedExtent {
    /// Whether its input is an index object, which lists the extents with its records.
    pub fn is_indexed(&self) -> bool {
        self.flags.contains(ExtentFlags::INDEXED)
    }

    /// The same extent as commands have it.
    pub fn as_merged(&self) -> MergedExtent {
        let Self { partition, base_offset, max_timestamp, flags, position, length, .. } = *self;
        let last_offset_delta = self.last_offset.0.wrapping_sub(base_offset.0) as u32;
        MergedExtent {
            partition,
            base_offset,
            last_offset_delta,
            max_timestamp,
            flags,
            position,
            length,
        }
    }
}

wire_struct!(PlannedExtent {
    partition,
    base_offset,
    last_offset,
    max_timestamp,
    flags,
    input,
    position,
    length
});

//! The messages with which the leader divides the merges among compactors.

use std::collections::BTreeMap;

use ottla_format::codec::{ByteReader, DecodeError};
use ottla_format::wire_value::{WireValue, wire_enum, wire_struct};
use ottla_model::{
    AppliedIndex, JobId, LeaseEpoch, ObjectId, Offset, PartitionId, TimestampMs, TopicId,
};

use super::{MergePlan, PlanMerge, TopicLayout};
use crate::HeldLease;

/// A compactor's request for its next merge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssignMerge {
    /// The merge, or one of its assistants.
    pub job: JobId,
    /// The lease of that job.
    pub lease: LeaseEpoch,
    /// The objects that may be merged.
    pub objects: PlanMerge,
    /// So many of its last merges still have uploads in flight. The extents of earlier ones are free again.
    pub unfinished: usize,
    /// The most extents of a range of partitions. The leader has a bound of its own.
    pub extents_max: usize,
    /// The kind of work.
    pub mode: MergeMode,
    /// The most objects that it reads side by side with requests of a good size. A first merge may wait for so many.
    /// Not 0. `None`: it states no number, as a compactor of an earlier version, and is not asked to write index objects.
    pub inputs_max: Option<usize>,
}

impl WireValue for AssignMerge {
    fn put(&self, out: &mut Vec<u8>) {
        self.job.put(out);
        self.lease.put(out);
        self.objects.put(out);
        self.unfinished.put(out);
        self.extents_max.put(out);
        self.mode.put(out);
        self.inputs_max.iter().for_each(|inputs| inputs.put(out));
    }

    fn read(r: &mut ByteReader<'_>, _: &'static str) -> Result<Self, DecodeError> {
        Ok(Self {
            job: WireValue::read(r, "job")?,
            lease: WireValue::read(r, "lease")?,
            objects: WireValue::read(r, "objects")?,
            unfinished: WireValue::read(r, "unfinished")?,
            extents_max: WireValue::read(r, "extents_max")?,
            mode: WireValue::read(r, "mode")?,
            inputs_max: read_inputs_max(r)?,
        })
    }
}

/// The last field, which earlier versions do not send.
fn read_inputs_max(r: &mut ByteReader<'_>) -> Result<Option<usize>, DecodeError> {
    if r.remaining() == 0 {
        return Ok(None);
    }
    match WireValue::read(r, "inputs_max")? {
        0 => Err(DecodeError::Invalid { what: "inputs_max", value: 0 }),
        inputs => Ok(Some(inputs)),
    }
}

/// The work that a compactor asks for. Assistants get work only beside a holder in the background.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MergeMode {
    /// Merges, key compactions and purges that are due.
    Background,
    /// None: its last merges have failed.
    Failed,
    /// All that is due, and key compaction does not wait for `segment.ms` or `segment.bytes`.
    Now,
    /// The key compaction of these topics, however little of them is dirty.
    Compact(Vec<TopicId>),
    /// The rewrite of the objects that had dead records at this replicated time.
    Purge(TimestampMs),
}

wire_enum!(MergeMode, "merge mode", {
    0 Background,
    1 Failed,
    2 Now,
    3 Compact(topics),
    4 Purge(until),
});

/// A merge, with everything that a compactor needs to know about its topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MergeAssignment {
    /// The extents. There may be none.
    pub plan: MergePlan,
    /// The layout of each topic. A missing one has the default.
    pub topics: BTreeMap<TopicId, TopicLayout>,
    /// The log starts that lie inside planned extents. The records below them are removed.
    pub log_starts: BTreeMap<PartitionId, Offset>,
    /// The partitions to compact. Their planned extents begin at the log start and have no gap.
    pub compactions: BTreeMap<PartitionId, PlannedCompaction>,
    /// Outputs may be large, and have long extents.
    pub is_large: bool,
    /// A further request may find work at once.
    pub has_more: bool,
}

// A plan reaches to the end of its message.
wire_struct!(MergeAssignment { topics, log_starts, compactions, is_large, has_more, plan });

impl From<MergePlan> for MergeAssignment {
    /// A merge that keeps every batch as it is.
    fn from(plan: MergePlan) -> Self {
        let (topics, log_starts, compactions) = Default::default();
        let has_more = !plan.inputs.is_empty();
        Self { plan, topics, log_starts, compactions, is_large: false, has_more }
    }
}

impl MergeAssignment {
    /// The layout of a partition's topic.
    pub fn layout(&self, partition: PartitionId) -> TopicLayout {
        self.topics.get(&partition.topic).copied().unwrap_or_default()
    }
}

/// The key compaction of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlannedCompaction {
    /// The records from this offset on replace earlier ones.
    pub dirty_from: Offset,
    /// Tombstones, and markers without records, are removed below this offset.
    pub expired_until: Offset,
}

wire_struct!(PlannedCompaction { dirty_from, expired_until });

/// The merges of a cluster, for a compactor without work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MergeOverview {
    /// The number of the next object that is committed.
    pub next_object: ObjectId,
    /// The leases of assistants.
    pub assistants: Vec<(JobId, HeldLease)>,
    /// A job without a holder, while a merge is in progress.
    pub vacancy: Option<JobId>,
}

wire_struct!(MergeOverview { next_object, assistants, vacancy });

/// The places that can still have deleted records after their objects are rewritten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PurgeProgress {
    /// The replicated time of the state.
    pub time: TimestampMs,
    /// The time at which the oldest condemned object was condemned.
    pub oldest_condemned: Option<TimestampMs>,
    /// The archive has no earlier entry or state. `None`: the leader writes no archive.
    pub archive_start: Option<AppliedIndex>,
}

wire_struct!(PurgeProgress { time, oldest_condemned, archive_start });

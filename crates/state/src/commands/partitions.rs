//! Trims, merges, and appends by value.
//!
//! All keep the invariants of ordinary appends. Extents follow each other without a gap (I-DENSE),
//! offsets never move backward (I-FWD), and an object lives exactly as long as an extent refers to
//! it (I-LIVE).
//!
//! # Merges
//!
//! A merged object holds the same records as the extents that it replaces, under the same offsets
//! (I-ONE). The state checks that nothing else can have happened: the lease is current, so no other
//! merge has rewritten the offsets; the replaced extents are those of the objects that were read; the
//! new ones cover the same offsets. Partitions are independent. One that was deleted meanwhile, or
//! trimmed, takes less or nothing, and those bytes of the object are dead.
//!
//! Watchers learn nothing of a merge. What they know stays readable for longer than they use it: see
//! [`REFERENCE_LIFE_MAX`](ottla_control_api::REFERENCE_LIFE_MAX).
//!
//! # Extents by value
//!
//! They hold their bytes in the state itself and belong to no object. Copies of the
//! state, replies and watchers share the bytes. The log, snapshots and the digest include them.
//! They are at most [`EXTENT_INLINE_BYTES_MAX`] in one extent, and count as part of the state's
//! size.

use std::sync::Arc;

use ottla_format::command::{
    CommitMerge, Fenced, MergeOutcome, MergedExtent, PartitionTrim, TrimRefusal,
};
use ottla_format::state::{
    EXTENT_INLINE_BYTES_MAX, ExtentEntry, ExtentLocation, ObjectEntry, ObjectStatus,
};
use ottla_model::{JobId, ObjectId, ObjectName, Offset, PartitionId};

use crate::State;
use crate::tables::partition::InlineBatches;
use crate::tables::released_extents::ReleasedExtents;
use crate::view_changes::{ViewChanges, view_extent};

impl State {
    /// Moves log starts forward; never back.
    pub(super) fn trim_partitions(
        &mut self,
        trims: &[PartitionTrim],
        changes: &mut ViewChanges,
    ) -> Vec<Result<Offset, TrimRefusal>> {
        let Self { tracker, topics, objects, .. } = self;
        let mut released = ReleasedExtents::default();
        let trimmed = trims.iter().map(|&PartitionTrim { partition: id, log_start }| {
            let partition = topics.partition_mut(id).ok_or(TrimRefusal::UnknownPartition)?;
            if log_start > partition.next_offset {
                return Err(TrimRefusal::BehindEnd { end: partition.next_offset });
            }
            if log_start > partition.log_start {
                partition.trim(id, log_start, &mut released, tracker);
                changes.push_extents(id, partition.bounds(), Vec::new());
            }
            Ok(partition.log_start)
        });
        let trimmed = trimmed.collect();
        objects.release(&released, tracker);
        trimmed
    }

    /// Replaces extents by those of a merged object. See the module's essay.
    pub(super) fn commit_merge(
        &mut self,
        commit: &CommitMerge,
        _: &mut ViewChanges,
    ) -> Result<MergeOutcome, Fenced> {
        self.check_lease(JobId::MERGE, commit.lease)?;
        let Self { tracker, topics, objects, leases, .. } = self;
        let Some(nonce) = leases.decide_output(JobId::MERGE, commit.output, tracker) else {
            return Ok(MergeOutcome::DecidedEarlier);
        };
        let number = tracker.counters.next_object;
        tracker.counters.next_object = ObjectId(number.0 + 1);
        let mut object = ObjectEntry {
            name: ObjectName::merged(JobId::MERGE, nonce, commit.output, commit.attempt),
            size: commit.size,
            live_bytes: 0,
            references: 0,
            status: ObjectStatus::Live,
            level: commit.level,
        };
        let mut released = ReleasedExtents::default();
        for run in commit.extents.chunk_by(MergedExtent::is_followed_by) {
            let Some(id) = run.first().map(|extent| extent.partition) else { continue };
            let Some(partition) = topics.partition_mut(id) else { continue };
            let merged: Vec<ExtentEntry> = run.iter().map(|extent| entry(extent, number)).collect();
            let inputs = &commit.inputs;
            let placed = partition.replace_by_merged(id, &merged, inputs, &mut released, tracker);
            object.references += placed.len() as u32;
            object.live_bytes += placed.iter().map(ExtentEntry::length).sum::<u64>();
        }
        if object.references == 0 {
            object.status = ObjectStatus::Condemned { at: tracker.counters.time };
        }
        let extents = object.references;
        objects.insert(number, object, tracker);
        objects.release(&released, tracker);
        Ok(MergeOutcome::Committed { extents })
    }

    /// Appends batches by value and returns their first offset. Returns `None`, and changes
    /// nothing, when the partition does not exist or the number of bytes is not legal for an
    /// extent.
    #[cfg_attr(not(test), expect(dead_code, reason = "transactions will bring such a command"))]
    pub(crate) fn append_inline(
        &mut self,
        id: PartitionId,
        batches: InlineBatches,
        changes: &mut ViewChanges,
    ) -> Option<Offset> {
        if !(1..=EXTENT_INLINE_BYTES_MAX).contains(&batches.bytes.len()) {
            return None;
        }
        let partition = self.topics.partition_mut(id)?;
        let base_offset = partition.append_inline(id, batches, &mut self.tracker);
        let added = partition.extents.from_offset(base_offset);
        let added = added.filter_map(|extent| view_extent(extent, |_| None)).map(Arc::new);
        changes.push_extents(id, partition.bounds(), added.collect());
        Some(base_offset)
    }
}

/// An extent of a merged object in the state.
fn entry(merged: &MergedExtent, object: ObjectId) -> ExtentEntry {
    let (position, length) = (merged.position, merged.length);
    ExtentEntry {
        base_offset: merged.base_offset,
        last_offset_delta: merged.last_offset_delta,
        max_timestamp: merged.max_timestamp,
        flags: merged.flags,
        location: ExtentLocation::Object { object, position, length },
    }
}

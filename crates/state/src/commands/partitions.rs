//! Trims, merges and moves.
//!
//! All keep the invariants of ordinary appends. Extents follow each other without a gap (I-DENSE),
//! offsets never move backward (I-FWD), and an object lives exactly as long as an extent refers to
//! it (I-LIVE).
//!
//! # Merges
//!
//! A merged object holds the same records as the extents that it replaces, under the same offsets
//! (I-ONE), less those that key compaction or a trim removes. The state checks that nothing else can have happened:
//! the lease is current; the replaced extents are those of the objects that were read, so no other merge has rewritten
//! them; the new ones cover the same offsets. Partitions are independent. One that was deleted meanwhile, or
//! trimmed, takes less or nothing, and those bytes of the object are dead.
//!
//! Watchers learn only of key compaction. What they know stays readable for longer than they use it: see
//! [`REFERENCE_LIFE_MAX`](ottla_control_api::REFERENCE_LIFE_MAX).
//!
//! A *move* is a merge whose inputs are inline extents. It has a lease of its own, so that no long merge delays it.

use ottla_control_api::view::Change;
use ottla_format::command::{
    CommitMerge, CommitOutput, Fenced, FinishMerge, MergeOutcome, MergedExtent, PartitionTrim,
    TrimRefusal,
};
use ottla_format::state::{ArrivalMark, ExtentEntry, ExtentLocation, ObjectEntry, ObjectStatus};
use ottla_model::{JobId, ObjectId, ObjectName, ObjectOrigin, Offset, PartitionId};

use crate::State;
use crate::change_tracker::ChangeTracker;
use crate::tables::objects::dead_since;
use crate::tables::partition::Partition;
use crate::tables::released_extents::ReleasedExtents;
use crate::view_changes::ViewChanges;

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
                if let Some(object) = partition.partly_trimmed().and_then(ExtentEntry::object) {
                    objects.note_dead_records(object, tracker);
                }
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
        self.replace_extents(JobId::MERGE, commit)
    }

    pub(super) fn commit_output(
        &mut self,
        commit: &CommitOutput,
        _: &mut ViewChanges,
    ) -> Result<MergeOutcome, Fenced> {
        self.replace_extents(commit.job, &commit.output)
    }

    pub(super) fn mark_arrivals(&mut self, partitions: &[PartitionId], _: &mut ViewChanges) {
        for &id in partitions {
            let Some(partition) = self.topics.partition(id) else { continue };
            let mark = ArrivalMark { end: partition.next_offset, at: self.time() };
            self.arrivals.add(id, mark, partition.log_start, &mut self.tracker);
        }
    }

    /// Records the key compactions whose outputs are all in place. After a partial one, a tombstone could expire
    /// before the records that it deletes are gone.
    pub(super) fn finish_merge(
        &mut self,
        finish: &FinishMerge,
        changes: &mut ViewChanges,
    ) -> Result<(), Fenced> {
        self.check_lease(finish.job, finish.lease)?;
        let Self { tracker, topics, objects, leases, compactions, .. } = self;
        leases.decide_output(finish.job, finish.last, tracker);
        let nonce =
            leases.get(finish.job).and_then(|lease| lease.outputs.as_ref()).ok_or(Fenced)?.nonce;
        let origin = |output| ObjectOrigin::Merged { job: finish.job, nonce, output };
        let is_output = |extent: &ExtentEntry| {
            let object = extent.object().and_then(|id| objects.get(id));
            object.is_some_and(|object| {
                (origin(finish.first)..=origin(finish.last)).contains(&object.name.origin)
            })
        };
        for done in &finish.compacted {
            let Some(partition) = topics.partition(done.partition) else { continue };
            let mut clean =
                partition.extents().iter().take_while(|e| e.base_offset < done.clean_until);
            if done.clean_until <= partition.next_offset && clean.all(is_output) {
                compactions.advance(done, tracker);
                changes
                    .push(Change::Compacted { partition: done.partition, until: done.clean_until });
            }
        }
        Ok(())
    }

    /// Replaces inline extents by those of an object.
    pub(super) fn commit_move(
        &mut self,
        commit: &CommitMerge,
        _: &mut ViewChanges,
    ) -> Result<MergeOutcome, Fenced> {
        self.replace_extents(JobId::MOVE, commit)
    }

    fn replace_extents(
        &mut self,
        job: JobId,
        commit: &CommitMerge,
    ) -> Result<MergeOutcome, Fenced> {
        self.check_lease(job, commit.lease)?;
        let is_input = |extent: &ExtentEntry| match extent.object() {
            Some(_) if extent.is_indexed() => false,
            Some(object) => job != JobId::MOVE && commit.inputs.binary_search(&object).is_ok(),
            None => job == JobId::MOVE,
        };
        let Self { tracker, topics, objects, leases, .. } = self;
        let Some(nonce) = leases.decide_output(job, commit.output, tracker) else {
            return Ok(MergeOutcome::DecidedEarlier);
        };
        let number = tracker.counters.next_object;
        tracker.counters.next_object = ObjectId(number.0 + 1);
        let mut object = ObjectEntry {
            name: ObjectName::merged(job, nonce, commit.output, commit.attempt),
            size: commit.size,
            live_bytes: 0,
            references: 0,
            status: ObjectStatus::Live,
            level: commit.level,
            dead_since: dead_since(commit.level == 0, tracker),
        };
        let mut released = ReleasedExtents::default();
        for same in commit.extents.chunk_by(|a, b| a.partition == b.partition) {
            let Some(id) = same.first().map(|extent| extent.partition) else { continue };
            let Some(partition) = topics.partition_mut(id) else { continue };
            let merged: Vec<ExtentEntry> =
                same.iter().map(|extent| entry(extent, number)).collect();
            let is_move = job == JobId::MOVE;
            let placed = ReplacingExtents { partition: id, extents: &merged, is_move };
            placed.put_into(partition, &mut object, is_input, &mut released, tracker);
        }
        if (object.references as usize) < commit.extents.len() {
            object.dead_since = dead_since(true, tracker);
        }
        if object.references == 0 {
            object.status = ObjectStatus::Condemned { at: tracker.counters.time };
        }
        let extents = object.references;
        objects.insert(number, object, tracker);
        objects.release(&released, tracker);
        Ok(MergeOutcome::Committed { extents })
    }
}

/// The extents of a new object in one partition, ascending.
pub(super) struct ReplacingExtents<'a> {
    pub partition: PartitionId,
    pub extents: &'a [ExtentEntry],
    /// They replace extents that are in no object.
    pub is_move: bool,
}

impl ReplacingExtents<'_> {
    /// Replaces the inputs that they cover, and counts those that are placed in their `object`.
    pub(super) fn put_into(
        &self,
        partition: &mut Partition,
        object: &mut ObjectEntry,
        is_input: impl Fn(&ExtentEntry) -> bool + Copy,
        released: &mut ReleasedExtents,
        tracker: &mut ChangeTracker,
    ) {
        let id = self.partition;
        let mut rest = self.extents;
        let runs = self.extents.chunk_by(|a, b| a.last_offset().plus(1) == b.base_offset);
        for (run, tries) in runs.zip(0..) {
            // The first run may begin at the log start.
            let may_be_whole = self.is_move && tries < 2;
            if may_be_whole && partition.replace_inline(id, rest, released, tracker) {
                return refer(object, rest);
            }
            rest = &rest[run.len()..];
            let placed = partition.replace_by_merged(id, run, is_input, released, tracker);
            refer(object, placed);
            if placed.first().is_some_and(|first| first.base_offset < partition.log_start) {
                object.dead_since = dead_since(true, tracker);
            }
        }
    }
}

/// Counts extents that now refer to an object.
pub(super) fn refer(object: &mut ObjectEntry, placed: &[ExtentEntry]) {
    object.references += placed.len() as u32;
    object.live_bytes += placed.iter().map(ExtentEntry::length).sum::<u64>();
}

/// An extent of a merged object in the state.
pub(super) fn entry(merged: &MergedExtent, object: ObjectId) -> ExtentEntry {
    let (position, length) = (merged.position, merged.length);
    ExtentEntry {
        base_offset: merged.base_offset,
        last_offset_delta: merged.last_offset_delta,
        max_timestamp: merged.max_timestamp,
        flags: merged.flags,
        location: ExtentLocation::Object { object, position, length },
    }
}

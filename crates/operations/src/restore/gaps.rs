//! What an archive lacks, by the evidence of its bucket.
//!
//! | Evidence | Meaning | A restore |
//! | --- | --- | --- |
//! | a height or a claim above the archive's end | metadata changes are lost, as after most crashes | reports it |
//! | a live object of the state is gone | its records are unreadable | stops |
//! | a merged object has records beyond the archive's end, and no broker's object has them | they cannot be committed again | stops |
//!
//! The last two follow when the archive was switched off while merges and sweeps went on, or in an incomplete copy of a
//! bucket. A newer copy of the controller's files or of the bucket may exist, so the operator decides.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_archive::{ArchivedState, newest_claim};
use ottla_control_api::ObjectStanding;
use ottla_control_plane::state::State;
use ottla_format::object::decode_object;
use ottla_format::staged::last_flush_in;
use ottla_model::{
    AppliedIndex, ObjectName, ObjectOrigin, Offset, PartitionId, PartitionIndex, TimestampMs,
};
use ottla_object_io::{
    ListedObject, ReadCause, Store, StoreError, StoreErrorKind, keys, read_heights,
};
use ottla_wire::batch::{BatchHeader, parse_head, patched_header, walk};

use super::error::RestoreError;
use super::late_objects::late_objects_in;
use super::needed_objects::{NeededObject, list_objects, needed_objects, records_in};
use crate::object_copies::read_whole;

/// Missing objects that are confirmed by a read, and named. The listing alone counts further ones.
const NAMED_MAX: usize = 20;

/// Merged objects that are read. The oldest ones come first, because the sweep deletes their inputs first.
const MERGED_READ_MAX: usize = 4;

/// An upload with records beyond the archived state is at most so much older than the last piece, in milliseconds.
const LAST_UPLOADS_MS: i64 = 10_000;

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ArchiveGaps {
    /// The last entry that the cluster is known to have had, when the archive ends before it.
    pub height: Option<AppliedIndex>,
    /// The number of live objects that are missing or truncated.
    pub missing_objects: usize,
    /// The first ranges of records in them.
    pub missing_records: Vec<String>,
    /// Records that only merged objects unknown to the archive hold. It is a lower bound.
    pub unplaced_records: u64,
}

impl ArchiveGaps {
    /// Compares an archive with its bucket. Nothing is written.
    ///
    /// # Errors
    /// When the store does not answer.
    pub async fn find(store: &dyn Store, archived: &ArchivedState) -> Result<Self, RestoreError> {
        let (state, cluster) = (&archived.state, archived.state.cluster());
        let heights = read_heights(store, cluster).await;
        let heights = heights.map_err(|error| RestoreError::Store("list the heights", error))?;
        // The entry of a fence is of a history that has ended.
        let claim = newest_claim(store, cluster).await?.filter(|claim| !claim.kind.is_fence());
        let claimed = claim.map(|claim| AppliedIndex(claim.entry.id.index));
        let listed = list_objects(store, cluster).await?;
        let failed = |error| RestoreError::Store("check the objects", error);
        let missing = find_missing(store, state, &listed).await.map_err(failed)?;
        Ok(Self {
            height: heights.last().copied().max(claimed).filter(|height| *height > state.applied()),
            missing_objects: missing.len(),
            missing_records: records_in(state, &missing, NAMED_MAX),
            unplaced_records: count_unplaced(store, archived, &listed).await.map_err(failed)?,
        })
    }

    /// Whether a restored cluster lacks acknowledged records.
    pub fn loses_records(&self) -> bool {
        self.missing_objects > 0 || self.unplaced_records > 0
    }

    /// A line for each loss of records.
    pub fn losses(&self) -> Vec<String> {
        let Self { missing_objects, missing_records, unplaced_records, .. } = self;
        let mut lines = Vec::new();
        if *missing_objects > 0 {
            lines.push(format!(
                "{missing_objects} objects of the archived state are missing from the bucket"
            ));
            lines.extend(missing_records.iter().map(|records| format!("{records} are missing")));
        }
        if *unplaced_records > 0 {
            lines.push(format!(
                "at least {unplaced_records} records that are newer than the archive are missing: \
                 only merged objects hold them, which a restore cannot place"
            ));
        }
        lines
    }
}

/// The live objects that the bucket lacks. A listing can be incomplete, so reads confirm it.
async fn find_missing(
    store: &dyn Store,
    state: &State,
    listed: &BTreeMap<ObjectName, ListedObject>,
) -> Result<Vec<NeededObject>, StoreError> {
    let mut missing = Vec::new();
    for object in needed_objects(state) {
        if listed.get(&object.name).is_some_and(|entry| entry.size >= object.bytes) {
            continue;
        }
        if missing.len() < NAMED_MAX {
            let key = keys::object(state.cluster(), &object.name);
            let last_byte = object.bytes.saturating_sub(1)..object.bytes;
            match store.get_range(&key, last_byte, ReadCause::Inspect).await {
                Ok(_) => continue,
                Err(error) if is_damage(&error) => {}
                Err(error) => return Err(error),
            }
        }
        missing.push(object);
    }
    Ok(missing)
}

fn is_damage(error: &StoreError) -> bool {
    matches!(error.kind(), StoreErrorKind::NotFound | StoreErrorKind::Corrupt)
}

/// The records behind the archived ends of their partitions that late merged objects have, and late WAL objects lack.
async fn count_unplaced(
    store: &dyn Store,
    archived: &ArchivedState,
    listed: &BTreeMap<ObjectName, ListedObject>,
) -> Result<u64, StoreError> {
    let state = &archived.state;
    let is_late = |name: &ObjectName, entry: &ListedObject| {
        // A link is the only stored job with such objects. It has acknowledged nothing, and copies its records again.
        matches!(name.origin, ObjectOrigin::Merged { job, .. } if !job.is_stored())
            && entry.modified_ms >= archived.written.0
    };
    let late = listed.iter().filter(|(name, entry)| is_late(name, entry));
    let names: Vec<ObjectName> = late.map(|(name, _)| *name).collect();
    let unknown = names.iter().zip(state.standings(&names)).filter(|(_, standing)| {
        matches!(standing, ObjectStanding::Undecided | ObjectStanding::Foreign)
    });
    let mut merged: Vec<&ListedObject> = unknown.filter_map(|(name, _)| listed.get(name)).collect();
    merged.sort_by_key(|entry| entry.modified_ms);

    // The records of each batch, by its partition and content.
    let mut unplaced: BTreeMap<(PartitionId, u32), u64> = BTreeMap::new();
    for entry in merged.into_iter().take(MERGED_READ_MAX) {
        for (partition, header, content) in batches_in(store, entry).await? {
            if is_behind_end(state, partition, Offset(header.base_offset))
                && header.record_count > 0
                && !header.is_control()
            {
                unplaced.insert((partition, content), header.record_count.unsigned_abs().into());
            }
        }
    }
    let late_objects = late_objects_in(archived, listed);
    let attempts =
        late_objects.iter().flat_map(|object| object.attempts.iter().map(|at| object.name(*at)));
    let mut of_brokers: Vec<&ListedObject> =
        attempts.filter_map(|name| listed.get(&name)).collect();
    // The last staged records are lost like all inline ones, although a merge may have read their uploads.
    let is_last_upload = |name: &ObjectName, entry: &ListedObject| {
        last_flush_in(name).is_some() && entry.modified_ms >= archived.written.0 - LAST_UPLOADS_MS
    };
    of_brokers.extend(
        listed.iter().filter(|(name, entry)| is_last_upload(name, entry)).map(|(_, entry)| entry),
    );
    for entry in of_brokers {
        if unplaced.is_empty() {
            return Ok(0);
        }
        for (partition, _, content) in batches_in(store, entry).await? {
            unplaced.remove(&(partition, content));
        }
    }
    Ok(unplaced.values().sum())
}

/// Whether an offset is newer than the state. A partition that the state lacks is, unless its topic was deleted.
fn is_behind_end(state: &State, partition: PartitionId, offset: Offset) -> bool {
    if let Some(bounds) = state.bounds(partition) {
        return offset >= bounds.high_watermark;
    }
    let has_topic = state.bounds(PartitionId { index: PartitionIndex(0), ..partition }).is_some();
    has_topic || !state.knows_topic(partition.topic)
}

/// The batches of an object, each with a checksum that a merge does not change. A damaged object has none.
async fn batches_in(
    store: &dyn Store,
    entry: &ListedObject,
) -> Result<Vec<(PartitionId, BatchHeader, u32)>, StoreError> {
    let bytes = match read_whole(store, &entry.key, entry.size).await {
        Err(error) if is_damage(&error) => Bytes::new(),
        read => read?,
    };
    let runs = decode_object(&bytes).map(|(_, runs)| runs).unwrap_or_default();
    let mut batches = Vec::new();
    for run in runs {
        let of_run = &bytes[run.position.0 as usize..][..run.length as usize];
        batches.extend(walk(of_run).filter_map(|found| {
            let (header, batch) = found.ok()?;
            // A merge sets the append time, which the batch's checksum covers.
            let neutral = patched_header(batch, Offset(0), Some(TimestampMs(0))).ok()?;
            Some((run.partition, header, parse_head(&neutral).ok()?.crc))
        }));
    }
    Ok(batches)
}

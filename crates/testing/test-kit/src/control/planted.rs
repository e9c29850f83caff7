//! Partitions with extents that a test makes up.
//!
//! Tests of readers need partitions that no command makes: inline extents, damaged ones, a leader behind the
//! view. Such a partition is written into the records of the state, and the state is loaded from them. The
//! state machine then answers queries about it. Commands must leave it alone: it may break invariants.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::view::{Change, Extent, ExtentBytes};
use ottla_control_api::{PartitionBounds, Query, QueryResult};
use ottla_format::state::{
    CHUNK_LENGTH, ExtentEntry, ExtentLocation, ObjectEntry, ObjectStatus, PartitionEntry,
    StateRecord, object_chunk_and_slot, object_in_slot,
};
use ottla_model::{AppliedIndex, ObjectId, PartitionId};
use ottla_state::State;
use ottla_state::load::{StateIdentity, StateLoader};
use ottla_state::records::RecordDigest;

use super::MemoryControl;
use super::machine::Machine;

/// Made-up partitions. These methods panic when the partition does not exist, or its extents have a gap.
impl MemoryControl {
    /// Sets a partition as the leader knows it; watches do not show it.
    pub fn set_partition(
        &self,
        partition: PartitionId,
        bounds: PartitionBounds,
        extents: Vec<Arc<Extent>>,
    ) {
        let mut machine = self.machine();
        let mut records = PartitionRecords::of(&machine.state, partition);
        records.extents.clear();
        machine.plant(records, bounds, &extents);
    }

    /// Adds extents to a partition and publishes them; returns the index to wait for.
    pub fn publish_extents(
        &self,
        partition: PartitionId,
        bounds: PartitionBounds,
        extents: Vec<Arc<Extent>>,
    ) -> AppliedIndex {
        let mut machine = self.machine();
        let records = PartitionRecords::of(&machine.state, partition);
        machine.plant(records, bounds, &extents);
        machine.publish(&[Change::Partition { partition, bounds, extents }])
    }
}

impl Machine {
    /// The result of a query, with the last stable offset that a test gave its partition.
    pub fn with_last_stable(&self, query: &Query, mut result: QueryResult) -> QueryResult {
        let partitions = match query {
            Query::PartitionBounds(partition) | Query::FindTimestamp(partition, _) => {
                vec![*partition]
            }
            Query::FindExtents(find) => vec![find.partition],
            Query::LocateExtents(locate) => {
                locate.finds.iter().map(|find| find.partition).collect()
            }
            _ => return result,
        };
        let all_bounds = match &mut result {
            QueryResult::PartitionBounds(bounds) => vec![bounds],
            QueryResult::Extents(page) => vec![&mut page.bounds],
            QueryResult::ExtentPages(located) => {
                located.pages.iter_mut().map(|page| &mut page.bounds).collect()
            }
            _ => Vec::new(),
        };
        for (partition, bounds) in partitions.iter().zip(all_bounds) {
            if let Some((bounds, stable)) = bounds.as_mut().zip(self.last_stable.get(partition)) {
                bounds.last_stable = *stable;
            }
        }
        result
    }

    fn plant(
        &mut self,
        mut records: PartitionRecords,
        bounds: PartitionBounds,
        added: &[Arc<Extent>],
    ) {
        added.iter().for_each(|extent| records.push(extent));
        self.last_stable.insert(records.partition, bounds.last_stable);
        self.state = loaded(records.with_bounds(bounds), self.state.identity());
    }
}

/// The records of a state, with the extents of one partition and all objects set apart.
struct PartitionRecords {
    partition: PartitionId,
    extents: Vec<ExtentEntry>,
    objects: BTreeMap<ObjectId, ObjectEntry>,
    others: Vec<StateRecord>,
}

impl PartitionRecords {
    fn of(state: &State, partition: PartitionId) -> Self {
        assert!(state.bounds(partition).is_some(), "{partition} does not exist");
        let (mut extents, mut objects, mut others) = (Vec::new(), BTreeMap::new(), Vec::new());
        for (key, value) in state.records() {
            match StateRecord::decode(&key, &value).expect("a state's own records can be read") {
                StateRecord::Extents(id, _, chunk) if id == partition => extents.extend(chunk),
                StateRecord::Objects(number, chunk) => objects.extend(
                    chunk.into_iter().map(|(slot, object)| (object_in_slot(number, slot), object)),
                ),
                other => others.push(other),
            }
        }
        Self { partition, extents, objects, others }
    }

    fn push(&mut self, extent: &Extent) {
        let location = match &extent.bytes {
            ExtentBytes::Inline(bytes) | ExtentBytes::Flushed(_, bytes) => {
                ExtentLocation::Inline(bytes[..].into())
            }
            ExtentBytes::Staged(batch) => ExtentLocation::Staged(batch.clone()),
            ExtentBytes::Object(range) => {
                let object = self.objects.entry(range.object.id).or_insert(ObjectEntry {
                    name: range.object.name,
                    size: range.object.size,
                    live_bytes: 0,
                    references: 0,
                    status: ObjectStatus::Live,
                    level: 0,
                    dead_since: ObjectEntry::UNTRACKED,
                });
                object.references += 1;
                object.live_bytes += extent.length();
                let (position, length) = (range.position, range.length);
                ExtentLocation::Object { object: range.object.id, position, length }
            }
        };
        let Extent { base_offset, last_offset, max_timestamp, flags, .. } = *extent;
        let last_offset_delta = (last_offset.0 - base_offset.0) as u32;
        let entry = ExtentEntry { base_offset, last_offset_delta, max_timestamp, flags, location };
        self.extents.push(entry);
    }

    /// All records, each after its owner.
    fn with_bounds(self, bounds: PartitionBounds) -> Vec<StateRecord> {
        let Self { partition, extents, objects, others: mut records } = self;
        for record in &mut records {
            if let StateRecord::Partition(id, entry) = record
                && *id == partition
            {
                let (log_start, next_offset) = (bounds.log_start, bounds.high_watermark);
                *entry = PartitionEntry { log_start, next_offset, extents: extents.len() as u64 };
            }
        }
        for chunk in extents.chunks(CHUNK_LENGTH) {
            records.push(StateRecord::Extents(partition, chunk[0].base_offset, chunk.to_vec()));
        }
        let mut chunks: BTreeMap<u64, Vec<_>> = BTreeMap::new();
        for (id, object) in objects {
            let (number, slot) = object_chunk_and_slot(id);
            chunks.entry(number).or_default().push((slot, object));
        }
        records.extend(chunks.into_iter().map(|(number, all)| StateRecord::Objects(number, all)));
        records
    }
}

fn loaded(records: Vec<StateRecord>, identity: StateIdentity) -> State {
    let mut digest = RecordDigest::default();
    records.iter().for_each(|record| digest.add(record));
    let mut loader = StateLoader::new(StateIdentity { digest: digest.sum(), ..identity });
    for record in records {
        loader.load(record).expect("the extents follow each other");
    }
    loader.finish().expect("the digest is that of the records")
}

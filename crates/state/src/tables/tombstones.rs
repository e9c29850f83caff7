//! Deleted groups and offsets, for the readers of the offsets topic.
//!
//! Tombstones go oldest first: after [`TOMBSTONES_KEPT_MS`], or when there are too many. The last one of each partition
//! stays, as Kafka's active segment does. The end of a partition therefore never goes back, and has a record before it.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use ottla_control_api::offsets_partition;
use ottla_format::state::{StateKey, StateKeyKind, StateRecord, TombstoneEntry};
use ottla_model::{PartitionIndex, TimestampMs};

use super::table::{
    Contradiction, FOREIGN_RECORD, RecordBytes, RecordChange, Table, put_or_remove, record,
};
use crate::change_tracker::ChangeTracker;
use crate::semantics::{
    TOMBSTONE_RECORDS_MAX, TOMBSTONES_EXPIRED_MAX, TOMBSTONES_KEPT_MS, TOMBSTONES_MAX,
};

/// A partition of the offsets topic, and a number that ascends in it.
type TombstoneKey = (PartitionIndex, u64);

/// See the module. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Tombstones {
    all: OrdMap<TombstoneKey, Arc<TombstoneEntry>>,
    /// All but the last one of each partition, the oldest first.
    droppable: OrdSet<(TimestampMs, TombstoneKey)>,
    /// The number of records of all.
    records: usize,
}

impl Tombstones {
    /// The number of tombstones.
    pub(crate) fn count(&self) -> usize {
        self.all.len()
    }

    /// All of them.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &TombstoneEntry> {
        self.all.values().map(|entry| &**entry)
    }

    /// Those of a partition, the oldest first.
    pub(crate) fn of(
        &self,
        partition: PartitionIndex,
    ) -> impl DoubleEndedIterator<Item = &TombstoneEntry> {
        self.all.range((partition, 0)..=(partition, u64::MAX)).map(|(_, entry)| &**entry)
    }

    /// Appends a tombstone to its partition, and drops those above the bounds.
    pub(crate) fn add(&mut self, entry: TombstoneEntry, tracker: &mut ChangeTracker) {
        let partition = offsets_partition(&entry.group);
        let number = self.last(partition).map_or(0, |(_, (_, number))| number + 1);
        tracker.added(StateKey::Tombstone(partition, number), &entry);
        tracker.counts.text_bytes += text_bytes(&entry);
        self.insert((partition, number), entry);
        while (self.all.len() > TOMBSTONES_MAX || self.records > TOMBSTONE_RECORDS_MAX)
            && self.drop_oldest(TimestampMs(i64::MAX), tracker)
        {}
    }

    /// Drops old tombstones, at most [`TOMBSTONES_EXPIRED_MAX`].
    pub(crate) fn expire(&mut self, tracker: &mut ChangeTracker) {
        let until = TimestampMs(tracker.counters.time.0.saturating_sub(TOMBSTONES_KEPT_MS));
        for _ in 0..TOMBSTONES_EXPIRED_MAX {
            if !self.drop_oldest(until, tracker) {
                return;
            }
        }
    }

    fn last(&self, partition: PartitionIndex) -> Option<(TimestampMs, TombstoneKey)> {
        let last = self.all.get_prev(&(partition, u64::MAX));
        last.filter(|(key, _)| key.0 == partition).map(|(key, entry)| (entry.at, *key))
    }

    /// Inserts the new last tombstone of its partition.
    fn insert(&mut self, key: TombstoneKey, entry: TombstoneEntry) {
        self.droppable.extend(self.last(key.0));
        self.records += entry.records();
        self.all.insert(key, Arc::new(entry));
    }

    /// Drops the oldest tombstone, if it is from `until` or earlier. Returns whether there was one.
    fn drop_oldest(&mut self, until: TimestampMs, tracker: &mut ChangeTracker) -> bool {
        let oldest = self.droppable.get_min().filter(|(at, _)| *at <= until);
        let Some(&(at, key)) = oldest else { return false };
        self.droppable.remove(&(at, key));
        let entry = self.all.remove(&key).expect("the index has only keys of the table");
        tracker.removed(StateKey::Tombstone(key.0, key.1), &*entry);
        tracker.counts.text_bytes -= text_bytes(&entry);
        self.records -= entry.records();
        true
    }
}

/// The bytes of a tombstone's texts and list.
pub(crate) fn text_bytes(entry: &TombstoneEntry) -> u64 {
    let of_offsets = entry
        .offsets
        .as_ref()
        .map_or(0, |(topic, partitions)| topic.as_str().len() + size_of_val(partitions.as_slice()));
    (entry.group.as_str().len() + of_offsets) as u64
}

impl Table for Tombstones {
    const KINDS: &[StateKeyKind] = &[StateKeyKind::Tombstone];

    fn load(&mut self, record: StateRecord, _: &mut ChangeTracker) -> Result<(), Contradiction> {
        let StateRecord::Tombstone(partition, number, entry) = record else {
            return Err(FOREIGN_RECORD);
        };
        let is_next = self.last(partition).is_none_or(|(_, (_, last))| last < number);
        if !is_next || number == u64::MAX || partition != offsets_partition(&entry.group) {
            return Err("a tombstone out of place");
        }
        self.insert((partition, number), entry);
        Ok(())
    }

    fn records(&self) -> impl Iterator<Item = RecordBytes> {
        self.all.iter().map(|(key, entry)| record(&StateKey::Tombstone(key.0, key.1), &**entry))
    }

    fn changed(&self, key: &StateKey, write: &mut dyn FnMut(RecordChange)) {
        if let StateKey::Tombstone(partition, number) = *key {
            write(put_or_remove(key, self.all.get(&(partition, number)).map(|entry| &**entry)));
        }
    }

    fn text_bytes(&self) -> u64 {
        self.all.values().map(|entry| text_bytes(entry)).sum()
    }
}

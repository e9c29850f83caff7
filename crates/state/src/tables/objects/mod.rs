//! Committed objects, by number.
//!
//! Numbers are assigned in commit order, so a new object is always the last one. Forgotten objects
//! leave gaps, which cost nothing. Entries lie in chunks of 256 numbers that copies of the state
//! share. Indexes hold the condemned objects by time, and the candidates of merges. No record holds an
//! index; a load rebuilds it.

mod pins;

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use ottla_control_api::view::ObjectRef;
use ottla_format::state::{
    ObjectEntry, ObjectStatus, StateKey, StateKeyKind, StateRecord, object_chunk_and_slot,
    object_in_slot, put_value,
};
use ottla_model::{ObjectId, TimestampMs};

use super::index_objects::IndexObjects;
use super::object_index::ObjectIndex;
use super::released_extents::ReleasedExtents;
use super::shared_chunk::writable_chunk;
use super::table::{
    Contradiction, FOREIGN_RECORD, RecordBytes, RecordChange, Table, put_or_remove, record,
};
use crate::assertions::assert_invariant;
use crate::change_tracker::ChangeTracker;
use crate::change_tracker::digest::StateDigest;
use crate::semantics::REWRITES_FROM;
pub(crate) use pins::ExtentsByObject;

/// Objects with their slots (number modulo 256), ascending.
type ObjectChunk = Vec<(u8, ObjectEntry)>;

/// See the module. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Objects {
    by_chunk: OrdMap<u64, Arc<ObjectChunk>>,
    condemned: OrdSet<(TimestampMs, ObjectId)>,
    index: ObjectIndex,
    index_objects: IndexObjects,
}

impl Objects {
    /// The object with this number.
    pub fn get(&self, object: ObjectId) -> Option<&ObjectEntry> {
        let (number, slot) = object_chunk_and_slot(object);
        let chunk = self.by_chunk.get(&number)?;
        let at = chunk.binary_search_by_key(&slot, |(slot, _)| *slot).ok()?;
        chunk.get(at).map(|(_, entry)| entry)
    }

    /// All objects, in order of number.
    pub fn iter(&self) -> impl Iterator<Item = (ObjectId, &ObjectEntry)> {
        self.by_chunk.iter().flat_map(|(number, chunk)| {
            chunk.iter().map(move |(slot, entry)| (object_in_slot(*number, *slot), entry))
        })
    }

    /// The objects after this number, in order.
    pub fn after(&self, after: Option<ObjectId>) -> impl Iterator<Item = (ObjectId, &ObjectEntry)> {
        let first = after.map_or(0, |after| object_chunk_and_slot(after).0);
        let chunks = self.by_chunk.range(first..);
        let objects = chunks.flat_map(|(number, chunk)| {
            chunk.iter().map(move |(slot, entry)| (object_in_slot(*number, *slot), entry))
        });
        objects.skip_while(move |(id, _)| Some(*id) <= after)
    }

    /// An object as brokers refer to it.
    pub fn reference(&self, object: ObjectId) -> Option<Arc<ObjectRef>> {
        let entry = self.get(object)?;
        Some(Arc::new(ObjectRef { id: object, name: entry.name, size: entry.size }))
    }

    /// The number of objects.
    pub fn len(&self) -> usize {
        self.by_chunk.values().map(|chunk| chunk.len()).sum()
    }

    /// Whether there is no object.
    pub fn is_empty(&self) -> bool {
        self.by_chunk.is_empty()
    }

    /// Objects without a reference, in the order in which they lost the last one.
    pub fn condemned(&self) -> &OrdSet<(TimestampMs, ObjectId)> {
        &self.condemned
    }

    /// The highest number of an object.
    pub fn last(&self) -> Option<ObjectId> {
        let (number, chunk) = self.by_chunk.get_max()?;
        chunk.last().map(|(slot, _)| object_in_slot(*number, *slot))
    }

    /// The live index objects.
    pub fn index_objects(&self) -> &IndexObjects {
        &self.index_objects
    }

    pub(crate) fn index(&self) -> &ObjectIndex {
        &self.index
    }

    /// Inserts a new object, whose number is the highest so far.
    pub(crate) fn insert(
        &mut self,
        object: ObjectId,
        entry: ObjectEntry,
        tracker: &mut ChangeTracker,
    ) {
        let (number, slot) = object_chunk_and_slot(object);
        let last = self.by_chunk.get_max().and_then(|(_, chunk)| chunk.last());
        let is_highest = self.by_chunk.get_max().is_none_or(|(last_number, chunk)| {
            let last_slot = chunk.last().map(|(slot, _)| *slot);
            (*last_number, last_slot) < (number, Some(slot))
        });
        assert_invariant("I-ONE", is_highest, || format!("object {object} comes behind {last:?}"));
        assert_counted(object, &entry);
        index_if_condemned(&mut self.condemned, object, &entry);
        self.index.update(object, None, &entry);
        writable_chunk(self.by_chunk.entry(number).or_default()).push((slot, entry));
        tracker.counts.objects += 1;
        tracker.digest.add(&StateKey::Objects(object.0), |out| entry.put(out));
        tracker.dirty.mark(StateKey::Objects(number));
    }

    /// Subtracts released extents from their objects. An object is condemned with its last extent. A deep
    /// partition loses an extent in each of very many objects, so whole chunks are changed.
    pub(crate) fn release(&mut self, released: &ReleasedExtents, tracker: &mut ChangeTracker) {
        let at = tracker.counters.time;
        tracker.counts.inline_bytes -= released.inline_bytes();
        let mut of_indexes = Vec::new();
        for (number, by_slot) in released.by_chunk() {
            let Some(chunk) = self.by_chunk.get_mut(&number) else { continue };
            tracker.dirty.mark(StateKey::Objects(number));
            for (slot, entry) in Arc::make_mut(chunk) {
                let (extents, bytes) = by_slot[usize::from(*slot)];
                if extents == 0 {
                    continue;
                }
                let object = object_in_slot(number, *slot);
                if entry.is_index() {
                    of_indexes.push((object, extents, bytes));
                    continue;
                }
                let held = (entry.references, entry.live_bytes);
                assert_invariant("I-LIVE", held.0 >= extents && held.1 >= bytes, || {
                    format!(
                        "object {object} loses {extents} extents, {bytes} bytes, and has {held:?}"
                    )
                });
                let key = StateKey::Objects(object.0);
                tracker.digest.remove(&key, |out| entry.put(out));
                let before = *entry;
                entry.references -= extents;
                entry.live_bytes -= bytes;
                entry.dead_since = entry.dead_since.min(at);
                if entry.references == 0 && entry.status == ObjectStatus::Live {
                    entry.status = ObjectStatus::Condemned { at };
                }
                assert_counted(object, entry);
                index_if_condemned(&mut self.condemned, object, entry);
                self.index.update(object, Some(&before), entry);
                tracker.digest.add(&key, |out| entry.put(out));
            }
        }
        for (index, extents, bytes) in of_indexes {
            self.note_dead_records(index, tracker);
            self.release_indexed(index, extents, bytes, tracker);
        }
    }

    /// Notes that the log start has moved into an extent of an object.
    pub(crate) fn note_dead_records(&mut self, object: ObjectId, tracker: &mut ChangeTracker) {
        if self.get(object).is_some_and(|entry| entry.dead_since == ObjectEntry::ALL_LIVE) {
            let now = tracker.counters.time;
            self.change(object, tracker, |entry| entry.dead_since = now);
        }
    }

    /// Changes the counts of an object. It is condemned with its last reference.
    fn change(
        &mut self,
        object: ObjectId,
        tracker: &mut ChangeTracker,
        change: impl FnOnce(&mut ObjectEntry),
    ) {
        let before = *self.get(object).expect("I-LIVE: extents and pins name only known objects");
        let mut after = before;
        change(&mut after);
        if after.references == 0 && after.status == ObjectStatus::Live {
            after.status = ObjectStatus::Condemned { at: tracker.counters.time };
        }
        assert_counted(object, &after);
        let (number, slot) = object_chunk_and_slot(object);
        let chunk = Arc::make_mut(&mut self.by_chunk[&number]);
        let at = chunk.partition_point(|(other, _)| *other < slot);
        chunk[at].1 = after;
        index_if_condemned(&mut self.condemned, object, &after);
        self.index.update(object, Some(&before), &after);
        tracker.digest.remove(&StateKey::Objects(object.0), |out| before.put(out));
        tracker.digest.add(&StateKey::Objects(object.0), |out| after.put(out));
        tracker.dirty.mark(StateKey::Objects(number));
    }

    /// Forgets objects that were deleted from the bucket. Ignores all but condemned ones: no
    /// command can forget a live object (I-LIVE).
    pub(crate) fn forget(&mut self, objects: &[ObjectId], tracker: &mut ChangeTracker) {
        for object in objects {
            let Some(entry) = self.get(*object).copied() else { continue };
            let ObjectStatus::Condemned { at } = entry.status else { continue };
            let (number, slot) = object_chunk_and_slot(*object);
            self.condemned.remove(&(at, *object));
            self.index.forget(&entry);
            tracker.digest.remove(&StateKey::Objects(object.0), |out| entry.put(out));
            tracker.dirty.mark(StateKey::Objects(number));
            tracker.counts.objects -= 1;
            if let Some(chunk) = self.by_chunk.get_mut(&number) {
                let chunk = Arc::make_mut(chunk);
                chunk.retain(|(other, _)| *other != slot);
                if chunk.is_empty() {
                    self.by_chunk.remove(&number);
                } else if chunk.len() * 8 < chunk.capacity() * 7 {
                    // Most objects of a chunk are merged away, and the others may stay for ever.
                    chunk.shrink_to_fit();
                }
            }
        }
    }
}

impl Table for Objects {
    const KINDS: &[StateKeyKind] = &[StateKeyKind::Objects, StateKeyKind::IndexObject];

    fn load(
        &mut self,
        record: StateRecord,
        tracker: &mut ChangeTracker,
    ) -> Result<(), Contradiction> {
        if let StateRecord::IndexObject(index, entry) = record {
            self.index_objects.load(ObjectId(index), entry);
            return Ok(());
        }
        let StateRecord::Objects(number, chunk) = record else { return Err(FOREIGN_RECORD) };
        tracker.counts.objects += chunk.len() as u64;
        for (slot, entry) in &chunk {
            let object = object_in_slot(number, *slot);
            index_if_condemned(&mut self.condemned, object, entry);
            self.index.update(object, None, entry);
        }
        self.by_chunk.insert(number, Arc::new(chunk));
        Ok(())
    }

    fn records(&self) -> impl Iterator<Item = RecordBytes> {
        let chunks = self.by_chunk.iter();
        let indexes = self.index_objects.iter();
        chunks
            .map(|(number, chunk)| record(&StateKey::Objects(*number), &**chunk))
            .chain(indexes.map(|(index, entry)| record(&StateKey::IndexObject(index.0), entry)))
    }

    fn changed(&self, key: &StateKey, write: &mut dyn FnMut(RecordChange)) {
        if let StateKey::Objects(number) = key {
            write(put_or_remove(key, self.by_chunk.get(number).map(|chunk| &**chunk)));
        } else if let StateKey::IndexObject(index) = key {
            write(put_or_remove(key, self.index_objects.get(ObjectId(*index))));
        }
    }

    fn digest(&self, digest: &mut StateDigest) {
        for (object, entry) in self.iter() {
            digest.add(&StateKey::Objects(object.0), |out| entry.put(out));
        }
        for (index, entry) in self.index_objects.iter() {
            digest.add(&StateKey::IndexObject(index.0), |out| put_value(out, entry));
        }
    }
}

/// The `dead_since` of an object that is committed now.
pub(crate) fn dead_since(may_have_dead_records: bool, tracker: &ChangeTracker) -> TimestampMs {
    match may_have_dead_records {
        _ if tracker.counters.feature_level < REWRITES_FROM => ObjectEntry::UNTRACKED,
        true => tracker.counters.time,
        false => ObjectEntry::ALL_LIVE,
    }
}

/// I-LIVE: an object is live exactly while it has extents, and they lie within it.
fn assert_counted(object: ObjectId, entry: &ObjectEntry) {
    let is_live = entry.status == ObjectStatus::Live;
    let is_sound = (entry.references > 0) == is_live && entry.live_bytes <= entry.size;
    assert_invariant("I-LIVE", is_sound, || format!("object {object} is {entry:?}"));
}

fn index_if_condemned(
    condemned: &mut OrdSet<(TimestampMs, ObjectId)>,
    object: ObjectId,
    entry: &ObjectEntry,
) {
    if let ObjectStatus::Condemned { at } = entry.status {
        condemned.insert((at, object));
    }
}

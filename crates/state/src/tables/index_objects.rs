//! The live index objects, with the objects that each of them pins.
//!
//! A pin is one reference of its object, and its bytes are among the object's live bytes. When an indexed extent is
//! deleted, the state cannot tell which objects had its records. So the pins stay until the index object has no extent
//! left: the planner opens one that pins much in vain.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use ottla_format::state::{IndexObjectEntry, StateKey};
use ottla_model::ObjectId;

use crate::change_tracker::ChangeTracker;

/// A part of the table of objects. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct IndexObjects {
    entries: OrdMap<ObjectId, Arc<IndexObjectEntry>>,
    memory_bytes: u64,
}

impl IndexObjects {
    /// The entry of a live index object.
    pub fn get(&self, index: ObjectId) -> Option<&IndexObjectEntry> {
        self.entries.get(&index).map(Arc::as_ref)
    }

    /// All of them, ascending.
    pub fn iter(&self) -> impl Iterator<Item = (ObjectId, &IndexObjectEntry)> {
        self.entries.iter().map(|(index, entry)| (*index, entry.as_ref()))
    }

    /// The memory of the lists in all entries.
    pub fn memory_bytes(&self) -> u64 {
        self.memory_bytes
    }

    /// The index objects that pin each of these objects. An object without a pin is left out.
    pub fn pinning(&self, objects: &[ObjectId]) -> BTreeMap<ObjectId, Vec<ObjectId>> {
        let mut ascending = objects.to_vec();
        ascending.sort_unstable();
        let mut found: BTreeMap<ObjectId, Vec<ObjectId>> = BTreeMap::new();
        for (index, entry) in self.iter() {
            let Some((first, last)) = entry.pinned.first().zip(entry.pinned.last()) else {
                continue;
            };
            let start = ascending.partition_point(|object| *object < first.object);
            let near = ascending[start..].iter().take_while(|object| **object <= last.object);
            for object in near.filter(|object| entry.bytes_in(**object) > 0) {
                found.entry(*object).or_default().push(index);
            }
        }
        found
    }

    pub(super) fn insert(
        &mut self,
        index: ObjectId,
        entry: IndexObjectEntry,
        tracker: &mut ChangeTracker,
    ) {
        tracker.added(StateKey::IndexObject(index.0), &entry);
        self.load(index, entry);
    }

    /// Removes an entry. A changed one is inserted again.
    pub(super) fn take(
        &mut self,
        index: ObjectId,
        tracker: &mut ChangeTracker,
    ) -> Option<IndexObjectEntry> {
        let entry = Arc::unwrap_or_clone(self.entries.remove(&index)?);
        tracker.removed(StateKey::IndexObject(index.0), &entry);
        self.memory_bytes -= entry.memory_bytes();
        Some(entry)
    }

    pub(super) fn load(&mut self, index: ObjectId, entry: IndexObjectEntry) {
        self.memory_bytes += entry.memory_bytes();
        self.entries.insert(index, Arc::new(entry));
    }
}

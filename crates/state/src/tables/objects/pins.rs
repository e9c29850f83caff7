//! The counts of objects when extents move into an index object, and out of it. No live byte is lost on either way.

use std::collections::BTreeMap;

use ottla_control_api::ExtentTotals;
use ottla_format::state::{ExtentEntry, IndexObjectEntry, ListSpan, ObjectEntry, PinnedObject};
use ottla_model::ObjectId;

use super::Objects;
use crate::change_tracker::ChangeTracker;

/// Extents, summed up by their objects.
#[derive(Debug, Default)]
pub(crate) struct ExtentsByObject(BTreeMap<ObjectId, ExtentTotals>);

impl ExtentsByObject {
    pub(crate) fn add(&mut self, extents: &[ExtentEntry]) {
        for extent in extents {
            let Some(object) = extent.object() else { continue };
            let totals = self.0.entry(object).or_default();
            totals.extents += 1;
            totals.bytes += extent.length();
        }
    }

    /// Whether an index object pins all these bytes, besides the `taken` ones.
    pub(crate) fn are_pinned_by(&self, entry: &IndexObjectEntry, taken: &Self) -> bool {
        self.0.iter().all(|(object, totals)| {
            let taken = taken.0.get(object).map_or(0, |taken| taken.bytes);
            totals.bytes + taken <= u64::from(entry.bytes_in(*object))
        })
    }
}

impl Objects {
    /// Pins the objects of the extents that a new index object has taken from their partitions.
    pub(crate) fn pin(
        &mut self,
        index: ObjectId,
        listed: &ExtentsByObject,
        spans: Vec<ListSpan>,
        tracker: &mut ChangeTracker,
    ) {
        let mut pinned = Vec::with_capacity(listed.0.len());
        for (&object, totals) in &listed.0 {
            let bytes = u32::try_from(totals.bytes).expect("no larger object is an input");
            pinned.push(PinnedObject { object, bytes });
            self.change(object, tracker, |entry| entry.references -= totals.extents as u32 - 1);
        }
        let indexed_bytes = listed.0.values().map(|totals| totals.bytes).sum();
        self.index_objects.insert(
            index,
            IndexObjectEntry { indexed_bytes, pinned, spans },
            tracker,
        );
    }

    /// Counts extents that are in their partitions again, instead of their pins.
    pub(crate) fn unpin(
        &mut self,
        index: ObjectId,
        opened: &ExtentsByObject,
        tracker: &mut ChangeTracker,
    ) {
        let Some(mut entry) = self.index_objects.take(index, tracker) else { return };
        for PinnedObject { object, bytes } in &mut entry.pinned {
            let Some(totals) = opened.0.get(object) else { continue };
            *bytes -= totals.bytes as u32;
            let added = totals.extents as u32 - u32::from(*bytes == 0);
            self.change(*object, tracker, |entry| entry.references += added);
        }
        entry.pinned.retain(|pinned| pinned.bytes > 0);
        self.index_objects.insert(index, entry, tracker);
    }

    /// Notes that an object has records that were deleted while an index object listed them.
    pub(crate) fn inherit_dead_records(
        &mut self,
        object: ObjectId,
        index: ObjectId,
        tracker: &mut ChangeTracker,
    ) {
        let of_index = self.get(index).map_or(ObjectEntry::ALL_LIVE, |entry| entry.dead_since);
        let since = of_index.min(tracker.counters.time);
        self.change(object, tracker, |entry| entry.dead_since = entry.dead_since.min(since));
    }

    /// Subtracts indexed extents from their index object. With the last of them, its remaining pins go: they are those of
    /// deleted records.
    pub(crate) fn release_indexed(
        &mut self,
        index: ObjectId,
        extents: u32,
        bytes: u64,
        tracker: &mut ChangeTracker,
    ) {
        let entry = self.index_objects.take(index, tracker);
        let mut entry = entry.expect("I-LIVE: a live index object has its entry");
        entry.indexed_bytes -= bytes;
        self.change(index, tracker, |object| object.references -= extents);
        if self.get(index).is_some_and(|object| object.references > 0) {
            return self.index_objects.insert(index, entry, tracker);
        }
        for PinnedObject { object, bytes } in entry.pinned {
            self.inherit_dead_records(object, index, tracker);
            self.change(object, tracker, |entry| {
                entry.references -= 1;
                entry.live_bytes -= u64::from(bytes);
            });
        }
    }
}

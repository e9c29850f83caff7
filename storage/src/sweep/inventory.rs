//! Live objects that the bucket lacks, and the deletes that wait for them.
//!
//! A bucket that lacks a live object has been changed by another hand: a person, a lifecycle rule, or a copy that was
//! put back. The objects that look unused may then hold the only copy of the missing records:
//!
//! | Missing | May hold its records | The sweep keeps |
//! | --- | --- | --- |
//! | any object | another attempt of it, or a forgotten input of its merge | all orphans |
//! | any object | a merged object of a history that was given up | all foreign objects |
//! | a merged object | its inputs, while they are condemned | the condemned objects with lower numbers |
//!
//! Younger condemned objects are still deleted, so one missing object does not make the bucket grow without a bound.
//!
//! Live objects are read from the control plane before a listing begins, so a complete listing has them all. A listing
//! alone holds deletes back. The fault `missing_objects` also needs a read that fails. Both end when the objects are
//! back, or when no records need them: after retention, or `ottla fsck --repair`.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use ottla_control_api::KnownObject;
use ottla_model::{ClusterId, ObjectId, ObjectName, ObjectOrigin};
use ottla_object_io::{FolderListing, ListedObject, ReadCause, StoreErrorKind, keys};
use ottla_telemetry::FaultKind;
use parking_lot::MutexGuard;

use super::SweepError;
use super::pass::Sweeper;
use crate::limits::{MISSING_OBJECTS_TRACKED_MAX, MISSING_READS_PER_PASS};

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Inventory {
    /// The merged objects were compared with a listing under the present lease.
    has_listed_merged: bool,
    /// Live objects that a listing or a broker did not find.
    missing: BTreeMap<ObjectId, KnownObject>,
}

impl Inventory {
    /// Another process may have swept since the last listing.
    pub(super) fn forget_listing(&mut self) {
        self.has_listed_merged = false;
    }

    /// The number of live objects that were not found.
    pub(super) fn missing(&self) -> u64 {
        self.missing.len() as u64
    }

    /// Adds objects that were not found. Beyond the bound it drops the oldest ones, which hold back the fewest deletes.
    pub(super) fn add(&mut self, objects: impl IntoIterator<Item = KnownObject>) {
        self.missing.extend(objects.into_iter().map(|object| (object.id, object)));
        while self.missing.len() > MISSING_OBJECTS_TRACKED_MAX {
            self.missing.pop_first();
        }
    }

    /// The newest merged object that is missing. Its inputs have lower numbers.
    fn newest_merged(&self) -> Option<ObjectId> {
        self.missing.values().rev().find(|object| is_merged(&object.name)).map(|object| object.id)
    }
}

/// The live objects that a listing has not shown so far. There can be tens of millions, so each has 24 bytes: a hash of
/// its name, its number, and its size, which is 0 once it is listed. Equal hashes could only hide a missing object.
#[derive(Debug, Default)]
pub(super) struct UnlistedObjects(Vec<(u64, ObjectId, u64)>);

impl UnlistedObjects {
    /// Removes the objects in a part of the listing. A truncated object counts as unlisted.
    pub(super) fn remove_listed(&mut self, cluster: ClusterId, entries: &[ListedObject]) {
        for entry in entries {
            let Some(hash) = keys::object_name(cluster, &entry.key).map(name_hash) else {
                continue;
            };
            let first = self.0.partition_point(|(other, ..)| *other < hash);
            let same = self.0[first..].iter_mut().take_while(|(other, ..)| *other == hash);
            same.filter(|(.., size)| entry.size >= *size).for_each(|(.., size)| *size = 0);
        }
    }

    /// The numbers of the objects.
    pub(super) fn ids(&self) -> impl Iterator<Item = ObjectId> {
        self.0.iter().filter(|(.., size)| *size > 0).map(|(_, id, _)| *id)
    }
}

fn name_hash(name: ObjectName) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(name)
}

fn is_merged(name: &ObjectName) -> bool {
    matches!(name.origin, ObjectOrigin::Merged { .. })
}

impl Sweeper {
    pub(super) fn inventory(&self) -> MutexGuard<'_, Inventory> {
        self.inventory.lock()
    }

    /// All live objects, for a listing that begins after this call.
    pub(super) async fn live_objects(&self) -> Result<UnlistedObjects, SweepError> {
        self.live_objects_with(|_| true).await
    }

    async fn live_objects_with(
        &self,
        mut is_wanted: impl FnMut(&ObjectName) -> bool,
    ) -> Result<UnlistedObjects, SweepError> {
        let (mut after, mut live) = (None, Vec::new());
        while let page = self.parts.control.objects(after).await?
            && let Some(last) = page.last()
        {
            after = Some(last.id);
            let page = page.iter().filter(|object| object.extents > 0 && is_wanted(&object.name));
            live.extend(page.map(|object| (name_hash(object.name), object.id, object.size)));
        }
        live.sort_unstable();
        Ok(UnlistedObjects(live))
    }

    /// Notes the result of a listing of all folders. Returns the number of live objects that it lacks.
    pub(super) async fn note_listing(&self, unlisted: UnlistedObjects) -> Result<u64, SweepError> {
        let missing = self.still_live(unlisted.ids().collect()).await?;
        let count = missing.len() as u64;
        let mut inventory = self.inventory();
        *inventory = Inventory { has_listed_merged: true, ..Inventory::default() };
        inventory.add(missing);
        Ok(count)
    }

    /// Condemned objects below this number have to stay. The first call under a lease lists the merged objects.
    pub(super) async fn condemned_kept_below(&self) -> Result<Option<ObjectId>, SweepError> {
        let has_listed = self.inventory().has_listed_merged;
        if !has_listed {
            let cluster = self.parts.cluster;
            let mut folders = BTreeSet::new();
            let merged = self.live_objects_with(|name| {
                folders.extend(is_merged(name).then(|| keys::object_folder(cluster, name)));
                is_merged(name)
            });
            let mut unlisted = merged.await?;
            let mut folders = FolderListing::new(&*self.parts.store, folders);
            while let Some(entries) = folders.next().await? {
                self.progress.note();
                unlisted.remove_listed(cluster, &entries);
            }
            let missing = self.still_live(unlisted.ids().collect()).await?;
            let mut inventory = self.inventory();
            inventory.has_listed_merged = true;
            inventory.add(missing);
        }
        Ok(self.inventory().newest_merged())
    }

    /// Those of these objects that still hold records, in the order of their numbers.
    pub(super) async fn still_live(
        &self,
        mut ids: Vec<ObjectId>,
    ) -> Result<Vec<KnownObject>, SweepError> {
        ids.sort_unstable();
        let (mut live, mut unseen) = (Vec::new(), ids.as_slice());
        while let Some(first) = unseen.first() {
            let page = self.parts.control.objects(first.0.checked_sub(1).map(ObjectId)).await?;
            let Some(last) = page.last() else { break };
            let is_wanted = |object: &&KnownObject| unseen.binary_search(&object.id).is_ok();
            live.extend(page.iter().filter(|object| object.extents > 0).filter(is_wanted));
            unseen = &unseen[unseen.partition_point(|id| *id <= last.id).max(1)..];
        }
        Ok(live)
    }

    /// Forgets the missing objects that are back or not needed, and reports the others as a fault. While the newest of
    /// them stays missing, this costs one read.
    pub(super) async fn review_missing(&self) -> Result<(), SweepError> {
        let ids = self.inventory().missing.keys().copied().collect();
        let live = self.still_live(ids).await?;
        self.inventory().missing = live.iter().map(|object| (object.id, *object)).collect();
        let faults = &self.parts.metrics.faults;
        for object in live.iter().rev().take(MISSING_READS_PER_PASS) {
            self.progress.note();
            let key = keys::object(self.parts.cluster, &object.name);
            let last_byte = object.size.saturating_sub(1)..object.size;
            let read = self.parts.store.get_range(&key, last_byte, ReadCause::Inspect).await;
            match read.map_err(|error| error.kind()) {
                Ok(_) => drop(self.inventory().missing.remove(&object.id)),
                Err(StoreErrorKind::NotFound | StoreErrorKind::Corrupt) => {
                    let count = self.inventory().missing();
                    let detail = format!("{count} missing or truncated, the newest is {key}");
                    faults.begin(FaultKind::MissingObjects, detail);
                    return Ok(());
                }
                // This error says nothing about the object.
                Err(_) => return Ok(()),
            }
        }
        if self.inventory().missing.is_empty() {
            faults.end(FaultKind::MissingObjects);
        }
        Ok(())
    }

    /// Forgets all missing objects: another process sweeps, and reports them.
    pub(super) fn clear_inventory(&self) {
        *self.inventory() = Inventory::default();
        self.parts.metrics.faults.hand_over(FaultKind::MissingObjects);
    }
}

//! Objects with records that are missing in the store: a person has deleted them, or a lifecycle rule.
//!
//! A broker that does not find an object reports it to the leader. The process that sweeps then compares a
//! listing with the control plane, and looks for each missing object again and again, for `missing_age`.
//! Until then a person can put it back: it still has its references, and the sweep deletes nothing that has any.
//! Another process that sweeps begins the time anew, so it is never shorter.
//!
//! Then the partitions that begin with records in lost objects begin behind them, and their consumers
//! continue there. An object that is put back after that, and has no other records, is an orphan. Lost records
//! elsewhere stay an error for their offsets, until `ottla fsck --repair` gives them up.
//!
//! A store that is not the cluster's, or lacks much of it, is no reason to give up anything. The sweep checks both,
//! and looks for the objects once more, right before it gives them up: its last look can be an hour old.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt, stream};
use ottla_control_api::KnownObject;
use ottla_model::{ObjectId, ObjectName};
use ottla_object_io::{FolderListing, ReadCause, StoreErrorKind, bucket_owner, keys};
use tokio::time::Instant;

use super::SweepError;
use super::pass::Sweeper;
use crate::limits::{MISSING_LOOKS, MISSING_LOOKS_AT_ONCE, MISSING_OBJECTS_TRACKED_MAX};

/// The objects that are missing, and were looked for.
#[derive(Debug, Default)]
pub(super) struct MissingObjects {
    objects: BTreeMap<ObjectId, FailedLooks>,
    /// Too many were missing at this time.
    refused: Option<Instant>,
}

#[derive(Debug)]
struct FailedLooks {
    name: ObjectName,
    last: Instant,
    count: u32,
}

impl MissingObjects {
    /// Returns how many further looks there are before the object is lost.
    fn add_failed_look(&mut self, id: ObjectId, name: ObjectName) -> u32 {
        let last = Instant::now();
        let looks = self.objects.entry(id).or_insert(FailedLooks { name, last, count: 0 });
        (looks.last, looks.count) = (last, looks.count + 1);
        (MISSING_LOOKS + 1).saturating_sub(looks.count)
    }

    /// The objects that were not looked for within this time.
    fn due(&self, interval: Duration) -> Vec<(ObjectId, ObjectName)> {
        let due = self.objects.iter().filter(|(_, looks)| looks.last.elapsed() >= interval);
        due.map(|(id, looks)| (*id, looks.name)).collect()
    }

    /// The objects that no look has found.
    fn lost(&self) -> Vec<(ObjectId, ObjectName)> {
        let lost = self.objects.iter().filter(|(_, looks)| looks.count > MISSING_LOOKS);
        lost.map(|(id, looks)| (*id, looks.name)).collect()
    }
}

impl Sweeper {
    /// Looks for the objects that brokers have `reported`. Partitions that begin with records in lost ones begin later.
    ///
    /// # Errors
    /// When the control plane does not answer, or the store does not list its objects.
    pub(super) async fn skip_missing(
        &self,
        reported: &[KnownObject],
        missing: &mut MissingObjects,
    ) -> Result<(), SweepError> {
        let interval = self.options.missing_age / MISSING_LOOKS;
        let due = self.drop_without_records(missing.due(interval), missing).await?;
        self.look_for(due, missing).await;

        let new = reported.iter().filter(|object| !missing.objects.contains_key(&object.id));
        let new: Vec<_> = new.map(|object| (object.id, object.name)).collect();
        if !new.is_empty() && missing.refused.is_none_or(|refused| refused.elapsed() >= interval) {
            let known = missing.objects.len();
            self.look_for(new, missing).await;
            if missing.objects.len() > known {
                self.find_others(missing).await?;
            }
        }

        if !missing.lost().is_empty() {
            let lost = self.confirm_lost(missing).await?;
            self.skip(&lost).await?;
            for (id, _) in &lost {
                missing.objects.remove(id);
            }
        }
        let objects = i64::try_from(missing.objects.len()).unwrap_or(i64::MAX);
        self.parts.metrics.sweep.missing.set(objects);
        Ok(())
    }

    /// The lost objects that a new listing lacks, too. There are none while much of the store or its marker is missing.
    async fn confirm_lost(
        &self,
        missing: &mut MissingObjects,
    ) -> Result<Vec<(ObjectId, ObjectName)>, SweepError> {
        let unlisted = self.find_others(missing).await?;
        missing.objects.retain(|id, looks| looks.count <= MISSING_LOOKS || unlisted.contains(id));
        Ok(missing.lost())
    }

    /// Forgets those of the objects that no records need any more: retention has deleted them, or an operator has
    /// given them up. Returns the others.
    async fn drop_without_records(
        &self,
        objects: Vec<(ObjectId, ObjectName)>,
        missing: &mut MissingObjects,
    ) -> Result<Vec<(ObjectId, ObjectName)>, SweepError> {
        let live = self.still_live(objects.iter().map(|(id, _)| *id).collect()).await?;
        let is_live = |id: &ObjectId| live.binary_search_by_key(id, |object| object.id).is_ok();
        let (with_records, unneeded): (Vec<_>, Vec<_>) =
            objects.into_iter().partition(|(id, _)| is_live(id));
        for (id, _) in unneeded {
            missing.objects.remove(&id);
        }
        Ok(with_records)
    }

    /// Lets partitions that begin with records in these objects begin behind them.
    async fn skip(&self, lost: &[(ObjectId, ObjectName)]) -> Result<(), SweepError> {
        if lost.is_empty() {
            return Ok(());
        }
        let ids = lost.iter().map(|(id, _)| *id).collect();
        let trims = self.parts.control.skip_missing(ids).await?;
        for (_, name) in lost {
            tracing::error!(
                object = %name,
                "an object is still missing from the store: its records at the start of partitions \
                 are skipped permanently. If it is restored now, it is deleted unless it holds \
                 other records. Records that an index object lists stay until `ottla fsck --repair`"
            );
        }
        for trim in trims {
            self.parts.metrics.sweep.skipped_partitions.inc();
            tracing::error!(
                partition = %trim.partition,
                log_start = trim.log_start.0,
                "the first records of a partition are lost: their object is missing from the \
                 store. The log start offset has moved past them"
            );
        }
        Ok(())
    }

    /// Looks for objects, some at a time.
    async fn look_for(&self, objects: Vec<(ObjectId, ObjectName)>, missing: &mut MissingObjects) {
        let looks = objects.into_iter().map(|(id, name)| async move {
            let key = keys::object(self.parts.cluster, &name);
            (id, name, self.parts.store.get_range(&key, 0..1, ReadCause::Inspect).await)
        });
        let mut looks = stream::iter(looks).buffer_unordered(MISSING_LOOKS_AT_ONCE);
        while let Some((id, name, found)) = looks.next().await {
            self.progress.note();
            match found {
                Ok(_) => drop(missing.objects.remove(&id)),
                Err(error) if error.kind() == StoreErrorKind::NotFound => {
                    let looks_left = missing.add_failed_look(id, name);
                    let left = self.options.missing_age / MISSING_LOOKS * looks_left;
                    tracing::warn!(
                        object = %name,
                        minutes_left = left.as_secs() / 60,
                        "an object with records is missing from the store: restore it from the \
                         bucket's versions, or partitions that start with its records will skip \
                         them permanently. Records that an index object lists are not skipped: run \
                         `ottla fsck`"
                    );
                }
                // It says nothing of the object.
                Err(error) => tracing::debug!(%error, "an object was not looked for"),
            }
        }
    }

    /// Finds the other missing objects: they are rarely alone. Forgets all of them when there are too many.
    /// Returns the live objects that the listing lacks.
    async fn find_others(
        &self,
        missing: &mut MissingObjects,
    ) -> Result<BTreeSet<ObjectId>, SweepError> {
        let parts = &self.parts;
        let mut live = self.live_objects().await?;
        let known = live.ids().count();
        let mut folders = FolderListing::new(&*parts.store, keys::object_folders(parts.cluster));
        while let Some(mut entries) = folders.next().await? {
            self.progress.note();
            // A truncated object is not given up.
            entries.iter_mut().for_each(|entry| entry.size = u64::MAX);
            live.remove_listed(parts.cluster, &entries);
        }
        let unlisted = self.still_live(live.ids().collect()).await?.into_iter();
        let unlisted: BTreeMap<ObjectName, KnownObject> =
            unlisted.map(|object| (object.name, object)).collect();
        self.inventory().add(unlisted.values().copied());
        let share = known * self.options.share_percent as usize / 100;
        if unlisted.len() > share.clamp(1, MISSING_OBJECTS_TRACKED_MAX) || !self.has_marker().await
        {
            *missing =
                MissingObjects { refused: Some(Instant::now()), ..MissingObjects::default() };
            parts.metrics.sweep.refused.inc();
            tracing::error!(
                missing = unlisted.len(),
                known,
                "too many objects are missing from the store, so no records are skipped: check \
                 that this is the right store. `ottla fsck --repair` skips them permanently"
            );
            return Ok(BTreeSet::new());
        }
        let others = unlisted.values().filter(|object| !missing.objects.contains_key(&object.id));
        self.look_for(others.map(|object| (object.id, object.name)).collect(), missing).await;
        Ok(unlisted.values().map(|object| object.id).collect())
    }

    /// Whether the store is the cluster's.
    async fn has_marker(&self) -> bool {
        bucket_owner(&*self.parts.store).await == Ok(Some(self.parts.cluster))
    }
}

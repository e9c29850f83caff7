//! Foreign objects: those of a history that was given up.
//!
//! No pass of the sweep deletes them. After an accepted loss or a restore, they can be the only place of records that
//! were acknowledged. An operator gives them up with `ottla sweep run --foreign`.
//!
//! # Foreign for ever
//!
//! An object is deleted only if no commit can name it later. Commits name objects of a broker's present epoch, and of the
//! present lease of the merge.
//!
//! * A broker epoch below the next one is never assigned again. A loss that was accepted below feature level 7 lets the
//!   epochs of the lost time follow once more. A process of that time could get the same one, and with it the names
//!   of its objects. So objects of epochs that are not assigned yet stay.
//! * Each lease has a nonce of its own.
//!
//! # Processes of the old history
//!
//! A broker that still runs uploads objects until it finds the new controllers. Its last attempts arrive up to
//! [`LATE_ATTEMPT_MAX`](crate::limits::LATE_ATTEMPT_MAX) later. They are young, and stay until another call. An attempt
//! that arrives after its deletion is foreign again.
//!
//! To a control plane that was replaced, all objects of its successor are foreign. The caller makes sure that it does
//! not ask such a one: a restore leaves a height in the bucket that the old log never reaches.

use ottla_control_api::ObjectStanding;
use ottla_model::{ObjectName, ObjectOrigin};
use ottla_object_io::{FolderListing, keys};

use super::deletion_log::DeletionLog;
use super::pass::Sweeper;
use super::plan::is_young;
use super::{SweepError, SweepParts};
use crate::limits::{SWEEP_BATCH, SWEEP_NAMES_AT_ONCE};

/// The foreign objects in the bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ForeignObjects {
    /// The names of those that can be deleted, in order.
    pub names: Vec<ObjectName>,
    /// Their bytes.
    pub bytes: u64,
    /// The number of others, which stay for now: they are young, or their broker epoch is not assigned yet.
    pub waiting: u64,
}

/// The result of a call that deletes foreign objects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ForeignPass {
    /// Objects that were deleted.
    pub deleted: u64,
    /// Objects that could not be deleted.
    pub failed: u64,
}

/// An object in a listing whose key has a name.
#[derive(Clone, Copy, Debug)]
struct NamedObject {
    name: ObjectName,
    size: u64,
    is_young: bool,
}

impl Sweeper {
    /// Lists the bucket, and returns the foreign objects in it.
    ///
    /// # Errors
    /// When the listing is not complete or the control plane does not answer.
    pub async fn find_foreign(&self) -> Result<ForeignObjects, SweepError> {
        let SweepParts { cluster, store, clock, .. } = &self.parts;
        let mut found = ForeignObjects::default();
        let mut listed = Vec::new();
        let mut unlisted = self.live_objects().await?;
        let mut folders = FolderListing::new(&**store, keys::object_folders(*cluster));
        while let Some(entries) = folders.next().await? {
            unlisted.remove_listed(*cluster, &entries);
            let now = clock.now();
            listed.extend(entries.iter().filter_map(|entry| {
                let name = keys::object_name(*cluster, &entry.key)?;
                let is_young = is_young(entry, now, self.options.orphan_age);
                Some(NamedObject { name, size: entry.size, is_young })
            }));
            if listed.len() >= SWEEP_NAMES_AT_ONCE {
                self.add_foreign(&listed, &mut found).await?;
                listed.clear();
            }
        }
        self.add_foreign(&listed, &mut found).await?;
        self.note_listing(unlisted).await?;
        // Neighbours share an entry in the log.
        found.names.sort_unstable();
        Ok(found)
    }

    /// Asks the control plane about objects, and adds the foreign ones among them.
    async fn add_foreign(
        &self,
        listed: &[NamedObject],
        found: &mut ForeignObjects,
    ) -> Result<(), SweepError> {
        for page in listed.chunks(SWEEP_NAMES_AT_ONCE) {
            let names = page.iter().map(|object| object.name).collect();
            let (next_epoch, standings) = self.next_epoch_and_standings(names).await?;
            for (object, standing) in page.iter().zip(standings) {
                if standing != ObjectStanding::Foreign {
                    continue;
                }
                if object.is_young || can_be_named(&object.name, next_epoch) {
                    found.waiting += 1;
                } else {
                    found.names.push(object.name);
                    found.bytes += object.size;
                }
            }
        }
        Ok(())
    }

    /// Deletes those of these objects that are still foreign, at the pace of orphans. At most
    /// [`SWEEP_NAMES_AT_ONCE`] names fit into a call.
    ///
    /// # Errors
    /// When the control plane does not answer, or the listing of [`Self::find_foreign`] lacked live objects. Nothing
    /// was deleted.
    pub async fn delete_foreign(&self, names: &[ObjectName]) -> Result<ForeignPass, SweepError> {
        let missing = self.inventory().missing();
        if missing > 0 {
            return Err(SweepError::ObjectsMissing(missing));
        }
        let (next_epoch, standings) = self.next_epoch_and_standings(names.to_vec()).await?;
        let mut foreign = Vec::new();
        for (name, standing) in names.iter().zip(standings) {
            if standing == ObjectStanding::Foreign && !can_be_named(name, next_epoch) {
                foreign.push(*name);
            }
        }
        let mut pass = ForeignPass::default();
        let mut log = DeletionLog::new("foreign");
        for batch in foreign.chunks(SWEEP_BATCH) {
            let results = self.delete(batch, &mut log).await;
            let deleted = results.iter().filter(|deleted| **deleted).count();
            pass.deleted += deleted as u64;
            pass.failed += (batch.len() - deleted) as u64;
        }
        Ok(pass)
    }

    /// The next broker epoch, and how these objects stand. The epoch is asked for first: one that is assigned between
    /// the two answers counts as not assigned.
    async fn next_epoch_and_standings(
        &self,
        names: Vec<ObjectName>,
    ) -> Result<(u64, Vec<ObjectStanding>), SweepError> {
        let control = &self.parts.control;
        let next_epoch = control.condemned(0).await?.mark.epochs;
        Ok((next_epoch, control.standings(names).await?))
    }
}

/// Whether a later commit can name a foreign object: its broker epoch is not assigned yet.
fn can_be_named(name: &ObjectName, next_epoch: u64) -> bool {
    match name.origin {
        ObjectOrigin::Wal { author, .. } => author.epoch.0 >= next_epoch,
        ObjectOrigin::Merged { .. } => false,
    }
}

//! A new cluster that continues from a state that another one had.
//!
//! The old cluster is only read, and does not notice. The new one has an id, a store and copies of all objects of its
//! own, so neither ever deletes what the other needs.
//!
//! # Order
//!
//! 1. Read the state from the old cluster's archive, as it was at the time, and look for its objects.
//! 2. Note the new cluster's id in its store ([`UnfinishedCopy`]).
//! 3. Write the state there, as the first snapshot of the new cluster's archive.
//! 4. Copy the objects.
//! 5. Claim the store for the new cluster, and delete the note.
//!
//! Then the new cluster is one whose controllers are lost, and a [`RestorePlan`](super::RestorePlan) writes their files.
//!
//! # Crash
//!
//! A repetition continues where the last one was cut off. From step 4 on it needs no archive of the old cluster.

use std::sync::Arc;

use ottla_archive::{
    ArchiveError, ArchivedState, LineWriter, line_of, read_archive, read_archive_at,
};
use ottla_control_plane::state::State;
use ottla_env::{Random, compiled_once};
use ottla_model::{ClusterId, TimestampMs};
use ottla_node::UnfinishedCopy;
use ottla_object_io::{
    ObjectCopier, Store, StoreAt, StoreOptions, bucket_cluster, bucket_owner, claim_bucket,
};

use super::error::RestoreError;
use super::needed_objects::{
    CopyProgress, NeededObject, copy_objects, find_objects, needed_objects, records_in,
};
use crate::progress::{StepUnit, advance, begin, begin_counted};

/// Missing records that an error names.
const NAMED_MAX: usize = 20;

/// The state that a new cluster continues from.
#[derive(Debug)]
pub struct OldCluster {
    /// The old cluster's store.
    pub objects: StoreAt,
    /// The store with the archive: the same, or that of a backup.
    pub archive: Arc<dyn Store>,
    /// The time of the state, by the clock of the store.
    pub at: TimestampMs,
    /// Continue without objects that are gone.
    pub without_missing: bool,
}

/// The findings about an old state.
#[derive(Debug)]
pub struct OldState {
    /// The old cluster.
    pub cluster: ClusterId,
    /// Its state.
    pub state: State,
    /// The last write of log entries to the archive before the time.
    pub written: TimestampMs,
    /// The objects with its records, and their bytes.
    pub needed: CopyProgress,
    /// The lines about records that are gone, if they were accepted.
    pub missing: Vec<String>,
    /// Snapshots that cannot be read, and are not needed.
    pub damaged: Vec<String>,
}

impl OldCluster {
    /// Reads the state and looks for its objects. Nothing is written.
    ///
    /// # Errors
    /// When the archive does not reach back so far, or objects are gone.
    #[compiled_once]
    pub async fn examine(&self) -> Result<OldState, RestoreError> {
        let cluster = self.cluster().await?;
        let archived = self.read_state(cluster).await?;
        let needed = needed_objects(&archived.state);
        let totals = totals(&needed);
        let from = (&*self.objects.store, cluster);
        let (_, missing) = find_objects(from, needed).await?;
        let missing = self.accept_missing(&archived.state, &missing)?;
        let ArchivedState { state, written, damaged, .. } = archived;
        Ok(OldState { cluster, state, written, needed: totals, missing, damaged })
    }

    /// Makes the new cluster in its store, but for its controllers. Returns its id.
    ///
    /// # Errors
    /// As for [`Self::examine`], and when a store fails. The copy can be repeated, and continues.
    pub async fn copy_to(
        &self,
        new: &StoreAt,
        options: &StoreOptions,
        random: &Random,
        mut progress: impl FnMut(CopyProgress),
    ) -> Result<OldState, RestoreError> {
        let of = self.cluster().await?;
        let noted = UnfinishedCopy::read(&*new.store).await?;
        let owner = match noted {
            Some(_) => bucket_owner(&*new.store).await?,
            None => bucket_cluster(&*new.store).await?,
        };
        if let Some(owner) = owner {
            return Err(RestoreError::StoreInUse(new.url.clone(), owner));
        }
        let found = match noted {
            Some(note) => self.continued(new, note, of).await?,
            None => None,
        };
        let is_written = found.is_some();
        let archived = match found {
            Some(archived) => archived,
            None => self.read_state(of).await?,
        };
        let needed = needed_objects(&archived.state);
        let mut done = totals(&needed);
        let (present, absent) = match noted {
            Some(note) => find_objects((&*new.store, note.cluster), needed).await?,
            None => (Vec::new(), needed),
        };
        let (to_copy, gone) = find_objects((&*self.objects.store, of), absent).await?;
        let mut missing = self.accept_missing(&archived.state, &gone)?;

        let note = UnfinishedCopy { cluster: ClusterId(random.u128()), of, at: self.at };
        let UnfinishedCopy { cluster, .. } = noted.unwrap_or(note);
        if noted.is_none() {
            note.write(&*new.store).await?;
        }
        let ArchivedState { state, written, damaged, .. } = archived;
        let state = state.in_cluster(cluster);
        if !is_written {
            let (store, line) = (Arc::clone(&new.store), line_of(&state));
            LineWriter { store, cluster, line }.write_state(&state, random.u64().max(1)).await?;
        }
        (done.objects, done.bytes) = (present.len() as u64, bytes_of(&present));
        progress(done);
        begin_counted("copying objects", StepUnit::Bytes, done.bytes_needed);
        advance(done.bytes);
        let copier = ObjectCopier::new(self.objects.clone(), new.clone(), options, random.clone());
        let vanished = copy_objects(&copier, (of, cluster), to_copy, |object, by_service| {
            done.by_service += u64::from(by_service);
            done.objects += 1;
            done.bytes += object.bytes;
            advance(object.bytes);
            progress(done);
        });
        missing.extend(self.accept_missing(&state, &vanished.await?)?);
        claim_bucket(&*new.store, cluster, random).await?;
        UnfinishedCopy::delete(&*new.store).await?;
        Ok(OldState { cluster: of, state, written, needed: done, missing, damaged })
    }

    async fn cluster(&self) -> Result<ClusterId, RestoreError> {
        let StoreAt { url, store } = &self.objects;
        bucket_cluster(&**store)
            .await?
            .ok_or_else(|| RestoreError::NoCluster(Some(url.to_string())))
    }

    async fn read_state(&self, cluster: ClusterId) -> Result<ArchivedState, RestoreError> {
        begin("reading the metadata archive");
        match read_archive_at(&*self.archive, cluster, self.at).await {
            Err(ArchiveError::TooOld { begin }) => Err(RestoreError::TooOld { at: self.at, begin }),
            read => {
                let archived = read?;
                if archived.is_outdated() {
                    return Err(RestoreError::DamagedState {
                        at: self.at,
                        damaged: archived.damaged,
                    });
                }
                Ok(archived)
            }
        }
    }

    /// The state of a copy that was cut off, if it was written.
    async fn continued(
        &self,
        new: &StoreAt,
        note: UnfinishedCopy,
        of: ClusterId,
    ) -> Result<Option<ArchivedState>, RestoreError> {
        if (note.of, note.at) != (of, self.at) {
            return Err(RestoreError::OtherCopy { url: new.url.clone(), copy: note });
        }
        match read_archive(&*new.store, note.cluster).await {
            Err(ArchiveError::Empty(_) | ArchiveError::Snapshot(_)) => Ok(None),
            // A state that cannot be read is written again.
            read => Ok(Some(read?).filter(|archived| !archived.is_outdated())),
        }
    }

    /// Names the records in objects that are gone. That is an error unless the operator accepts it.
    fn accept_missing(
        &self,
        state: &State,
        gone: &[NeededObject],
    ) -> Result<Vec<String>, RestoreError> {
        if gone.is_empty() {
            return Ok(Vec::new());
        }
        let named = records_in(state, gone, NAMED_MAX);
        if !self.without_missing {
            let (url, objects) = (self.objects.url.clone(), gone.len());
            return Err(RestoreError::MissingObjects { url, objects, records: named });
        }
        Ok(named)
    }
}

fn bytes_of(objects: &[NeededObject]) -> u64 {
    objects.iter().map(|object| object.bytes).sum()
}

fn totals(needed: &[NeededObject]) -> CopyProgress {
    let (objects_needed, bytes_needed) = (needed.len() as u64, bytes_of(needed));
    CopyProgress { objects_needed, bytes_needed, ..CopyProgress::default() }
}

#[cfg(test)]
mod tests;

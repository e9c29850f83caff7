//! The bucket, and the store through which the sweep sees it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use bytes::Bytes;
use ottla_env::Random;
use ottla_object_io::{ListedObject, Payload, PutResult, ReadCause, Store, StoreError};

use crate::protocol::faults::Faults;
use crate::protocol::world::{end_of_step, lock};

/// Deleted objects that stale listings still show.
const STALE_ENTRIES_MAX: usize = 8;

/// The objects, by key, with the time of their last change.
#[derive(Debug, Default)]
pub struct Bucket {
    /// Bytes and time of each object.
    pub objects: BTreeMap<String, (Bytes, i64)>,
    /// Keys that were written or deleted since the last check.
    pub changed: BTreeSet<String>,
    /// Listing entries of deleted objects.
    stale_entries: Vec<ListedObject>,
    /// The time of the next change.
    pub now_ms: i64,
    pub(crate) faults: Faults,
}

impl Bucket {
    pub(crate) fn new(now_ms: i64, faults: Faults) -> Self {
        Self { now_ms, faults, ..Self::default() }
    }

    /// Another bucket with the same objects.
    pub fn copy(&self) -> Self {
        Self { objects: self.objects.clone(), ..Self::new(self.now_ms, self.faults) }
    }

    /// Writes an object.
    pub fn put(&mut self, key: &str, bytes: Bytes) {
        self.changed.insert(key.to_owned());
        self.objects.insert(key.to_owned(), (bytes, self.now_ms));
    }

    /// Deletes an object, if it is there.
    pub fn delete(&mut self, key: &str) {
        if let Some((bytes, modified_ms)) = self.objects.remove(key) {
            self.changed.insert(key.to_owned());
            let stale = ListedObject { key: key.to_owned(), size: bytes.len() as u64, modified_ms };
            self.stale_entries.push(stale);
            let surplus = self.stale_entries.len().saturating_sub(STALE_ENTRIES_MAX);
            self.stale_entries.drain(..surplus);
        }
    }

    /// The bytes of an object.
    pub fn get(&self, key: &str) -> Option<&Bytes> {
        self.objects.get(key).map(|(bytes, _)| bytes)
    }

    /// The objects in a folder, with times in whole seconds, as S3 tells them. Faults make the listing stale.
    pub fn list(&self, prefix: &str, random: &Random) -> Vec<ListedObject> {
        let folder = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        let there =
            self.objects.range(folder.clone()..).take_while(|(k, _)| k.starts_with(&folder));
        let there = there.map(|(key, (bytes, modified_ms))| ListedObject {
            key: key.clone(),
            size: bytes.len() as u64,
            modified_ms: *modified_ms,
        });
        let stale = self.faults.stale_listing;
        let mut shown: Vec<ListedObject> = there.filter(|_| !random.chance(stale)).collect();
        let gone = self.stale_entries.iter().filter(|entry| entry.key.starts_with(&folder));
        shown.extend(gone.filter(|_| random.chance(stale)).cloned());
        for object in &mut shown {
            object.modified_ms -= object.modified_ms.rem_euclid(1_000);
        }
        shown
    }
}

/// The bucket as the sweep sees it: every request may end a step.
#[derive(Debug)]
pub(crate) struct SweepStore {
    pub bucket: Arc<Mutex<Bucket>>,
    pub random: Random,
}

fn unused<T>(key: &str) -> Result<T, StoreError> {
    let reason = "the sweep only lists and deletes".to_owned();
    Err(StoreError::Internal { key: key.to_owned(), reason })
}

#[async_trait]
impl Store for SweepStore {
    async fn put(&self, key: &str, _: Payload) -> Result<PutResult, StoreError> {
        unused(key)
    }

    async fn put_if_absent(&self, key: &str, _: Bytes) -> Result<bool, StoreError> {
        unused(key)
    }

    async fn get_range(&self, key: &str, _: Range<u64>, _: ReadCause) -> Result<Bytes, StoreError> {
        unused(key)
    }

    async fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        unused(key)
    }

    async fn list(&self, prefix: &str) -> Result<Vec<ListedObject>, StoreError> {
        let shown = lock(&self.bucket).list(prefix, &self.random);
        if !shown.is_empty() && self.random.chance(0.2) {
            end_of_step().await;
        }
        Ok(shown)
    }

    async fn delete(&self, key: &str) -> Result<(), StoreError> {
        end_of_step().await;
        let share = lock(&self.bucket).faults.delete_failed;
        if self.random.chance(share) {
            let reason = "503 (fault)".to_owned();
            return Err(StoreError::Unavailable { key: key.to_owned(), reason });
        }
        lock(&self.bucket).delete(key);
        if self.random.chance(share) {
            let reason = "reset (fault)".to_owned();
            return Err(StoreError::OutcomeUnknown { key: key.to_owned(), reason });
        }
        Ok(())
    }

    async fn prepare(&self, _: &[String]) -> Result<(), StoreError> {
        Ok(())
    }

    fn charges_for_requests(&self) -> bool {
        false
    }
}

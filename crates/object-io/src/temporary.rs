//! Objects of checks and measurements, which are deleted at the end.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;

use crate::limits::TEMPORARY_DELETES_AT_ONCE;
use crate::{
    CloudStore, DeleteResults, ListedObject, ListedPart, Payload, PutResult, ReadCause, Store,
    StoreError, StoreErrorKind,
};

/// A store that remembers the keys of all writes, so that [`TemporaryObjects::delete_all`] finds
/// them without a listing. Writes with an unknown outcome count, because their objects may exist.
pub struct TemporaryObjects {
    inner: Arc<dyn Store>,
    keys: Mutex<BTreeSet<String>>,
}

impl TemporaryObjects {
    /// Wraps the store of the objects.
    pub fn new(inner: Arc<dyn Store>) -> Self {
        Self { inner, keys: Mutex::default() }
    }

    /// Deletes all objects that were written through this store.
    ///
    /// # Errors
    /// The first failed delete. The other objects are deleted nevertheless, and a repetition
    /// continues with those that remain.
    pub async fn delete_all(&self) -> Result<(), StoreError> {
        let keys = self.keys.lock().clone();
        let delete = |key: String| async move {
            let done = self.inner.delete(&key).await;
            if done.is_ok() {
                self.keys.lock().remove(&key);
            }
            done
        };
        let deletes = stream::iter(keys).map(delete).buffer_unordered(TEMPORARY_DELETES_AT_ONCE);
        deletes.fold(Ok(()), async |first, done| first.and(done)).await
    }

    /// Remembers a key before its write. A key that no store accepts has no object.
    fn remember(&self, key: &str) {
        if crate::url::is_key(key) {
            self.keys.lock().insert(key.to_owned());
        }
    }
}

impl fmt::Debug for TemporaryObjects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

#[async_trait]
impl Store for TemporaryObjects {
    async fn put(&self, key: &str, payload: Payload) -> Result<PutResult, StoreError> {
        self.remember(key);
        let done = self.inner.put(key, payload).await;
        let without_effect = [
            StoreErrorKind::Retry,
            StoreErrorKind::Denied,
            StoreErrorKind::Invalid,
            StoreErrorKind::Full,
        ];
        if done.as_ref().is_err_and(|error| without_effect.contains(&error.kind())) {
            self.keys.lock().remove(key);
        }
        done
    }

    async fn put_if_absent(&self, key: &str, body: Bytes) -> Result<bool, StoreError> {
        self.remember(key);
        self.inner.put_if_absent(key, body).await
    }

    async fn get_range(
        &self,
        key: &str,
        range: Range<u64>,
        cause: ReadCause,
    ) -> Result<Bytes, StoreError> {
        self.inner.get_range(key, range, cause).await
    }

    async fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        self.inner.get(key).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<ListedObject>, StoreError> {
        self.inner.list(prefix).await
    }

    async fn list_part(&self, prefix: &str, token: Option<&str>) -> Result<ListedPart, StoreError> {
        self.inner.list_part(prefix, token).await
    }

    async fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.inner.delete(key).await
    }

    fn deletes_at_once(&self) -> usize {
        self.inner.deletes_at_once()
    }

    async fn delete_many(&self, keys: &[String]) -> Result<DeleteResults, StoreError> {
        self.inner.delete_many(keys).await
    }

    async fn prepare(&self, folders: &[String]) -> Result<(), StoreError> {
        self.inner.prepare(folders).await
    }

    fn charges_for_requests(&self) -> bool {
        self.inner.charges_for_requests()
    }

    fn cloud(&self) -> Option<&CloudStore> {
        self.inner.cloud()
    }
}

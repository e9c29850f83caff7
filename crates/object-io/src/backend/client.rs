//! The adapter for the clients of `object_store`: one attempt per call, exact lengths, our errors.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::TryStreamExt as _;
use object_store::path::Path;
use object_store::{
    GetOptions, GetRange, GetResult, ObjectMeta, ObjectStore, ObjectStoreExt as _, PutMode,
    PutOptions, PutPayload,
};

use super::classify::classify;
use crate::limits::{LIST_ENTRIES_MAX, WHOLE_OBJECT_BYTES_MAX};
use crate::url::is_key;
use crate::{ListedObject, Payload, PooledBuffer, PutResult, ReadCause, Store, StoreError};

/// Sees the head of each successful read.
type ReadObserver = Arc<dyn Fn(&GetResult) + Send + Sync>;

/// A client of `object_store` as a [`Store`]. Stores on the network use only its reads and deletes.
#[derive(Clone)]
pub(crate) struct ClientStore {
    client: Arc<dyn ObjectStore>,
    name: &'static str,
    observer: ReadObserver,
}

impl ClientStore {
    pub(super) fn new(client: Arc<dyn ObjectStore>, name: &'static str) -> Self {
        Self { client, name, observer: Arc::new(|_| {}) }
    }

    pub(super) fn observed_by(self, observer: impl Fn(&GetResult) + Send + Sync + 'static) -> Self {
        Self { observer: Arc::new(observer), ..self }
    }
}

impl fmt::Debug for ClientStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// Adds an entry, under this key, to the listing of a folder.
pub(super) fn push_listed(
    objects: &mut Vec<ListedObject>,
    folder: &str,
    key: &Path,
    entry: &ObjectMeta,
) -> Result<(), StoreError> {
    if objects.len() == LIST_ENTRIES_MAX {
        let reason = format!("the listing has more than {LIST_ENTRIES_MAX} objects");
        return Err(StoreError::Invalid { key: folder.to_owned(), reason });
    }
    let modified_ms = entry.last_modified.timestamp_millis();
    objects.push(ListedObject { key: key.to_string(), size: entry.size, modified_ms });
    Ok(())
}

/// Converts a key that every store accepts.
pub(super) fn checked_path(key: &str) -> Result<Path, StoreError> {
    let invalid = |reason: String| StoreError::Invalid { key: key.to_owned(), reason };
    if !is_key(key) {
        return Err(invalid(
            "the key has characters or path segments that some stores reject".to_owned(),
        ));
    }
    Path::parse(key).map_err(|e| invalid(e.to_string()))
}

/// The body of a response, which should have `length` bytes. It is copied into a pooled buffer as it arrives: a
/// chunk would keep the whole buffer of its connection in memory.
async fn receive(path: &Path, found: GetResult, length: u64) -> Result<Bytes, StoreError> {
    let mut chunks = found.into_stream().map_err(|error| classify(path, &error));
    let mut buffer = PooledBuffer::new(length as usize);
    while let Some(chunk) = chunks.try_next().await? {
        if chunk.len() > buffer.room() {
            let reason = format!("received more than the {length} requested bytes");
            return Err(StoreError::Unavailable { key: path.to_string(), reason });
        }
        buffer.put(&chunk);
    }
    Ok(buffer.freeze())
}

#[async_trait]
impl Store for ClientStore {
    async fn put(&self, key: &str, payload: Payload) -> Result<PutResult, StoreError> {
        let path = checked_path(key)?;
        let body = PutPayload::from_iter(payload.chunks.iter().cloned());
        self.client.put(&path, body).await.map_err(|e| classify(&path, &e))?;
        let written = self.client.head(&path).await.map_err(|e| classify(&path, &e))?;
        Ok(PutResult { bytes: written.size })
    }

    async fn put_if_absent(&self, key: &str, body: Bytes) -> Result<bool, StoreError> {
        let path = checked_path(key)?;
        let options = PutOptions::from(PutMode::Create);
        match self.client.put_opts(&path, PutPayload::from_bytes(body), options).await {
            Ok(_) => Ok(true),
            Err(object_store::Error::AlreadyExists { .. }) => Ok(false),
            Err(error) => Err(classify(&path, &error)),
        }
    }

    async fn get_range(
        &self,
        key: &str,
        range: Range<u64>,
        _cause: ReadCause,
    ) -> Result<Bytes, StoreError> {
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let path = checked_path(key)?;
        let length = range.end - range.start;
        let end = range.end;
        let options = GetOptions { range: Some(GetRange::Bounded(range)), ..GetOptions::default() };
        let found = self.client.get_opts(&path, options).await.map_err(|e| classify(&path, &e))?;
        (self.observer)(&found);
        if found.meta.size < end {
            let reason = format!("it ends at byte {}, before byte {end}", found.meta.size);
            return Err(StoreError::Corrupt { key: key.to_owned(), reason });
        }
        receive(&path, found, length).await
    }

    async fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        let path = checked_path(key)?;
        let found = self.client.get(&path).await.map_err(|e| classify(&path, &e))?;
        (self.observer)(&found);
        if found.meta.size > WHOLE_OBJECT_BYTES_MAX {
            let reason = format!("it has {} bytes, too many to read whole", found.meta.size);
            return Err(StoreError::Invalid { key: key.to_owned(), reason });
        }
        let size = found.meta.size;
        let bytes = receive(&path, found, size).await?;
        if bytes.len() as u64 != size {
            let reason = format!("received only {} of {size} bytes", bytes.len());
            return Err(StoreError::Unavailable { key: key.to_owned(), reason });
        }
        Ok(bytes)
    }

    async fn list(&self, prefix: &str) -> Result<Vec<ListedObject>, StoreError> {
        let folder = if prefix.is_empty() { Path::default() } else { checked_path(prefix)? };
        let mut stream = self.client.list(Some(&folder));
        let mut objects = Vec::new();
        while let Some(entry) = stream.try_next().await.map_err(|e| classify(&folder, &e))? {
            push_listed(&mut objects, prefix, &entry.location, &entry)?;
        }
        objects.sort_by(|a, b| a.key.cmp(&b.key));
        Ok(objects)
    }

    async fn delete(&self, key: &str) -> Result<(), StoreError> {
        let path = checked_path(key)?;
        match self.client.delete(&path).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(classify(&path, &error)),
        }
    }

    async fn prepare(&self, _folders: &[String]) -> Result<(), StoreError> {
        Ok(())
    }

    fn charges_for_requests(&self) -> bool {
        false
    }
}

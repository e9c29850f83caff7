//! The files of a table in the object store.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_control_api::{ERROR_TABLE_SUFFIX, TableRecord};
use ottla_iceberg_format::{IcebergError, IcebergResult, ListedFile, METADATA_FOLDER, TableFiles};
use ottla_model::NamespaceName;
use ottla_object_io::{ReadCause, Store, StoreErrorKind};
use parking_lot::Mutex;

use crate::usage::{TableUsage, folder_of};

/// One of the two Iceberg tables of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TableRole {
    Rows,
    Errors,
}

impl TableRole {
    /// Its name in a catalog.
    pub fn name(self, record: &TableRecord) -> String {
        let (_, name) = NamespaceName::split(record.name.as_str());
        match self {
            Self::Rows => name.to_owned(),
            Self::Errors => format!("{name}{ERROR_TABLE_SUFFIX}"),
        }
    }

    /// The URI of its folder.
    pub fn location(self, record: &TableRecord) -> String {
        format!("{}{}", record.location, self.suffix())
    }

    /// The folders lie side by side: engines delete unknown files inside a table's own.
    fn suffix(self) -> &'static str {
        match self {
            Self::Rows => "",
            Self::Errors => "-errors",
        }
    }
}

/// The key of the folder of a table's rows. The tables of a namespace have one prefix, which a bucket policy can grant.
pub fn folder_key(stored_name: &str, id: u64) -> String {
    let (namespace, name) = NamespaceName::split(stored_name);
    format!("tables/{namespace}/{name}/{id:016x}")
}

/// The folder of one table.
pub struct TableFolder {
    store: Arc<dyn Store>,
    key: String,
    role: TableRole,
    /// Follows every write, listing and deletion.
    usage: Option<Arc<TableUsage>>,
    /// The sizes in the last listing of the metadata, whose old versions are deleted every few commits.
    listed_metadata: Mutex<BTreeMap<String, u64>>,
}

impl TableFolder {
    pub fn new(
        store: &Arc<dyn Store>,
        record: &TableRecord,
        role: TableRole,
        usage: Option<&Arc<TableUsage>>,
    ) -> Arc<Self> {
        let key = folder_key(record.name.as_str(), record.id) + role.suffix();
        Arc::new(Self {
            store: Arc::clone(store),
            key,
            role,
            usage: usage.cloned(),
            listed_metadata: Mutex::default(),
        })
    }

    fn note_write(&self, path: &str, bytes: usize) {
        if let Some(usage) = &self.usage {
            usage.note_write(folder_of(self.role, path), bytes as u64);
        }
    }

    fn key_of(&self, path: &str) -> String {
        format!("{}/{path}", self.key)
    }

    /// Deletes some of its files. Returns whether it had any.
    pub async fn delete_some(&self) -> IcebergResult<bool> {
        let listed =
            self.store.list_part(&self.key, None).await.map_err(IcebergError::unavailable)?;
        let keys: Vec<String> = listed.objects.into_iter().map(|object| object.key).collect();
        self.delete_keys(&keys).await?;
        Ok(!keys.is_empty())
    }

    async fn delete_keys(&self, keys: &[String]) -> IcebergResult<()> {
        let results = self.store.delete_many(keys).await.map_err(IcebergError::unavailable)?;
        results.into_iter().collect::<Result<(), _>>().map_err(IcebergError::unavailable)
    }
}

#[async_trait]
impl TableFiles for TableFolder {
    async fn put(&self, path: &str, bytes: Bytes) -> IcebergResult<()> {
        let length = bytes.len();
        self.store
            .put(&self.key_of(path), bytes.into())
            .await
            .map_err(IcebergError::unavailable)?;
        self.note_write(path, length);
        Ok(())
    }

    async fn put_if_absent(&self, path: &str, bytes: Bytes) -> IcebergResult<bool> {
        let length = bytes.len();
        let written = self.store.put_if_absent(&self.key_of(path), bytes).await;
        let is_new = written.map_err(IcebergError::unavailable)?;
        self.note_write(path, if is_new { length } else { 0 });
        Ok(is_new)
    }

    async fn get(&self, path: &str) -> IcebergResult<Option<Bytes>> {
        match self.store.get(&self.key_of(path)).await {
            Err(error) if error.kind() == StoreErrorKind::NotFound => Ok(None),
            read => read.map(Some).map_err(IcebergError::unavailable),
        }
    }

    async fn get_range(&self, path: &str, range: Range<u64>) -> IcebergResult<Bytes> {
        let read = self.store.get_range(&self.key_of(path), range, ReadCause::Merge).await;
        read.map_err(IcebergError::unavailable)
    }

    async fn list(&self, folder: &str) -> IcebergResult<Vec<ListedFile>> {
        let used = folder_of(self.role, folder);
        let folder = self.key_of(folder.trim_end_matches('/'));
        let listed = self.store.list(&folder).await.map_err(IcebergError::unavailable)?;
        // Other engines write into nested folders.
        let bytes = listed.iter().map(|object| object.size).fold(0, u64::saturating_add);
        let children = listed.into_iter().filter_map(|object| {
            let name = object.key.strip_prefix(&folder)?.strip_prefix('/')?;
            let path = object.key[self.key.len() + 1..].to_owned();
            let file = ListedFile { path, size: object.size, modified_ms: object.modified_ms };
            (!name.contains('/')).then_some(file)
        });
        let children: Vec<ListedFile> = children.collect();
        if let Some(usage) = &self.usage {
            usage.note_listing(used, bytes);
            if used.1 == METADATA_FOLDER {
                let sizes = children.iter().map(|file| (file.path.clone(), file.size));
                *self.listed_metadata.lock() = sizes.collect();
            }
        }
        Ok(children)
    }

    async fn delete(&self, paths: &[String]) -> IcebergResult<()> {
        let keys: Vec<String> = paths.iter().map(|path| self.key_of(path)).collect();
        let deleted = self.delete_keys(&keys).await;
        if let Some(usage) = &self.usage {
            let mut listed = self.listed_metadata.lock();
            for path in paths {
                let bytes = listed.remove(path).filter(|_| deleted.is_ok());
                usage.note_deletion(folder_of(self.role, path), bytes);
            }
        }
        deleted
    }
}

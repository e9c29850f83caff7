//! The files of a table in the object store.

use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_control_api::{ERROR_TABLE_SUFFIX, TableRecord};
use ottla_iceberg_format::{IcebergError, IcebergResult, ListedFile, TableFiles};
use ottla_model::NamespaceName;
use ottla_object_io::{ReadCause, Store, StoreErrorKind};

/// One of the two Iceberg tables of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
}

impl TableFolder {
    pub fn new(store: &Arc<dyn Store>, record: &TableRecord, role: TableRole) -> Arc<Self> {
        let key = folder_key(record.name.as_str(), record.id) + role.suffix();
        Arc::new(Self { store: Arc::clone(store), key })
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
        let written = self.store.put(&self.key_of(path), bytes.into()).await;
        written.map(drop).map_err(IcebergError::unavailable)
    }

    async fn put_if_absent(&self, path: &str, bytes: Bytes) -> IcebergResult<bool> {
        self.store.put_if_absent(&self.key_of(path), bytes).await.map_err(IcebergError::unavailable)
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
        let folder = self.key_of(folder.trim_end_matches('/'));
        let listed = self.store.list(&folder).await.map_err(IcebergError::unavailable)?;
        let children = listed.into_iter().filter_map(|object| {
            let name = object.key.strip_prefix(&folder)?.strip_prefix('/')?;
            let path = object.key[self.key.len() + 1..].to_owned();
            let file = ListedFile { path, size: object.size, modified_ms: object.modified_ms };
            (!name.contains('/')).then_some(file)
        });
        Ok(children.collect())
    }

    async fn delete(&self, paths: &[String]) -> IcebergResult<()> {
        self.delete_keys(&paths.iter().map(|path| self.key_of(path)).collect::<Vec<_>>()).await
    }
}

//! A catalog that is nothing but the table's folder.
//!
//! Version N is the file `metadata/vN.metadata.json`. A commit creates the next one if it is absent.
//!
//! Old versions are deleted, so a writer that slept can create one of them a second time. Deletion
//! therefore goes in ascending order. If version N is still the file that was read, N + 1 has never
//! been deleted: it is the true successor, and if it is absent, N is the newest. Every load and
//! every commit ends with that check. A writer whose check fails removes its file, and reports an
//! unknown outcome.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_env::{Clock, Random};
use parking_lot::Mutex;

use super::apply::{first_version, next_version};
use super::{LoadedTable, NewTable, TableCatalog, TableChange};
use crate::error::{IcebergError, IcebergResult};
use crate::files::{METADATA_FOLDER, TableFiles};
use crate::limits::{
    COMMIT_ATTEMPTS, PROBES_MAX, RELIST_MS, VERSION_HEAD_BYTES, VERSIONS_KEPT, VERSIONS_PER_CLEANUP,
};
use crate::metadata::TableMetadata;

/// The catalog of the one table in a folder. A repeated load costs two small reads.
pub struct FolderCatalog {
    files: Arc<dyn TableFiles>,
    location: String,
    clock: Clock,
    random: Random,
    known: Mutex<Option<Arc<FolderVersion>>>,
}

struct FolderVersion {
    number: u64,
    /// The first bytes of its file.
    head: Vec<u8>,
    /// When the last listing led to this version or an ancestor.
    listed_ms: i64,
    table: LoadedTable,
}

fn version_path(number: u64) -> String {
    format!("{METADATA_FOLDER}/v{number}.metadata.json")
}

fn head_of(bytes: &[u8]) -> Vec<u8> {
    bytes[..bytes.len().min(VERSION_HEAD_BYTES)].to_vec()
}

impl FolderCatalog {
    /// The catalog of the folder whose absolute URI is `location`.
    pub fn new(files: Arc<dyn TableFiles>, location: String, clock: Clock, random: Random) -> Self {
        let location = location.trim_end_matches('/').to_owned();
        Self { files, location, clock, random, known: Mutex::new(None) }
    }

    fn version(
        &self,
        number: u64,
        bytes: &[u8],
        metadata: TableMetadata,
        listed_ms: i64,
    ) -> Arc<FolderVersion> {
        let metadata_location = format!("{}/{}", self.location, version_path(number));
        let table = LoadedTable { metadata_location, metadata };
        Arc::new(FolderVersion { number, head: head_of(bytes), listed_ms, table })
    }

    fn parse(
        &self,
        number: u64,
        bytes: &[u8],
        listed_ms: i64,
    ) -> IcebergResult<Arc<FolderVersion>> {
        let metadata = serde_json::from_slice(bytes).map_err(|error| {
            let path = version_path(number);
            IcebergError::invalid(format!("{}/{path} is no table metadata: {error}", self.location))
        })?;
        Ok(self.version(number, bytes, metadata, listed_ms))
    }

    /// The numbers of the listed versions, ascending.
    async fn listed_versions(&self) -> IcebergResult<Vec<u64>> {
        let listed = self.files.list(METADATA_FOLDER).await?;
        let number = |path: &str| {
            let name = path.rsplit('/').next()?;
            let number: i64 =
                name.strip_prefix('v')?.strip_suffix(".metadata.json")?.parse().ok()?;
            u64::try_from(number).ok()
        };
        let mut numbers: Vec<u64> = listed.iter().filter_map(|file| number(&file.path)).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    async fn still_exists(&self, version: &FolderVersion) -> IcebergResult<bool> {
        let path = version_path(version.number);
        match self.files.get_range(&path, 0..version.head.len() as u64).await {
            Ok(head) => Ok(head == version.head),
            // Only a whole read tells a missing file from a failure.
            Err(_) => {
                Ok(self.files.get(&path).await?.is_some_and(|all| all.starts_with(&version.head)))
            }
        }
    }

    /// Follows the successors of a version. `None` if they prove nothing.
    async fn follow(&self, start: Arc<FolderVersion>) -> IcebergResult<Option<Arc<FolderVersion>>> {
        let mut last = None;
        for number in start.number + 1..=start.number + PROBES_MAX {
            if let Some(bytes) = self.files.get(&version_path(number)).await? {
                last = Some(bytes);
                continue;
            }
            if !self.still_exists(&start).await? {
                return Ok(None);
            }
            return match last {
                Some(bytes) => self.parse(number - 1, &bytes, start.listed_ms).map(Some),
                None => Ok(Some(start)),
            };
        }
        Ok(None)
    }

    async fn newest(&self) -> IcebergResult<Option<Arc<FolderVersion>>> {
        let now_ms = self.clock.now().0;
        let known = self.known.lock().clone();
        let mut newest = None;
        if let Some(known) = &known
            && (0..RELIST_MS).contains(&(now_ms - known.listed_ms))
        {
            newest = self.follow(known.clone()).await?;
        }
        if newest.is_none() {
            newest = self.discover(known.map(|known| known.number), now_ms).await?;
        }
        self.known.lock().clone_from(&newest);
        Ok(newest)
    }

    /// Finds the newest version from a listing, which may lack the latest files.
    async fn discover(
        &self,
        known: Option<u64>,
        now_ms: i64,
    ) -> IcebergResult<Option<Arc<FolderVersion>>> {
        for _ in 0..COMMIT_ATTEMPTS {
            let listed = self.listed_versions().await?.pop();
            let ahead = known.filter(|known| Some(*known) > listed);
            let mut is_absent = listed.is_none();
            for number in ahead.into_iter().chain([listed.unwrap_or(1)]) {
                let Some(bytes) = self.files.get(&version_path(number)).await? else { continue };
                is_absent = false;
                if let Some(newest) = self.follow(self.parse(number, &bytes, now_ms)?).await? {
                    return Ok(Some(newest));
                }
            }
            if is_absent {
                return Ok(None);
            }
        }
        Err(IcebergError::unavailable(format!(
            "the listing of {}/{METADATA_FOLDER} does not lead to the table's newest version",
            self.location
        )))
    }

    /// Creates a version's file. `None` if another writer did.
    async fn write(&self, number: u64, metadata: &TableMetadata) -> IcebergResult<Option<Bytes>> {
        let path = version_path(number);
        let bytes = Bytes::from(serde_json::to_vec(metadata).map_err(IcebergError::invalid)?);
        let is_ours = self.files.put_if_absent(&path, bytes.clone()).await?
            || self.files.get(&path).await?.is_some_and(|found| found == bytes);
        Ok(is_ours.then_some(bytes))
    }

    /// Deletes old versions one by one, because a batch has no order.
    async fn delete_old_versions(&self, newest: u64) -> IcebergResult<()> {
        let listed = self.listed_versions().await?;
        if listed.last().is_some_and(|last| *last > newest) {
            *self.known.lock() = None;
        }
        let old = listed.into_iter().filter(|number| number + VERSIONS_KEPT < newest);
        for number in old.take(4 * VERSIONS_PER_CLEANUP as usize) {
            self.files.delete(&[version_path(number)]).await?;
        }
        Ok(())
    }
}

#[async_trait]
impl TableCatalog for FolderCatalog {
    async fn load(&self) -> IcebergResult<Option<LoadedTable>> {
        Ok(self.newest().await?.map(|version| version.table.clone()))
    }

    async fn create(&self, table: &NewTable) -> IcebergResult<LoadedTable> {
        let exists = || IcebergError::conflict(format!("{} has a table", self.location));
        let now_ms = self.clock.now().0;
        let metadata = first_version(table, self.random.u128(), now_ms)?;
        if self.newest().await?.is_some() || self.write(1, &metadata).await?.is_none() {
            return Err(exists());
        }
        // No predecessor vouches for the first version.
        match self.discover(None, now_ms).await? {
            Some(newest) if newest.table.metadata.table_uuid == metadata.table_uuid => {
                *self.known.lock() = Some(newest.clone());
                Ok(newest.table.clone())
            }
            _ => {
                self.files.delete(&[version_path(1)]).await?;
                Err(exists())
            }
        }
    }

    async fn commit(&self, _: &LoadedTable, change: &TableChange) -> IcebergResult<LoadedTable> {
        for _ in 0..COMMIT_ATTEMPTS {
            let Some(base) = self.newest().await? else {
                return Err(IcebergError::conflict(format!("{} has no table", self.location)));
            };
            let number = base.number + 1;
            let metadata = next_version(&base.table, change, self.clock.now().0)?;
            let Some(bytes) = self.write(number, &metadata).await? else { continue };
            if !self.still_exists(&base).await? {
                self.files.delete(&[version_path(number)]).await?;
                return Err(IcebergError::unavailable("the table moved on during a commit"));
            }
            let written = self.version(number, &bytes, metadata, base.listed_ms);
            *self.known.lock() = Some(written.clone());
            if number.is_multiple_of(VERSIONS_PER_CLEANUP) {
                // The commit stands, and the next cleanup finds the same files.
                self.delete_old_versions(number).await.ok();
            }
            return Ok(written.table.clone());
        }
        Err(IcebergError::conflict("other writers keep changing the table"))
    }
}

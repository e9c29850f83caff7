//! The size of all files of a table and of its error table, for the `stored.bytes` of its namespace.
//!
//! Every listing of a folder gives its exact size, and writes and deletions adjust that until the next one. Maintenance lists
//! the folders anyway, so a further listing is needed only once for each lease, and after a deletion of data files.

use std::collections::BTreeMap;

use ottla_iceberg_format::{DATA_FOLDER, METADATA_FOLDER};
use parking_lot::Mutex;

use crate::folder::TableRole;

/// One of the four folders with the files of a table.
pub type UsedFolder = (TableRole, &'static str);

const FOLDERS: [UsedFolder; 4] = [
    (TableRole::Rows, DATA_FOLDER),
    (TableRole::Rows, METADATA_FOLDER),
    (TableRole::Errors, DATA_FOLDER),
    (TableRole::Errors, METADATA_FOLDER),
];

/// The folder of a path in a table.
pub fn folder_of(role: TableRole, path: &str) -> UsedFolder {
    (role, if path.starts_with(DATA_FOLDER) { DATA_FOLDER } else { METADATA_FOLDER })
}

pub struct TableUsage(Mutex<FolderSizes>);

struct FolderSizes {
    /// The size that the document had, with all writes since. It counts until every folder was listed.
    estimate: u64,
    listed: BTreeMap<UsedFolder, ListedSize>,
}

struct ListedSize {
    bytes: u64,
    /// Whether files of an unknown size were deleted since the listing.
    is_stale: bool,
}

impl TableUsage {
    pub fn new(recorded_bytes: u64) -> Self {
        Self(Mutex::new(FolderSizes { estimate: recorded_bytes, listed: BTreeMap::new() }))
    }

    pub fn bytes(&self) -> u64 {
        let sizes = self.0.lock();
        match sizes.listed.len() == FOLDERS.len() {
            true => sizes.listed.values().map(|folder| folder.bytes).fold(0, u64::saturating_add),
            false => sizes.estimate,
        }
    }

    /// The folders that need a listing.
    pub fn unmeasured(&self) -> Vec<UsedFolder> {
        let sizes = self.0.lock();
        let is_unmeasured =
            |folder: &UsedFolder| sizes.listed.get(folder).is_none_or(|size| size.is_stale);
        FOLDERS.into_iter().filter(is_unmeasured).collect()
    }

    pub fn note_listing(&self, folder: UsedFolder, bytes: u64) {
        self.0.lock().listed.insert(folder, ListedSize { bytes, is_stale: false });
    }

    pub fn note_write(&self, folder: UsedFolder, bytes: u64) {
        let mut sizes = self.0.lock();
        sizes.estimate = sizes.estimate.saturating_add(bytes);
        sizes.listed.entry(folder).and_modify(|size| size.bytes = size.bytes.saturating_add(bytes));
    }

    /// `bytes` is `None` for a file of an unknown size.
    pub fn note_deletion(&self, folder: UsedFolder, bytes: Option<u64>) {
        self.0.lock().listed.entry(folder).and_modify(|size| {
            size.bytes = size.bytes.saturating_sub(bytes.unwrap_or(0));
            size.is_stale |= bytes.is_none();
        });
    }
}

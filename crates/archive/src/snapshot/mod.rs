//! Snapshots: the whole state in a file, so that the log before it can be purged.
//!
//! # Contract
//!
//! [`Snapshots::write`] returns when the file is on disk under its final name and was read back with
//! the right digest. The log may then be purged up to its applied index. The file is written from a
//! copy, which shares all unchanged parts with the state, while entries are applied.
//!
//! # Order
//!
//! write `snapshot-<index>.tmp` · sync the file · read it back and compare the digest · rename it to
//! `snapshot-<index>.snap` · sync the directory. Older snapshots are removed after that, except for
//! the one before the newest.
//!
//! # Crash
//!
//! [`Snapshots::open`] removes unfinished files, which end with `.tmp`. A file with its final name was
//! complete and synced; one that cannot be read was damaged since. Then an older one is opened. The
//! caller must refuse the start if its log does not reach back that far. If it does, the damaged file
//! is renamed to `.damaged`: it no longer counts as one of the kept ones, and the next snapshot
//! removes it.
//!
//! # Pins
//!
//! A snapshot that is sent to another controller is pinned. It stays although newer ones are written, and the
//! log is not purged beyond it.
//!
//! # Cost
//!
//! A snapshot is read and written a block at a time. All calls block: make them from a thread that
//! may.

mod file;
mod pin;

#[cfg(test)]
mod tests;

use std::io;
use std::sync::Arc;

use ottla_env::disk::Directory;
use ottla_env::disk::FileInMemory;
use ottla_format::codec::DecodeError;
use ottla_model::{AppliedIndex, ClusterId};
use ottla_state::State;
use ottla_state::load::{LoadError, StateIdentity};
use parking_lot::Mutex;
use thiserror::Error;

use crate::limits::SNAPSHOTS_KEPT;

pub use pin::SnapshotPin;

/// The reason why a snapshot cannot be written or read.
#[derive(Debug, Error)]
pub enum SnapshotError {
    /// The file system returned an error.
    #[error("{file}: {source}")]
    Io {
        /// The file.
        file: String,
        /// The system's error.
        source: io::Error,
    },
    /// The content is not the one that was written.
    #[error("{file} is damaged: {source}")]
    Damaged {
        /// The file.
        file: String,
        /// The defect.
        source: DecodeError,
    },
    /// The file has a format version or a feature level that this version does not know.
    #[error("{file}: {source}")]
    OtherVersion {
        /// The file.
        file: String,
        /// Its version, and those that can be read.
        source: DecodeError,
    },
    /// The file is intact, but its records make no state.
    #[error("{file}: {source}")]
    Load {
        /// The file.
        file: String,
        /// The defect.
        source: LoadError,
    },
    /// The snapshot of another cluster.
    #[error("{file} belongs to cluster {found}, but this is cluster {expected}")]
    ForeignCluster {
        /// The file.
        file: String,
        /// Its cluster.
        found: ClusterId,
        /// The cluster that reads it.
        expected: ClusterId,
    },
    /// A record or the meta is larger than the format allows.
    #[error("{file}: {what} of {length} bytes is larger than a snapshot can hold")]
    TooLarge {
        /// The file.
        file: String,
        /// The part that is too large.
        what: &'static str,
        /// How large.
        length: usize,
    },
}

/// A snapshot that was verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotInfo {
    /// Its file's name.
    pub name: String,
    /// Its state.
    pub identity: StateIdentity,
    /// Bytes of the caller; opaque here.
    pub meta: Vec<u8>,
    /// The file's length in bytes.
    pub length: u64,
}

/// Reads a snapshot from the bytes of its whole file. Takes as long as reading one from a disk.
///
/// # Errors
/// Those of [`Snapshots::load`].
pub fn load_bytes(
    name: &str,
    bytes: Vec<u8>,
    cluster: ClusterId,
) -> Result<(SnapshotInfo, State), SnapshotError> {
    file::load_file(Arc::new(FileInMemory::new(bytes)), (name, name), cluster)
}

/// Writes a snapshot of `state` with `meta` into memory: the bytes of its whole file.
///
/// # Errors
/// As [`Snapshots::write`].
pub fn to_bytes(state: &State, meta: &[u8]) -> Result<Vec<u8>, SnapshotError> {
    let file = Arc::new(FileInMemory::default());
    file::write_file(file.clone(), "the snapshot", state, meta)?;
    Ok(file.take())
}

/// The snapshots that a start found.
#[derive(Debug, Default)]
pub struct FoundSnapshots {
    /// The newest one that can be read, with its state.
    pub newest: Option<(SnapshotInfo, State)>,
    /// The names of newer ones that cannot be read, and their defects.
    pub damaged: Vec<(String, SnapshotError)>,
}

/// The snapshots of a controller, in a directory of their own.
#[derive(Clone, Debug)]
pub struct Snapshots {
    directory: Arc<dyn Directory>,
    cluster: ClusterId,
    pins: pin::SnapshotPins,
    /// Held while a snapshot is written. A follower may receive one while it writes its own, and each
    /// write removes unfinished files.
    writing: Arc<Mutex<()>>,
}

impl Snapshots {
    /// The snapshots of `cluster` in `directory`. Nothing is read or changed yet.
    pub fn new(directory: Arc<dyn Directory>, cluster: ClusterId) -> Self {
        Self { directory, cluster, pins: pin::SnapshotPins::default(), writing: Arc::default() }
    }

    /// Removes unfinished files and reads the newest snapshot that can be read.
    ///
    /// # Errors
    ///
    /// [`SnapshotError::Io`] when the directory cannot be used, [`SnapshotError::ForeignCluster`]
    /// and [`SnapshotError::OtherVersion`]; damaged files are returned in [`FoundSnapshots`].
    pub fn open(&self) -> Result<FoundSnapshots, SnapshotError> {
        self.remove_unfinished()?;
        let mut found = FoundSnapshots::default();
        for name in self.names_newest_first()? {
            match file::load(&*self.directory, &name, self.cluster) {
                Ok(newest) => {
                    found.newest = Some(newest);
                    break;
                }
                Err(
                    error @ (SnapshotError::ForeignCluster { .. }
                    | SnapshotError::OtherVersion { .. }),
                ) => return Err(error),
                Err(error) => {
                    tracing::error!(%error, "a snapshot cannot be read; trying an older one");
                    found.damaged.push((name, error));
                }
            }
        }
        Ok(found)
    }

    /// Writes a snapshot of `state` with `meta`, verifies it, and removes old ones. When this
    /// returns the log may be purged up to the state's applied index.
    pub fn write(&self, state: &State, meta: &[u8]) -> Result<SnapshotInfo, SnapshotError> {
        let _writing = self.writing.lock();
        let name = snapshot_name(state.applied());
        let unfinished = name.replace(FINISHED, UNFINISHED);
        self.remove_unfinished()?;
        file::write(&*self.directory, &unfinished, state, meta)?;
        let info = file::verify(&*self.directory, &unfinished, self.cluster)?;
        self.directory.rename(&unfinished, &name).map_err(|source| self.io(&name, source))?;
        self.directory.sync().map_err(|source| self.io(&name, source))?;
        if let Err(error) = self.remove_old() {
            // The new one is durable; the next write removes the old ones.
            tracing::warn!(%error, "cannot remove old snapshots");
        }
        Ok(SnapshotInfo { name, ..info })
    }

    /// Renames damaged snapshots, so that they no longer count as kept ones. For when the log reaches
    /// back to an older one.
    pub fn rename_damaged(&self, damaged: &[(String, SnapshotError)]) -> Result<(), SnapshotError> {
        for (name, _) in damaged {
            let renamed = name.replace(FINISHED, DAMAGED);
            self.directory.rename(name, &renamed).map_err(|source| self.io(name, source))?;
        }
        Ok(())
    }

    /// A snapshot's path, for messages.
    pub fn describe(&self, name: &str) -> String {
        self.directory.describe(name)
    }

    /// Reads a snapshot and its state.
    pub fn load(&self, name: &str) -> Result<(SnapshotInfo, State), SnapshotError> {
        file::load(&*self.directory, name, self.cluster)
    }

    /// Reads a snapshot back and keeps nothing of it.
    pub fn verify(&self, name: &str) -> Result<SnapshotInfo, SnapshotError> {
        file::verify(&*self.directory, name, self.cluster)
    }

    /// At most `length` bytes of a snapshot's file, from `offset` on.
    pub fn read(
        &self,
        info: &SnapshotInfo,
        offset: u64,
        length: usize,
    ) -> Result<Vec<u8>, SnapshotError> {
        let rest = usize::try_from(info.length.saturating_sub(offset)).unwrap_or(usize::MAX);
        let mut bytes = vec![0; length.min(rest)];
        let read =
            self.directory.open(&info.name).and_then(|file| file.read_at(&mut bytes, offset));
        read.map(|()| bytes).map_err(|source| self.io(&info.name, source))
    }

    /// Keeps the snapshot at this index, and the log behind it, as long as the pin lives.
    pub fn pin(&self, applied: AppliedIndex) -> SnapshotPin {
        self.pins.pin(applied)
    }

    /// The oldest pinned snapshot: the log is needed from there on.
    pub fn oldest_pinned(&self) -> Option<AppliedIndex> {
        self.pins.oldest()
    }

    fn remove_old(&self) -> Result<(), SnapshotError> {
        let oldest = self.oldest_pinned();
        let is_pinned = |name: &String| oldest.is_some() && applied_of(name, FINISHED) >= oldest;
        let old = self.names_newest_first()?.into_iter().skip(SNAPSHOTS_KEPT);
        for name in old.filter(|name| !is_pinned(name)) {
            self.directory.remove(&name).map_err(|source| self.io(&name, source))?;
        }
        self.remove_all(DAMAGED)
    }

    fn remove_unfinished(&self) -> Result<(), SnapshotError> {
        self.remove_all(UNFINISHED)
    }

    fn remove_all(&self, ending: &str) -> Result<(), SnapshotError> {
        for name in self.list()?.iter().filter(|name| applied_of(name, ending).is_some()) {
            self.directory.remove(name).map_err(|source| self.io(name, source))?;
        }
        Ok(())
    }

    fn names_newest_first(&self) -> Result<Vec<String>, SnapshotError> {
        let mut names = self.list()?;
        names.retain(|name| applied_of(name, FINISHED).is_some());
        // Indexes have leading zeros: the order of names is that of indexes.
        names.sort_unstable_by(|a, b| b.cmp(a));
        Ok(names)
    }

    fn list(&self) -> Result<Vec<String>, SnapshotError> {
        self.directory.list().map_err(|source| self.io("", source))
    }

    fn io(&self, name: &str, source: io::Error) -> SnapshotError {
        SnapshotError::Io { file: self.directory.describe(name), source }
    }
}

const PREFIX: &str = "snapshot-";
const FINISHED: &str = ".snap";
const UNFINISHED: &str = ".tmp";
const DAMAGED: &str = ".damaged";

fn snapshot_name(applied: AppliedIndex) -> String {
    format!("{PREFIX}{:020}{FINISHED}", applied.0)
}

fn applied_of(name: &str, ending: &str) -> Option<AppliedIndex> {
    let digits = name.strip_prefix(PREFIX)?.strip_suffix(ending)?;
    let ours = digits.len() == 20 && digits.bytes().all(|digit| digit.is_ascii_digit());
    digits.parse().ok().filter(|_| ours).map(AppliedIndex)
}

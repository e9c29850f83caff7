//! The checkpoint: a sled tree that saves most of the replay at a restart.
//!
//! # Contract
//!
//! The checkpoint can always be rebuilt from a snapshot and the log. It only makes a start faster: the
//! log is never purged because of it, and a controller can do without it. A disk in memory has none.
//!
//! sled's `flush` is no barrier against power loss, and writes can reach the disk in any order. So a
//! checkpoint is believed only when head, cluster, every record and the full digest agree. The caller
//! compares its applied index with the log. A lower one is normal, and the rest is replayed. A higher
//! one means that the log lost acknowledged entries, or that the data directory was put together from
//! parts. So all entries of a checkpoint are durable in the log before it is written: a follower applies
//! what a majority of others holds, perhaps before its own sync.
//!
//! # Order
//!
//! [`State::cut_checkpoint`] returns a cheap copy and the keys that changed since the last call, while
//! entries are applied. The present records of these keys and then the new head go to sled. They are one
//! batch unless they are many. A crash between two batches leaves records that contradict the head's
//! digest, and so costs a longer replay. After a failed write the tree's content is unknown: it is
//! deleted and written anew.
//!
//! # Crash
//!
//! sled can panic on files that it does not expect, so all calls into it run under `catch_unwind`. A
//! start deletes a checkpoint that is damaged or another cluster's, with one line in the log. It keeps
//! one of a feature level that this version does not know: the node must not start. sled's own
//! threads release a closed tree a moment later, and opening waits for that.
//!
//! # Space
//!
//! sled frees the space of replaced records late: under an hour of small batches its file grows to
//! six times its content. A tree that takes far more than its state is deleted and written anew as
//! well. A crash before the next write, seconds later, costs a longer replay.
//!
//! # Decided against
//!
//! A queue of changes towards sled: it grows when sled is slow. The set holds each key once and is
//! bounded; beyond the bound everything counts as changed.

mod batches;
mod tree;
mod writer;

#[cfg(test)]
mod tests;

pub use writer::CheckpointWriter;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use ottla_format::codec::DecodeError;
use ottla_model::{AppliedIndex, ClusterId};
use thiserror::Error;

use crate::state::State;
use crate::state::change_tracker::DirtyKeys;
use crate::state::load::LoadError;
use tree::SledTree;

/// The reason why a checkpoint cannot be used.
#[derive(Debug, Error)]
pub enum CheckpointError {
    /// sled returned an error.
    #[error("the checkpoint database failed: {0}")]
    Store(#[from] sled::Error),
    /// sled panicked: its files are damaged.
    #[error("the checkpoint database crashed: {0}")]
    Panicked(String),
    /// The head cannot be read.
    #[error("the checkpoint header is damaged: {0}")]
    Head(#[from] DecodeError),
    /// The cluster's feature level is above what this version knows.
    #[error("the checkpoint cannot be used: {0}")]
    NewerLevel(DecodeError),
    /// The records make no state.
    #[error(transparent)]
    Load(#[from] LoadError),
    /// Records without a head.
    #[error("the checkpoint has no header")]
    NoHead,
    /// The checkpoint of another cluster.
    #[error("the checkpoint belongs to cluster {0}")]
    ForeignCluster(ClusterId),
    /// The directory cannot be deleted or made.
    #[error("{path}: {source}")]
    Io {
        /// The directory.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
}

/// The content of a checkpoint.
#[derive(Debug)]
pub struct LoadedCheckpoint {
    /// The state, verified.
    pub state: State,
    /// Bytes of the caller that were written with it.
    pub meta: Vec<u8>,
}

/// A checkpoint on disk. All calls block: make them from a blocking task.
#[derive(Debug)]
pub struct Checkpoint {
    path: PathBuf,
    cluster: ClusterId,
    /// `None` while it is deleted.
    tree: Option<SledTree>,
    /// The applied index of its content.
    written: Option<AppliedIndex>,
    /// The size of its files after the first write into an empty tree.
    fresh_bytes: u64,
}

impl Checkpoint {
    /// Opens the checkpoint of `cluster` in `path`, a directory of its own, and loads its content.
    /// `None`: it was missing, empty or damaged, and is empty now.
    ///
    /// # Errors
    /// When not even an empty one can be made, and when its feature level is not known.
    pub fn open(
        path: &Path,
        cluster: ClusterId,
    ) -> Result<(Self, Option<LoadedCheckpoint>), CheckpointError> {
        let path = path.to_owned();
        let mut checkpoint = Self { path, cluster, tree: None, written: None, fresh_bytes: 0 };
        match checkpoint.try_open() {
            Ok(loaded) => Ok((checkpoint, loaded)),
            // Intact, and another version's: it stays for that version.
            Err(CheckpointError::Head(error)) if error.is_of_newer_level() => {
                Err(CheckpointError::NewerLevel(error))
            }
            Err(error) => {
                tracing::warn!(
                    %error, path = %checkpoint.path.display(),
                    "deleting the checkpoint; it will be rebuilt from the snapshot and the Raft log"
                );
                checkpoint.reset()?;
                Ok((checkpoint, None))
            }
        }
    }

    fn try_open(&mut self) -> Result<Option<LoadedCheckpoint>, CheckpointError> {
        let tree = self.tree.insert(SledTree::open(&self.path)?);
        let loaded = tree.load(self.cluster)?;
        self.written = loaded.as_ref().map(|loaded| loaded.state.applied());
        Ok(loaded)
    }

    /// Writes the changed records, if any entry was applied since the last write. `copy` and `dirty`
    /// come from one [`State::cut_checkpoint`], and `meta` belongs to the copy's applied index.
    ///
    /// After an error the caller must [reset](Self::reset) the checkpoint and call
    /// [`State::lost_checkpoint`].
    pub fn write(
        &mut self,
        copy: &State,
        dirty: &DirtyKeys,
        meta: &[u8],
    ) -> Result<(), CheckpointError> {
        let Some(tree) = &self.tree else {
            return Err(CheckpointError::NoHead);
        };
        if dirty.is_empty() && self.written == Some(copy.applied()) {
            return Ok(());
        }
        tree.write(copy, dirty, meta)?;
        if self.written.is_none() {
            self.fresh_bytes = tree.bytes_on_disk()?;
        }
        self.written = Some(copy.applied());
        Ok(())
    }

    /// Whether its files take more than `spare` bytes beyond their need. The need is the state's size
    /// in memory, about three times that of its records, or the files' size after the first write into
    /// an empty tree if that is more.
    fn is_bloated(&self, copy: &State, spare: u64) -> Result<bool, CheckpointError> {
        let needed = copy.size().bytes().max(self.fresh_bytes);
        Ok(self.bytes_on_disk()? > needed.saturating_add(spare))
    }

    /// The size of its files.
    ///
    /// # Errors
    /// Those of sled.
    pub fn bytes_on_disk(&self) -> Result<u64, CheckpointError> {
        self.tree.as_ref().map_or(Ok(0), SledTree::bytes_on_disk)
    }

    /// Deletes all files and begins with an empty tree.
    pub fn reset(&mut self) -> Result<(), CheckpointError> {
        self.tree = None;
        self.written = None;
        self.fresh_bytes = 0;
        match fs::remove_dir_all(&self.path) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => {
                return Err(CheckpointError::Io { path: self.path.clone(), source });
            }
            _ => {}
        }
        self.tree = Some(SledTree::open(&self.path)?);
        Ok(())
    }
}

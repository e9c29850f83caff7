//! The files of a migration in `<data dir>/controller/`. All calls block.
//!
//! | `identity` | Also present | The next step |
//! | --- | --- | --- |
//! | version 1 | | empty `migration/`, write the new files there, read them back, set version 0 |
//! | version 0 | `migration/` | replace the old files by copies of the new ones, read them back, write `identity.next` |
//! | version 0 | `identity.next` | remove `migration/`, copy `identity.next` to `identity` |
//!
//! Each step can be repeated from its start, and ends by replacing one file. The new files are
//! copied, not moved: old and new ones have the same names, and a repetition could not tell them apart.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_control_plane::controller::restored_files::EmptyDirectory;
use ottla_control_plane::raft_log::{self, AppliedIndexes, LogIdentity, LogOptions};
use ottla_control_plane::snapshot::Snapshots;
use ottla_control_plane::state::State;
use ottla_env::disk::{Directory, Disk, unfinished_name};
use ottla_format::node_identity::NodeIdentity;
use ottla_model::BrokerId;

use crate::checkpoint::read_checkpoint;
use crate::error::MigrationError;
use crate::identity::V1Identity;
use crate::recover::recover;
use crate::state::V1State;

const CONTROLLER: &str = "controller";
const LOCK: &str = "lock";
const IDENTITY: &str = "identity";
const NEXT_IDENTITY: &str = "identity.next";
const RAFT: &str = "raft";
const SNAPSHOTS: &str = "snapshots";
const CHECKPOINT: &str = "checkpoint";
/// A data directory of its own, with the new files.
const STAGING: &str = "migration";

/// A locked directory that is not migrated yet.
#[derive(Clone, Debug)]
pub struct V1Directory {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    root: Arc<dyn Directory>,
    pub identity: V1Identity,
}

impl V1Directory {
    /// Locks the directory. `None` when it has today's format.
    pub fn open(disk: Arc<dyn Disk>, data_dir: &Path) -> Result<Option<Self>, MigrationError> {
        let path = data_dir.join(CONTROLLER);
        let root = disk.open_directory(&path).map_err(|error| MigrationError::Disk {
            action: "open",
            path: path.display().to_string(),
            error,
        })?;
        root.lock(LOCK).map_err(MigrationError::disk("lock", &*root, LOCK))?;
        // A killed process may have left a rename that a loss of power would still undo.
        sync(&*root)?;
        let bytes = read(&*root, IDENTITY)?;
        if NodeIdentity::decode(&bytes).is_ok() {
            return Ok(None);
        }
        let identity = V1Identity::decode(&bytes)
            .map_err(|error| MigrationError::damaged(&*root, IDENTITY, error))?;
        Ok(Some(Self { disk, path, root, identity }))
    }

    /// The state in the old files.
    pub fn recover(&self) -> Result<V1State, MigrationError> {
        assert!(!self.identity.is_switching, "the old files are whole");
        self.remove_staging()?;
        let mut checkpoint = None;
        if let Some(path) = self.root.system_path() {
            let scratch = path.join(STAGING).join(CHECKPOINT);
            let read = read_checkpoint(&path.join(CHECKPOINT), &scratch, self.identity.cluster);
            self.remove_staging()?;
            checkpoint = read.map_err(MigrationError::disk("copy", &*self.root, CHECKPOINT))?;
        }
        let (raft, snapshots) = (open(&*self.root, RAFT)?, open(&*self.root, SNAPSHOTS)?);
        recover((&*raft, &*snapshots), checkpoint, self.identity)
    }

    /// Writes the new files beside the old ones.
    pub fn stage(
        &self,
        (node, raft_id): (BrokerId, u64),
        state: &State,
    ) -> Result<(), MigrationError> {
        remove(&*self.root, NEXT_IDENTITY)?;
        EmptyDirectory::open(&*self.disk, &self.path.join(STAGING), node)
            .and_then(|empty| empty.write((node, raft_id), state))
            .and_then(|files| files.finish())
            .map_err(MigrationError::Write)
    }

    /// Verifies the staged files, and puts them in the place of the old ones.
    pub fn switch(&self) -> Result<(), MigrationError> {
        let root = &*self.root;
        if !list(root)?.iter().any(|name| name == NEXT_IDENTITY) {
            let staged = self.staged()?;
            let bytes = read(&*staged, IDENTITY)?;
            let identity = NodeIdentity::decode(&bytes).map_err(unverified)?;
            verify(&*staged, identity)?;
            tracing::info!("verified the new files; replacing those of format 1");
            replace(root, IDENTITY, &self.identity.encode_switching())?;
            self.remove_tree(CHECKPOINT)?;
            for name in [RAFT, SNAPSHOTS] {
                copy_files(&*open(&*staged, name)?, &*open(root, name)?)?;
            }
            verify(root, identity)?;
            replace(root, NEXT_IDENTITY, &bytes)?;
        }
        self.remove_staging()?;
        replace(root, IDENTITY, &read(root, NEXT_IDENTITY)?)?;
        remove(root, NEXT_IDENTITY)?;
        sync(root)
    }

    fn staged(&self) -> Result<Arc<dyn Directory>, MigrationError> {
        open(&*open(&*self.root, STAGING)?, CONTROLLER)
    }

    fn remove_staging(&self) -> Result<(), MigrationError> {
        if self.root.system_path().is_some() {
            return self.remove_tree(STAGING);
        }
        // A disk in memory has only files.
        let staged = self.staged()?;
        for name in [RAFT, SNAPSHOTS] {
            remove_files(&*open(&*staged, name)?)?;
        }
        remove(&*staged, IDENTITY)?;
        remove(&*staged, &unfinished_name(IDENTITY))?;
        sync(&*staged)
    }

    /// Removes a directory of the operating system with all its content.
    fn remove_tree(&self, name: &str) -> Result<(), MigrationError> {
        let Some(path) = self.root.system_path() else { return Ok(()) };
        unless_missing(std::fs::remove_dir_all(path.join(name))).map_err(MigrationError::disk(
            "remove",
            &*self.root,
            name,
        ))?;
        sync(&*self.root)
    }
}

/// Reads snapshot and log as a start does, with every checksum and the state's digest.
fn verify(files: &dyn Directory, identity: NodeIdentity) -> Result<(), MigrationError> {
    let snapshots = Snapshots::new(open(files, SNAPSHOTS)?, identity.cluster);
    let newest = snapshots.open().map_err(unverified)?.newest;
    let (_, state) = newest.ok_or_else(|| unverified("its snapshot cannot be read"))?;
    let owner = LogIdentity { cluster: identity.cluster, node: identity.raft_id };
    let log =
        raft_log::open(open(files, RAFT)?, owner, LogOptions::default(), AppliedIndexes::default());
    let (_, last) = log.map_err(unverified)?.ends();
    if last.map(|id| id.index) != Some(state.applied().0) {
        return Err(unverified("its log does not continue its snapshot"));
    }
    Ok(())
}

fn unverified(reason: impl ToString) -> MigrationError {
    MigrationError::Unverified(reason.to_string())
}

/// Makes `to` a durable copy of `from`.
fn copy_files(from: &dyn Directory, to: &dyn Directory) -> Result<(), MigrationError> {
    remove_files(to)?;
    list(from)?.iter().try_for_each(|name| replace(to, name, &read(from, name)?))
}

/// Removes all files. A directory in it, such as `lost+found`, is not Ottla's and stays.
fn remove_files(directory: &dyn Directory) -> Result<(), MigrationError> {
    let is_directory =
        |name: &str| directory.system_path().is_some_and(|path| path.join(name).is_dir());
    for name in list(directory)?.iter().filter(|name| !is_directory(name)) {
        remove(directory, name)?;
    }
    sync(directory)
}

fn open(parent: &dyn Directory, name: &str) -> Result<Arc<dyn Directory>, MigrationError> {
    parent.open_directory(name).map_err(MigrationError::disk("open", parent, name))
}

fn list(directory: &dyn Directory) -> Result<Vec<String>, MigrationError> {
    directory.list().map_err(MigrationError::disk("list", directory, ""))
}

fn read(directory: &dyn Directory, name: &str) -> Result<Vec<u8>, MigrationError> {
    directory.read(name).map_err(MigrationError::disk("read", directory, name))
}

fn replace(directory: &dyn Directory, name: &str, bytes: &[u8]) -> Result<(), MigrationError> {
    directory.replace(name, bytes).map_err(MigrationError::disk("write", directory, name))
}

fn remove(directory: &dyn Directory, name: &str) -> Result<(), MigrationError> {
    unless_missing(directory.remove(name)).map_err(MigrationError::disk("remove", directory, name))
}

fn sync(directory: &dyn Directory) -> Result<(), MigrationError> {
    directory.sync().map_err(MigrationError::disk("sync", directory, ""))
}

fn unless_missing(removed: io::Result<()>) -> io::Result<()> {
    match removed {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

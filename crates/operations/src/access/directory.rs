//! A controller's data directory as a command sees it: whose it is, and whether its node runs.
//!
//! A server holds `controller/lock`, and so does a command that works on a stopped node. Commands tell the two apart by
//! a second lock, on `controller/identity`. Each command holds that one while it looks at the first, and for as long as
//! it works on the files. Looking writes nothing.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use ottla_env::disk::{Directory, Disk as _, VolatileDisk};
use ottla_env::{compiled_once, delay};
use ottla_format::codec::DecodeError;
use ottla_format::node_identity::NodeIdentity;
use tokio::time::Instant;

use super::error::AccessError;
use super::last_start::LastStart;
use crate::limits::{DIRECTORY_PAUSE, DIRECTORY_WITHIN};

const IDENTITY: &str = "controller/identity";
const LOCK: &str = "controller/lock";

/// See the module.
#[derive(Debug)]
pub struct NodeDirectory {
    /// Its path, without symbolic links.
    pub path: PathBuf,
    /// `None`: damaged, or of another version. The start of its controller reports that.
    pub identity: Option<NodeIdentity>,
    /// `None`: no server of this version has run on these files.
    pub last_start: Option<LastStart>,
    /// Keeps other commands out. `None`: a server runs on the directory.
    command_lock: Option<File>,
}

impl NodeDirectory {
    /// Looks at a directory. `None`: it has no controller's files.
    #[compiled_once]
    pub async fn open(path: &Path) -> Result<Option<Self>, AccessError> {
        let identity_file = path.join(IDENTITY);
        let failed = |error| AccessError::Directory(identity_file.clone(), error);
        if !identity_file.exists() {
            return Ok(None);
        }
        // NFS grants an exclusive lock only to a writer.
        let opened = File::options().read(true).write(true).open(&identity_file);
        let command_lock = opened.or_else(|_| File::open(&identity_file)).map_err(failed)?;
        let give_up_at = Instant::now() + DIRECTORY_WITHIN;
        while is_held(command_lock.try_lock()).map_err(failed)? {
            if Instant::now() >= give_up_at {
                return Err(AccessError::Busy(path.to_owned()));
            }
            delay(DIRECTORY_PAUSE).await;
        }
        let path = path.canonicalize().map_err(failed)?;
        let is_running = match File::open(path.join(LOCK)) {
            // Closing would not release the lock while a child process that is being spawned shares the file.
            Ok(lock) => {
                is_held(lock.try_lock_shared()).and_then(|held| lock.unlock().map(|()| held))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        };
        let is_running =
            is_running.map_err(|error| AccessError::Directory(path.join(LOCK), error))?;
        let identity = identity_in(&path);
        let last_start = LastStart::read(&path)?
            .filter(|start| identity.is_some_and(|identity| identity.raft_id == start.raft_id));
        let command_lock = (!is_running).then_some(command_lock);
        Ok(Some(Self { path, identity, last_start, command_lock }))
    }

    /// Whether a server runs on it.
    pub fn is_running(&self) -> bool {
        self.command_lock.is_none()
    }

    /// Whether it has the files of 0.1.0.
    pub fn is_format_1(&self) -> bool {
        let identity = fs::read(self.path.join(IDENTITY));
        identity.is_ok_and(|bytes| NodeIdentity::decode(&bytes) == Err(DecodeError::NotMigrated))
    }

    /// A disk that has the controller's files under `data_dir`. It lacks the checkpoint, which only shortens a start.
    pub fn copy_in_memory(&self, data_dir: &Path) -> Result<VolatileDisk, AccessError> {
        let source = self.path.join("controller");
        let failed = |error| AccessError::Directory(source.clone(), error);
        // A server that starts meanwhile waits for it.
        let lock = File::open(self.path.join(LOCK)).ok();
        if let Some(lock) = &lock
            && is_held(lock.try_lock_shared()).map_err(failed)?
        {
            return Err(AccessError::Busy(self.path.clone()));
        }
        let disk = VolatileDisk::default();
        let copy_all = || {
            let copy = disk.open_directory(&data_dir.join("controller"))?;
            copy_files(&source, &*copy)?;
            let folders = ["raft", "snapshots"].into_iter();
            folders
                .filter(|name| source.join(name).is_dir())
                .try_for_each(|name| copy_files(&source.join(name), &*copy.open_directory(name)?))
        };
        copy_all().map_err(failed)?;
        Ok(disk)
    }

    /// The directory in which these files last ran, if that is another one.
    pub fn came_from(&self) -> Option<&Path> {
        let start = self.last_start.as_ref()?;
        (start.data_dir != self.path).then_some(&start.data_dir)
    }

    /// The directory of which this one is a copy. A directory that was moved has none.
    pub fn original(&self) -> Option<&Path> {
        self.came_from().filter(|earlier| identity_in(earlier) == self.identity)
    }
}

/// Copies the files of a folder, without its folders.
fn copy_files(source: &Path, copy: &dyn Directory) -> io::Result<()> {
    for entry in fs::read_dir(source)? {
        let entry = entry?;
        if entry.path().is_file() {
            let file = copy.create(&entry.file_name().to_string_lossy())?;
            file.write_at(&fs::read(entry.path())?, 0)?;
        }
    }
    Ok(())
}

/// The identity in a data directory, if it has a valid one.
pub fn identity_in(data_dir: &Path) -> Option<NodeIdentity> {
    NodeIdentity::decode(&fs::read(data_dir.join(IDENTITY)).ok()?).ok()
}

/// Whether an attempt to lock a file failed because another process holds it.
fn is_held(attempt: Result<(), TryLockError>) -> io::Result<bool> {
    match attempt {
        Ok(()) => Ok(false),
        Err(TryLockError::WouldBlock) => Ok(true),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

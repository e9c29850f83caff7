//! Disks: where a node keeps files of its own.
//!
//! A controller opens nothing except through these traits: Raft log, snapshots, identity, lock. A
//! node gets the [`LocalDisk`]; a test or a simulation a [`MemoryDisk`], which loses unsynced changes
//! and fails at a planned operation.
//!
//! All calls block, so they are made from threads that may. A call that opens something waits for a
//! free file descriptor ([`open_patiently`](crate::open_patiently)): load at the edge must not end a
//! node.

mod local;
mod memory;
mod volatile;

#[cfg(test)]
mod conformance_tests;

use std::fmt::Debug;
use std::io;
use std::path::Path;
use std::sync::Arc;

pub use local::LocalDisk;
pub use memory::{DiskFault, MemoryDisk, PowerLoss, SyncTime};
pub use volatile::{FileInMemory, VolatileDisk};

/// A disk.
pub trait Disk: Debug + Send + Sync + 'static {
    /// Opens a directory, which is made when it is missing. Its name is durable when this returns,
    /// also when an earlier process made it and was killed.
    fn open_directory(&self, path: &Path) -> io::Result<Arc<dyn Directory>>;

    /// The space of a directory's file system; `None` if it is unknown.
    fn space(&self, _path: &Path) -> Option<DiskSpace> {
        None
    }
}

/// The space of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// The bytes that a process without privileges can still write.
    pub available: u64,
    /// All bytes.
    pub size: u64,
}

/// An open directory.
pub trait Directory: Debug + Send + Sync + 'static {
    /// Names of its files and directories, in any order.
    fn list(&self) -> io::Result<Vec<String>>;

    /// A file's whole content.
    fn read(&self, name: &str) -> io::Result<Vec<u8>>;

    /// Makes a file that must not exist yet. Its name is durable after the next [`Self::sync`].
    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;

    /// Opens a file that exists, for reading and writing.
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;

    /// Opens a directory in this one, as [`Disk::open_directory`] does.
    fn open_directory(&self, name: &str) -> io::Result<Arc<dyn Directory>>;

    /// Renames a file, and replaces one that has the new name. Durable after [`Self::sync`].
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file. Durable after [`Self::sync`].
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Makes the names of its files durable.
    fn sync(&self) -> io::Result<()>;

    /// Keeps other processes away by a lock on a file, which then contains this process's id. The
    /// lock ends when this directory is closed, with all files and directories opened through it: a
    /// write that hangs keeps it.
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] when another process has the lock.
    fn lock(&self, name: &str) -> io::Result<()>;

    /// A number for the locked file on the running machine. A copy of the file has another one, and so has the file
    /// after a reboot. The holder of the lock therefore knows that an earlier holder of the same number has ended.
    /// `None`: there is no lock, or the system cannot tell.
    fn lock_identity(&self) -> Option<u128> {
        None
    }

    /// A file's path, for messages. The directory's own when the name is empty.
    fn describe(&self, name: &str) -> String;

    /// The directory's path for libraries that open files by themselves. `None`: the operating
    /// system does not know it.
    fn system_path(&self) -> Option<&Path>;

    /// Writes a file whole, in place of one that has its name. Durable when this returns; a crash
    /// leaves the old file or the new one, and perhaps [`unfinished_name`] beside it.
    fn replace(&self, name: &str, content: &[u8]) -> io::Result<()> {
        let unfinished = unfinished_name(name);
        match self.remove(&unfinished) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let file = self.create(&unfinished)?;
        file.write_at(content, 0)?;
        file.sync()?;
        self.rename(&unfinished, name)?;
        self.sync()
    }
}

/// The name of a file while [`Directory::replace`] writes it.
pub fn unfinished_name(name: &str) -> String {
    format!("{name}.new")
}

/// An open file.
pub trait DiskFile: Debug + Send + Sync + 'static {
    /// Writes all of `bytes` at `offset`, growing the file when needed.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;

    /// Fills `buffer` from `offset`.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;

    /// Cuts the file to `length` bytes.
    fn truncate(&self, length: u64) -> io::Result<()>;

    /// Makes content and length durable (`fdatasync`).
    fn sync(&self) -> io::Result<()>;
}

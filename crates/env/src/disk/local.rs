//! The machine's file system.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::UNIX_EPOCH;

use super::{Directory, Disk, DiskFile};
use crate::{DiskTurns, make_durable_directory, open_patiently};

/// The machine's file system.
#[derive(Clone, Debug, Default)]
pub struct LocalDisk {
    turns: DiskTurns,
}

impl LocalDisk {
    /// Syncs of its files go before the large reads that share `turns`.
    pub fn new(turns: DiskTurns) -> Self {
        Self { turns }
    }
}

impl Disk for LocalDisk {
    fn open_directory(&self, path: &Path) -> io::Result<Arc<dyn Directory>> {
        let tree = DirectoryTree { turns: self.turns.clone(), lock: OnceLock::new() };
        LocalDirectory::open(path.to_owned(), Arc::new(tree))
    }

    fn space(&self, path: &Path) -> Option<super::DiskSpace> {
        let system = rustix::fs::statvfs(path).ok().filter(|system| system.f_blocks > 0)?;
        let bytes = |blocks: u64| blocks.saturating_mul(system.f_frsize);
        Some(super::DiskSpace { available: bytes(system.f_bavail), size: bytes(system.f_blocks) })
    }
}

/// Shared by a directory and everything that was opened through it.
#[derive(Debug)]
struct DirectoryTree {
    turns: DiskTurns,
    /// The locked file and its identity.
    lock: OnceLock<(File, Option<u128>)>,
}

/// Closing the file is not enough: a child process that another thread is spawning shares the lock until its `exec`.
impl Drop for DirectoryTree {
    fn drop(&mut self) {
        if let Some((file, _)) = self.lock.get() {
            // After a failure, the close still releases it.
            let _ = file.unlock();
        }
    }
}

#[derive(Debug)]
struct LocalDirectory {
    path: PathBuf,
    /// Open for as long as this lives: a sync needs no file descriptor of its own.
    handle: File,
    tree: Arc<DirectoryTree>,
}

impl LocalDirectory {
    fn open(path: PathBuf, tree: Arc<DirectoryTree>) -> io::Result<Arc<dyn Directory>> {
        make_durable_directory(&path)?;
        let handle = open_patiently(|| File::open(&path))?;
        Ok(Arc::new(Self { path, handle, tree }))
    }

    fn open_file(&self, options: &OpenOptions, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let path = self.path.join(name);
        let file = open_patiently(|| options.open(&path))?;
        Ok(Arc::new(LocalFile { file, tree: self.tree.clone() }))
    }
}

impl Directory for LocalDirectory {
    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in open_patiently(|| fs::read_dir(&self.path))? {
            // A name that is not UTF-8 is none of ours.
            if let Ok(name) = entry?.file_name().into_string() {
                names.push(name);
            }
        }
        Ok(names)
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        open_patiently(|| File::open(self.path.join(name)))?.read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        // The log and the snapshots hold the keys of users.
        self.open_file(OpenOptions::new().read(true).write(true).create_new(true).mode(0o600), name)
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.open_file(OpenOptions::new().read(true).write(true), name)
    }

    fn open_directory(&self, name: &str) -> io::Result<Arc<dyn Directory>> {
        Self::open(self.path.join(name), self.tree.clone())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path.join(from), self.path.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path.join(name))
    }

    fn sync(&self) -> io::Result<()> {
        self.handle.sync_all()
    }

    fn lock(&self, name: &str) -> io::Result<()> {
        let path = self.path.join(name);
        let options =
            OpenOptions::new().read(true).write(true).create(true).truncate(false).clone();
        let mut file = open_patiently(|| options.open(&path))?;
        file.try_lock()?;
        file.set_len(0)?;
        writeln!(file, "{}", std::process::id())?;
        let identity = file_identity(&file);
        // Never set before: a second lock of the same file was refused above.
        let _ = self.tree.lock.set((file, identity));
        Ok(())
    }

    fn lock_identity(&self) -> Option<u128> {
        self.tree.lock.get()?.1
    }

    fn describe(&self, name: &str) -> String {
        self.path.join(name).display().to_string()
    }

    fn system_path(&self) -> Option<&Path> {
        Some(&self.path)
    }
}

/// Mixes the machine's boot id with a file's device, inode and time of creation.
fn file_identity(file: &File) -> Option<u128> {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    let boot = u128::from_str_radix(&boot.trim().replace('-', ""), 16).ok()?;
    let metadata = file.metadata().ok()?;
    let created = metadata.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
    let parts =
        [metadata.dev().into(), metadata.ino().into(), created.unwrap_or_default().as_nanos()];
    Some(parts.into_iter().fold(boot, |mixed, part: u128| mixed.rotate_left(43) ^ part))
}

#[derive(Debug)]
struct LocalFile {
    file: File,
    tree: Arc<DirectoryTree>,
}

impl DiskFile for LocalFile {
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.file.write_all_at(bytes, offset)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }

    fn sync(&self) -> io::Result<()> {
        let _first = self.tree.turns.sync();
        self.file.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_ends_with_its_directory_although_a_child_process_has_inherited_the_file() {
        let path = tempfile::tempdir().unwrap();
        let tree = Arc::new(DirectoryTree { turns: DiskTurns::default(), lock: OnceLock::new() });
        let directory = LocalDirectory::open(path.path().to_owned(), tree.clone()).unwrap();
        directory.lock("lock").unwrap();
        let _inherited = tree.lock.get().unwrap().0.try_clone().unwrap();
        let again = LocalDisk::default().open_directory(path.path()).unwrap();
        assert!(again.lock("lock").is_err());
        drop((directory, tree));
        again.lock("lock").unwrap();
    }
}

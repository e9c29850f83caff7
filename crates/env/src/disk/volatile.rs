//! A disk in memory that ends with its process, for a controller whose durable state is in the bucket.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use super::{Directory, Disk, DiskFile};

/// See the module; cheap to clone. Unlike a [`MemoryDisk`](super::MemoryDisk), it has each byte once, and frees removed files.
#[derive(Clone, Debug, Default)]
pub struct VolatileDisk(VolatileDirectory);

#[derive(Clone, Debug, Default)]
struct VolatileDirectory {
    path: String,
    files: Arc<Mutex<BTreeMap<String, Arc<FileInMemory>>>>,
    directories: Arc<Mutex<BTreeMap<String, VolatileDirectory>>>,
}

/// Bytes in memory as a file.
#[derive(Default)]
pub struct FileInMemory(Mutex<Vec<u8>>);

impl Disk for VolatileDisk {
    fn open_directory(&self, path: &Path) -> io::Result<Arc<dyn Directory>> {
        self.0.open_directory(&path.to_string_lossy())
    }
}

impl VolatileDirectory {
    fn file(&self, name: &str) -> io::Result<Arc<FileInMemory>> {
        self.files.lock().get(name).cloned().ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

impl Directory for VolatileDirectory {
    fn list(&self) -> io::Result<Vec<String>> {
        let mut names: Vec<String> = self.files.lock().keys().cloned().collect();
        names.extend(self.directories.lock().keys().cloned());
        Ok(names)
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        Ok(self.file(name)?.0.lock().clone())
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut files = self.files.lock();
        if files.contains_key(name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        Ok(files.entry(name.to_owned()).or_default().clone())
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.file(name)?)
    }

    fn open_directory(&self, name: &str) -> io::Result<Arc<dyn Directory>> {
        let new = || Self { path: format!("{}{name}/", self.path), ..Self::default() };
        Ok(Arc::new(self.directories.lock().entry(name.to_owned()).or_insert_with(new).clone()))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut files = self.files.lock();
        let file = files.remove(from).ok_or(io::ErrorKind::NotFound)?;
        files.insert(to.to_owned(), file);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.files.lock().remove(name).map(drop).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    /// No other process can reach it.
    fn lock(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn describe(&self, name: &str) -> String {
        format!("{}{name} (in memory)", self.path)
    }

    fn system_path(&self) -> Option<&Path> {
        None
    }
}

impl FileInMemory {
    /// A file with these bytes.
    pub fn new(bytes: Vec<u8>) -> Self {
        Self(Mutex::new(bytes))
    }

    /// Takes the bytes out of the file.
    pub fn take(&self) -> Vec<u8> {
        std::mem::take(&mut *self.0.lock())
    }
}

impl std::fmt::Debug for FileInMemory {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} bytes in memory", self.0.lock().len())
    }
}

impl DiskFile for FileInMemory {
    fn write_at(&self, written: &[u8], offset: u64) -> io::Result<()> {
        let mut bytes = self.0.lock();
        let start = usize::try_from(offset).map_err(io::Error::other)?;
        let end = start.checked_add(written.len()).ok_or(io::ErrorKind::FileTooLarge)?;
        if bytes.len() < end {
            bytes.resize(end, 0);
        }
        bytes[start..end].copy_from_slice(written);
        Ok(())
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let bytes = self.0.lock();
        let start = usize::try_from(offset).unwrap_or(usize::MAX);
        let read = start.checked_add(buffer.len()).and_then(|end| bytes.get(start..end));
        buffer.copy_from_slice(read.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        let length = usize::try_from(length).map_err(io::Error::other)?;
        self.0.lock().truncate(length);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

//! A disk in memory, for tests and simulations. It loses unsynced changes and fails at a planned
//! operation.
//!
//! A loss of power keeps any subset of the unsynced changes: any sectors of a write, any names that were
//! made, changed or removed. Most file systems lose less, because they
//! order more than they promise.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use super::{Directory, Disk, DiskFile};
use crate::Random;
use crate::simulation::take_time;

/// A disk writes a sector whole or not at all.
const SECTOR_BYTES: usize = 512;

/// A failure at one operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFault {
    /// The power fails: this and every later operation has no effect, but for half of a write.
    PowerLoss,
    /// This operation fails, later ones work. Half of a write reaches the file. Writes that a sync should have made
    /// durable are never made so by a later one.
    Error(io::ErrorKind),
}

/// The unsynced changes that a loss of power takes. Changes are numbered: those of names first, then
/// those of files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PowerLoss {
    /// All of them.
    LosesAll,
    /// None of them, as when a process is killed.
    LosesNothing,
    /// All but this one.
    KeepsOnly(usize),
    /// Only this one.
    LosesOnly(usize),
    /// Each name and each sector by chance, writes also torn within a sector; the seed.
    Random(u64),
}

/// The time of a file's sync. Until its end, a loss of power can take the changes.
#[derive(Clone, Debug, Default)]
pub enum SyncTime {
    /// None.
    #[default]
    None,
    /// At least half of this, in simulated time.
    UpTo(Duration, Random),
    /// None, and the changes are durable only with the disk's next operation: a disk that lies.
    ReportedEarly,
}

/// A disk in memory; cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct MemoryDisk(Arc<Mutex<MemoryDiskState>>);

#[derive(Debug, Default)]
struct MemoryDiskState {
    /// Path and number of each file.
    names: BTreeMap<String, usize>,
    durable_names: BTreeMap<String, usize>,
    system_path: Option<PathBuf>,
    files: Vec<FileContent>,
    /// The numbers that new files can take.
    free_files: BTreeSet<usize>,
    operations: u64,
    fault: Option<(u64, DiskFault)>,
    has_lost_power: bool,
    syncs: u64,
    sync_time: SyncTime,
    /// The file whose sync has not ended. The next operation ends it: whoever writes more has waited.
    syncing: Option<usize>,
}

#[derive(Debug, Default)]
struct FileContent {
    present: Vec<u8>,
    durable: Vec<u8>,
    unsynced: Vec<FileChange>,
    /// The first unsynced changes, as many as there were when a sync failed.
    forgotten: usize,
    /// Each open file has a clone.
    handle: Arc<()>,
}

#[derive(Debug)]
enum FileChange {
    Write(usize, Vec<u8>),
    Truncate(usize),
}

impl MemoryDisk {
    /// An empty disk that fails at one operation.
    pub fn with_fault(at: u64, fault: DiskFault) -> Self {
        let disk = Self::default();
        disk.fail_at(at, fault);
        disk
    }

    /// A directory; the path of the root is empty.
    pub fn directory(&self, path: &str) -> Arc<dyn Directory> {
        let prefix = if path.is_empty() { String::new() } else { format!("{path}/") };
        let system_path = self.lock().system_path.clone();
        Arc::new(MemoryDirectory { disk: self.clone(), prefix, system_path })
    }

    /// Gives all directories one folder of the system, for files that cannot be in memory. A loss of power leaves
    /// a disk without it.
    pub fn set_system_path(&self, path: &Path) {
        self.lock().system_path = Some(path.to_owned());
    }

    /// Plans a failure of the operation with this number.
    pub fn fail_at(&self, at: u64, fault: DiskFault) {
        self.lock().fault = Some((at, fault));
    }

    /// Sets the time of syncs.
    pub fn set_sync_time(&self, time: SyncTime) {
        self.lock().sync_time = time;
    }

    /// The number of operations so far that change the disk.
    pub fn operations(&self) -> u64 {
        self.lock().operations
    }

    /// The number of syncs of files so far.
    pub fn syncs(&self) -> u64 {
        self.lock().syncs
    }

    /// Every loss of power that takes all, nothing, one or all but one of the changes, and `random`
    /// further ones.
    pub fn power_losses(&self, random: u64) -> Vec<PowerLoss> {
        let unsynced = {
            let state = self.lock();
            let changes = state.files.iter().map(|file| file.unsynced.len()).sum::<usize>();
            state.unsynced_names().len() + changes
        };
        let mut losses = vec![PowerLoss::LosesAll];
        if unsynced > 0 {
            losses.push(PowerLoss::LosesNothing);
            losses.extend((0..unsynced).map(PowerLoss::KeepsOnly));
            losses.extend((0..unsynced).map(PowerLoss::LosesOnly));
            losses.extend((0..random).map(PowerLoss::Random));
        }
        losses
    }

    /// The disk as a loss of power leaves it. Later writes to this one do not reach it.
    #[must_use = "this disk stays as it is"]
    pub fn after(&self, loss: PowerLoss) -> Self {
        let random = match loss {
            PowerLoss::Random(seed) => Some(Random::seeded(seed)),
            _ => None,
        };
        let mut number = 0;
        let mut is_kept = || {
            let this = number;
            number += 1;
            match loss {
                PowerLoss::LosesAll => false,
                PowerLoss::LosesNothing => true,
                PowerLoss::KeepsOnly(kept) => this == kept,
                PowerLoss::LosesOnly(lost) => this != lost,
                PowerLoss::Random(_) => random.as_ref().is_some_and(|random| random.chance(0.6)),
            }
        };
        let state = self.lock();
        let mut names = state.durable_names.clone();
        for name in state.unsynced_names() {
            if is_kept() {
                match state.names.get(name) {
                    Some(file) => names.insert(name.clone(), *file),
                    None => names.remove(name),
                };
            }
        }
        // No process has a file open that lost its name: it is gone.
        let named: BTreeSet<usize> = names.values().copied().collect();
        let mut files = Vec::with_capacity(state.files.len());
        for (at, file) in state.files.iter().enumerate() {
            let is_named = named.contains(&at);
            let mut bytes = if is_named { file.durable.clone() } else { Vec::new() };
            for change in &file.unsynced {
                if is_kept() && is_named {
                    change.apply(&mut bytes, random.as_ref().filter(|random| random.chance(0.5)));
                }
            }
            let present = bytes.clone();
            files.push(FileContent { present, durable: bytes, ..Default::default() });
        }
        let durable_names = names.clone();
        let state = MemoryDiskState { names, durable_names, files, ..Default::default() };
        Self(Arc::new(Mutex::new(state)))
    }

    /// Changes the bytes of a file durably, as damage does.
    ///
    /// # Panics
    /// When there is no such file.
    pub fn edit(&self, path: &str, edit: impl FnOnce(&mut Vec<u8>)) {
        let mut state = self.lock();
        let file = state.names[path];
        let content = &mut state.files[file];
        edit(&mut content.present);
        let present = std::mem::take(&mut content.present);
        let handle = Arc::clone(&content.handle);
        *content = FileContent { durable: present.clone(), present, handle, ..Default::default() };
    }

    fn lock(&self) -> MutexGuard<'_, MemoryDiskState> {
        self.0.lock()
    }

    /// Begins an operation that has no effect when it fails.
    fn begin(&self) -> io::Result<MutexGuard<'_, MemoryDiskState>> {
        let mut state = self.lock();
        state.begin_operation()?;
        Ok(state)
    }
}

impl MemoryDiskState {
    /// Counts an operation that changes the disk, and fails it when that is planned.
    fn begin_operation(&mut self) -> io::Result<()> {
        self.end_sync();
        let is_planned =
            self.fault.filter(|(at, _)| *at == self.operations && !self.has_lost_power);
        if let Some((_, DiskFault::PowerLoss)) = is_planned {
            self.has_lost_power = true;
        }
        if self.has_lost_power {
            return Err(io::Error::other("the power failed"));
        }
        self.operations += 1;
        match is_planned {
            Some((_, DiskFault::Error(kind))) => Err(kind.into()),
            _ => Ok(()),
        }
    }

    fn end_sync(&mut self) {
        if let Some(file) = self.syncing.take() {
            self.files[file].sync();
        }
    }

    fn file(&self, path: &str) -> io::Result<usize> {
        self.names.get(path).copied().ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    /// Frees the files that are closed, and that no loss of power can bring back.
    fn free_removed_files(&mut self) {
        let named: BTreeSet<_> = self.names.values().chain(self.durable_names.values()).collect();
        for (at, file) in self.files.iter_mut().enumerate() {
            let is_removed = !named.contains(&at) && Arc::strong_count(&file.handle) == 1;
            if is_removed && self.free_files.insert(at) {
                *file = FileContent::default();
            }
        }
    }

    fn unsynced_names(&self) -> BTreeSet<&String> {
        let names = self.names.keys().chain(self.durable_names.keys());
        names.filter(|name| self.names.get(*name) != self.durable_names.get(*name)).collect()
    }
}

impl FileContent {
    fn change(&mut self, change: FileChange) {
        change.apply(&mut self.present, None);
        self.unsynced.push(change);
    }

    /// Makes the changes durable, but for the writes that an earlier sync has forgotten.
    fn sync(&mut self) {
        let forgotten = std::mem::take(&mut self.forgotten);
        for (at, change) in self.unsynced.drain(..).enumerate() {
            if at >= forgotten || matches!(change, FileChange::Truncate(_)) {
                change.apply(&mut self.durable, None);
            }
        }
    }
}

impl FileChange {
    /// Makes the change. A torn write leaves some of its sectors, the last one in part.
    fn apply(&self, bytes: &mut Vec<u8>, torn: Option<&Random>) {
        let (at, data) = match self {
            Self::Write(at, data) => (*at, data),
            Self::Truncate(length) => return bytes.truncate(*length),
        };
        let length = torn.map_or(data.len(), |random| random.below(data.len() as u64 + 1) as usize);
        if bytes.len() < at + length {
            bytes.resize(at + length, 0);
        }
        let mut from = at;
        while from < at + length {
            let to = (from / SECTOR_BYTES + 1) * SECTOR_BYTES;
            let to = to.min(at + length);
            if torn.is_none_or(|random| random.chance(0.8)) {
                bytes[from..to].copy_from_slice(&data[from - at..to - at]);
            }
            from = to;
        }
    }
}

impl Disk for MemoryDisk {
    fn open_directory(&self, path: &Path) -> io::Result<Arc<dyn Directory>> {
        Ok(self.directory(&path.to_string_lossy()))
    }
}

/// A directory exists as soon as it is opened. It is listed when it has files.
#[derive(Debug)]
struct MemoryDirectory {
    disk: MemoryDisk,
    /// The begin of the paths of its files.
    prefix: String,
    system_path: Option<PathBuf>,
}

impl MemoryDirectory {
    fn path(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    fn open_file(&self, state: &MemoryDiskState, file: usize) -> Arc<dyn DiskFile> {
        let handle = Arc::clone(&state.files[file].handle);
        Arc::new(MemoryFile { disk: self.disk.clone(), file, _handle: handle })
    }
}

impl Directory for MemoryDirectory {
    fn list(&self) -> io::Result<Vec<String>> {
        let state = self.disk.lock();
        let below = state.names.keys().filter_map(|path| path.strip_prefix(&self.prefix));
        let names: BTreeSet<&str> = below.filter_map(|path| path.split('/').next()).collect();
        Ok(names.into_iter().map(str::to_owned).collect())
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let state = self.disk.lock();
        let file = state.file(&self.path(name))?;
        Ok(state.files[file].present.clone())
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.disk.begin()?;
        let path = self.path(name);
        if state.names.contains_key(&path) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let file = state.free_files.pop_first().unwrap_or(state.files.len());
        if file == state.files.len() {
            state.files.push(FileContent::default());
        }
        state.names.insert(path, file);
        Ok(self.open_file(&state, file))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let state = self.disk.lock();
        Ok(self.open_file(&state, state.file(&self.path(name))?))
    }

    fn open_directory(&self, name: &str) -> io::Result<Arc<dyn Directory>> {
        Ok(self.disk.directory(&self.path(name)))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.disk.begin()?;
        let file = state.file(&self.path(from))?;
        state.names.remove(&self.path(from));
        state.names.insert(self.path(to), file);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let path = self.path(name);
        self.disk.lock().file(&path)?;
        self.disk.begin()?.names.remove(&path);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.disk.begin()?;
        let MemoryDiskState { names, durable_names, .. } = &mut *state;
        let is_here =
            |path: &str| path.strip_prefix(&self.prefix).is_some_and(|name| !name.contains('/'));
        durable_names.retain(|path, _| !is_here(path));
        let present = names.iter().filter(|(path, _)| is_here(path));
        durable_names.extend(present.map(|(path, file)| (path.clone(), *file)));
        state.free_removed_files();
        Ok(())
    }

    /// Always succeeds: a disk in memory has one process.
    fn lock(&self, _name: &str) -> io::Result<()> {
        Ok(())
    }

    fn describe(&self, name: &str) -> String {
        format!("memory/{}", self.path(name))
    }

    fn system_path(&self) -> Option<&Path> {
        self.system_path.as_deref()
    }
}

#[derive(Debug)]
struct MemoryFile {
    disk: MemoryDisk,
    file: usize,
    _handle: Arc<()>,
}

impl DiskFile for MemoryFile {
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut state = self.disk.lock();
        let had_lost_power = state.has_lost_power;
        let result = state.begin_operation();
        if !had_lost_power {
            let written = if result.is_ok() { bytes.len() } else { bytes.len() / 2 };
            let change = FileChange::Write(offset as usize, bytes[..written].to_vec());
            state.files[self.file].change(change);
        }
        result
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let state = self.disk.lock();
        let from = offset as usize;
        let bytes = state.files[self.file].present.get(from..from + buffer.len());
        buffer.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        let mut state = self.disk.begin()?;
        state.files[self.file].change(FileChange::Truncate(length as usize));
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.disk.lock();
        if let Err(error) = state.begin_operation() {
            // Linux has written some of the pages, and takes the others for written. Reads show them still, a loss of
            // power takes them, and no later sync writes them.
            let file = &mut state.files[self.file];
            file.forgotten = file.unsynced.len();
            return Err(error);
        }
        state.syncs += 1;
        state.syncing = Some(self.file);
        let is_late = match &state.sync_time {
            SyncTime::None => false,
            SyncTime::UpTo(time, random) => {
                let (disk, this) = (self.disk.clone(), state.syncs);
                take_time(random.jitter(*time), move || {
                    let mut state = disk.lock();
                    if state.syncs == this {
                        state.end_sync();
                    }
                })
            }
            SyncTime::ReportedEarly => true,
        };
        if !is_late {
            state.end_sync();
        }
        Ok(())
    }
}

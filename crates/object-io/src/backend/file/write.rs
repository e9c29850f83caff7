//! Writes of an object's file.
//!
//! The file is written as `<name>#<n>`, synced and renamed to `<name>`; then the directory is
//! synced. So the file under its name is always complete, and it survives power loss once the call
//! has returned.
//!
//! # Direct writes
//!
//! Large objects bypass the page cache (`O_DIRECT`). Copying records into it and managing its pages
//! costs more processor time than all other work on them. The copies would also be useless: the
//! broker's own cache serves reads of new records. So the chunks are copied into an aligned buffer,
//! which is cheap, and the disk reads from there.
//!
//! The last partial sector goes through the page cache and is synced with the file. A file system
//! without direct writes fails when the flag is set or at the first write. Then all bytes go
//! through the page cache.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use ottla_env::{DiskTurns, make_durable_directory};

use super::{SECTOR_BYTES, set_direct};
use crate::Payload;
use crate::limits::{DIRECT_BYTES_MIN, FILE_DIRECT_BYTES, FILE_WRITE_BYTES, TEMPORARY_NAMES_MAX};

/// Writes an object durably, and returns the length of its file. Its syncs have priority over large
/// reads.
pub(super) fn write(path: &Path, payload: &Payload, turns: &DiskTurns) -> io::Result<u64> {
    write_and_name(path, payload, turns, |temporary| fs::rename(temporary, path))
}

/// The same unless the object exists. Returns whether it was written.
pub(super) fn create(path: &Path, payload: &Payload, turns: &DiskTurns) -> io::Result<bool> {
    let link = |temporary: &Path| {
        let linked = fs::hard_link(temporary, path);
        // The next start removes the file if this fails.
        linked.inspect(|()| drop(fs::remove_file(temporary)))
    };
    match write_and_name(path, payload, turns, link) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.exists() => Ok(false),
        written => written.map(|_| true),
    }
}

fn write_and_name(
    path: &Path,
    payload: &Payload,
    turns: &DiskTurns,
    name: impl FnOnce(&Path) -> io::Result<()>,
) -> io::Result<u64> {
    let (file, temporary) = create_temporary(path)?;
    let filled = fill(&file, payload);
    let _first = turns.sync();
    let publish = || {
        file.sync_all()?;
        // Opened before the rename, so a failure without free files has no effect.
        let folder = path.parent().map(File::open).transpose()?;
        name(&temporary)?;
        folder.map_or(Ok(()), |folder| folder.sync_all())
    };
    match filled.and_then(|()| publish()) {
        Ok(()) => Ok(file.metadata()?.len()),
        Err(error) => {
            // The next start removes the file if this fails.
            let _ = fs::remove_file(&temporary);
            Err(error)
        }
    }
}

/// Creates the temporary file, and its folder if it is missing.
fn create_temporary(path: &Path) -> io::Result<(File, PathBuf)> {
    // The archive, `<cluster>/archive/<kind>/<name>`, holds the keys of users.
    let is_archived = path.ancestors().nth(2).is_some_and(|folder| folder.ends_with("archive"));
    let mode = if is_archived { 0o600 } else { 0o666 };
    let mut number = 1;
    loop {
        let mut temporary = path.as_os_str().to_owned();
        temporary.push(format!("#{number}"));
        let temporary = PathBuf::from(temporary);
        match OpenOptions::new().write(true).create_new(true).mode(mode).open(&temporary) {
            Ok(file) => return Ok((file, temporary)),
            Err(error) if number == TEMPORARY_NAMES_MAX => return Err(error),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                path.parent().map_or(Ok(()), make_durable_directory)?;
            }
            Err(error) => return Err(error),
        }
        number += 1;
    }
}

fn fill(file: &File, payload: &Payload) -> io::Result<()> {
    let direct = payload.length >= DIRECT_BYTES_MIN && set_direct(file, true).is_ok();
    // All buffers have one size, so the allocator reuses their memory.
    let capacity = match usize::try_from(payload.length) {
        Ok(length) if !direct => length.min(FILE_WRITE_BYTES),
        _ => FILE_WRITE_BYTES,
    };
    let mut writer = FileWriter { file, position: 0, direct, buffer: AlignedBuffer::new(capacity) };
    for chunk in &payload.chunks {
        writer.push(chunk)?;
    }
    writer.finish()
}

struct FileWriter<'a> {
    file: &'a File,
    /// The position of the buffer's first byte in the file.
    position: u64,
    /// Whether writes bypass the page cache.
    direct: bool,
    buffer: AlignedBuffer,
}

impl FileWriter<'_> {
    fn push(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            if self.buffer.room() == 0 {
                self.write(self.buffer.bytes().len())?;
            }
            let (now, later) = bytes.split_at(bytes.len().min(self.buffer.room()));
            self.buffer.push(now);
            bytes = later;
        }
        Ok(())
    }

    fn finish(mut self) -> io::Result<()> {
        let rest = self.buffer.bytes().len();
        if self.direct {
            self.write(rest - rest % SECTOR_BYTES)?;
            self.stop_direct()?;
        }
        self.write(self.buffer.bytes().len())
    }

    /// Writes the first `length` bytes of the buffer and removes them. Only the end of an object
    /// leaves a rest, which is shorter than a sector.
    fn write(&mut self, length: usize) -> io::Result<()> {
        let mut written = 0;
        while written < length {
            let until = length.min(written + FILE_DIRECT_BYTES);
            let bytes = self.buffer.bytes().get(written..until).unwrap_or_default();
            match self.file.write_at(bytes, self.position) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(n) => {
                    written += n;
                    self.position += n as u64;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::InvalidInput && self.direct => {
                    self.stop_direct()?;
                }
                Err(error) => return Err(error),
            }
        }
        self.buffer.remove_first(length);
        Ok(())
    }

    fn stop_direct(&mut self) -> io::Result<()> {
        self.direct = false;
        set_direct(self.file, false)
    }
}

/// A buffer whose address is a multiple of [`SECTOR_BYTES`].
struct AlignedBuffer {
    memory: Vec<u8>,
    /// The index of the first byte.
    start: usize,
    capacity: usize,
}

impl AlignedBuffer {
    fn new(capacity: usize) -> Self {
        let mut memory: Vec<u8> = Vec::with_capacity(capacity + SECTOR_BYTES);
        // `align_offset` may fail to find the offset. Then the file system refuses the writes, and
        // they go through the page cache.
        let start = memory.as_ptr().align_offset(SECTOR_BYTES).min(SECTOR_BYTES);
        memory.resize(start, 0);
        Self { memory, start, capacity }
    }

    fn bytes(&self) -> &[u8] {
        self.memory.get(self.start..).unwrap_or_default()
    }

    fn room(&self) -> usize {
        self.capacity - self.bytes().len()
    }

    /// Adds at most [`Self::room`] bytes. So the memory never grows, and never moves.
    fn push(&mut self, bytes: &[u8]) {
        self.memory.extend_from_slice(bytes);
    }

    fn remove_first(&mut self, length: usize) {
        self.memory.drain(self.start..self.start + length);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    /// Pieces of uneven lengths, `length` bytes in all, that differ everywhere.
    fn payload(length: usize) -> Payload {
        let bytes: Bytes = (0..length).map(|i| (i ^ (i >> 8) ^ (i >> 16)) as u8).collect();
        let mut chunks = Vec::new();
        let mut at = 0;
        for piece in [0, 61, 100_001, 4096, 7_000_003].into_iter().cycle() {
            let to = length.min(at + piece);
            chunks.push(bytes.slice(at..to));
            at = to;
            if at == length {
                return Payload::checksummed(chunks);
            }
        }
        unreachable!("the pieces repeat")
    }

    #[test]
    fn files_of_lengths_around_every_boundary_are_complete() {
        let (folder, turns) = (tempfile::tempdir().unwrap(), DiskTurns::default());
        let small = DIRECT_BYTES_MIN as usize;
        let lengths = [
            0,
            1,
            4096,
            small - 1,
            small,
            small + 1,
            FILE_WRITE_BYTES,
            FILE_WRITE_BYTES + 4095,
            2 * FILE_WRITE_BYTES + 4096,
        ];
        for length in lengths {
            let payload = payload(length);
            let path = folder.path().join(format!("{length}"));
            assert_eq!(write(&path, &payload, &turns).unwrap(), length as u64);
            assert!(fs::read(&path).unwrap() == payload.chunks.concat(), "{length} bytes");
        }
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), lengths.len());
    }

    #[test]
    fn a_file_system_without_direct_writes_works() {
        // A file system in memory, where there is one; some of them refuse direct writes.
        let memory = Path::new("/dev/shm");
        let folder = match memory.is_dir() {
            true => tempfile::tempdir_in(memory),
            false => tempfile::tempdir(),
        };
        let (folder, turns) = (folder.unwrap(), DiskTurns::default());
        let payload = payload(DIRECT_BYTES_MIN as usize + 5000);
        let path = folder.path().join("new/folder/object");
        assert_eq!(write(&path, &payload, &turns).unwrap(), payload.length);
        assert!(fs::read(&path).unwrap() == payload.chunks.concat());
    }

    #[test]
    fn a_write_that_is_not_aligned_goes_through_the_page_cache() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("object");
        let file = File::create(&path).unwrap();
        let direct = set_direct(&file, true).is_ok();
        let mut buffer = AlignedBuffer::new(FILE_WRITE_BYTES);
        buffer.memory.push(0);
        buffer.start += 1;
        let mut writer = FileWriter { file: &file, position: 0, direct, buffer };
        let bytes: Vec<u8> = (0..20_000u32).map(|i| i as u8).collect();
        writer.push(&bytes).unwrap();
        writer.finish().unwrap();
        assert!(fs::read(&path).unwrap() == bytes);
    }

    #[test]
    fn existing_temporary_files_are_skipped() {
        let (folder, turns) = (tempfile::tempdir().unwrap(), DiskTurns::default());
        let path = folder.path().join("object");
        fs::write(folder.path().join("object#1"), b"left over").unwrap();
        write(&path, &payload(10), &turns).unwrap();
        assert_eq!(fs::read(&path).unwrap().len(), 10);
        for number in 1..=TEMPORARY_NAMES_MAX {
            fs::write(folder.path().join(format!("next#{number}")), b"left over").unwrap();
        }
        let error = write(&folder.path().join("next"), &payload(10), &turns).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AlreadyExists);
    }
}

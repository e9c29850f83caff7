//! Reads of a part of an object's file.
//!
//! Reads of large parts are direct: they bypass the page cache, as large writes do. The disk fills
//! memory that the broker's cache keeps without a copy. If the page cache has newer bytes (the end
//! of a file that was just written), the system writes them to the disk first.

use std::fs::File;
use std::io;
use std::ops::{Range, RangeInclusive};
use std::path::Path;

use bytes::Bytes;

use super::{SECTOR_BYTES, set_direct};
use crate::PooledBuffer;
use crate::limits::DIRECT_BYTES_MIN;

/// Reads the bytes of a range; fewer if the file is shorter.
pub(super) fn read(path: &Path, range: Range<u64>) -> io::Result<Bytes> {
    let length = range.end.saturating_sub(range.start);
    let file = File::open(path)?;
    if length >= DIRECT_BYTES_MIN
        && let Some(bytes) = read_direct(&file, &range)?
    {
        return Ok(bytes);
    }
    let length = to_usize(length)?;
    let mut buffer = PooledBuffer::new(length);
    fill(&file, &mut buffer, length..=length, range.start)?;
    Ok(buffer.freeze())
}

/// Reads whole sectors into aligned memory, and returns the range in it. `None` if the file system
/// does not allow it.
fn read_direct(file: &File, range: &Range<u64>) -> io::Result<Option<Bytes>> {
    let sector = SECTOR_BYTES as u64;
    let from = range.start - range.start % sector;
    let span = to_usize(range.end.next_multiple_of(sector) - from)?;
    if set_direct(file, true).is_err() {
        return Ok(None);
    }
    let mut buffer = PooledBuffer::new(span + SECTOR_BYTES);
    let start = buffer.unfilled().as_ptr().addr().wrapping_neg() % SECTOR_BYTES;
    buffer.advance(start);
    let needed = to_usize(range.end - from)?;
    match fill(file, &mut buffer, needed..=span, from) {
        Ok(()) => {}
        // This also happens when the file ends within a sector of the range.
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
            set_direct(file, false)?;
            return Ok(None);
        }
        Err(error) => return Err(error),
    }
    let first = start + to_usize(range.start - from)?;
    let bytes = buffer.freeze();
    Ok(Some(bytes.slice(first.min(bytes.len())..(start + needed).min(bytes.len()))))
}

/// Appends a number of bytes within `lengths` from a position of the file; fewer if the file ends.
fn fill(
    file: &File,
    buffer: &mut PooledBuffer,
    lengths: RangeInclusive<usize>,
    from: u64,
) -> io::Result<()> {
    let mut done = 0;
    while done < *lengths.start() {
        let room = &mut buffer.unfilled()[..lengths.end() - done];
        match rustix::io::pread(file, room, from + done as u64) {
            Ok(0) => break,
            Ok(bytes) => {
                buffer.advance(bytes);
                done += bytes;
            }
            Err(rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

fn to_usize(length: u64) -> io::Result<usize> {
    usize::try_from(length).map_err(|_| io::ErrorKind::OutOfMemory.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_at_every_distance_from_sectors_and_the_end_are_exact() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("object");
        let large = DIRECT_BYTES_MIN;
        let size = 3 * large + 1234;
        let whole: Vec<u8> = (0..size).map(|i| (i ^ (i >> 8) ^ (i >> 16)) as u8).collect();
        std::fs::write(&path, &whole).unwrap();
        for start in [0, 1, 4095, 4096, large, large + 77] {
            for end in
                [start + 1, start + large - 1, start + large, start + large + 1, size - 1, size]
            {
                let read = read(&path, start..end).unwrap();
                assert!(read == whole[start as usize..end as usize], "{start}..{end}");
            }
        }
    }

    #[test]
    fn a_range_beyond_the_end_is_short() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("object");
        for size in [0, 10, 4096, DIRECT_BYTES_MIN, DIRECT_BYTES_MIN + 1] {
            let whole = vec![7; size as usize];
            std::fs::write(&path, &whole).unwrap();
            for end in [size + 1, size + 5000, size + 2 * DIRECT_BYTES_MIN] {
                assert!(read(&path, 0..end).unwrap() == whole[..], "{size}: 0..{end}");
                assert!(read(&path, size..end).unwrap().is_empty());
            }
        }
    }
}

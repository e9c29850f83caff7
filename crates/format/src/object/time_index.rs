//! The time index of a merged object: the largest timestamp in each of its parts.
//!
//! ```text
//!  0   4     magic "OTTI"
//!  4  u16    version: 1, or 2 in an object that may have long extents
//!  6         entries, to the end of the run, in order of their positions:
//!              position       u64  first byte of a batch in the object
//!              max timestamp  i64  the largest one of the records from there to the next entry
//!              base offset    i64  only in version 2: the first offset of the part, a gap included
//! ```
//!
//! **A run without records.** The index is the last run of its object. The partition of that run
//! belongs to no topic. Versions of Ottla that do not know the index see one more run with a right
//! checksum, to which no extent refers. Therefore the object's version stays, and no feature level
//! is needed. Version 2 needs level 13.

use std::ops::Range;

use bytes::Bytes;
use ottla_model::{BytePosition, Offset, PartitionId, PartitionIndex, TimestampMs};

use super::{BATCH_CRC_FROM, BatchSummary, NO_TOPIC, ObjectEncoder, Run, bad_magic, invalid};
use crate::codec::{ByteReader, DecodeError, Result, check_crc};

/// The partition of the run that is the index.
const PARTITION: PartitionId = PartitionId { topic: NO_TOPIC, index: PartitionIndex(0) };

const MAGIC: [u8; 4] = *b"OTTI";
const VERSION: u16 = 2;
const HEAD_BYTES: usize = 6;
const ENTRY_BYTES: usize = 16;

const _: () = assert!(HEAD_BYTES + ENTRY_BYTES >= BATCH_CRC_FROM, "as long as a run must be");

/// A part of an object: from a batch up to the next entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeIndexEntry {
    /// First byte of its first batch in the object.
    pub position: BytePosition,
    /// The largest timestamp of its records.
    pub max_timestamp: TimestampMs,
}

/// The parts of an object, in order of their positions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimeIndex {
    entries: Vec<TimeIndexEntry>,
    /// The base offset of each entry; none in version 1.
    offsets: Vec<Offset>,
}

impl TimeIndex {
    /// An index with these entries, which are in order.
    pub fn new(entries: Vec<TimeIndexEntry>) -> Self {
        Self { entries, offsets: Vec::new() }
    }

    /// An index that also has the base offset of each entry.
    pub fn with_offsets(parts: Vec<(TimeIndexEntry, Offset)>) -> Self {
        let (entries, offsets) = parts.into_iter().unzip();
        Self { entries, offsets }
    }

    /// The entries in a range of the object with their base offsets; none in version 1.
    pub fn parts(&self, range: Range<u64>) -> impl Iterator<Item = (TimeIndexEntry, Offset)> {
        let all = self.entries.iter().copied().zip(self.offsets.iter().copied());
        all.filter(move |(entry, _)| range.contains(&entry.position.0))
    }

    /// The bytes of the index.
    fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(HEAD_BYTES + self.entries.len() * ENTRY_BYTES);
        out.extend_from_slice(&MAGIC);
        let version: u16 = if self.offsets.is_empty() { 1 } else { 2 };
        out.extend_from_slice(&version.to_le_bytes());
        for (at, TimeIndexEntry { position, max_timestamp }) in self.entries.iter().enumerate() {
            out.extend_from_slice(&position.0.to_le_bytes());
            out.extend_from_slice(&max_timestamp.0.to_le_bytes());
            if let Some(offset) = self.offsets.get(at) {
                out.extend_from_slice(&offset.0.to_le_bytes());
            }
        }
        out.into()
    }

    /// Decodes the bytes of a run that is an index.
    pub fn decode(bytes: &[u8], run: &Run) -> Result<Self> {
        check_crc("time index", bytes, run.checksum)?;
        let mut reader = ByteReader::new(bytes);
        let magic = reader.take(MAGIC.len(), "time index magic")?;
        if magic != MAGIC {
            return Err(bad_magic("a time index", magic));
        }
        let version = reader.u16("time index version")?;
        if !(1..=VERSION).contains(&version) {
            let (what, found, supported) = ("time index", version, VERSION);
            return Err(DecodeError::UnsupportedVersion { what, found, supported });
        }
        let count = reader.remaining() / ENTRY_BYTES;
        let mut entries: Vec<TimeIndexEntry> = Vec::with_capacity(count);
        let mut offsets = Vec::new();
        while reader.remaining() > 0 {
            let position = BytePosition(reader.u64("time index position")?);
            let max_timestamp = TimestampMs(reader.i64("time index timestamp")?);
            if entries.last().is_some_and(|last| last.position >= position) {
                return Err(invalid("time index position", position.0));
            }
            entries.push(TimeIndexEntry { position, max_timestamp });
            if version >= 2 {
                offsets.push(Offset(reader.i64("time index offset")?));
            }
        }
        Ok(Self { entries, offsets })
    }

    /// The entry whose part has a position; `None` before the first one.
    pub fn covering(&self, position: BytePosition) -> Option<TimeIndexEntry> {
        self.entries.get(self.index_of(position)?).copied()
    }

    /// The part with the first record at or after `time` in a range of the object, which begins and
    /// ends with a batch. `None` when the range has no such record.
    pub fn find(&self, range: &Range<u64>, time: TimestampMs) -> Option<Range<u64>> {
        let first = self.index_of(BytePosition(range.start))?;
        let entries = self.entries.get(first..)?;
        let found = entries.iter().position(|entry| entry.max_timestamp >= time)?;
        let start = entries.get(found)?.position.0.max(range.start);
        let next = entries.get(found + 1).map_or(range.end, |next| next.position.0);
        let end = next.min(range.end);
        (start < end).then_some(start..end)
    }

    fn index_of(&self, position: BytePosition) -> Option<usize> {
        self.entries.partition_point(|entry| entry.position <= position).checked_sub(1)
    }
}

impl Run {
    /// Whether the run is the object's time index, and has no records.
    pub fn is_time_index(&self) -> bool {
        self.partition == PARTITION
    }
}

impl ObjectEncoder {
    /// Adds the time index and returns its bytes, which follow those of the last batch.
    ///
    /// # Panics
    /// When the index is empty. An object without batches has none.
    pub fn push_time_index(&mut self, index: &TimeIndex) -> Bytes {
        assert!(!index.entries.is_empty(), "a time index has an entry for the first batch");
        let bytes = index.encode();
        let crc = crc32c::crc32c(bytes.get(BATCH_CRC_FROM..).unwrap_or_default());
        // A run has a record at least.
        self.push(PARTITION, &bytes, BatchSummary { records: 1, crc, producer: None });
        bytes
    }
}

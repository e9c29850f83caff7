//! A piece of the archived Raft log: consecutive applied entries in one object of the bucket.
//!
//! ```text
//!   0   4  magic "OTAL"
//!   4   2  version = 1
//!   6   2  zero
//!   8  24  version of Ottla that wrote it (see software_version)
//!  32  16  cluster id
//!  48   4  archive line
//!  52   8  index of the first entry
//!  60   8  index of the last entry plus one
//!  68   4  length of the body
//!  72   4  CRC-32C of the body
//!  76   4  CRC-32C of bytes 0..76
//!  80      body: per entry its length as a varint, then the entry (see raft_entry)
//! ```
//!
//! The next piece of a line begins where this one ends. A piece without entries ends the line: a
//! restore has continued the cluster from here, in another line.

use ottla_model::{ArchiveLine, ClusterId};

use crate::checksum::crc32c_of;
use crate::codec::{ByteReader, DecodeError, Result, check_crc, check_version, put_bytes};
use crate::raft_entry::Entry;
use crate::software_version::SoftwareVersion;

/// The first bytes of a piece.
pub const ARCHIVE_MAGIC: [u8; 4] = *b"OTAL";
/// The only version that is written and read.
pub const ARCHIVE_VERSION: u16 = 1;
/// Length of a piece without its body.
pub const ARCHIVE_HEADER_BYTES: usize = 80;

/// A piece of an archived log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchivePiece {
    /// The version of Ottla that wrote it.
    pub software: SoftwareVersion,
    /// The cluster of the log.
    pub cluster: ClusterId,
    /// The line that it belongs to.
    pub line: ArchiveLine,
    /// The index of its first entry.
    pub first: u64,
    /// Its entries, without a gap. None: the line ends here.
    pub entries: Vec<Entry>,
}

impl ArchivePiece {
    /// The index behind its last entry, with which the next piece begins.
    pub fn end(&self) -> u64 {
        self.first.saturating_add(self.entries.len() as u64)
    }

    /// The encoding. The body must be shorter than 4 GiB.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![0; ARCHIVE_HEADER_BYTES];
        out.reserve(self.entries.iter().map(Entry::usual_length).sum());
        let mut encoded = Vec::new();
        for entry in &self.entries {
            encoded.clear();
            entry.encode(&mut encoded);
            put_bytes(&mut out, &encoded);
        }
        let (head, body) = out.split_at_mut(ARCHIVE_HEADER_BYTES);
        head[0..4].copy_from_slice(&ARCHIVE_MAGIC);
        head[4..6].copy_from_slice(&ARCHIVE_VERSION.to_le_bytes());
        head[8..32].copy_from_slice(&self.software.to_bytes());
        head[32..48].copy_from_slice(&self.cluster.0.to_le_bytes());
        head[48..52].copy_from_slice(&self.line.0.to_le_bytes());
        head[52..60].copy_from_slice(&self.first.to_le_bytes());
        head[60..68].copy_from_slice(&self.end().to_le_bytes());
        head[68..72].copy_from_slice(&(body.len() as u32).to_le_bytes());
        head[72..76].copy_from_slice(&crc32c_of(body).to_le_bytes());
        let crc = crc32c::crc32c(&head[..76]);
        head[76..80].copy_from_slice(&crc.to_le_bytes());
        out
    }

    /// Decodes a piece that fills `bytes` exactly.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        const WHAT: &str = "archived log";
        let mut reader = ByteReader::new(bytes);
        let covered = reader.take(ARCHIVE_HEADER_BYTES - 4, WHAT)?;
        let stored = reader.u32(WHAT)?;
        let body = reader.take(reader.remaining(), WHAT)?;
        let mut head = ByteReader::new(covered);
        let magic = head.take(4, WHAT)?;
        if magic != ARCHIVE_MAGIC {
            let mut found = [0; 4];
            found.copy_from_slice(magic);
            return Err(DecodeError::BadMagic { what: "a piece of an archived log", found });
        }
        check_crc("archived log header", covered, stored)?;
        let version = head.u16(WHAT)?;
        let reserved = head.u16(WHAT)?;
        let software = head.software_version();
        if let Err(error) = check_version("the archived log", version, ARCHIVE_VERSION) {
            return Err(software.map_or(error.clone(), |software| error.written_by(software)));
        }
        if reserved != 0 {
            return Err(DecodeError::Invalid { what: "reserved", value: i128::from(reserved) });
        }
        let software = software?;
        let cluster = ClusterId(head.u128(WHAT)?);
        let line = ArchiveLine(head.u32(WHAT)?);
        let (first, end) = (head.u64(WHAT)?, head.u64(WHAT)?);
        let (length, body_crc) = (head.u32(WHAT)?, head.u32(WHAT)?);
        if length as usize != body.len() {
            let (needed, remaining) = (length as usize, body.len());
            return Err(DecodeError::Truncated { what: WHAT, needed, remaining });
        }
        check_crc("archived log", body, body_crc)?;
        let entries = decode_entries(body, first).map_err(|error| error.written_by(software))?;
        let piece = Self { software, cluster, line, first, entries };
        if piece.end() != end {
            return Err(DecodeError::Invalid { what: "end of a piece", value: i128::from(end) });
        }
        Ok(piece)
    }
}

/// Decodes entries that follow each other from `first` on.
fn decode_entries(body: &[u8], first: u64) -> Result<Vec<Entry>> {
    let mut reader = ByteReader::new(body);
    let mut entries: Vec<Entry> = Vec::new();
    while reader.remaining() > 0 {
        let entry = Entry::decode(reader.bytes("archived entry")?)?;
        entry.check_known()?;
        if first.checked_add(entries.len() as u64) != Some(entry.id.index) {
            let value = i128::from(entry.id.index);
            return Err(DecodeError::Invalid { what: "index of an archived entry", value });
        }
        entries.push(entry);
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use ottla_model::TimestampMs;

    use super::*;
    use crate::command::{Command, CommandBody};
    use crate::raft_entry::EntryContent;
    use crate::raft_entry::tests::{id, membership};

    fn piece() -> ArchivePiece {
        let mut command = Vec::new();
        Command { time: TimestampMs(1_700_000_000_000), body: CommandBody::Tick }
            .encode(&mut command);
        let contents = [
            EntryContent::Blank,
            EntryContent::Membership(membership()),
            EntryContent::Command(command.into()),
        ];
        let entries = (41..).zip(contents);
        ArchivePiece {
            software: SoftwareVersion::new("1.2.3"),
            cluster: ClusterId(0x0123_4567_89ab_cdef << 64 | 5),
            line: ArchiveLine(2),
            first: 41,
            entries: entries.map(|(at, payload)| Entry { id: id(3, at), payload }).collect(),
        }
    }

    #[test]
    fn the_golden_piece_is_read_and_written_byte_for_byte() {
        crate::golden::check("archive_v1.bin", &piece().encode());
        assert_eq!(ArchivePiece::decode(&piece().encode()).unwrap(), piece());
        assert_eq!(piece().end(), 44);
    }

    #[test]
    fn a_piece_without_entries_is_the_end_of_a_line() {
        let end = ArchivePiece { entries: Vec::new(), ..piece() };
        assert_eq!(ArchivePiece::decode(&end.encode()).unwrap(), end);
        assert_eq!(end.end(), end.first);
    }

    #[test]
    fn every_cut_and_every_flipped_bit_is_an_error() {
        let bytes = piece().encode();
        for cut in 0..bytes.len() {
            assert!(ArchivePiece::decode(&bytes[..cut]).is_err(), "cut {cut}");
        }
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(ArchivePiece::decode(&flipped).is_err(), "bit {bit}");
        }
        assert!(ArchivePiece::decode(&[&bytes[..], &[0]].concat()).is_err());
    }

    #[test]
    fn a_piece_with_a_missing_entry_is_refused() {
        let mut gap = piece();
        gap.entries.remove(1);
        let error = ArchivePiece::decode(&gap.encode()).unwrap_err();
        let what = "index of an archived entry";
        assert_eq!(error, DecodeError::Invalid { what, value: 43 });
    }

    #[test]
    fn a_newer_version_is_named_with_the_ottla_that_wrote_it() {
        let mut bytes = piece().encode();
        bytes[4] = 2;
        let crc = crc32c::crc32c(&bytes[..76]);
        bytes[76..80].copy_from_slice(&crc.to_le_bytes());
        let error = ArchivePiece::decode(&bytes).unwrap_err();
        assert!(error.is_of_another_version());
        assert!(error.to_string().contains("ottla 1.2.3"), "{error}");
    }
}

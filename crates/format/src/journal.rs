//! A file of a controller's journal: staged batches in the order of their arrival.
//!
//! ```text
//! file     header · frames · anything
//! header    0  magic "OTJF"
//!           4  version u16 = 1 · u16 = 0
//!           8  salt u64
//!          16  CRC-32C of bytes 0..16
//! frame    length of the list u32 · CRC-32C of the salt and the list u32 · list · the bytes of its batches
//! list     author · flush varint · list of (index varint · length varint)
//! ```
//!
//! A file is overwritten from its beginning once its batches are not needed. The salt is random for each such use, so
//! nothing behind the last frame passes for a frame, not even the records of a client that knows this format. The bytes of a
//! batch have their checksum in its extent.

use ottla_model::{BrokerAuthor, ObjectSeq};

use crate::codec::{ByteReader, DecodeError, Result, check_crc};
use crate::wire_value::{WireValue, wire_struct};

/// Length of a file's header.
pub const JOURNAL_HEADER_BYTES: usize = 20;

/// Length of the part of a frame before its list.
pub const FRAME_START_BYTES: usize = 8;

/// The longest list. A flush has at most 25,000 batches, with six bytes each.
const LIST_BYTES_MAX: u32 = 1 << 20;

const MAGIC: [u8; 4] = *b"OTJF";
const VERSION: u16 = 1;

/// The header of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalHeader {
    /// Part of the checksum of each frame.
    pub salt: u64,
}

/// The batches of a frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FrameList {
    /// The writer of their flush.
    pub author: BrokerAuthor,
    /// The number of that flush.
    pub seq: ObjectSeq,
    /// The position of each in the flush, and its length.
    pub batches: Vec<(u32, u32)>,
}

wire_struct!(FrameList { author, seq, batches });

/// The part of a frame before its list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameStart {
    /// The length of the list.
    pub list_bytes: u32,
    checksum: u32,
}

impl JournalHeader {
    /// Appends its bytes.
    pub fn put(&self, out: &mut Vec<u8>) {
        let start = out.len();
        out.extend_from_slice(&MAGIC);
        out.extend_from_slice(&u32::from(VERSION).to_le_bytes());
        out.extend_from_slice(&self.salt.to_le_bytes());
        let checksum = crc32c::crc32c(&out[start..]);
        out.extend_from_slice(&checksum.to_le_bytes());
    }

    /// Decodes a header.
    pub fn decode(bytes: &[u8; JOURNAL_HEADER_BYTES]) -> Result<Self> {
        let mut reader = ByteReader::new(bytes);
        let covered = reader.take(JOURNAL_HEADER_BYTES - 4, "journal header")?;
        check_crc("journal header", covered, reader.u32("journal header checksum")?)?;
        let mut reader = ByteReader::new(covered);
        let found = reader.array("journal magic")?;
        if found != MAGIC {
            return Err(DecodeError::BadMagic { what: "a journal", found });
        }
        let found = reader.u16("journal version")?;
        if found != VERSION {
            return Err(DecodeError::UnsupportedVersion {
                what: "journal",
                found,
                supported: VERSION,
            });
        }
        reader.u16("journal header")?;
        Ok(Self { salt: reader.u64("journal salt")? })
    }

    /// Appends a frame up to the bytes of its batches.
    pub fn put_list(&self, out: &mut Vec<u8>, list: &FrameList) {
        let mut encoded = Vec::new();
        list.put(&mut encoded);
        out.extend_from_slice(&(encoded.len() as u32).to_le_bytes());
        out.extend_from_slice(&self.checksum_of(&encoded).to_le_bytes());
        out.extend_from_slice(&encoded);
    }

    /// Decodes the list behind the start of a frame; `None` behind the last frame.
    pub fn read_list(&self, start: FrameStart, bytes: &[u8]) -> Option<FrameList> {
        let is_intact = self.checksum_of(bytes) == start.checksum;
        is_intact.then(|| FrameList::read(&mut ByteReader::new(bytes), "frame").ok())?
    }

    fn checksum_of(&self, list: &[u8]) -> u32 {
        crc32c::crc32c_append(crc32c::crc32c(&self.salt.to_le_bytes()), list)
    }
}

impl FrameStart {
    /// `None`: no frame begins like this.
    pub fn decode(bytes: &[u8; FRAME_START_BYTES]) -> Option<Self> {
        let mut reader = ByteReader::new(bytes);
        let list_bytes = reader.u32("frame").ok().filter(|length| *length <= LIST_BYTES_MAX)?;
        Some(Self { list_bytes, checksum: reader.u32("frame").ok()? })
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::{BrokerEpoch, BrokerId};

    use super::*;

    const HEADER: JournalHeader = JournalHeader { salt: 7 };

    fn list() -> FrameList {
        let author = BrokerAuthor { broker: BrokerId(3), epoch: BrokerEpoch(4) };
        FrameList { author, seq: ObjectSeq(5), batches: vec![(0, 61), (2, 300)] }
    }

    fn read(file: &[u8]) -> Option<FrameList> {
        let (header, frame) = file.split_first_chunk()?;
        let (start, rest) = frame.split_first_chunk()?;
        let start = FrameStart::decode(start)?;
        JournalHeader::decode(header).ok()?.read_list(start, rest.get(..start.list_bytes as usize)?)
    }

    fn file(header: JournalHeader) -> Vec<u8> {
        let mut file = Vec::new();
        header.put(&mut file);
        HEADER.put_list(&mut file, &list());
        file
    }

    #[test]
    fn the_bytes_of_a_file_stay_the_same() {
        let file = file(HEADER);
        assert_eq!(file[..16], *b"OTJF\x01\0\0\0\x07\0\0\0\0\0\0\0");
        assert_eq!(file[20..24], [9, 0, 0, 0]);
        assert_eq!(file[28..], [6, 4, 5, 2, 0, 61, 2, 0xac, 2]);
        assert_eq!(read(&file), Some(list()));
    }

    #[test]
    fn a_frame_of_an_earlier_use_or_with_any_damage_is_none() {
        assert_eq!(read(&file(JournalHeader { salt: 8 })), None);
        for at in 0..file(HEADER).len() {
            let mut damaged = file(HEADER);
            damaged[at] ^= 1;
            assert_eq!(read(&damaged), None, "byte {at}");
        }
    }
}

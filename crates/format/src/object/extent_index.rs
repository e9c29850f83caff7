//! An index object: lists of extents in other objects. Each list belongs to one [indexed](ExtentFlags::INDEXED) extent.
//!
//! It has the header, the footer and the trailer of a merged object. Its data is one run, of no topic:
//!
//! ```text
//!  0   4     magic "OTXI"
//!  4  u16    version: 1
//!  6         object count varint
//!            object × count, ascending:  number varint · name · size varint
//!            lists, to the end of the run
//!
//! name       origin u8: 1 · job varint · nonce varint · output varint · attempt varint
//! list       base offset zigzag · extent count varint
//!            extent × count:
//!              last less base    varint  the extent begins where the one before ends
//!              max timestamp     zigzag  as the difference to the one before
//!              flags             u8
//!              object            zigzag  its number, as the difference to the one before
//!              position          varint
//!              length            varint
//! ```
//!
//! A list names no partition. Its indexed extent can therefore move to another topic, as any extent can.

use std::ops::Range;

use bytes::Bytes;
use ottla_model::{
    BytePosition, ExtentFlags, ObjectId, ObjectName, Offset, PartitionId, PartitionIndex,
    TimestampMs,
};

use super::{
    BATCH_CRC_FROM, BatchSummary, NO_TOPIC, OBJECT_HEADER_BYTES, ObjectEncoder, ObjectHeader,
    bad_magic, decode_all_runs, invalid,
};
use crate::codec::{ByteReader, DecodeError, Result, put_varint, put_zigzag};
use crate::state::{ExtentEntry, ExtentLocation};
use crate::wire_value::{WireValue, wire_struct};

/// The partition of the run.
const PARTITION: PartitionId = PartitionId { topic: NO_TOPIC, index: PartitionIndex(1) };

const MAGIC: [u8; 4] = *b"OTXI";
const VERSION: u16 = 1;

/// The fewest bytes of an extent in a list.
const EXTENT_BYTES_MIN: usize = 6;

/// An object that the lists of an index name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndexedObject {
    /// Its number in the state.
    pub id: ObjectId,
    /// Its name.
    pub name: ObjectName,
    /// Its length in bytes.
    pub size: u64,
}

wire_struct!(IndexedObject { id, name, size });

/// An extent in a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListedExtent {
    /// Offset of its first record.
    pub base_offset: Offset,
    /// Offset of its last record, less that of its first.
    pub last_offset_delta: u32,
    /// The largest timestamp of its records.
    pub max_timestamp: TimestampMs,
    /// Properties of all its batches. It is not indexed itself.
    pub flags: ExtentFlags,
    /// Its object.
    pub object: ObjectId,
    /// First byte in the object.
    pub position: BytePosition,
    /// Length in bytes; not 0.
    pub length: u32,
}

impl ListedExtent {
    /// Offset of its last record.
    pub fn last_offset(&self) -> Offset {
        self.base_offset.plus(i64::from(self.last_offset_delta))
    }

    /// The same extent in the state.
    pub fn entry(&self) -> ExtentEntry {
        let Self { base_offset, last_offset_delta, max_timestamp, flags, object, position, length } =
            *self;
        let location = ExtentLocation::Object { object, position, length };
        ExtentEntry { base_offset, last_offset_delta, max_timestamp, flags, location }
    }
}

/// Appends a list of extents, which follow each other without a gap.
///
/// # Panics
/// When the list is empty.
pub(crate) fn put_list(out: &mut Vec<u8>, extents: &[ListedExtent]) {
    put_zigzag(out, extents.first().expect("a list has an extent").base_offset.0);
    put_varint(out, extents.len() as u64);
    let mut time: i64 = 0;
    let mut object: u64 = 0;
    for extent in extents {
        put_varint(out, u64::from(extent.last_offset_delta));
        put_zigzag(out, extent.max_timestamp.0.wrapping_sub(time));
        out.push(extent.flags.bits());
        put_zigzag(out, extent.object.0.wrapping_sub(object).cast_signed());
        put_varint(out, extent.position.0);
        put_varint(out, u64::from(extent.length));
        time = extent.max_timestamp.0;
        object = extent.object.0;
    }
}

/// Reads a list. It has at least one extent.
pub(crate) fn read_list(r: &mut ByteReader<'_>) -> Result<Vec<ListedExtent>> {
    let mut next = r.zigzag("listed base offset")?;
    let count = r.count(EXTENT_BYTES_MIN, "listed extent count")?;
    if count == 0 {
        return Err(invalid("listed extent count", 0));
    }
    let mut extents = Vec::with_capacity(count);
    let mut time: i64 = 0;
    let mut object: u64 = 0;
    for _ in 0..count {
        let base_offset = Offset(next);
        let last_offset_delta: u32 = r.narrow("listed last offset")?;
        let end = next.checked_add(i64::from(last_offset_delta) + 1);
        next = end.ok_or_else(|| invalid("listed last offset", last_offset_delta))?;
        time = time.wrapping_add(r.zigzag("listed max timestamp")?);
        let flags = ExtentFlags::read(r, "listed flags")?;
        object = object.wrapping_add_signed(r.zigzag("listed object")?);
        let position = BytePosition(r.varint("listed position")?);
        let length: u32 = r.narrow("listed length")?;
        if flags.contains(ExtentFlags::INDEXED) {
            return Err(invalid("listed flags", flags.bits()));
        } else if length == 0 || position.0.checked_add(length.into()).is_none() {
            return Err(invalid("listed length", length));
        }
        extents.push(ListedExtent {
            base_offset,
            last_offset_delta,
            max_timestamp: TimestampMs(time),
            flags,
            object: ObjectId(object),
            position,
            length,
        });
    }
    Ok(extents)
}

/// Builds an index object.
#[derive(Debug)]
pub struct ExtentIndexEncoder {
    run: Vec<u8>,
}

impl ExtentIndexEncoder {
    /// An index of extents in these objects, which are ascending.
    pub fn new(objects: &[IndexedObject]) -> Self {
        let mut run = MAGIC.to_vec();
        run.extend_from_slice(&VERSION.to_le_bytes());
        objects.to_vec().put(&mut run);
        Self { run }
    }

    /// Adds a list, and returns its position in the object.
    ///
    /// # Panics
    /// When the list is empty, or has a gap.
    pub fn push(&mut self, extents: &[ListedExtent]) -> BytePosition {
        let is_dense = extents.is_sorted_by(|a, b| a.last_offset().plus(1) == b.base_offset);
        assert!(is_dense, "I-DENSE: listed extents follow each other");
        let position = BytePosition((OBJECT_HEADER_BYTES + self.run.len()) as u64);
        put_list(&mut self.run, extents);
        position
    }

    /// The bytes of the object.
    ///
    /// # Panics
    /// When it has no list.
    pub fn finish(self, header: &ObjectHeader) -> Bytes {
        let mut encoder = ObjectEncoder::new(header);
        let crc = crc32c::crc32c(&self.run[BATCH_CRC_FROM..]);
        encoder.push(PARTITION, &self.run, BatchSummary { records: 1, crc, producer: None });
        let encoded = encoder.finish();
        [&encoded.header[..], &self.run, &encoded.tail].concat().into()
    }
}

/// An index object whose checksums are verified.
#[derive(Clone, Debug)]
pub struct ExtentIndex {
    /// Its header.
    pub header: ObjectHeader,
    /// The objects that its lists name, ascending.
    pub objects: Vec<IndexedObject>,
    bytes: Bytes,
    lists: Range<usize>,
}

impl ExtentIndex {
    /// Decodes a whole object.
    pub fn decode(bytes: Bytes) -> Result<Self> {
        let (header, runs) = decode_all_runs(&bytes)?;
        let Some(run) = runs.first().filter(|run| run.partition == PARTITION) else {
            return Err(invalid("number of an index object's runs", runs.len() as u64));
        };
        let end = OBJECT_HEADER_BYTES + run.length as usize;
        let mut r = ByteReader::new(bytes.get(OBJECT_HEADER_BYTES..end).unwrap_or_default());
        let magic = r.take(MAGIC.len(), "index object magic")?;
        if magic != MAGIC {
            return Err(bad_magic("an index object", magic));
        }
        let found = r.u16("index object version")?;
        if found != VERSION {
            let what = "index object";
            return Err(DecodeError::UnsupportedVersion { what, found, supported: VERSION });
        }
        let objects: Vec<IndexedObject> = WireValue::read(&mut r, "indexed objects")?;
        if !objects.is_sorted_by(|a, b| a.id < b.id) {
            return Err(invalid("order of the indexed objects", objects.len() as u64));
        }
        let lists = end - r.remaining()..end;
        Ok(Self { header, objects, bytes, lists })
    }

    /// The list at a position of the object.
    pub fn list(&self, position: BytePosition) -> Result<Vec<ListedExtent>> {
        let start = usize::try_from(position.0).ok().filter(|start| self.lists.contains(start));
        let start = start.ok_or_else(|| invalid("position of a list", position.0))?;
        read_list(&mut ByteReader::new(&self.bytes[start..self.lists.end]))
    }

    /// All lists, in their order.
    pub fn lists(&self) -> Result<Vec<Vec<ListedExtent>>> {
        let mut r = ByteReader::new(&self.bytes[self.lists.clone()]);
        let mut lists = Vec::new();
        while r.remaining() > 0 {
            lists.push(read_list(&mut r)?);
        }
        Ok(lists)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use ottla_model::{Attempt, ClusterId, JobId, JobOutput, LeaseNonce};

    use super::*;
    use crate::object::decode_object;

    fn name(output: u32) -> ObjectName {
        ObjectName::merged(JobId::MERGE, LeaseNonce(0xfeed_face), JobOutput(output), Attempt(0))
    }

    /// Extents in the objects 900 and 7, of which the second is long and older.
    pub(crate) fn list(base_offset: i64) -> Vec<ListedExtent> {
        let first = ListedExtent {
            base_offset: Offset(base_offset),
            last_offset_delta: 99,
            max_timestamp: TimestampMs(1_700_000_000_000),
            flags: ExtentFlags::FINAL_HEADERS,
            object: ObjectId(900),
            position: BytePosition(60),
            length: 2_000_000,
        };
        let second = ListedExtent {
            base_offset: Offset(base_offset + 100),
            max_timestamp: TimestampMs::NONE,
            flags: first.flags.with(ExtentFlags::LONG),
            object: ObjectId(7),
            ..first
        };
        vec![first, second]
    }

    fn sample() -> (Bytes, [BytePosition; 2]) {
        let object =
            |id: u32| IndexedObject { id: ObjectId(id.into()), name: name(id), size: 1 << 28 };
        let mut encoder = ExtentIndexEncoder::new(&[object(7), object(900)]);
        let positions = [0, 5_000].map(|offset| encoder.push(&list(offset)));
        (encoder.finish(&ObjectHeader { cluster: ClusterId(1), origin: name(1).origin }), positions)
    }

    #[test]
    fn the_golden_index_object_has_its_lists_and_no_records() {
        let (bytes, positions) = sample();
        crate::golden::check("object_v1_index.bin", &bytes);
        assert_eq!(decode_object(&bytes).unwrap().1, []);
        let index = ExtentIndex::decode(bytes).unwrap();
        assert_eq!(positions.map(|at| index.list(at).unwrap()), [list(0), list(5_000)]);
        assert_eq!(index.lists().unwrap(), [list(0), list(5_000)]);
        assert_eq!(index.objects[1].name, name(900));
    }

    #[test]
    fn damage_and_wrong_positions_are_errors() {
        let (bytes, _) = sample();
        for at in 0..bytes.len() {
            let mut flipped = bytes.to_vec();
            flipped[at] ^= 1;
            assert!(ExtentIndex::decode(flipped.into()).is_err(), "byte {at}");
            assert!(ExtentIndex::decode(bytes.slice(..at)).is_err(), "cut to {at} bytes");
        }
        let index = ExtentIndex::decode(bytes.clone()).unwrap();
        for at in [0, 60, bytes.len() as u64, u64::MAX] {
            assert!(index.list(BytePosition(at)).is_err(), "position {at}");
        }
        let with_records = include_bytes!("../../golden/object_v1_merged_times.bin");
        assert!(ExtentIndex::decode(Bytes::from_static(with_records)).is_err());
    }
}

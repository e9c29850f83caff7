//! An index object: lists of extents in other objects. Each list belongs to one [indexed](ottla_model::ExtentFlags::INDEXED) extent.
//!
//! It has the header, the footer and the trailer of a merged object. Its data is one run, of no topic:
//!
//! ```text
//!  0   4     magic "OTXI"
//!  4  u16    version: 1
//!  6         object count varint
//!            object × count, ascending:  number varint · name · size varint
//!            lists of [`ListedExtent`], to the end of the run
//!
//! name       origin u8: 1 · job varint · nonce varint · output varint · attempt varint
//! ```
//!
//! A list names no partition. Its indexed extent can therefore move to another topic, as any extent can.

use std::ops::Range;

use bytes::Bytes;
use ottla_model::{BytePosition, ObjectId, ObjectName, PartitionId, PartitionIndex};

use super::{
    BATCH_CRC_FROM, BatchSummary, NO_TOPIC, OBJECT_HEADER_BYTES, ObjectEncoder, ObjectHeader,
    bad_magic, decode_all_runs, invalid,
};
use crate::codec::{ByteReader, DecodeError, Result};
use crate::command::{ListedExtent, put_list, read_list};
use crate::wire_value::{WireValue, wire_struct};

/// The partition of the run.
const PARTITION: PartitionId = PartitionId { topic: NO_TOPIC, index: PartitionIndex(1) };

const MAGIC: [u8; 4] = *b"OTXI";
const VERSION: u16 = 1;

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
mod tests {
    use ottla_model::{Attempt, ClusterId, JobId, JobOutput, LeaseNonce};

    use super::*;
    use crate::command::sample_list as list;
    use crate::object::decode_object;

    fn name(output: u32) -> ObjectName {
        ObjectName::merged(JobId::MERGE, LeaseNonce(0xfeed_face), JobOutput(output), Attempt(0))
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

//! Chunks: the values with up to 256 extents or objects.

use super::extent::EXTENT_BYTES_MIN;
use super::object::OBJECT_BYTES_MIN;
use super::{ExtentEntry, ObjectEntry};
use crate::codec::{ByteReader, DecodeError, Result, put_varint};
use crate::stored_value::{StoredValue, chunk_version};

/// The most extents or object slots of one chunk, in memory and in a record.
pub const CHUNK_LENGTH: usize = 256;

/// `list of extent`
impl StoredValue for Vec<ExtentEntry> {
    fn version(&self) -> u8 {
        chunk_version(self.iter())
    }

    fn put_body(&self, version: u8, out: &mut Vec<u8>) {
        put_varint(out, self.len() as u64);
        self.iter().for_each(|extent| extent.put_body(version, out));
    }

    fn read_body(version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        let count = chunk_count(r, EXTENT_BYTES_MIN, "extent chunk length")?;
        (0..count).map(|_| ExtentEntry::read_body(version, r)).collect()
    }
}

/// `list of (slot u8 · object), ascending by slot`
impl StoredValue for Vec<(u8, ObjectEntry)> {
    fn version(&self) -> u8 {
        chunk_version(self.iter().map(|(_, object)| object))
    }

    fn put_body(&self, version: u8, out: &mut Vec<u8>) {
        put_varint(out, self.len() as u64);
        for (slot, object) in self {
            out.push(*slot);
            object.put_body(version, out);
        }
    }

    fn read_body(version: u8, r: &mut ByteReader<'_>) -> Result<Self> {
        let count = chunk_count(r, OBJECT_BYTES_MIN, "object chunk length")?;
        let mut objects: Vec<(u8, ObjectEntry)> = Vec::with_capacity(count);
        for _ in 0..count {
            let slot = r.u8("object slot")?;
            if objects.last().is_some_and(|(last, _)| *last >= slot) {
                return Err(DecodeError::Invalid { what: "object slot", value: i128::from(slot) });
            }
            objects.push((slot, ObjectEntry::read_body(version, r)?));
        }
        Ok(objects)
    }
}

fn chunk_count(r: &mut ByteReader<'_>, item_bytes_min: usize, what: &'static str) -> Result<usize> {
    let count = r.count(item_bytes_min, what)?;
    if count == 0 || count > CHUNK_LENGTH {
        return Err(DecodeError::Invalid { what, value: count as i128 });
    }
    Ok(count)
}

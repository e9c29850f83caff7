//! Lists of extents, as index objects and the command that opens them have them.
//!
//! ```text
//! list       base offset zigzag · extent count varint
//!            extent × count:
//!              last less base    varint  the extent begins where the one before ends
//!              max timestamp     zigzag  as the difference to the one before
//!              flags             u8
//!              object            zigzag  its number, as the difference to the one before
//!              position          varint
//!              length            varint
//! ```

use ottla_model::{BytePosition, ExtentFlags, ObjectId, Offset, TimestampMs};

use crate::codec::{ByteReader, DecodeError, Result, put_varint, put_zigzag};
use crate::wire_value::WireValue;

/// The fewest bytes of an extent in a list.
const EXTENT_BYTES_MIN: usize = 6;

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

fn invalid(what: &'static str, value: impl Into<i128>) -> DecodeError {
    DecodeError::Invalid { what, value: value.into() }
}

/// Extents in the objects 900 and 7, of which the second is long and older.
#[cfg(test)]
pub(crate) fn sample_list(base_offset: i64) -> Vec<ListedExtent> {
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

//! The request for blocks of an object.
//!
//! ```text
//! text    name of the object, as its key shows it
//! varint  number of the object
//! varint  length of the object in bytes
//! varint  first block
//! varint  number of blocks
//! flag    read class: 1 for catch-up
//! parts   until the end, if only these are wanted:
//!   varint  distance from the end of the part before, or from the start of the first block
//!   varint  length
//! ```
//!
//! The reply has the bytes of the blocks or parts in pieces of any length, and then their CRC-32C as a piece of four bytes. Both
//! outlive no process. A version of Ottla that does not know a request refuses it, and the store is read instead.

use std::ops::Range;

use bytes::Bytes;
use ottla_control_api::view::ObjectRef;
use ottla_format::codec::{self, ByteReader, DecodeError};
use ottla_model::{ObjectId, ObjectName};

use crate::cache::ReadClass;
use crate::limits::{BLOCK_BYTES, BLOCKS_PER_READ_MAX, REQUEST_PARTS_MAX};

/// Blocks that one broker reads from another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BlocksRequest {
    pub object: ObjectRef,
    /// At least one, at most [`BLOCKS_PER_READ_MAX`], all within the object.
    pub blocks: Range<u64>,
    pub class: ReadClass,
    /// The wanted positions within the blocks: ascending, disjoint and not empty. Without any, the whole blocks are wanted.
    pub parts: Vec<Range<u64>>,
}

impl BlocksRequest {
    /// The positions of the blocks' bytes in the object.
    pub fn bytes(&self) -> Range<u64> {
        let end = self.blocks.end.saturating_mul(BLOCK_BYTES).min(self.object.size);
        self.blocks.start.saturating_mul(BLOCK_BYTES).min(end)..end
    }

    /// The length of the blocks in bytes.
    pub fn length(&self) -> usize {
        let Range { start, end } = self.bytes();
        (end - start) as usize
    }

    /// The positions of the reply's bytes in the object.
    pub fn wanted(&self) -> Vec<Range<u64>> {
        if self.parts.is_empty() { Vec::from([self.bytes()]) } else { self.parts.clone() }
    }

    pub fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        codec::put_text(&mut out, &self.object.name.to_string());
        codec::put_varint(&mut out, self.object.id.0);
        codec::put_varint(&mut out, self.object.size);
        codec::put_varint(&mut out, self.blocks.start);
        codec::put_varint(&mut out, self.blocks.end - self.blocks.start);
        codec::put_flag(&mut out, self.class == ReadClass::CatchUp);
        let mut end = self.bytes().start;
        for part in &self.parts {
            codec::put_varint(&mut out, part.start - end);
            codec::put_varint(&mut out, part.end - part.start);
            end = part.end;
        }
        out.into()
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = ByteReader::new(bytes);
        let invalid = |what, value: u64| DecodeError::Invalid { what, value: value.into() };
        let name = ObjectName::parse(reader.text("object name")?);
        let name = name.ok_or_else(|| invalid("object name", 0))?;
        let id = ObjectId(reader.varint("object")?);
        let size = reader.varint("object size")?;
        let first = reader.varint("first block")?;
        let count = reader.varint("blocks")?;
        let is_catch_up = reader.flag("read class")?;
        if first >= size.div_ceil(BLOCK_BYTES) {
            return Err(invalid("first block", first));
        }
        if count == 0 || count > BLOCKS_PER_READ_MAX.min(size.div_ceil(BLOCK_BYTES) - first) {
            return Err(invalid("blocks", count));
        }
        let class = if is_catch_up { ReadClass::CatchUp } else { ReadClass::Tail };
        let object = ObjectRef { id, name, size };
        let mut request = Self { object, blocks: first..first + count, class, parts: Vec::new() };
        let mut rest = request.bytes();
        while reader.remaining() > 0 {
            let start = rest.start.saturating_add(reader.varint("distance of a part")?);
            let length = reader.varint("length of a part")?;
            let fits = length > 0 && length <= rest.end.saturating_sub(start);
            if !fits || request.parts.len() == REQUEST_PARTS_MAX {
                return Err(invalid("length of a part", length));
            }
            rest.start = start + length;
            request.parts.push(start..rest.start);
        }
        Ok(request)
    }
}

#[cfg(test)]
mod tests {
    use ottla_test_kit::values::{merged_name, object_name};

    use super::*;

    fn request(name: ObjectName, size: u64, blocks: Range<u64>) -> BlocksRequest {
        let object = ObjectRef { id: ObjectId(3), name, size };
        BlocksRequest { object, blocks, class: ReadClass::CatchUp, parts: Vec::new() }
    }

    #[test]
    fn a_request_is_read_as_it_was_written() {
        for name in [object_name(5), merged_name(6)] {
            let request = request(name, 3 * BLOCK_BYTES + 7, 2..4);
            assert_eq!(BlocksRequest::decode(&request.encode()), Ok(request.clone()));
            assert_eq!(request.length() as u64, BLOCK_BYTES + 7);
        }
    }

    #[test]
    fn parts_are_read_as_they_were_written_and_only_within_the_blocks() {
        let with_parts = |parts: &[Range<u64>]| BlocksRequest {
            parts: parts.to_vec(),
            ..request(object_name(5), 2 * BLOCK_BYTES + 7, 1..3)
        };
        let first = BLOCK_BYTES..BLOCK_BYTES + 9;
        let valid = with_parts(&[
            first.clone(),
            first.end..first.end + 1,
            2 * BLOCK_BYTES..2 * BLOCK_BYTES + 7,
        ]);
        assert_eq!(BlocksRequest::decode(&valid.encode()), Ok(valid));
        for last in
            [2 * BLOCK_BYTES..2 * BLOCK_BYTES + 8, first.end..first.end, u64::MAX - 1..u64::MAX]
        {
            assert!(BlocksRequest::decode(&with_parts(&[first.clone(), last]).encode()).is_err());
        }
    }

    #[test]
    fn more_blocks_than_the_object_or_a_read_has_are_refused() {
        let is_refused = |size, blocks| {
            BlocksRequest::decode(&request(object_name(5), size, blocks).encode()).is_err()
        };
        assert!(!is_refused(u64::MAX, 0..BLOCKS_PER_READ_MAX));
        assert!(is_refused(u64::MAX, 0..BLOCKS_PER_READ_MAX + 1));
        assert!(is_refused(u64::MAX, 5..5));
        assert!(is_refused(BLOCK_BYTES, 0..2));
        assert!(is_refused(BLOCK_BYTES, 1..2));
        assert!(is_refused(0, 0..1));
        assert!(is_refused(BLOCK_BYTES, u64::MAX - 1..u64::MAX));
    }

    #[test]
    fn damaged_requests_are_refused_or_within_the_bounds() {
        let encoded = request(object_name(5), 9 * BLOCK_BYTES, 2..4).encode();
        for end in 0..encoded.len() {
            assert!(BlocksRequest::decode(&encoded[..end]).is_err());
        }
        for at in 0..encoded.len() * 8 {
            let mut damaged = encoded.to_vec();
            damaged[at / 8] ^= 1 << (at % 8);
            if let Ok(request) = BlocksRequest::decode(&damaged) {
                assert!(request.length() as u64 <= BLOCKS_PER_READ_MAX * BLOCK_BYTES);
            }
        }
    }
}

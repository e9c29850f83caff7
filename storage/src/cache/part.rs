//! Parts of blocks: the bytes that one extent has in one block.
//!
//! A part does not depend on how much of the extent a fetch needs. So all readers of an extent ask for the same parts, and
//! share them.

use std::ops::Range;
use std::sync::Arc;

use ottla_control_api::view::ObjectRef;
use ottla_model::ObjectName;

use super::BlockKey;
use crate::limits::BLOCK_BYTES;

/// A part of a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartKey {
    /// The object.
    pub object: ObjectName,
    /// The position of its first byte in the object.
    pub start: u64,
    /// One past its last byte.
    pub end: u64,
}

impl PartKey {
    /// The block that it is in.
    pub fn block(&self) -> BlockKey {
        BlockKey { object: self.object, block: self.start / BLOCK_BYTES }
    }
}

/// A range of an object's bytes.
#[derive(Clone, Debug)]
pub(crate) struct ReadRange {
    pub object: Arc<ObjectRef>,
    pub bytes: Range<u64>,
    /// The positions of the extent that has these bytes.
    pub extent: Range<u64>,
}

impl ReadRange {
    /// The parts that hold its bytes.
    pub fn parts(&self) -> impl Iterator<Item = PartKey> {
        let start = self.extent.start.min(self.bytes.start);
        let end = self.extent.end.max(self.bytes.end).min(self.object.size);
        BlockKey::covering(&self.bytes).map(move |block| PartKey {
            object: self.object.name,
            start: start.max(block * BLOCK_BYTES),
            end: end.min((block + 1) * BLOCK_BYTES),
        })
    }
}

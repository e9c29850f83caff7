//! Bytes of objects in memory, as far as a pass has loaded them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::view::{Extent, ExtentBytes, ObjectRef};
use ottla_model::ObjectName;
use ottla_object_io::StoreError;

use crate::cache::{Block, BlockKey, ReadBuffer, WrittenObject};
use crate::limits::BLOCK_BYTES;

/// The loaded objects of a pass. They stay in memory when the cache evicts them meanwhile.
#[derive(Debug, Default)]
pub(super) struct LoadedObjects(pub BTreeMap<ObjectName, LoadedObject>);

/// The loaded bytes of one object.
#[derive(Debug, Default)]
pub(super) struct LoadedObject {
    pub written: Option<Arc<WrittenObject>>,
    pub blocks: BTreeMap<u64, Arc<Block>>,
    /// Why blocks are missing.
    pub error: Option<StoreError>,
}

/// The loaded bytes of one extent.
#[derive(Clone, Copy, Debug)]
pub(super) enum LoadedExtent<'a> {
    /// The loaded bytes of its object.
    Object(&'a LoadedObject),
    /// All of them: the extent holds them by value.
    Inline(&'a Bytes),
}

impl LoadedObjects {
    pub fn object(&self, object: &ObjectRef) -> Option<&LoadedObject> {
        self.0.get(&object.name)
    }

    /// The bytes of an extent; `None` when nothing of its object is loaded.
    pub fn extent<'a>(&'a self, extent: &'a Extent) -> Option<LoadedExtent<'a>> {
        match &extent.bytes {
            ExtentBytes::Object(range) => self.object(&range.object).map(LoadedExtent::Object),
            ExtentBytes::Inline(bytes) | ExtentBytes::Flushed(_, bytes) => {
                Some(LoadedExtent::Inline(bytes))
            }
        }
    }

    /// Adds the objects of another load.
    pub fn merge(&mut self, other: LoadedObjects) {
        for (name, other) in other.0 {
            let object = self.0.entry(name).or_default();
            object.written = object.written.take().or(other.written);
            object.blocks.extend(other.blocks);
            object.error = object.error.take().or(other.error);
        }
    }

    /// Drops the written copy of a damaged object, so that its bytes come from the store.
    pub fn drop_written(&mut self, object: &ObjectRef) {
        if let Some(object) = self.0.get_mut(&object.name) {
            object.written = None;
        }
    }
}

impl LoadedExtent<'_> {
    /// The bytes of a range of positions from its start on, in pieces. When they end before the range
    /// does, with the error of the store, if there was one.
    pub fn pieces(self, range: &Range<u64>) -> (Vec<Bytes>, Option<StoreError>) {
        match self {
            Self::Object(object) => object.pieces(range),
            Self::Inline(bytes) => {
                let end = (range.end as usize).min(bytes.len());
                (vec![bytes.slice((range.start as usize).min(end)..end)], None)
            }
        }
    }

    /// Whether the checksums of a range were verified before. Bytes by value are few and are verified
    /// with each read.
    pub fn is_verified(self, range: &Range<u64>) -> bool {
        match self {
            Self::Object(object) => object.is_verified(range),
            Self::Inline(_) => false,
        }
    }

    /// Marks a range as verified.
    pub fn mark_verified(self, range: &Range<u64>) {
        if let Self::Object(object) = self {
            for (block, part) in object.parts(range) {
                block.mark_verified(part);
            }
        }
    }
}

impl LoadedObject {
    /// The buffers of the blocks that hold a range; none when the written object serves it.
    pub fn buffers(&self, range: &Range<u64>) -> impl Iterator<Item = &Arc<ReadBuffer>> {
        let blocks = if self.is_written(range) { 0..0 } else { BlockKey::covering(range) };
        blocks.filter_map(|number| self.blocks.get(&number).map(|block| block.buffer()))
    }

    fn pieces(&self, range: &Range<u64>) -> (Vec<Bytes>, Option<StoreError>) {
        if let Some(pieces) = self.written.as_ref().and_then(|written| written.pieces(range)) {
            return (pieces, None);
        }
        let mut pieces = Vec::new();
        for number in BlockKey::covering(range) {
            let piece = self.blocks.get(&number).and_then(|block| {
                let part = part_of(range, number, block);
                (part.start <= part.end)
                    .then(|| block.bytes().slice(part.start as usize..part.end as usize))
            });
            match piece {
                Some(piece) => pieces.push(piece),
                None => return (pieces, self.error.clone()),
            }
        }
        (pieces, None)
    }

    /// Bytes that this broker wrote were verified when they were received.
    fn is_verified(&self, range: &Range<u64>) -> bool {
        self.is_written(range) || self.parts(range).all(|(block, part)| block.is_verified(&part))
    }

    fn is_written(&self, range: &Range<u64>) -> bool {
        self.written.as_ref().is_some_and(|written| range.end <= written.size())
    }

    /// The loaded blocks that hold a range, each with the part of the range in it.
    fn parts(&self, range: &Range<u64>) -> impl Iterator<Item = (&Block, Range<u64>)> {
        BlockKey::covering(range).filter_map(move |number| {
            let block = self.blocks.get(&number)?;
            Some((&**block, part_of(range, number, block)))
        })
    }
}

/// The part of a block that lies in a range of its object, as positions in the block.
pub(super) fn part_of(range: &Range<u64>, number: u64, block: &Block) -> Range<u64> {
    let start = number * BLOCK_BYTES;
    let end = range.end.saturating_sub(start).min(block.bytes().len() as u64);
    range.start.saturating_sub(start)..end
}

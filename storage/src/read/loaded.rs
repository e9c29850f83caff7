//! Bytes of objects in memory, as far as a pass has loaded them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::view::{Extent, ExtentBytes, ObjectRef};
use ottla_model::ObjectName;
use ottla_object_io::StoreError;

use crate::cache::{Block, BlockKey, PartKey, ReadBuffer, WrittenObject};
use crate::limits::BLOCK_BYTES;

/// The loaded objects of a pass. They stay in memory when the cache evicts them meanwhile.
#[derive(Debug, Default)]
pub(super) struct LoadedObjects(pub BTreeMap<ObjectName, LoadedObject>);

/// The loaded bytes of one object.
#[derive(Debug, Default)]
pub(super) struct LoadedObject {
    pub written: Option<Arc<WrittenObject>>,
    pub blocks: BTreeMap<u64, Arc<Block>>,
    /// Parts of other blocks, by their positions.
    pub parts: BTreeMap<(u64, u64), Arc<Block>>,
    /// Why blocks are missing.
    pub error: Option<StoreError>,
}

/// The bytes that a range has in one block.
pub(super) struct HeldBytes<'a> {
    /// The whole block, or a part of it.
    pub block: &'a Block,
    /// The position of that in the object.
    pub start: u64,
    /// The positions of the range's bytes in `block`.
    pub within: Range<u64>,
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
            ExtentBytes::Staged(_) => None,
        }
    }

    pub fn add_part(&mut self, key: PartKey, part: Arc<Block>) {
        self.0.entry(key.object).or_default().parts.insert((key.start, key.end), part);
    }

    /// Adds the objects of another load.
    pub fn merge(&mut self, other: LoadedObjects) {
        for (name, other) in other.0 {
            let object = self.0.entry(name).or_default();
            object.written = object.written.take().or(other.written);
            object.blocks.extend(other.blocks);
            object.parts.extend(other.parts);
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
            for held in object.held(range).flatten() {
                held.block.mark_verified(held.within);
            }
        }
    }
}

impl LoadedObject {
    /// The buffers of the blocks that hold a range; none when the written object serves it.
    pub fn buffers(&self, range: &Range<u64>) -> impl Iterator<Item = &Arc<ReadBuffer>> {
        let range = if self.is_written(range) { 0..0 } else { range.clone() };
        self.held(&range).flatten().map(|held| held.block.buffer())
    }

    /// The bytes of a range from its start on, as far as they are loaded. Then the error of the store, if there was one.
    pub fn pieces(&self, range: &Range<u64>) -> (Vec<Bytes>, Option<StoreError>) {
        if let Some(pieces) = self.written.as_ref().and_then(|written| written.pieces(range)) {
            return (pieces, None);
        }
        let mut pieces = Vec::new();
        for held in self.held(range) {
            let Some(HeldBytes { block, within, .. }) = held else {
                return (pieces, self.error.clone());
            };
            pieces.push(block.bytes().slice(within.start as usize..within.end as usize));
        }
        (pieces, None)
    }

    /// Bytes that this broker wrote were verified when they were received.
    fn is_verified(&self, range: &Range<u64>) -> bool {
        self.is_written(range)
            || self.held(range).flatten().all(|held| held.block.is_verified(&held.within))
    }

    fn is_written(&self, range: &Range<u64>) -> bool {
        self.written.as_ref().is_some_and(|written| range.end <= written.size())
    }

    /// The bytes of a range in each of its blocks; `None` where they are not loaded. The range is within one extent, or its
    /// blocks are whole.
    pub fn held<'a>(
        &'a self,
        range: &Range<u64>,
    ) -> impl Iterator<Item = Option<HeldBytes<'a>>> + use<'a> {
        let Range { start: from, end: until } = *range;
        BlockKey::covering(range).map(move |number| {
            let from = from.max(number * BLOCK_BYTES);
            let until = until.min((number + 1) * BLOCK_BYTES);
            let (start, block) = match self.blocks.get(&number) {
                Some(block) => (number * BLOCK_BYTES, block),
                None => {
                    let ((start, end), part) = self.parts.range(..=(from, u64::MAX)).next_back()?;
                    (until <= *end).then_some((*start, part))?
                }
            };
            let within = from - start..(until - start).min(block.bytes().len() as u64);
            (within.start <= within.end).then_some(HeldBytes { block, start, within })
        })
    }
}

//! The nodes of the tree of extents: leaves with extents, and inner nodes with leaves.

use std::sync::Arc;

use ottla_format::state::ExtentEntry;
use ottla_model::{ObjectId, Offset, TimestampMs};

use crate::tables::shared_chunk::writable_chunk;

/// The lowest and the highest of the objects that some extents refer to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ObjectSpan {
    lowest: ObjectId,
    highest: ObjectId,
}

impl ObjectSpan {
    const NONE: Self = Self { lowest: ObjectId(u64::MAX), highest: ObjectId(0) };

    fn of(extents: &[ExtentEntry]) -> Self {
        extents.iter().fold(Self::NONE, |span, extent| span.with(extent))
    }

    fn with(self, extent: &ExtentEntry) -> Self {
        extent.object().map_or(self, |object| self.union(Self { lowest: object, highest: object }))
    }

    fn union(self, other: Self) -> Self {
        Self { lowest: self.lowest.min(other.lowest), highest: self.highest.max(other.highest) }
    }

    /// Whether one of the objects from `first` to `last` may be among them.
    pub fn overlaps(&self, first: ObjectId, last: ObjectId) -> bool {
        self.lowest <= last && first <= self.highest
    }
}

/// A leaf: extents that follow each other. Copies of the state share it; only the last one grows.
#[derive(Clone, Debug)]
pub struct ExtentChunk {
    extents: Arc<Vec<ExtentEntry>>,
    /// The largest timestamp of its extents.
    max_timestamp: TimestampMs,
    objects: ObjectSpan,
    /// The sum of its extents' hashes in the state digest.
    digest: u128,
}

impl Default for ExtentChunk {
    fn default() -> Self {
        let (max_timestamp, objects) = (TimestampMs(i64::MIN), ObjectSpan::NONE);
        Self { extents: Arc::default(), max_timestamp, objects, digest: 0 }
    }
}

impl ExtentChunk {
    pub(super) fn new(extents: Vec<ExtentEntry>, hash: impl FnMut(&ExtentEntry) -> u128) -> Self {
        let digest = extents.iter().map(hash).fold(0u128, u128::wrapping_add);
        Self::with_digest(extents, digest)
    }

    /// A chunk whose extents' hashes have this sum.
    pub(super) fn with_digest(mut extents: Vec<ExtentEntry>, digest: u128) -> Self {
        extents.shrink_to_fit();
        let max_timestamp = extents.iter().map(|extent| extent.max_timestamp).max();
        let max_timestamp = max_timestamp.unwrap_or(TimestampMs(i64::MIN));
        let objects = ObjectSpan::of(&extents);
        Self { extents: Arc::new(extents), max_timestamp, objects, digest }
    }

    /// Its extents.
    pub fn extents(&self) -> &[ExtentEntry] {
        &self.extents
    }

    /// Its extents, in order.
    pub fn iter(&self) -> std::slice::Iter<'_, ExtentEntry> {
        self.extents.iter()
    }

    /// Its extents from the one that holds `offset` on, or from the first one after it. Checks the
    /// last extent first: every append asks for it, and only its memory is warm then.
    pub(super) fn starting_at(&self, offset: Offset) -> &[ExtentEntry] {
        let at = match self.extents.last() {
            Some(last) if last.base_offset <= offset => {
                self.len() - usize::from(last.last_offset() >= offset)
            }
            _ => self.extents.partition_point(|extent| extent.last_offset() < offset),
        };
        self.extents.get(at..).unwrap_or_default()
    }

    /// The number of its extents.
    pub fn len(&self) -> usize {
        self.extents.len()
    }

    /// Whether it has no extent. Only the tail can be empty.
    pub fn is_empty(&self) -> bool {
        self.extents.is_empty()
    }

    /// The base offset of its first extent, which is the chunk's key.
    pub fn first_offset(&self) -> Option<Offset> {
        self.extents.first().map(|extent| extent.base_offset)
    }

    pub(super) fn last(&self) -> Option<&ExtentEntry> {
        self.extents.last()
    }

    pub(super) fn max_timestamp(&self) -> TimestampMs {
        self.max_timestamp
    }

    pub(super) fn objects(&self) -> ObjectSpan {
        self.objects
    }

    pub(super) fn digest(&self) -> u128 {
        self.digest
    }

    pub(super) fn push(&mut self, extent: ExtentEntry, hash: u128) {
        self.max_timestamp = self.max_timestamp.max(extent.max_timestamp);
        self.objects = self.objects.with(&extent);
        self.digest = self.digest.wrapping_add(hash);
        writable_chunk(&mut self.extents).push(extent);
    }

    #[cfg(test)]
    pub(super) fn shares_with(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.extents, &other.extents)
    }
}

/// An inner node: chunks that follow each other. Neither the node nor a chunk in it is ever empty.
#[derive(Clone, Debug)]
pub(super) struct InnerNode {
    pub chunks: Vec<ExtentChunk>,
    max_timestamp: TimestampMs,
    objects: ObjectSpan,
}

impl InnerNode {
    pub fn new(chunks: Vec<ExtentChunk>) -> Self {
        let max_timestamp = chunks.iter().map(ExtentChunk::max_timestamp).max();
        let max_timestamp = max_timestamp.unwrap_or(TimestampMs(i64::MIN));
        let objects =
            chunks.iter().map(ExtentChunk::objects).fold(ObjectSpan::NONE, ObjectSpan::union);
        Self { chunks, max_timestamp, objects }
    }

    pub fn push(&mut self, chunk: ExtentChunk) {
        self.max_timestamp = self.max_timestamp.max(chunk.max_timestamp());
        self.objects = self.objects.union(chunk.objects());
        self.chunks.push(chunk);
    }

    pub fn first_offset(&self) -> Offset {
        let first = self.chunks.first().and_then(ExtentChunk::first_offset);
        first.expect("no inner node is empty, and no chunk in one")
    }

    pub fn max_timestamp(&self) -> TimestampMs {
        self.max_timestamp
    }

    pub fn objects(&self) -> ObjectSpan {
        self.objects
    }
}

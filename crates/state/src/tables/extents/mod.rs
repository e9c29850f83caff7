//! A partition's extents: an ordered sequence that can grow, be rewritten in the middle and be
//! trimmed at its front, in immutable chunks that copies of the state share.
//!
//! # Shape
//!
//! Extents follow each other without a gap. They lie in a tree of fixed depth: the leaves are
//! *chunks* of at most [`CHUNK_LENGTH`] extents, and inner nodes hold at most `NODE_CHUNKS_MAX`
//! chunks. The last chunk, the *tail*, is outside of the tree: appends touch nothing else. The base
//! offset of a chunk's first extent is its key, so a change in the middle gives no new keys to the
//! chunks behind it. Chunks and inner nodes know the largest timestamp below them, and the span of the
//! objects.
//!
//! # Operations
//!
//! | Operation | Costs |
//! | --- | --- |
//! | append | one extent; a copy of the tail while a copy of the state shares it |
//! | replace a range, trim the front | the extents of the chunks at both ends, the new ones, and an inner node at both ends |
//! | find by offset | three binary searches |
//! | find by time | a scan of the inner nodes, of the chunks in one, of one chunk |
//! | find by objects | a scan of the inner nodes, and below those that may have one |
//! | copy | nothing that depends on the number of extents |
//!
//! All operations are pure functions of their arguments. One that would leave a gap is refused and
//! changes nothing.
//!
//! # Digest
//!
//! The state digest has one entry for each extent, keyed by partition and base offset. Every chunk
//! keeps the sum of its entries' hashes, so that removing whole chunks costs nothing for each
//! extent. The division into chunks is no part of the digest: two states with the same extents are
//! equal, whatever their histories.

mod chunk;
pub(crate) mod splice;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use imbl::Vector;
use ottla_format::state::{CHUNK_LENGTH, ExtentEntry};
use ottla_model::{ObjectId, Offset, TimestampMs};

use crate::assertions::assert_invariant;
pub use chunk::ExtentChunk;
use chunk::InnerNode;

/// The most chunks of one inner node. A full node holds 65,536 extents, so that a scan over the
/// nodes of the deepest partition is short.
const NODE_CHUNKS_MAX: usize = 256;

/// See the module. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Extents {
    nodes: Vector<Arc<InnerNode>>,
    /// The last chunk; never full. Empty after it moved into the tree, and without extents.
    tail: ExtentChunk,
    /// The number of extents.
    count: usize,
    /// The sum of their lengths.
    bytes: u64,
    /// The base offset of the first extent; 0 without extents.
    first_offset: Offset,
    /// The sum of all extents' hashes in the state digest.
    digest: u128,
}

impl Extents {
    /// The number of extents.
    pub fn len(&self) -> usize {
        self.count
    }

    /// The bytes of all extents.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Whether there is no extent.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The sum of all extents' hashes in the state digest.
    pub(crate) fn digest(&self) -> u128 {
        self.digest
    }

    /// The base offset of the first extent. Does not read the extent, whose memory may be cold.
    pub fn first_offset(&self) -> Option<Offset> {
        (self.count > 0).then_some(self.first_offset)
    }

    /// The last extent.
    pub fn last(&self) -> Option<&ExtentEntry> {
        let in_tree = || self.nodes.last()?.chunks.last()?.last();
        self.tail.last().or_else(in_tree)
    }

    /// Appends an extent with its hash in the state digest. Returns the key of its chunk.
    ///
    /// # Panics
    /// When it does not follow the last extent (I-DENSE): the caller's offsets are wrong, and
    /// records would be lost.
    pub(crate) fn push(&mut self, extent: ExtentEntry, hash: u128) -> Offset {
        let follows = self.last().is_none_or(|l| l.last_offset().plus(1) == extent.base_offset);
        assert_invariant("I-DENSE", follows, || {
            format!("{extent:?} does not follow {:?}", self.last())
        });
        let key = self.tail.first_offset().unwrap_or(extent.base_offset);
        if self.count == 0 {
            self.first_offset = extent.base_offset;
        }
        self.bytes += extent.length();
        self.tail.push(extent, hash);
        self.count += 1;
        self.digest = self.digest.wrapping_add(hash);
        if self.tail.len() == CHUNK_LENGTH {
            self.move_tail_into_tree();
        }
        key
    }

    /// Appends a chunk from its record; `None` when it does not follow the last extent.
    pub(crate) fn push_chunk(
        &mut self,
        extents: Vec<ExtentEntry>,
        hash: impl FnMut(&ExtentEntry) -> u128,
    ) -> Option<()> {
        let first = extents.first()?;
        let follows = self.last().is_none_or(|l| l.last_offset().plus(1) == first.base_offset);
        if !follows || !is_contiguous(&extents) || extents.len() > CHUNK_LENGTH {
            return None;
        }
        if self.count == 0 {
            self.first_offset = first.base_offset;
        }
        self.move_tail_into_tree();
        self.tail = ExtentChunk::new(extents, hash);
        self.count += self.tail.len();
        self.bytes += length_of(self.tail.extents());
        self.digest = self.digest.wrapping_add(self.tail.digest());
        if self.tail.len() == CHUNK_LENGTH {
            self.move_tail_into_tree();
        }
        Some(())
    }

    /// All chunks, in order. None is empty.
    pub fn chunks(&self) -> impl Iterator<Item = &ExtentChunk> {
        self.chunks_from(ChunkPosition::default())
    }

    /// The chunk with this key.
    pub fn chunk(&self, first: Offset) -> Option<&ExtentChunk> {
        let chunk = self.chunks_from(self.position_of(first)).next()?;
        (chunk.first_offset() == Some(first)).then_some(chunk)
    }

    /// All extents, in order.
    pub fn iter(&self) -> impl Iterator<Item = &ExtentEntry> {
        self.chunks().flat_map(ExtentChunk::iter)
    }

    /// The extents from the one that holds `offset` on; all when the first begins after it.
    pub fn from_offset(&self, offset: Offset) -> impl Iterator<Item = &ExtentEntry> {
        let mut chunks = self.chunks_from(self.position_of(offset));
        let first = chunks.next().map(|chunk| chunk.starting_at(offset)).unwrap_or_default();
        first.iter().chain(chunks.flat_map(ExtentChunk::iter))
    }

    /// The first extent, in offset order, whose largest timestamp is `timestamp` or later.
    pub fn find_timestamp(&self, timestamp: TimestampMs) -> Option<&ExtentEntry> {
        let node = self.nodes.iter().find(|node| node.max_timestamp() >= timestamp);
        let chunk = match node {
            Some(node) => node.chunks.iter().find(|c| c.max_timestamp() >= timestamp)?,
            None => &self.tail,
        };
        chunk.iter().find(|extent| extent.max_timestamp >= timestamp)
    }

    /// The first extent with the largest timestamp.
    pub fn find_max_timestamp(&self) -> Option<&ExtentEntry> {
        let of_nodes = self.nodes.iter().map(|node| node.max_timestamp());
        let max = of_nodes.chain(self.tail.iter().map(|e| e.max_timestamp)).max()?;
        self.find_timestamp(max)
    }

    /// The extents whose object may be one of those from `first` to `last`, in order. Others are among
    /// them: whole chunks are skipped, not single extents.
    pub fn near_objects(
        &self,
        first: ObjectId,
        last: ObjectId,
    ) -> impl Iterator<Item = &ExtentEntry> {
        let nodes = self.nodes.iter().filter(move |node| node.objects().overlaps(first, last));
        let chunks = nodes.flat_map(|node| &node.chunks).chain([&self.tail]);
        chunks
            .filter(move |chunk| chunk.objects().overlaps(first, last))
            .flat_map(ExtentChunk::iter)
    }

    /// The position of the last chunk that begins at an offset or before it.
    fn position_of(&self, offset: Offset) -> ChunkPosition {
        if self.tail.first_offset().is_some_and(|first| first <= offset) {
            return ChunkPosition { node: self.nodes.len(), chunk: 0 };
        }
        let (mut low, mut high) = (0, self.nodes.len());
        while low < high {
            let middle = low + (high - low) / 2;
            match self.nodes.get(middle) {
                Some(node) if node.first_offset() <= offset => low = middle + 1,
                _ => high = middle,
            }
        }
        let node = low.saturating_sub(1);
        let Some(found) = self.nodes.get(node) else { return ChunkPosition::default() };
        let after = found.chunks.partition_point(|c| c.first_offset() <= Some(offset));
        ChunkPosition { node, chunk: after.saturating_sub(1) }
    }

    fn chunks_from(&self, from: ChunkPosition) -> impl Iterator<Item = &ExtentChunk> {
        let nodes = from.node..self.nodes.len();
        let nodes = nodes.filter_map(|at| self.nodes.get(at)).enumerate();
        let in_tree = nodes.flat_map(move |(at, node)| {
            let skipped = if at == 0 { from.chunk } else { 0 };
            node.chunks.get(skipped..).unwrap_or_default()
        });
        in_tree.chain((!self.tail.is_empty()).then_some(&self.tail))
    }

    /// Moves the tail into the last inner node; the next extent begins a new tail.
    fn move_tail_into_tree(&mut self) {
        if self.tail.is_empty() {
            return;
        }
        let chunk = std::mem::take(&mut self.tail);
        match self.nodes.back_mut() {
            Some(node) if node.chunks.len() < NODE_CHUNKS_MAX => {
                Arc::make_mut(node).push(chunk);
            }
            _ => self.nodes.push_back(Arc::new(InnerNode::new(vec![chunk]))),
        }
    }

    /// Checks everything that the operations guarantee, from scratch.
    ///
    /// # Errors
    /// The first violation.
    pub(crate) fn check(&self, hash: impl FnMut(&ExtentEntry) -> u128) -> Result<(), String> {
        let all: Vec<_> = self.iter().cloned().collect();
        let whole = ExtentChunk::new(all.clone(), hash);
        let sums = self.chunks().fold(0u128, |sum, chunk| sum.wrapping_add(chunk.digest()));
        let nodes_are_right = self.nodes.iter().all(|node| {
            let max = node.chunks.iter().map(ExtentChunk::max_timestamp).max();
            max == Some(node.max_timestamp()) && node.chunks.len() <= NODE_CHUNKS_MAX
        });
        let chunks_are_right = self.chunks().all(|chunk| {
            let max = chunk.iter().map(|extent| extent.max_timestamp).max();
            max == Some(chunk.max_timestamp()) && chunk.len() <= CHUNK_LENGTH
        });
        let first_offset = all.first().map(|extent| extent.base_offset);
        let expected = [
            (is_contiguous(&all), "extents do not follow each other"),
            (first_offset == self.first_offset(), "the first offset is wrong"),
            (all.len() == self.count, "the count of extents is wrong"),
            (length_of(&all) == self.bytes, "the sum of lengths is wrong"),
            (self.tail.len() < CHUNK_LENGTH, "the tail is full"),
            (chunks_are_right && nodes_are_right, "a chunk or inner node has a wrong summary"),
            (whole.digest() == self.digest && sums == self.digest, "the digest is not their sum"),
        ];
        match expected.into_iter().find(|(holds, _)| !holds) {
            Some((_, what)) => Err(what.to_owned()),
            None => Ok(()),
        }
    }
}

/// The position of a chunk: its inner node and its place in it. The tail counts as a last node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct ChunkPosition {
    node: usize,
    chunk: usize,
}

fn length_of(extents: &[ExtentEntry]) -> u64 {
    extents.iter().map(ExtentEntry::length).sum()
}

/// Whether each extent begins where the one before ends.
fn is_contiguous(extents: &[ExtentEntry]) -> bool {
    extents.windows(2).all(|pair| match pair {
        [earlier, later] => earlier.last_offset().plus(1) == later.base_offset,
        _ => true,
    })
}

/// The bytes that extents hold by value.
pub(crate) fn inline_bytes<'a>(extents: impl IntoIterator<Item = &'a ExtentEntry>) -> u64 {
    extents.into_iter().map(ExtentEntry::inline_bytes).sum()
}

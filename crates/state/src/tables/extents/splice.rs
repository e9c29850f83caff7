//! Rewriting: a range of extents is replaced by others, or trimmed off the front.
//!
//! Both are one operation, a *splice*. It removes the chunks that overlap the range, divides their
//! remaining extents and the new ones into chunks again, and rebuilds the inner nodes around them.
//! Small chunks and nodes are merged with a neighbour, so that many small changes do not leave many
//! of them behind.

use std::sync::Arc;

use imbl::Vector;
use ottla_format::state::{CHUNK_LENGTH, ExtentEntry};
use ottla_model::Offset;
use thiserror::Error;

use super::chunk::{ExtentChunk, InnerNode};
use super::{ChunkPosition, Extents, NODE_CHUNKS_MAX, is_contiguous, length_of};

/// A shorter chunk is merged with a neighbour.
const CHUNK_LENGTH_MIN: usize = CHUNK_LENGTH / 4;
/// An inner node with fewer chunks is merged with a neighbour.
const NODE_CHUNKS_MIN: usize = NODE_CHUNKS_MAX / 4;

/// Why extents cannot be replaced. Nothing has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub(crate) enum SpliceError {
    /// No extent begins at the first offset of the range, or none ends at its last.
    #[error("the range does not begin and end with extents")]
    SplitsExtent,
    /// The new extents do not cover exactly the same offsets without a gap.
    #[error("the new extents do not cover the range")]
    NotCovering,
}

/// The changes of a splice.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SpliceResult {
    /// The removed extents, in order.
    pub removed: Vec<ExtentEntry>,
    /// Keys of the chunks that were changed, created or removed.
    pub changed_chunks: Vec<Offset>,
}

impl Extents {
    /// Replaces the extents of the offsets from `first` to `last` by `new`, which must cover
    /// exactly the same offsets. `hash` returns an extent's hash in the state digest.
    pub(crate) fn replace(
        &mut self,
        first: Offset,
        last: Offset,
        new: &[ExtentEntry],
        hash: impl FnMut(&ExtentEntry) -> u128,
    ) -> Result<SpliceResult, SpliceError> {
        let begins = self.from_offset(first).next().is_some_and(|e| e.base_offset == first);
        let ends = self.from_offset(last).next().is_some_and(|e| e.last_offset() == last);
        if !begins || !ends || first > last {
            return Err(SpliceError::SplitsExtent);
        }
        let covers = new.first().is_some_and(|extent| extent.base_offset == first)
            && new.last().is_some_and(|extent| extent.last_offset() == last)
            && is_contiguous(new);
        if !covers {
            return Err(SpliceError::NotCovering);
        }
        Ok(self.splice(first, last, new, hash))
    }

    /// Replaces all extents up to the one that ends at `last`. The first new one may begin at another
    /// offset than the first of these: both hold the log start, and nothing before it is read.
    pub(crate) fn replace_front(
        &mut self,
        last: Offset,
        new: &[ExtentEntry],
        hash: impl FnMut(&ExtentEntry) -> u128,
    ) -> Result<SpliceResult, SpliceError> {
        let ends = self.from_offset(last).next().is_some_and(|e| e.last_offset() == last);
        let Some(first) = self.first_offset().filter(|_| ends) else {
            return Err(SpliceError::SplitsExtent);
        };
        if new.last().is_none_or(|extent| extent.last_offset() != last) || !is_contiguous(new) {
            return Err(SpliceError::NotCovering);
        }
        Ok(self.splice(first, last, new, hash))
    }

    /// Removes the extents that end before `log_start`. The first remaining extent may begin before
    /// it: an extent is never split.
    pub(crate) fn trim(
        &mut self,
        log_start: Offset,
        hash: impl FnMut(&ExtentEntry) -> u128,
    ) -> SpliceResult {
        let is_trimmed = |extent: &&ExtentEntry| extent.last_offset() < log_start;
        let Some(first) = self.iter().next().filter(is_trimmed).map(|extent| extent.base_offset)
        else {
            return SpliceResult::default();
        };
        let remaining = self.from_offset(log_start).next().map(|extent| extent.base_offset);
        let end = remaining.or(self.last().map(|extent| extent.last_offset().plus(1)));
        let last = end.map_or(first, |end| Offset(end.0 - 1));
        self.splice(first, last, &[], hash)
    }

    /// See the module. Extents begin at `first` and end at `last`.
    fn splice(
        &mut self,
        first: Offset,
        last: Offset,
        new: &[ExtentEntry],
        mut hash: impl FnMut(&ExtentEntry) -> u128,
    ) -> SpliceResult {
        self.move_tail_into_tree();
        let from = self.position_of(first);
        let to = self.position_of(last);
        let mut nodes_before = std::mem::take(&mut self.nodes);
        let nodes_after = nodes_before.split_off((to.node + 1).min(nodes_before.len()));
        let touched = nodes_before.split_off(from.node);

        let mut before: Vec<ExtentChunk> = Vec::new();
        let mut rewritten: Vec<ExtentChunk> = Vec::new();
        let mut after: Vec<ExtentChunk> = Vec::new();
        for (node, at) in touched.into_iter().zip(from.node..) {
            for (chunk, place) in node.chunks.iter().zip(0..) {
                let position = ChunkPosition { node: at, chunk: place };
                let part = if position < from {
                    &mut before
                } else if position > to {
                    &mut after
                } else {
                    &mut rewritten
                };
                part.push(chunk.clone());
            }
        }
        let mut spliced = SpliceResult::default();
        let mut extents: Vec<ExtentEntry> = Vec::new();
        let mut is_placed = false;
        for extent in rewritten.iter().flat_map(ExtentChunk::iter) {
            if extent.last_offset() < first {
                extents.push(extent.clone());
                continue;
            }
            if !is_placed {
                extents.extend_from_slice(new);
                is_placed = true;
            }
            if extent.base_offset > last {
                extents.push(extent.clone())
            } else {
                spliced.removed.push(extent.clone())
            }
        }
        merge_with_neighbour(&mut extents, &mut before, &mut after, &mut rewritten);
        // Most changes replace a few extents of a chunk: the others keep their part of the sum.
        let changed = spliced.removed.len() + new.len();
        let created = if extents.len() <= CHUNK_LENGTH && changed < extents.len() {
            let before = rewritten.iter().map(ExtentChunk::digest).fold(0, u128::wrapping_add);
            let removed = spliced.removed.iter().map(&mut hash).fold(0, u128::wrapping_add);
            let added = new.iter().map(&mut hash).fold(0, u128::wrapping_add);
            let digest = before.wrapping_sub(removed).wrapping_add(added);
            vec![ExtentChunk::with_digest(extents, digest)]
        } else {
            divided(extents, hash)
        };

        for chunk in &rewritten {
            self.digest = self.digest.wrapping_sub(chunk.digest());
        }
        for chunk in &created {
            self.digest = self.digest.wrapping_add(chunk.digest());
        }
        self.count = self.count - spliced.removed.len() + new.len();
        self.bytes = self.bytes - length_of(&spliced.removed) + length_of(new);
        let changed = rewritten.iter().chain(&created).filter_map(ExtentChunk::first_offset);
        spliced.changed_chunks = changed.collect();
        spliced.changed_chunks.sort_unstable();
        spliced.changed_chunks.dedup();

        before.extend(created);
        before.extend(after);
        self.nodes = rebuilt(nodes_before, before, nodes_after);
        self.take_tail_from_tree();
        let first = self.iter().next().map(|extent| extent.base_offset);
        self.first_offset = first.unwrap_or(Offset::ZERO);
        spliced
    }

    /// Makes the last chunk the tail, unless it is full.
    fn take_tail_from_tree(&mut self) {
        let Some(last) = self.nodes.back_mut() else { return };
        if last.chunks.last().is_none_or(|chunk| chunk.len() == CHUNK_LENGTH) {
            return;
        }
        let mut chunks = last.chunks.clone();
        self.tail = chunks.pop().unwrap_or_default();
        if chunks.is_empty() {
            self.nodes.pop_back();
        } else {
            *last = Arc::new(InnerNode::new(chunks));
        }
    }
}

/// Adds the extents of a neighbour when there are too few for a chunk of their own. The neighbour
/// then counts as rewritten.
fn merge_with_neighbour(
    extents: &mut Vec<ExtentEntry>,
    before: &mut Vec<ExtentChunk>,
    after: &mut Vec<ExtentChunk>,
    rewritten: &mut Vec<ExtentChunk>,
) {
    if extents.len() >= CHUNK_LENGTH_MIN {
        return;
    }
    if let Some(chunk) = before.pop() {
        extents.splice(0..0, chunk.iter().cloned());
        rewritten.push(chunk);
    } else if !after.is_empty() {
        let chunk = after.remove(0);
        extents.extend(chunk.iter().cloned());
        rewritten.push(chunk);
    }
}

/// Divides extents into as few chunks as possible, of about the same length.
fn divided(
    extents: Vec<ExtentEntry>,
    mut hash: impl FnMut(&ExtentEntry) -> u128,
) -> Vec<ExtentChunk> {
    let pieces = extents.len().div_ceil(CHUNK_LENGTH).max(1);
    let length = extents.len().div_ceil(pieces).max(1);
    extents.chunks(length).map(|piece| ExtentChunk::new(piece.to_vec(), &mut hash)).collect()
}

/// The inner nodes with new ones for `chunks` in the middle. Few chunks are merged with a
/// neighbour.
fn rebuilt(
    mut before: Vector<Arc<InnerNode>>,
    mut chunks: Vec<ExtentChunk>,
    mut after: Vector<Arc<InnerNode>>,
) -> Vector<Arc<InnerNode>> {
    if chunks.len() < NODE_CHUNKS_MIN {
        if let Some(node) = before.pop_back() {
            chunks.splice(0..0, node.chunks.iter().cloned());
        } else if let Some(node) = after.pop_front() {
            chunks.extend(node.chunks.iter().cloned());
        }
    }
    let pieces = chunks.len().div_ceil(NODE_CHUNKS_MAX).max(1);
    let length = chunks.len().div_ceil(pieces).max(1);
    before.extend(chunks.chunks(length).map(|piece| Arc::new(InnerNode::new(piece.to_vec()))));
    before.append(after);
    before
}

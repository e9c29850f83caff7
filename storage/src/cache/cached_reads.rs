//! Cached blocks, by the read that loaded them.
//!
//! The blocks of a read are slices of one buffer, which stays in memory while one of them does. A read
//! therefore enters and leaves the cache as a whole, and counts with all its bytes until it leaves.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::{Block, BlockKey, Fifo};
use crate::limits::CACHE_ENTRY_OVERHEAD_BYTES;

/// Reads by the key of their first block. Only missing blocks are read, so two of them hardly ever have a block in
/// common: when a broker is asked for a block that it asks another one for. A block may then be found missing.
#[derive(Debug)]
pub(super) struct CachedReads(Fifo<BlockKey, Vec<Arc<Block>>>);

impl CachedReads {
    pub fn new() -> Self {
        Self(Fifo::new())
    }

    /// Bytes of all reads, overhead included.
    pub fn bytes(&self) -> usize {
        self.0.bytes()
    }

    /// Bytes of the reads that were added within this time. No read may be demoted.
    pub fn bytes_added_within(&self, time: Duration) -> usize {
        self.0.bytes_added_within(time)
    }

    pub fn block(&self, key: &BlockKey) -> Option<&Arc<Block>> {
        let (first, blocks) = self.0.last_up_to(key)?;
        let at = (first.object == key.object).then(|| key.block - first.block)?;
        blocks.get(at as usize)
    }

    /// Adds the blocks of a read, in order, as the newest entry.
    pub fn push(&mut self, first: BlockKey, blocks: Vec<Arc<Block>>) {
        let Some(block) = blocks.first() else { return };
        let bytes = block.buffer().length() as usize + blocks.len() * CACHE_ENTRY_OVERHEAD_BYTES;
        self.0.push(first, blocks, bytes);
    }

    /// Removes the read that loaded a block.
    pub fn remove(&mut self, key: &BlockKey) {
        if let Some(first) = self.first_of_read(key) {
            self.0.remove(&first);
        }
    }

    /// Makes the read that loaded a block the next to be evicted, behind those demoted before it.
    pub fn demote(&mut self, key: &BlockKey) {
        if let Some(first) = self.first_of_read(key) {
            self.0.demote(&first);
        }
    }

    /// When the read was added that [`Self::pop`] would evict.
    pub fn next_evicted(&self) -> Option<Instant> {
        self.0.next_evicted()
    }

    pub fn has_demoted(&self) -> bool {
        self.0.has_demoted()
    }

    /// Evicts demoted reads until they have at most so many bytes.
    pub fn keep_demoted(&mut self, bytes_max: usize) {
        self.0.keep_demoted(bytes_max);
    }

    /// Evicts a demoted read, or else the oldest, and returns when it was added.
    pub fn pop(&mut self) -> Option<Instant> {
        self.0.pop()
    }

    fn first_of_read(&self, key: &BlockKey) -> Option<BlockKey> {
        self.block(key)?;
        self.0.last_up_to(key).map(|(first, _)| *first)
    }
}

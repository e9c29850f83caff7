//! Cached blocks, by the read that loaded them.
//!
//! The blocks of a read are slices of one buffer, which stays in memory while one of them does. A read
//! therefore enters and leaves the cache as a whole, and counts with all its bytes until it leaves.
//!
//! A part of a block has its own buffer, and is an entry of its own.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::{Block, BlockKey, Fifo, PartKey};
use crate::limits::{BLOCK_BYTES, CACHE_ENTRY_OVERHEAD_BYTES, CACHE_PART_OVERHEAD_BYTES};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum EntryKey {
    /// The first block of a read.
    Read(BlockKey),
    Part(PartKey),
}

/// Reads by the key of their first block. Only missing blocks are read, so two of them hardly ever have a block in
/// common: when a broker is asked for a block that it asks another one for. A block may then be found missing.
#[derive(Debug)]
pub(super) struct CachedReads(Fifo<EntryKey, Vec<Arc<Block>>>);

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
        let (EntryKey::Read(first), blocks) = self.0.last_up_to(&EntryKey::Read(*key))? else {
            return None;
        };
        let at = (first.object == key.object).then(|| key.block - first.block)?;
        blocks.get(at as usize)
    }

    pub fn part(&self, key: &PartKey) -> Option<&Arc<Block>> {
        self.0.get(&EntryKey::Part(*key))?.first()
    }

    /// Adds the blocks of a read, in order, as the newest entry.
    pub fn push(&mut self, first: BlockKey, blocks: Vec<Arc<Block>>) {
        let Some(block) = blocks.first() else { return };
        let bytes = block.buffer().length() as usize + blocks.len() * CACHE_ENTRY_OVERHEAD_BYTES;
        self.0.push(EntryKey::Read(first), blocks, bytes);
    }

    /// Adds a part as the newest entry.
    pub fn push_part(&mut self, key: PartKey, part: Arc<Block>) {
        let bytes = part.bytes().len() + CACHE_PART_OVERHEAD_BYTES;
        self.0.push(EntryKey::Part(key), vec![part], bytes);
    }

    /// Removes the read that loaded a block, and all parts of the block.
    pub fn remove(&mut self, key: &BlockKey) {
        if let Some(first) = self.first_of_read(key) {
            self.0.remove(&first);
        }
        let start = (key.block + 1) * BLOCK_BYTES - 1;
        let last = EntryKey::Part(PartKey { object: key.object, start, end: u64::MAX });
        while let Some((&EntryKey::Part(part), _)) = self.0.last_up_to(&last)
            && part.block() == *key
        {
            self.0.remove(&EntryKey::Part(part));
        }
    }

    /// Makes a part, or else the read that loaded its block, the next to be evicted, behind those demoted before it.
    pub fn demote(&mut self, key: &PartKey) {
        let part = self.part(key).map(|_| EntryKey::Part(*key));
        if let Some(entry) = part.or_else(|| self.first_of_read(&key.block())) {
            self.0.demote(&entry);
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

    fn first_of_read(&self, key: &BlockKey) -> Option<EntryKey> {
        self.block(key)?;
        self.0.last_up_to(&EntryKey::Read(*key)).map(|(first, _)| *first)
    }
}

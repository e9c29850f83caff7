//! The read cache: objects that this broker wrote lately, and blocks read from the store.
//!
//! # Contents
//!
//! The cache has two parts, each with a budget in bytes. The *tail* part holds written objects and the
//! blocks read for fetches of recent data. The *catch-up* part holds the blocks read for fetches of
//! older data. A consumer that reads a day of old records replaces only the second part. It costs
//! neither producers nor consumers at the tail anything: the cache resists scans. Catch-up borrows what the
//! tail leaves free, and returns it when the tail grows. Rather than evict blocks that it has not served yet, it also
//! takes the room of entries that the tail's readers have long passed.
//!
//! Each part evicts its oldest entry first. A log is read in the order in which it was written, by
//! readers at a few positions. An entry's value falls with its age, and a hit says little about the
//! next one, so there is no LRU list. Catch-up evicts completely served reads before all others: the
//! blocks that its readers still need, or that were read ahead for them, are worth more.
//!
//! # Cost of an entry
//!
//! An entry counts with its bytes and a fixed overhead. A written object (it arrives through
//! [`WrittenObjects`]) keeps the pieces in which it was received. Small pieces are joined first,
//! because each could keep a larger buffer in memory. The blocks of one read share its buffer. They
//! enter and leave the cache together, because a single one would keep the whole buffer
//! (`cached_reads`).
//!
//! # Single flight
//!
//! One read serves all fetches that need a block at the same time ([`BlockReader`]). The read belongs
//! to all its waiters: it continues while one of them is left, and all of them get its error. With other brokers in
//! the zone, one read from the store serves the fetches of all of them ([`crate::zone`]).

mod block;
mod block_reader;
mod cached_reads;
mod fifo;
mod growing_reads;
mod part;
mod part_reader;
#[cfg(test)]
mod tests;
mod written;

pub use block::{Block, BlockSource, ReadBuffer};
pub use block_reader::BlockReader;
pub use part::PartKey;
pub use written::WrittenObject;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use cached_reads::CachedReads;
use ottla_model::{ObjectName, ObjectOrigin};
use ottla_object_io::ReadCause;
use ottla_telemetry::Metrics;
use ottla_telemetry::metrics::Gauge;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::limits::{
    BLOCK_BYTES, CACHE_BYTES_DEFAULT, CACHE_CATCH_UP_PERCENT, CACHE_ENTRY_OVERHEAD_BYTES,
    READ_AHEAD_CACHE_SHARE, SERVED_BYTES_KEPT, TAIL_KEPT_MIN,
};
use crate::write::WrittenObjects;

pub(crate) use fifo::Fifo;
pub(crate) use part::ReadRange;
pub(crate) use part_reader::OwnedParts;

/// The class of a read. It selects the part of the cache and the budget of store requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ReadClass {
    /// Recent data, near the end of a partition.
    Tail,
    /// Older data.
    CatchUp,
}

impl ReadClass {
    /// The cause of a fetch's store requests, for their metrics.
    pub fn cause(self) -> ReadCause {
        match self {
            Self::Tail => ReadCause::Tail,
            Self::CatchUp => ReadCause::CatchUp,
        }
    }
}

/// A block of an object. Blocks are numbered from the object's start and have [`BLOCK_BYTES`] each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BlockKey {
    /// The object.
    pub object: ObjectName,
    /// The block's number in it.
    pub block: u64,
}

impl BlockKey {
    /// The block before it in its object.
    pub fn previous(&self) -> Option<Self> {
        Some(Self { block: self.block.checked_sub(1)?, ..*self })
    }

    /// The numbers of the blocks that hold a range of an object's bytes.
    pub fn covering(range: &Range<u64>) -> Range<u64> {
        if range.is_empty() {
            return 0..0;
        }
        range.start / BLOCK_BYTES..range.end.div_ceil(BLOCK_BYTES)
    }
}

/// Consecutive block numbers as ranges of at most `length_max` blocks. `blocks` are in ascending order.
pub(crate) fn block_ranges(
    blocks: impl IntoIterator<Item = u64>,
    length_max: u64,
) -> Vec<Range<u64>> {
    let mut ranges: Vec<Range<u64>> = Vec::new();
    for block in blocks {
        match ranges.last_mut() {
            Some(range) if range.end == block && range.end - range.start < length_max => {
                range.end += 1;
            }
            _ => ranges.push(block..block + 1),
        }
    }
    ranges
}

/// The read cache. Shared as an `Arc`; the module describes its contents.
#[derive(Debug)]
pub struct Cache {
    state: Mutex<CacheState>,
    held: Gauge,
}

#[derive(Debug)]
struct CacheState {
    written: Fifo<ObjectName, Arc<WrittenObject>>,
    /// When the newest of the tail's evicted entries was added.
    evicted_up_to: Option<Instant>,
    tail: CachedReads,
    catch_up: CachedReads,
    /// The budget of `written` and `tail` together.
    tail_bytes_max: usize,
    /// The budget of all three.
    bytes_max: usize,
}

impl CacheState {
    fn bytes(&self) -> usize {
        self.written.bytes() + self.tail.bytes() + self.catch_up.bytes()
    }

    /// Evicts the oldest entries until all budgets are kept. Of the tail's two lists, the one above
    /// its half shrinks first; then catch-up returns what it has borrowed.
    fn shrink(&mut self) {
        while self.written.bytes() + self.tail.bytes() > self.tail_bytes_max {
            let blocks_first =
                self.tail.bytes() > self.tail_bytes_max / 2 || self.written.is_empty();
            let evicted = if blocks_first { self.tail.pop() } else { self.written.pop() };
            self.evicted_up_to = self.evicted_up_to.max(evicted);
        }
        // The tail is within its budget, so this ends before catch-up loses its own part.
        while self.bytes() > self.bytes_max {
            if self.catch_up.has_demoted() || !self.evict_passed_tail() {
                self.catch_up.pop();
            }
        }
    }

    /// Evicts an entry of the tail that is older than [`TAIL_KEPT_MIN`], if there is one.
    fn evict_passed_tail(&mut self) -> bool {
        let is_passed =
            |added: Option<Instant>| added.is_some_and(|added| added.elapsed() >= TAIL_KEPT_MIN);
        let evicted = if is_passed(self.written.next_evicted()) {
            self.written.pop()
        } else if is_passed(self.tail.next_evicted()) {
            self.tail.pop()
        } else {
            None
        };
        self.evicted_up_to = self.evicted_up_to.max(evicted);
        evicted.is_some()
    }
}

impl Cache {
    /// A cache of at most `bytes_max` bytes.
    pub fn new(bytes_max: usize, metrics: &Metrics) -> Arc<Self> {
        let catch_up_bytes_max = bytes_max / 100 * CACHE_CATCH_UP_PERCENT;
        let state = CacheState {
            written: Fifo::new(),
            evicted_up_to: None,
            tail: CachedReads::new(),
            catch_up: CachedReads::new(),
            tail_bytes_max: bytes_max - catch_up_bytes_max,
            bytes_max,
        };
        metrics.memory.bytes_max.with(["cache"]).set_bytes(bytes_max);
        let held = metrics.memory.bytes.with(["cache"]);
        Arc::new(Self { state: Mutex::new(state), held })
    }

    /// A cache of [`CACHE_BYTES_DEFAULT`].
    pub fn with_default_size(metrics: &Metrics) -> Arc<Self> {
        Self::new(CACHE_BYTES_DEFAULT, metrics)
    }

    /// An object that this broker wrote, while it is cached.
    pub fn written(&self, name: &ObjectName) -> Option<Arc<WrittenObject>> {
        self.lock().written.get(name).cloned()
    }

    /// The class of reads of an object whose commit this broker saw at `committed`. Its writer does not matter.
    /// Catch-up are merged objects, which hold older data, and those that are older than what the tail's part has
    /// evicted.
    pub fn read_class(&self, name: &ObjectName, committed: Instant) -> ReadClass {
        let is_merged = matches!(name.origin, ObjectOrigin::Merged { .. });
        let is_older = self.lock().evicted_up_to.is_some_and(|evicted| committed <= evicted);
        if is_merged || is_older { ReadClass::CatchUp } else { ReadClass::Tail }
    }

    /// A block, from either part.
    pub fn block(&self, key: &BlockKey) -> Option<Arc<Block>> {
        let state = self.lock();
        state.tail.block(key).or_else(|| state.catch_up.block(key)).cloned()
    }

    /// Whether a block can be had without the store.
    pub fn contains(&self, key: &BlockKey) -> bool {
        let state = self.lock();
        state.written.get(&key.object).is_some()
            || state.tail.block(key).is_some()
            || state.catch_up.block(key).is_some()
    }

    /// A part that was received by itself.
    pub fn part(&self, key: &PartKey) -> Option<Arc<Block>> {
        let state = self.lock();
        state.tail.part(key).or_else(|| state.catch_up.part(key)).cloned()
    }

    /// Whether a part can be had without a request, by itself or in its block.
    pub fn contains_part(&self, key: &PartKey) -> bool {
        self.contains(&key.block()) || self.part(key).is_some()
    }

    /// Bytes in the cache, overhead included.
    pub fn bytes(&self) -> usize {
        self.lock().bytes()
    }

    /// The budget of the whole cache, in bytes.
    fn bytes_max(&self) -> usize {
        self.lock().bytes_max
    }

    /// The part of the cache that the tail leaves to catch-up now, in bytes.
    fn catch_up_bytes(&self) -> usize {
        let state = self.lock();
        state.bytes_max - state.written.bytes() - state.tail.bytes()
    }

    /// The bytes that all read-aheads together may be ahead of their consumers.
    pub fn read_ahead_room(&self) -> u64 {
        let state = self.lock();
        let written = state.written.bytes_added_within(TAIL_KEPT_MIN);
        let kept_for_tail = written + state.tail.bytes_added_within(TAIL_KEPT_MIN);
        (state.bytes_max - kept_for_tail) as u64 / READ_AHEAD_CACHE_SHARE
    }

    /// Removes a damaged block with the whole read that loaded it, and the object as it was written.
    /// The next read of the block asks the store.
    pub fn remove_damaged(&self, key: &BlockKey) {
        let mut state = self.lock();
        state.tail.remove(key);
        state.catch_up.remove(key);
        state.written.remove(&key.object);
        self.report(&state);
    }

    /// Makes a completely served read of catch-up the next to be evicted; `key` is the part that it has
    /// loaded, or is in any of its blocks.
    pub fn demote(&self, key: &PartKey) {
        self.lock().catch_up.demote(key);
    }

    /// Evicts the completely served reads beyond [`SERVED_BYTES_KEPT`].
    pub fn release_served(&self) {
        let mut state = self.lock();
        state.catch_up.keep_demoted(SERVED_BYTES_KEPT);
        self.report(&state);
    }

    fn insert_read(&self, first: BlockKey, blocks: Vec<Arc<Block>>, class: ReadClass) {
        let mut state = self.lock();
        match class {
            ReadClass::Tail => state.tail.push(first, blocks),
            ReadClass::CatchUp => state.catch_up.push(first, blocks),
        }
        state.shrink();
        self.report(&state);
    }

    fn insert_parts(&self, parts: &BTreeMap<PartKey, Arc<Block>>, class: ReadClass) {
        let mut state = self.lock();
        let reads = match class {
            ReadClass::Tail => &mut state.tail,
            ReadClass::CatchUp => &mut state.catch_up,
        };
        parts.iter().for_each(|(key, part)| reads.push_part(*key, Arc::clone(part)));
        state.shrink();
        self.report(&state);
    }

    fn report(&self, state: &CacheState) {
        self.held.set_bytes(state.bytes());
    }

    fn lock(&self) -> MutexGuard<'_, CacheState> {
        self.state.lock()
    }
}

impl WrittenObjects for Cache {
    fn insert_written(&self, name: &ObjectName, _size: u64, chunks: Vec<Bytes>) {
        let object = Arc::new(WrittenObject::new(chunks));
        let bytes = object.size() as usize + CACHE_ENTRY_OVERHEAD_BYTES;
        let mut state = self.lock();
        state.written.push(*name, object, bytes);
        state.shrink();
        self.report(&state);
    }
}

//! A block of an object, as the store returned it.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;

use crate::limits::{BLOCK_BYTES, UNSERVED_SHARE_MAX, VERIFIED_RANGES_MAX};

/// A block, with the ranges whose checksums were verified. Batches cross blocks, so the verifier of a
/// batch marks its range here, and the next reader does not compute the checksum again.
#[derive(Debug)]
pub struct Block {
    bytes: Bytes,
    buffer: Arc<ReadBuffer>,
    /// Disjoint, in order, not touching.
    verified: Mutex<Vec<Range<u64>>>,
}

/// The buffer of one read. Its blocks are slices of it, and each of them keeps all of it in memory.
#[derive(Debug)]
pub struct ReadBuffer {
    length: u64,
    source: BlockSource,
    /// Bytes that went into responses.
    served: AtomicU64,
}

/// Where the bytes of a read came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BlockSource {
    /// The object store.
    Store,
    /// Their owner in the zone, which has verified that the object is the one that was asked for.
    Owner,
}

impl ReadBuffer {
    /// Its length in bytes.
    pub fn length(&self) -> u64 {
        self.length
    }

    /// Where its bytes came from.
    pub fn source(&self) -> BlockSource {
        self.source
    }
}

impl Block {
    /// The blocks of one read, which begins at the start of a block. Nothing of them is verified.
    pub fn split(read: &Bytes, source: BlockSource) -> Vec<Arc<Self>> {
        let length = read.len() as u64;
        let buffer = Arc::new(ReadBuffer { length, source, served: AtomicU64::new(0) });
        (0..length)
            .step_by(BLOCK_BYTES as usize)
            .map(|from| {
                let range = from as usize..length.min(from + BLOCK_BYTES) as usize;
                let buffer = Arc::clone(&buffer);
                Arc::new(Self { bytes: read.slice(range), buffer, verified: Mutex::default() })
            })
            .collect()
    }

    /// Its bytes.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The buffer that its bytes keep in memory.
    pub fn buffer(&self) -> &Arc<ReadBuffer> {
        &self.buffer
    }

    /// Counts bytes that went into a response. `true` when the whole read is served: it is then worth
    /// less than one whose readers still need it.
    pub fn add_served(&self, bytes: u64) -> bool {
        let ReadBuffer { length, served, .. } = &*self.buffer;
        served.fetch_add(bytes, Ordering::Relaxed) + bytes >= length - length / UNSERVED_SHARE_MAX
    }

    /// Whether all bytes of a range (within the block) are verified.
    pub fn is_verified(&self, range: &Range<u64>) -> bool {
        let verified = self.verified.lock();
        range.is_empty() || verified.iter().any(|v| v.start <= range.start && range.end <= v.end)
    }

    /// Marks a range (within the block) as verified.
    pub fn mark_verified(&self, range: Range<u64>) {
        let mut verified = self.verified.lock();
        let first = verified.partition_point(|v| v.end < range.start);
        let after = verified.partition_point(|v| v.start <= range.end);
        let mut joined = range;
        if let Some(touched) = verified.get(first..after.max(first)) {
            for part in touched {
                joined = joined.start.min(part.start)..joined.end.max(part.end);
            }
        }
        verified.splice(first..after.max(first), [joined]);
        verified.truncate(VERIFIED_RANGES_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn touching_verified_ranges_become_one() {
        let block = &Block::split(&Bytes::from_static(&[0; 100]), BlockSource::Store)[0];
        assert!(!block.is_verified(&(0..1)));
        block.mark_verified(10..20);
        block.mark_verified(30..40);
        assert!(block.is_verified(&(12..20)));
        assert!(!block.is_verified(&(12..31)));
        block.mark_verified(20..30);
        assert!(block.is_verified(&(10..40)));
        block.mark_verified(0..5);
        assert!(!block.is_verified(&(0..10)));
        block.mark_verified(0..100);
        assert!(block.is_verified(&(0..100)));
        assert_eq!(block.verified.lock().len(), 1);
    }
}

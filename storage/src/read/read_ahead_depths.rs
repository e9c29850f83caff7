//! How far the broker reads ahead of a consumer that reads a partition in order.
//!
//! Such a consumer gets at most one read-ahead in the time of a request to the store. Its depth therefore doubles whenever
//! the consumer has waited for the store, as long as the depths of all consumers fit into the cache. A consumer of many
//! partitions keeps the smallest depth, because its fetches are long enough.

use ottla_model::{Offset, PartitionId};
use parking_lot::Mutex;

use crate::cache::Fifo;
use crate::limits::{
    READ_AHEAD_BYTES, READ_AHEAD_BYTES_MAX, READ_AHEAD_DEPTH_LIFE, READ_AHEAD_DEPTHS_MAX,
};

/// The depth in bytes of each consumer, by the offset that it will request next.
#[derive(Debug)]
pub(super) struct ReadAheadDepths(Mutex<Fifo<(PartitionId, Offset), u64>>);

/// The records of a partition in one response.
pub(super) struct ServedRecords {
    pub partition: PartitionId,
    pub requested: Offset,
    pub next: Offset,
}

impl ReadAheadDepths {
    pub fn new() -> Self {
        Self(Mutex::new(Fifo::new()))
    }

    /// The bytes to read ahead of a fetch from this offset.
    pub fn get(&self, partition: PartitionId, requested: Offset) -> u64 {
        self.0.lock().get(&(partition, requested)).copied().unwrap_or(READ_AHEAD_BYTES)
    }

    /// Moves a consumer to its next offset. If its fetch has waited for the store, `room` has the bytes that all depths
    /// together may have.
    pub fn advance(&self, served: ServedRecords, room: Option<u64>) {
        let mut depths = self.0.lock();
        while depths.len() >= READ_AHEAD_DEPTHS_MAX
            || depths.next_evicted().is_some_and(|used| used.elapsed() >= READ_AHEAD_DEPTH_LIFE)
        {
            depths.pop();
        }
        let depth = match (depths.remove(&(served.partition, served.requested)), room) {
            // The first fetch after a seek always waits.
            (None, _) => READ_AHEAD_BYTES,
            (Some(depth), None) => depth,
            (Some(depth), Some(room)) => {
                let free = room.saturating_sub(depths.bytes() as u64);
                (2 * depth).min(free).clamp(READ_AHEAD_BYTES, READ_AHEAD_BYTES_MAX)
            }
        };
        depths.push((served.partition, served.next), depth, depth as usize);
    }
}

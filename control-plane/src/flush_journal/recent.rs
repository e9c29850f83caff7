//! The newest staged batches in memory: those that this controller holds, and those that it has read from the others.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;

use bytes::Bytes;
use ottla_format::staged::{FlushPlace, StagedBatch};
use tokio::time::Instant;

use super::limits::{RECENT_AGE_MAX, RECENT_BYTES_MAX, RECENT_OVERHEAD_BYTES};

/// A cache of batches, bounded in bytes and in age.
#[derive(Default)]
pub(super) struct RecentBatches {
    /// The verified checksum of each, and its bytes.
    by_place: BTreeMap<FlushPlace, (u32, Bytes)>,
    /// The oldest first.
    order: VecDeque<(FlushPlace, Instant)>,
    bytes: usize,
}

impl RecentBatches {
    pub fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    pub fn get(&self, batch: &StagedBatch) -> Option<Bytes> {
        let (checksum, bytes) = self.by_place.get(&batch.place)?;
        (*checksum == batch.checksum).then(|| bytes.clone())
    }

    pub fn insert(&mut self, place: FlushPlace, checksum: u32, bytes: Bytes) {
        if self.by_place.contains_key(&place) {
            return;
        }
        self.bytes += bytes.len() + RECENT_OVERHEAD_BYTES;
        self.by_place.insert(place, (checksum, bytes));
        self.order.push_back((place, Instant::now()));
        self.expire();
    }

    /// Forgets the batches that are too old, or too many.
    pub fn expire(&mut self) {
        let now = Instant::now();
        while let Some((place, since)) = self.order.front()
            && (self.bytes > RECENT_BYTES_MAX || now - *since >= RECENT_AGE_MAX)
        {
            let removed = self.by_place.remove(place);
            self.bytes -= removed.map_or(0, |(_, bytes)| bytes.len() + RECENT_OVERHEAD_BYTES);
            self.order.pop_front();
        }
    }
}

/// Records never reach a log line.
impl fmt::Debug for RecentBatches {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecentBatches").field("bytes", &self.bytes).finish_non_exhaustive()
    }
}

//! The positions that a client has reached in partitions by the responses of one connection.
//!
//! A fetch that continues where the last response ended comes from no other broker, so this
//! broker's view is at least as new as anything that the client has seen. Any other fetch may come
//! from a client that read, or produced, at a broker whose view is ahead (I-FWD): its handler first
//! brings the view up to the leader.
//!
//! Positions without memory are forgotten. That costs a query to the leader, which many clients
//! share, and nothing else.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_model::{ClientKey, Offset, PartitionId};
use ottla_storage::budget::{Budget, Reservation};
use ottla_storage::read::{FetchPartitions, FetchedPartition};
use parking_lot::Mutex;

use crate::limits::FETCH_POSITION_BYTES;

/// The positions of one connection. Cheap to clone; clones share them.
#[derive(Clone, Debug)]
pub(crate) struct FetchPositions(Arc<Mutex<ReachedOffsets>>);

#[derive(Debug)]
struct ReachedOffsets {
    budget: Budget,
    client: ClientKey,
    /// The offset behind the last record that the client received.
    offsets: BTreeMap<PartitionId, Offset>,
    memory: Option<Reservation>,
}

impl FetchPositions {
    pub fn new(budget: Budget, client: ClientKey) -> Self {
        let offsets = BTreeMap::new();
        Self(Arc::new(Mutex::new(ReachedOffsets { budget, client, offsets, memory: None })))
    }

    /// Whether the fetch continues in all its partitions where the last response ended.
    pub fn are_continued_by(&self, requested: &FetchPartitions) -> bool {
        let reached = self.0.lock();
        requested.iter().all(|r| reached.offsets.get(&r.partition) == Some(&r.offset))
    }

    /// Moves the positions to the end of a response.
    pub fn advance(&self, requested: &FetchPartitions, fetched: &[FetchedPartition]) {
        let mut reached = self.0.lock();
        for (read, fetched) in requested.iter().zip(fetched) {
            if fetched.error.is_none() {
                let next = fetched.records.next_offset.unwrap_or(read.offset);
                reached.offsets.insert(read.partition, next);
            }
        }
        reached.reserve();
    }

    /// Forgets all positions: the client continues at another broker.
    pub fn clear(&self) {
        self.0.lock().clear();
    }
}

impl ReachedOffsets {
    /// Reserves the memory of further positions, or forgets all.
    fn reserve(&mut self) {
        let bytes = self.offsets.len() * FETCH_POSITION_BYTES;
        let has_memory = match &mut self.memory {
            Some(memory) => bytes <= memory.bytes() || memory.try_grow(bytes - memory.bytes()),
            None => {
                self.memory = self.budget.try_reserve(self.client, bytes);
                self.memory.is_some()
            }
        };
        if !has_memory {
            self.clear();
        }
    }

    fn clear(&mut self) {
        self.offsets.clear();
        self.memory = None;
    }
}

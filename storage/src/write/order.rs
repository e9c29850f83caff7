//! The batches that must keep their order across both routes (I-ORDER).

use std::collections::BTreeSet;

use ottla_model::{PartitionId, ProducerId};

use super::buffer::{ConnectionId, PendingBatch};

/// Batches with one key are stored in the order of their arrival. Others may pass each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OrderKey {
    partition: PartitionId,
    origin: BatchOrigin,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum BatchOrigin {
    /// An idempotent producer, on whichever connection.
    Producer(ProducerId),
    /// Nothing else tells plain producers apart.
    Connection(ConnectionId),
}

impl OrderKey {
    pub(crate) fn of(batch: &PendingBatch) -> Self {
        let plain = BatchOrigin::Connection(batch.connection);
        let origin = batch.producer.map_or(plain, |producer| BatchOrigin::Producer(producer.id));
        Self { partition: batch.partition, origin }
    }
}

/// The keys of a list of batches that only grows. They are collected at the first question, so a broker without inline
/// batches pays nothing.
#[derive(Debug, Default)]
pub(crate) struct OrderKeys {
    keys: BTreeSet<OrderKey>,
    /// The batches that `keys` covers.
    collected: usize,
}

impl OrderKeys {
    /// Whether one of the batches has this key.
    pub(crate) fn contain(&mut self, batches: &[PendingBatch], key: OrderKey) -> bool {
        self.keys.extend(batches.iter().skip(self.collected).map(OrderKey::of));
        self.collected = batches.len();
        self.keys.contains(&key)
    }
}

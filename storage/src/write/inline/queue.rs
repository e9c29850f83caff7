//! The batches that wait for the next inline flush.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use tokio::time::Instant;

use crate::limits::{INLINE_QUEUE_BYTES_MAX, PIPELINE_FULL};
use crate::write::buffer::{BatchPayload, PendingBatch};
use crate::write::order::OrderKey;
use crate::write::seal::route::{BurstAllowance, inline_cost};
use crate::write::seal::shares::ShareClass;

/// A batch on the inline route, with all that a buffer needs of it.
#[derive(Debug)]
pub(crate) struct QueuedBatch {
    pub payload: BatchPayload,
    pub pending: PendingBatch,
    pub class: ShareClass,
    /// The pending produce requests of its connection.
    pub pending_produces: Arc<AtomicU32>,
    pub arrived: Instant,
    /// Its flush deadline in a buffer.
    pub deadline: Instant,
}

impl QueuedBatch {
    pub(crate) fn length(&self) -> usize {
        self.payload.bytes.len()
    }

    fn stays_in_flush(&self, keeps_small: bool) -> bool {
        let is_blocked = self.pending_produces.load(Ordering::Relaxed) >= PIPELINE_FULL;
        // A buffer drops a batch that has failed.
        self.pending.sender.is_some()
            && (keeps_small || is_blocked || self.class != ShareClass::Small)
    }
}

/// The batches that leave the queue at a seal. Each list is in order for every key.
#[derive(Debug, Default)]
pub(crate) struct SealedBatches {
    /// Ascending by key, and so by partition.
    pub inline: Vec<QueuedBatch>,
    pub for_buffer: Vec<QueuedBatch>,
}

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct InlineQueue {
    /// Each list is in arrival order, and not empty.
    by_key: BTreeMap<OrderKey, Vec<QueuedBatch>>,
    cost: usize,
    bursts: BurstAllowance,
}

impl InlineQueue {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    /// The sum of the batches' [`inline_cost`].
    pub(crate) fn cost(&self) -> usize {
        self.cost
    }

    pub(crate) fn push(&mut self, batch: QueuedBatch) {
        self.cost += inline_cost(batch.length());
        assert!(self.cost <= INLINE_QUEUE_BYTES_MAX, "I-BOUND: {} inline bytes wait", self.cost);
        self.by_key.entry(OrderKey::of(&batch.pending)).or_default().push(batch);
    }

    /// Removes the batches of a key.
    pub(crate) fn remove(&mut self, key: OrderKey) -> Vec<QueuedBatch> {
        let batches = self.by_key.remove(&key).unwrap_or_default();
        self.cost -= batches.iter().map(|batch| inline_cost(batch.length())).sum::<usize>();
        batches
    }

    pub(crate) fn remove_all(&mut self) -> Vec<QueuedBatch> {
        self.cost = 0;
        std::mem::take(&mut self.by_key).into_values().flatten().collect()
    }

    /// Removes the batches of all keys that need not wait.
    pub(crate) fn seal(&mut self, mut must_wait: impl FnMut(OrderKey) -> bool) -> SealedBatches {
        let keys: Vec<OrderKey> =
            self.by_key.keys().copied().filter(|key| !must_wait(*key)).collect();
        let ready: Vec<Vec<QueuedBatch>> = keys.into_iter().map(|key| self.remove(key)).collect();
        let small = ready.iter().flatten().filter(|batch| batch.class == ShareClass::Small);
        let keeps_small = self.bursts.keeps(small.map(QueuedBatch::length).sum());
        let mut sealed = SealedBatches::default();
        for batches in ready {
            let stay = batches.iter().all(|batch| batch.stays_in_flush(keeps_small));
            let list = if stay { &mut sealed.inline } else { &mut sealed.for_buffer };
            list.extend(batches);
        }
        sealed
    }

    /// All batches, in order for every key.
    pub(crate) fn batches(&mut self) -> impl Iterator<Item = &mut PendingBatch> {
        self.by_key.values_mut().flatten().map(|batch| &mut batch.pending)
    }
}

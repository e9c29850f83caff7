//! Idempotent producers. Unlike today, an unknown producer may start with any sequence.

use ottla_format::state::{ProducerEntry, RecentBatch};
use ottla_model::{BatchProducer, Sequence, TimestampMs};

use super::{V1Partition, V1State};
use crate::commit::V1Batch;
use crate::limits::PRODUCERS_EXPIRED_MAX;

impl V1Partition {
    /// Whether a batch is stored: it is neither a duplicate, nor out of order, nor of a stale epoch.
    pub(super) fn accepts(&self, batch: &V1Batch) -> bool {
        let Some(sender) = batch.producer else { return true };
        let Some(known) = self.producers.get(&sender.id) else { return true };
        let first = sender.base_sequence;
        if sender.epoch != known.epoch {
            return sender.epoch > known.epoch && first == Sequence::ZERO;
        }
        let sequences = (first, first.plus(batch.records - 1));
        let is_same =
            |stored: &RecentBatch| (stored.base_sequence, stored.last_sequence) == sequences;
        let next = known.batches().last().map_or(Sequence::ZERO, |last| last.last_sequence.plus(1));
        !known.batches().iter().any(is_same) && first == next
    }

    /// Remembers a stored batch. Returns the producer's last use before it.
    pub(super) fn remember(
        &mut self,
        sender: BatchProducer,
        stored: RecentBatch,
        now: TimestampMs,
    ) -> TimestampMs {
        let entry = self.producers.entry(sender.id).or_insert(ProducerEntry::new(sender.epoch));
        if entry.epoch != sender.epoch {
            entry.begin_epoch(sender.epoch);
        }
        entry.push(stored);
        std::mem::replace(&mut entry.last_use, now)
    }
}

impl V1State {
    /// Forgets producers that were last used at `until` or earlier. The partition with the oldest one
    /// comes first, and within it the lowest ids.
    pub(super) fn expire_producers(&mut self, until: TimestampMs) {
        let mut left = PRODUCERS_EXPIRED_MAX;
        while left > 0
            && let Some((_, id, _)) = self.producer_uses.first().copied().filter(|u| u.0 <= until)
        {
            // The first is put back below if the bound spares it.
            let first = self.producer_uses.pop_first();
            let Some(partition) = self.partitions.get_mut(&id) else { continue };
            partition.producers.retain(|producer, entry| {
                let used = (entry.last_use, id, *producer);
                let is_expired = left > 0 && entry.last_use <= until;
                if is_expired {
                    left -= 1;
                    self.producer_uses.remove(&used);
                } else if Some(used) == first {
                    self.producer_uses.insert(used);
                }
                !is_expired
            });
        }
    }
}

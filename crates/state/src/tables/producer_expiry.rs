//! The index that finds the least recently used producers.
//!
//! Each partition with producers has one entry: a time before which none of them was last used. An
//! append does not move the entry. When its time is due, the partition is scanned and inserted
//! again with the time of its oldest producer then.
//!
//! A loaded state rebuilds the index and may have more exact times than the node that wrote the
//! records. Which producers expire must not depend on that. Therefore producers of a partition
//! expire only when its time proves exact. All other times are exact or too early, so this
//! partition then has the oldest producer of all, on every node.

use imbl::OrdSet;
use ottla_model::{PartitionId, TimestampMs};

use super::partition::Partition;

/// See the module. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct ProducerExpiryIndex(OrdSet<(TimestampMs, PartitionId)>);

impl ProducerExpiryIndex {
    /// Inserts a partition after an append, if that brought its first producer.
    pub(crate) fn insert_if_new(&mut self, id: PartitionId, partition: &mut Partition) {
        if partition.expiry_time.is_none() {
            self.insert(id, partition, partition.producers.oldest_use());
        }
    }

    /// Inserts a partition that the index does not have; `None` when it has no producers.
    pub(crate) fn insert(
        &mut self,
        id: PartitionId,
        partition: &mut Partition,
        oldest_use: Option<TimestampMs>,
    ) {
        partition.expiry_time = oldest_use;
        self.0.extend(oldest_use.map(|time| (time, id)));
    }

    /// Removes a deleted partition.
    pub(crate) fn remove(&mut self, id: PartitionId, partition: &Partition) {
        if let Some(time) = partition.expiry_time {
            self.0.remove(&(time, id));
        }
    }

    /// Whether a partition may have producers that were last used at `until` or earlier.
    pub(crate) fn has_due(&self, until: TimestampMs) -> bool {
        self.0.get_min().is_some_and(|(time, _)| *time <= until)
    }

    /// Removes the first of these partitions and returns it with its time.
    pub(crate) fn pop_due(&mut self, until: TimestampMs) -> Option<(TimestampMs, PartitionId)> {
        let first = *self.0.get_min().filter(|(time, _)| *time <= until)?;
        self.0.remove(&first);
        Some(first)
    }
}

//! The keys of records that changed since the last checkpoint.
//!
//! They are a set, not a queue. A key that changes a thousand times is in it once, and the
//! checkpoint reads its value from the state when it is written. Partitions and producers change
//! all the time, so they remember the checkpoint period in which they were last marked: a second
//! mark costs one comparison. Keys are short and of fixed length. Their number bounds the set:
//! beyond [`DIRTY_KEYS_MAX`], everything counts as changed.

use std::collections::BTreeSet;

use ottla_model::{BrokerId, GroupNumber, JobId, Offset, PartitionId, ProducerId, TopicId};

use crate::limits::DIRTY_KEYS_MAX;

/// Keys that changed. Their present values, or their absence, are in the copy of the state that was
/// cut with them. The counters, the times of producer ids and those of the sweep always count as
/// changed.
#[derive(Clone, Debug, Default)]
pub struct DirtyKeys {
    /// Every record of the state changed; the other fields are empty.
    pub(crate) everything: bool,
    pub(crate) topics: BTreeSet<TopicId>,
    pub(crate) partitions: Vec<PartitionId>,
    /// Chunks of extents, by their first base offset.
    pub(crate) extent_chunks: Vec<(PartitionId, Offset)>,
    pub(crate) producers: Vec<(PartitionId, ProducerId)>,
    pub(crate) object_chunks: BTreeSet<u64>,
    /// With their outcomes.
    pub(crate) brokers: BTreeSet<BrokerId>,
    pub(crate) groups: BTreeSet<GroupNumber>,
    pub(crate) group_offsets: BTreeSet<(GroupNumber, PartitionId)>,
    pub(crate) group_fences: BTreeSet<GroupNumber>,
    pub(crate) leases: BTreeSet<JobId>,
    /// The configs of brokers and clients.
    pub(crate) entity_configs: bool,
}

impl DirtyKeys {
    fn everything() -> Self {
        Self { everything: true, ..Self::default() }
    }

    /// How many keys are in the set.
    pub fn len(&self) -> usize {
        self.topics.len()
            + self.partitions.len()
            + self.extent_chunks.len()
            + self.producers.len()
            + self.object_chunks.len()
            + self.brokers.len()
            + self.groups.len()
            + self.group_offsets.len()
            + self.group_fences.len()
            + self.leases.len()
            + usize::from(self.entity_configs)
    }

    /// Whether nothing changed but the counters.
    pub fn is_empty(&self) -> bool {
        !self.everything && self.len() == 0
    }
}

/// The number of the time between two checkpoints. Partitions and producers keep the period in
/// which they were last marked.
pub(crate) type CheckpointPeriod = u32;

/// The set of the present checkpoint period.
#[derive(Debug)]
pub(crate) struct DirtyTracker {
    period: CheckpointPeriod,
    keys: DirtyKeys,
}

impl Default for DirtyTracker {
    /// No checkpoint holds anything of a new state.
    fn default() -> Self {
        Self { period: 1, keys: DirtyKeys::everything() }
    }
}

impl Clone for DirtyTracker {
    /// No checkpoint belongs to a copy of the state.
    fn clone(&self) -> Self {
        Self { period: self.period, keys: DirtyKeys::everything() }
    }
}

impl DirtyTracker {
    /// Begins the next period and returns the keys of this one.
    pub(crate) fn next_period(&mut self) -> DirtyKeys {
        self.period = self.period.wrapping_add(1);
        std::mem::take(&mut self.keys)
    }

    /// The checkpoint holds exactly this state.
    pub(crate) fn mark_nothing(&mut self) {
        self.keys = DirtyKeys::default();
    }

    /// The checkpoint holds nothing of this state.
    pub(crate) fn mark_everything(&mut self) {
        self.keys = DirtyKeys::everything();
    }

    /// Called after each command; a command marks at most a few thousand keys.
    pub(crate) fn enforce_bound(&mut self) {
        if self.keys.len() > DIRTY_KEYS_MAX {
            self.keys = DirtyKeys::everything();
        }
    }

    pub(crate) fn period(&self) -> CheckpointPeriod {
        self.period
    }

    /// The caller marks a partition once per period.
    pub(crate) fn mark_partition(&mut self, partition: PartitionId) {
        if !self.keys.everything {
            self.keys.partitions.push(partition);
        }
    }

    /// The caller does not mark the same chunk twice in succession.
    pub(crate) fn mark_extent_chunk(&mut self, partition: PartitionId, chunk: Offset) {
        if !self.keys.everything {
            self.keys.extent_chunks.push((partition, chunk));
        }
    }

    /// The caller marks a producer once per period.
    pub(crate) fn mark_producer(&mut self, partition: PartitionId, producer: ProducerId) {
        if !self.keys.everything {
            self.keys.producers.push((partition, producer));
        }
    }

    pub(crate) fn mark_topic(&mut self, topic: TopicId) {
        if !self.keys.everything {
            self.keys.topics.insert(topic);
        }
    }

    pub(crate) fn mark_object_chunk(&mut self, chunk: u64) {
        if !self.keys.everything {
            self.keys.object_chunks.insert(chunk);
        }
    }

    pub(crate) fn mark_broker(&mut self, broker: BrokerId) {
        if !self.keys.everything {
            self.keys.brokers.insert(broker);
        }
    }

    pub(crate) fn mark_group(&mut self, group: GroupNumber) {
        if !self.keys.everything {
            self.keys.groups.insert(group);
        }
    }

    pub(crate) fn mark_group_offset(&mut self, group: GroupNumber, partition: PartitionId) {
        if !self.keys.everything {
            self.keys.group_offsets.insert((group, partition));
        }
    }

    pub(crate) fn mark_lease(&mut self, job: JobId) {
        if !self.keys.everything {
            self.keys.leases.insert(job);
        }
    }

    pub(crate) fn mark_entity_configs(&mut self) {
        self.keys.entity_configs |= !self.keys.everything;
    }

    pub(crate) fn mark_group_fence(&mut self, group: GroupNumber) {
        if !self.keys.everything {
            self.keys.group_fences.insert(group);
        }
    }
}

//! The pending offsets of open transactions.

use ottla_format::command::CommittedOffset;
use ottla_format::state::{PendingOffsetEntry, StateKey};
use ottla_model::{AppliedIndex, GroupId, PartitionId, ProducerId};

use super::{FIRST_PARTITION, Transactions, weight};
use crate::change_tracker::ChangeTracker;

/// An offset of a transaction that has ended.
#[derive(Clone, Debug)]
pub(crate) struct PendingOffset {
    pub group: GroupId,
    pub partition: PartitionId,
    pub entry: PendingOffsetEntry,
}

impl Transactions {
    /// The partitions in which a group has a pending offset, in order.
    pub fn pending_partitions(&self, group: &GroupId) -> Vec<PartitionId> {
        let mut partitions: Vec<_> =
            self.pending(group, FIRST_PARTITION).map(|(id, _)| id).collect();
        partitions.dedup();
        partitions
    }

    /// The pending offsets of a group from a partition on.
    fn pending(
        &self,
        group: &GroupId,
        from: PartitionId,
    ) -> impl Iterator<Item = (PartitionId, ProducerId)> {
        let all = self.offsets_by_group.range((group.clone(), from, ProducerId(i64::MIN))..);
        let of_group = all.take_while(move |(owner, ..)| owner == group);
        of_group.map(|(_, partition, producer)| (*partition, *producer))
    }

    /// The position of a group in a producer's transaction.
    pub(crate) fn slot(&self, producer: ProducerId, group: &GroupId) -> Option<u16> {
        let groups = &self.of_producer(producer)?.entry.groups;
        groups.iter().position(|known| known == group).map(|at| at as u16)
    }

    /// The weight that offsets add to a transaction. A replaced offset frees its own.
    pub(crate) fn added_bytes(
        &self,
        producer: ProducerId,
        group: &GroupId,
        offsets: &[&(PartitionId, CommittedOffset)],
    ) -> u64 {
        let slot = self.slot(producer, group);
        let added = offsets.iter().map(|(partition, offset)| {
            let before = slot.and_then(|slot| self.offsets.get(&(producer, slot, *partition)));
            let freed = before.map_or(0, |before| weight(&before.committed.metadata));
            weight(&offset.metadata).saturating_sub(freed)
        });
        added.sum()
    }

    /// Stores an offset of a group that is in the producer's transaction.
    pub(crate) fn put_offset(
        &mut self,
        producer: ProducerId,
        (group, partition): (&GroupId, PartitionId),
        entry: PendingOffsetEntry,
        tracker: &mut ChangeTracker,
    ) {
        let slot = self.slot(producer, group).expect("the caller has added the group");
        self.remove_offset((producer, slot, partition), tracker);
        tracker.added(StateKey::PendingOffset(producer, slot, partition), &entry);
        self.insert_offset((producer, slot, partition), group.clone(), entry);
    }

    pub(super) fn insert_offset(
        &mut self,
        key @ (producer, _, partition): (ProducerId, u16, PartitionId),
        group: GroupId,
        entry: PendingOffsetEntry,
    ) {
        self.charge(producer, weight(&entry.committed.metadata));
        self.offsets_by_group.insert((group, partition, producer));
        self.offsets.insert(key, entry);
    }

    fn remove_offset(
        &mut self,
        key @ (producer, slot, partition): (ProducerId, u16, PartitionId),
        tracker: &mut ChangeTracker,
    ) -> Option<PendingOffset> {
        let entry = self.offsets.remove(&key)?;
        tracker.removed(StateKey::PendingOffset(producer, slot, partition), &entry);
        let group = self.indexed(producer).entry.groups[usize::from(slot)].clone();
        self.offsets_by_group.remove(&(group.clone(), partition, producer));
        let bytes = weight(&entry.committed.metadata);
        self.content_bytes[&producer] -= bytes;
        self.open_bytes -= bytes;
        Some(PendingOffset { group, partition, entry })
    }

    /// Removes and returns the offsets of a producer's transaction, group by group.
    pub(super) fn take_offsets(
        &mut self,
        producer: ProducerId,
        tracker: &mut ChangeTracker,
    ) -> Vec<PendingOffset> {
        let from = self.offsets.range((producer, 0, FIRST_PARTITION)..).map(|(key, _)| *key);
        let keys: Vec<_> = from.take_while(|(owner, ..)| *owner == producer).collect();
        keys.into_iter().filter_map(|key| self.remove_offset(key, tracker)).collect()
    }

    /// Drops the pending offsets that a write at the log entry `at` has overtaken: no commit may undo that write.
    pub(crate) fn supersede(
        &mut self,
        (group, partition): (&GroupId, PartitionId),
        at: AppliedIndex,
        tracker: &mut ChangeTracker,
    ) {
        let pending = self.pending(group, partition).take_while(|(id, _)| *id == partition);
        let keys = pending.filter_map(|(_, producer)| {
            let key = (producer, self.slot(producer, group)?, partition);
            (self.offsets.get(&key)?.written_at < at).then_some(key)
        });
        for key in keys.collect::<Vec<_>>() {
            self.remove_offset(key, tracker);
        }
    }
}

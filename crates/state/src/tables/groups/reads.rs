//! The queries about groups.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use imbl::OrdMap;
use ottla_control_api::{GroupState, GroupSummary, offsets_partition};
use ottla_format::command::CommittedOffset;
use ottla_format::state::StoredOffset;
use ottla_model::{GroupId, Offset, PartitionId, PartitionIndex, TimestampMs};

use super::{Group, Groups};

impl Groups {
    /// A group's metadata and offsets.
    pub fn get(&self, group: &GroupId) -> Option<GroupState> {
        self.by_number.get(self.numbers.get(group)?).map(|group| GroupState {
            kind: group.entry.kind,
            metadata: group.entry.metadata.as_deref().cloned(),
            offsets: group.offsets.iter().map(committed).collect(),
        })
    }

    /// A group's metadata, with its first offset if it has any.
    pub fn metadata(&self, group: &GroupId) -> Option<GroupState> {
        self.by_number.get(self.numbers.get(group)?).map(|group| GroupState {
            kind: group.entry.kind,
            metadata: group.entry.metadata.as_deref().cloned(),
            offsets: group.offsets.iter().take(1).map(committed).collect(),
        })
    }

    /// The first `max` offsets of a group behind the partition `after`, in order.
    pub fn offsets_after(
        &self,
        group: &GroupId,
        after: Option<PartitionId>,
        max: usize,
    ) -> BTreeMap<PartitionId, CommittedOffset> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let group = self.numbers.get(group).and_then(|number| self.by_number.get(number));
        let offsets =
            group.into_iter().flat_map(|group| group.offsets.range((from, Bound::Unbounded)));
        offsets.take(max).map(committed).collect()
    }

    /// The offsets of a group in these partitions, or all of them.
    pub fn offsets(
        &self,
        group: &GroupId,
        partitions: Option<&[PartitionId]>,
    ) -> BTreeMap<PartitionId, CommittedOffset> {
        let number = self.numbers.get(group);
        let Some(group) = number.and_then(|number| self.by_number.get(number)) else {
            return BTreeMap::new();
        };
        match partitions {
            None => group.offsets.iter().map(committed).collect(),
            Some(ids) => {
                let known = ids.iter().filter_map(|id| Some((id, group.offsets.get(id)?)));
                known.map(committed).collect()
            }
        }
    }

    /// The committed offset of a group in a partition.
    pub fn committed(&self, group: &GroupId, partition: PartitionId) -> Option<Offset> {
        let group = self.by_number.get(self.numbers.get(group)?)?;
        group.offsets.get(&partition).map(|offset| offset.committed.offset)
    }

    /// The first `max` groups with members after the id `after`, in the order of their ids.
    pub fn with_members(&self, after: Option<&GroupId>, max: usize) -> Vec<GroupId> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.active.range::<_, GroupId>((from, Bound::Unbounded)).take(max).cloned().collect()
    }

    /// The groups with metadata or offsets from an id on, in the order of their ids.
    pub(crate) fn listed_from(&self, from: &GroupId) -> impl Iterator<Item = &Arc<Group>> {
        let numbers = self.numbers.range(from.clone()..);
        numbers
            .filter_map(|(_, number)| self.by_number.get(number))
            .filter(|group| group.is_listed())
    }

    /// The first `max` groups with metadata or offsets after the id `after`, in the order of their ids.
    pub fn list(&self, after: Option<&GroupId>, max: usize) -> Vec<GroupSummary> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let numbers = self.numbers.range::<_, GroupId>((from, Bound::Unbounded));
        let groups = numbers.filter_map(|(_, number)| self.by_number.get(number));
        let known = groups.filter(|group| group.is_listed());
        let summary = |group: &Arc<Group>| GroupSummary {
            id: group.entry.id.clone(),
            kind: group.entry.kind,
            protocol_type: match &group.entry.metadata {
                Some(metadata) => metadata.protocol_type.clone(),
                None => "".into(),
            },
            has_members: group.entry.has_members(),
        };
        known.take(max).map(summary).collect()
    }

    /// The first `max` offsets of a group behind the partition `after` that were committed at `until` or before
    /// it.
    pub fn old_offsets(
        &self,
        group: &GroupId,
        after: Option<PartitionId>,
        until: TimestampMs,
        max: usize,
    ) -> Vec<PartitionId> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let group = self.numbers.get(group).and_then(|number| self.by_number.get(number));
        let offsets =
            group.into_iter().flat_map(|group| group.offsets.range((from, Bound::Unbounded)));
        let old = offsets.filter(|(_, offset)| offset.is_from_before(until));
        old.take(max).map(|(partition, _)| *partition).collect()
    }

    /// The time of the newest offset or metadata in each partition of the offsets topic. Visits every offset.
    pub(crate) fn scan_last_writes(&self) -> OrdMap<PartitionIndex, TimestampMs> {
        let mut last_writes = OrdMap::new();
        for group in self.by_number.values() {
            let commits = group.offsets.values().filter_map(|offset| offset.committed_at);
            if let Some(at) = commits.chain(group.entry.written_at).max() {
                let last = last_writes.entry(offsets_partition(&group.entry.id)).or_insert(at);
                *last = at.max(*last);
            }
        }
        last_writes
    }

    /// Whether a group has been idle since `until` or longer.
    pub fn has_idle_since(&self, until: TimestampMs) -> bool {
        self.idle.get_min().is_some_and(|(since, _)| *since <= until)
    }
}

fn committed((partition, offset): (&PartitionId, &StoredOffset)) -> (PartitionId, CommittedOffset) {
    (*partition, offset.committed.clone())
}

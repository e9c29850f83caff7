//! Commands of consumer groups. A group exists while it has members or offsets.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_format::command::{CommittedOffset, GroupMetadata};
use ottla_model::{GroupId, PartitionId, TimestampMs, TopicId};

use super::V1State;
use crate::limits::GROUPS_EXPIRED_MAX;

/// A group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct V1Group {
    pub metadata: Option<Arc<GroupMetadata>>,
    pub offsets: BTreeMap<PartitionId, CommittedOffset>,
    /// `None` while it has members, and in a snapshot of version 1.
    pub idle_since: Option<TimestampMs>,
}

impl V1Group {
    pub fn has_members(&self) -> bool {
        self.metadata.as_ref().is_some_and(|metadata| !metadata.members.is_empty())
    }

    pub fn exists(&self) -> bool {
        self.has_members() || !self.offsets.is_empty()
    }

    fn mark_used(&mut self, now: TimestampMs) {
        self.idle_since = (!self.has_members()).then_some(now);
    }
}

impl V1State {
    pub(super) fn commit_offsets(
        &mut self,
        id: &GroupId,
        mut offsets: Vec<(PartitionId, CommittedOffset)>,
    ) {
        offsets.retain(|(partition, _)| self.partitions.contains_key(partition));
        if !offsets.is_empty() {
            let group = self.groups.entry(id.clone()).or_default();
            group.offsets.extend(offsets);
            group.mark_used(self.counters.time);
        }
    }

    pub(super) fn put_group(&mut self, id: GroupId, metadata: GroupMetadata) {
        let mut group = self.groups.remove(&id).unwrap_or_default();
        group.metadata = Some(Arc::new(metadata));
        group.mark_used(self.counters.time);
        if group.exists() {
            self.groups.insert(id, group);
        }
    }

    /// Forgets groups that are idle since `until` or longer, the longest idle first. A group without
    /// an idle time comes before all others, and gets one instead.
    pub(super) fn expire_groups(&mut self, until: TimestampMs) {
        let idle = self.groups.iter().filter(|(_, group)| !group.has_members());
        let idle = idle.map(|(id, group)| (group.idle_since, id.clone()));
        let mut due: Vec<_> = idle.filter(|(since, _)| *since <= Some(until)).collect();
        due.sort_unstable();
        for (since, id) in due.into_iter().take(GROUPS_EXPIRED_MAX) {
            if since.is_some() {
                self.groups.remove(&id);
            } else {
                self.groups.entry(id).and_modify(|group| group.mark_used(self.counters.time));
            }
        }
    }

    pub(super) fn forget_offsets_in(&mut self, topic: TopicId) {
        self.groups.retain(|_, group| {
            group.offsets.retain(|partition, _| partition.topic != topic);
            group.exists()
        });
    }
}

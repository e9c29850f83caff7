//! The consumer groups of the model.

use std::collections::BTreeMap;

use ottla_format::command::*;
use ottla_model::*;

#[derive(Clone, Debug, Default)]
pub(in crate::tests) struct ModelGroups {
    pub(in crate::tests) offsets: BTreeMap<(GroupId, PartitionId), CommittedOffset>,
    pub(in crate::tests) metadata: BTreeMap<GroupId, GroupMetadata>,
    /// The epoch and the sequence of each group's last write.
    pub(in crate::tests) fences: BTreeMap<GroupId, (u64, u64)>,
    /// The group of every number that was assigned so far.
    pub(in crate::tests) numbers: Vec<GroupId>,
    /// When an offset was committed, if the feature level keeps that.
    committed_at: BTreeMap<(GroupId, PartitionId), i64>,
    /// When a group was last written, or loaded.
    used: BTreeMap<GroupId, i64>,
}

impl ModelGroups {
    pub(in crate::tests) fn exists(&self, group: &GroupId) -> bool {
        let has_members = self.metadata.get(group).is_some_and(|g| !g.members.is_empty());
        has_members || self.has_offsets(group) || self.fences.contains_key(group)
    }

    fn has_offsets(&self, group: &GroupId) -> bool {
        self.offsets.keys().any(|(of, _)| of == group)
    }

    pub(super) fn take(&mut self, group: &GroupId, epoch: u64, (now, level): (i64, FeatureLevel)) {
        if self.exists(group) {
            self.fences.insert(group.clone(), (epoch, 0));
            if level >= FeatureLevel(7) {
                self.used.insert(group.clone(), now);
            }
        }
    }

    pub(super) fn remove_members(&mut self, now: i64) {
        for (group, before) in self.metadata.clone() {
            if !before.members.is_empty() {
                let empty =
                    GroupMetadata { members: vec![], leader: None, protocol: None, ..before };
                self.metadata.insert(group.clone(), empty);
                self.used.insert(group.clone(), now);
                if !self.exists(&group) {
                    self.metadata.remove(&group);
                    self.used.remove(&group);
                }
            }
        }
    }

    /// A group that exists accepts only its last author, with this write or a later one.
    fn check_fence(&self, group: &GroupId, write: Option<GroupFence>) -> Result<(), Fenced> {
        let last = self.fences.get(group).copied();
        let write = write.map(|write| (write.epoch.0, write.sequence));
        let same_epoch = last.map(|last| last.0) == write.map(|write| write.0);
        let is_accepted = !self.exists(group) || (same_epoch && last <= write);
        if is_accepted { Ok(()) } else { Err(Fenced) }
    }

    /// Everything that each write of a group changes.
    fn wrote(&mut self, group: &GroupId, write: Option<GroupFence>, now: i64) {
        self.used.insert(group.clone(), now);
        if let Some(write) = write {
            self.fences.insert(group.clone(), (write.epoch.0, write.sequence));
        }
    }

    pub(super) fn commit(
        &mut self,
        group: &GroupId,
        write: Option<GroupFence>,
        offsets: Vec<(PartitionId, CommittedOffset)>,
        (now, level): (i64, FeatureLevel),
    ) -> Result<(), Fenced> {
        self.check_fence(group, write)?;
        if offsets.is_empty() {
            return Ok(());
        }
        if !self.exists(group) {
            self.numbers.push(group.clone());
        }
        for (id, offset) in offsets {
            let key = (group.clone(), id);
            self.committed_at.remove(&key);
            if level >= FeatureLevel(6) {
                self.committed_at.insert(key.clone(), now);
            }
            self.offsets.insert(key, offset);
        }
        self.wrote(group, write, now);
        Ok(())
    }

    pub(super) fn put(&mut self, put: &PutGroup, now: i64) -> Result<(), Fenced> {
        self.check_fence(&put.group, put.fence)?;
        let is_needed = self.has_offsets(&put.group) || put.fence.is_some();
        if put.metadata.members.is_empty() && !is_needed {
            self.metadata.remove(&put.group);
            return Ok(());
        }
        if !self.exists(&put.group) {
            self.numbers.push(put.group.clone());
        }
        self.metadata.insert(put.group.clone(), put.metadata.clone());
        self.wrote(&put.group, put.fence, now);
        Ok(())
    }

    pub(super) fn delete_offsets(&mut self, delete: &DeleteOffsets) -> Result<(), Fenced> {
        let DeleteOffsets { group, partitions, fence, committed_until, .. } = delete;
        self.check_fence(group, Some(*fence))?;
        if self.exists(group) {
            let committed_at = &self.committed_at;
            let is_due = |key: &(GroupId, PartitionId)| {
                committed_until
                    .is_none_or(|until| committed_at.get(key).is_some_and(|at| *at <= until.0))
            };
            self.offsets
                .retain(|key, _| key.0 != *group || !partitions.contains(&key.1) || !is_due(key));
            self.fences.insert(group.clone(), (fence.epoch.0, fence.sequence));
        }
        Ok(())
    }

    pub(super) fn delete(&mut self, delete: &DeleteGroup, now: i64) -> Result<(), Fenced> {
        let DeleteGroup { group, fence, .. } = delete;
        self.check_fence(group, Some(*fence))?;
        if self.exists(group) {
            self.metadata.remove(group);
            self.offsets.retain(|(of, _), _| of != group);
            self.wrote(group, Some(*fence), now);
        }
        Ok(())
    }

    pub(super) fn forget_topic(&mut self, topic: TopicId) {
        self.offsets.retain(|(_, partition), _| partition.topic != topic);
        let gone: Vec<_> = self.metadata.keys().filter(|id| !self.exists(id)).cloned().collect();
        self.metadata.retain(|group, _| !gone.contains(group));
    }

    pub(super) fn expire(&mut self, until: i64) {
        let has_members =
            |group: &GroupId| self.metadata.get(group).is_some_and(|g| !g.members.is_empty());
        let due = self.used.iter().filter(|(group, at)| **at <= until && !has_members(group));
        let due: Vec<GroupId> = due.map(|(group, _)| group.clone()).collect();
        for group in due {
            self.metadata.remove(&group);
            self.fences.remove(&group);
            self.offsets.retain(|(of, _), _| *of != group);
        }
    }
}

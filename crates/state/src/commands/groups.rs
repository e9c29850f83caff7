//! The fence, committed offsets, durable metadata, deletion and expiry of consumer groups.

use ottla_format::command::{
    CommandReply, CommitOffsets, CommittedOffset, DeleteGroup, DeleteOffsets, Fenced, PutGroup,
    TakeGroup,
};
use ottla_model::{GroupEpoch, PartitionId, TimestampMs};

use crate::State;
use crate::view_changes::ViewChanges;

impl State {
    /// Assigns the index of the command as group epoch: it is higher than all before, and no group
    /// has to be remembered for that.
    pub(super) fn take_group(
        &mut self,
        take: &TakeGroup,
        _: &mut ViewChanges,
    ) -> Result<GroupEpoch, Fenced> {
        self.check_not_fenced(take.author)?;
        let epoch = GroupEpoch(self.applied.0);
        self.groups.take(&take.group, epoch, &mut self.tracker);
        Ok(epoch)
    }

    /// Stores offsets and returns the partitions that do not exist.
    pub(super) fn commit_offsets(
        &mut self,
        commit: &CommitOffsets,
        _: &mut ViewChanges,
    ) -> Result<Vec<PartitionId>, Fenced> {
        self.check_not_fenced(commit.author)?;
        self.groups.check_fence(&commit.group, commit.fence)?;
        let exists = |(partition, _): &&(PartitionId, CommittedOffset)| {
            self.topics.partition(*partition).is_some()
        };
        let (known, unknown): (Vec<_>, Vec<_>) = commit.offsets.iter().partition(exists);
        if !known.is_empty() {
            self.groups.commit_offsets(commit, &known, &mut self.tracker);
        }
        Ok(unknown.into_iter().map(|(partition, _)| *partition).collect())
    }

    pub(super) fn put_group(&mut self, put: &PutGroup, _: &mut ViewChanges) -> Result<(), Fenced> {
        self.check_not_fenced(put.author)?;
        self.groups.check_fence(&put.group, put.fence)?;
        self.groups.put(put, &mut self.tracker);
        Ok(())
    }

    pub(super) fn delete_offsets(
        &mut self,
        delete: &DeleteOffsets,
        _: &mut ViewChanges,
    ) -> Result<(), Fenced> {
        self.check_not_fenced(delete.author)?;
        self.groups.check_fence(&delete.group, Some(delete.fence))?;
        self.groups.delete_offsets(delete, &mut self.tracker);
        Ok(())
    }

    pub(super) fn delete_group(
        &mut self,
        delete: &DeleteGroup,
        _: &mut ViewChanges,
    ) -> Result<(), Fenced> {
        self.check_not_fenced(delete.author)?;
        self.groups.check_fence(&delete.group, Some(delete.fence))?;
        self.groups.delete(delete, &mut self.tracker);
        Ok(())
    }

    pub(super) fn expire_groups(
        &mut self,
        &until: &TimestampMs,
        _: &mut ViewChanges,
    ) -> CommandReply {
        self.groups.expire(until, &mut self.tracker);
        CommandReply::Done
    }
}

//! The offsets of a Streams group: who may read and store them, and which ones an operator may delete.
//!
//! A member's epoch moves with its heartbeats, while its producer commits. Refusing every earlier epoch would abort a
//! transaction in each rebalance. So an earlier epoch is enough for the tasks that the member has held ever since.
//! The present epoch is enough for all partitions but those of another member's tasks.
//!
//! Source: `StreamsGroup.validateOffsetCommit`.

use ottla_model::ClientName;

use super::group::StreamsGroup;
use super::members::StreamsMember;
use crate::action::GroupAction;
use crate::error::GroupError;
use crate::request::{ConsumerEpoch, GroupDeletion, OffsetCommit, RequestId};
use crate::response::GroupResponse;

impl StreamsGroup {
    /// Checks the sender and stores the offsets. The outcome of the write is the response.
    pub(super) fn commit_offsets(&mut self, request: RequestId, commit: OffsetCommit) {
        match self.check_offset_commit(&commit) {
            Ok(()) => self.actions.push(GroupAction::store(request, commit)),
            Err(error) => self.respond(request, GroupResponse::OffsetCommit(Err(error))),
        }
    }

    fn check_offset_commit(&self, commit: &OffsetCommit) -> Result<(), GroupError> {
        let is_of_operator = commit.generation < 0 && self.is_empty();
        if is_of_operator || commit.is_of_anonymous_transaction() {
            return Ok(());
        }
        let member = self.members.roster.get(&commit.member_id).ok_or(GroupError::UnknownMember)?;
        // Clients before version 9 do not understand the errors of this protocol.
        if !commit.supports_group_id_not_found && commit.transaction.is_none() {
            return Err(GroupError::Unsupported);
        }
        if self.may_commit(member, commit) { Ok(()) } else { Err(GroupError::StaleMemberEpoch) }
    }

    fn may_commit(&self, member: &StreamsMember, commit: &OffsetCommit) -> bool {
        if member.tasks.is_away() || commit.generation > member.tasks.epoch {
            return false;
        }
        let is_current = commit.generation == member.tasks.epoch;
        commit.offsets.keys().all(|partition| {
            let Some(task) = self.application.task_of(*partition) else { return is_current };
            match member.tasks.active_since.get(&task) {
                Some(since) => *since <= commit.generation,
                // A client may still start a task that was taken back before it had reported it.
                None => is_current && !self.members.is_active(&task),
            }
        })
    }

    /// Checks that a member that reads offsets knows its epoch. It cannot know one that is not stored yet.
    pub(super) fn check_reader(&self, reader: &ConsumerEpoch) -> Result<(), GroupError> {
        let member = self.members.roster.get(&reader.member_id).ok_or(GroupError::UnknownMember)?;
        let may_be_behind = !self.changes.is_stored(member.change);
        let is_current = reader.epoch == member.tasks.epoch
            || (may_be_behind && reader.epoch == member.tasks.confirmed_epoch);
        if is_current { Ok(()) } else { Err(GroupError::StaleMemberEpoch) }
    }

    /// Records that the control plane stores an offset of the group.
    pub fn offsets_stored(&mut self) {
        self.is_stored = true;
    }

    /// Checks a deletion and stores it. The response follows the write.
    pub(super) fn delete(&mut self, request: RequestId, deletion: GroupDeletion) {
        if deletion == GroupDeletion::Group && !self.can_unload() {
            return self.respond(request, GroupResponse::Delete(Err(GroupError::NotEmpty)));
        }
        let deletion = deletion.without_used(self.is_empty(), |topic| self.consumes(topic));
        self.actions.push(GroupAction::Delete(request, deletion));
    }

    /// Whether members read a topic under this name.
    pub fn consumes(&self, topic: &ClientName) -> bool {
        !self.is_empty() && self.application.reads(topic.as_str())
    }
}

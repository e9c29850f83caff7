//! The offsets of a consumer group: who may read and store them, and which ones an operator may delete.
//!
//! Sources: `ConsumerGroup.validateOffsetCommit`, `validateOffsetFetch`, `isSubscribedToTopic`.

use ottla_model::ClientName;

use super::group::ConsumerGroup;
use super::members::ConsumerMember;
use crate::action::GroupAction;
use crate::error::GroupError;
use crate::request::{ConsumerEpoch, GroupDeletion, OffsetCommit, RequestId};
use crate::response::GroupResponse;

impl ConsumerGroup {
    /// Checks the sender and stores the offsets. The outcome of the write is the response.
    pub(super) fn commit_offsets(&mut self, request: RequestId, commit: OffsetCommit) {
        match self.check_offset_commit(&commit) {
            Ok(()) => self.actions.push(GroupAction::store(request, commit)),
            Err(error) => self.respond(request, GroupResponse::OffsetCommit(Err(error))),
        }
    }

    fn check_offset_commit(&self, commit: &OffsetCommit) -> Result<(), GroupError> {
        if commit.generation < 0 && self.members.is_empty() {
            // An operator, or a client that assigns its partitions itself.
            return Ok(());
        }
        if commit.is_of_anonymous_transaction() {
            return Ok(());
        }
        let consumer =
            ConsumerEpoch { member_id: commit.member_id.clone(), epoch: commit.generation };
        match self.check_consumer(&consumer) {
            // Clients before version 9 do not understand the errors of this protocol.
            Ok(false) if !commit.supports_group_id_not_found && commit.transaction.is_none() => {
                Err(GroupError::Unsupported)
            }
            result => result.map(|_| ()),
        }
    }

    /// Checks that a member exists and knows its epoch. Returns whether it speaks the classic protocol.
    pub(super) fn check_consumer(&self, consumer: &ConsumerEpoch) -> Result<bool, GroupError> {
        let member = self.members.get(&consumer.member_id).ok_or(GroupError::UnknownMember)?;
        let is_classic = member.classic.is_some();
        match self.knows_epoch(member, consumer.epoch) {
            true => Ok(is_classic),
            false if is_classic => Err(GroupError::IllegalGeneration),
            false => Err(GroupError::StaleMemberEpoch),
        }
    }

    /// Whether a member that names this epoch is up to date. It cannot know an epoch that is not stored yet.
    pub(super) fn knows_epoch(&self, member: &ConsumerMember, epoch: i32) -> bool {
        let may_be_behind = !self.changes.is_stored(member.change);
        let assignment = &member.assignment;
        epoch == assignment.epoch || (may_be_behind && epoch == assignment.confirmed_epoch)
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
        self.subscriptions.match_stored();
        let deletion = deletion.without_used(self.is_empty(), |topic| self.is_subscribed(topic));
        self.actions.push(GroupAction::Delete(request, deletion));
    }

    /// Whether a member subscribes to a topic under this name.
    pub(crate) fn consumes(&mut self, topic: &ClientName) -> bool {
        self.subscriptions.match_stored();
        self.is_subscribed(topic)
    }

    fn is_subscribed(&self, topic: &ClientName) -> bool {
        let is_named = self.members.iter().any(|m| m.subscription.topics.contains(topic.as_str()));
        is_named || self.subscriptions.has_pattern_for(topic)
    }
}

//! OffsetCommit: who may store offsets for a group.

use tokio::time::Instant;

use super::group::{ClassicGroup, ClassicGroupState, Existence};
use crate::action::GroupAction;
use crate::error::GroupError;
use crate::request::{OffsetCommit, RequestId};
use crate::response::GroupResponse;

impl ClassicGroup {
    /// Checks the sender and stores the offsets. The outcome of the write is the response.
    pub(super) fn commit_offsets(
        &mut self,
        now: Instant,
        request: RequestId,
        commit: OffsetCommit,
    ) {
        if let Err(error) = self.check_offset_commit(&commit) {
            return self.respond(request, GroupResponse::OffsetCommit(Err(error)));
        }
        if commit.generation >= 0 {
            // A commit by a member counts as a heartbeat.
            self.renew_session(now, &commit.member_id);
        }
        self.set_created();
        self.actions.push(GroupAction::store(request, commit));
    }

    /// Records that the control plane stores an offset of the group.
    pub fn offsets_stored(&mut self) {
        self.existence = Existence::Stored;
    }

    fn check_offset_commit(&self, commit: &OffsetCommit) -> Result<(), GroupError> {
        if commit.generation < 0 && self.state == ClassicGroupState::Empty {
            // An operator, or a client that assigns its partitions itself.
            return Ok(());
        }
        if commit.is_of_anonymous_transaction() {
            return Ok(());
        }
        if self.existence == Existence::New {
            return Err(if commit.supports_group_id_not_found {
                GroupError::GroupNotFound
            } else {
                GroupError::IllegalGeneration
            });
        }
        self.check_member(&commit.member_id, commit.instance_id.as_deref())?;
        if commit.generation != self.generation.id {
            return Err(GroupError::IllegalGeneration);
        }
        if self.state == ClassicGroupState::CompletingRebalance && commit.transaction.is_none() {
            // Its partitions may belong to another member in this generation. That member waits for pending offsets.
            return Err(GroupError::RebalanceInProgress);
        }
        Ok(())
    }
}

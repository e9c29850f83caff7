//! LeaveGroup: members that leave, or that an operator removes.

use tokio::time::Instant;
use tracing::info;

use super::group::ClassicGroup;
use crate::action::{GroupAction, StoreReason};
use crate::error::GroupError;
use crate::request::{LeaveGroup, LeavingMember, RequestId};
use crate::response::{GroupResponse, LeaveResults};

impl ClassicGroup {
    pub(super) fn leave(&mut self, now: Instant, request: RequestId, leave: LeaveGroup) {
        let members = self.members.len();
        let results: LeaveResults =
            leave.members.iter().map(|member| self.leave_member(member)).collect();
        if self.members.len() < members {
            self.rebalance_or_complete_join(now, "a member left");
        } else {
            // A rebalance may have waited for a pending member that left.
            self.maybe_complete_join(now);
        }
        // The response to the last member follows the write of the empty group.
        for action in &mut self.actions {
            if let GroupAction::StoreMetadata(StoreReason::EmptyGroup { leave }, _) = action {
                *leave = Some((request, results));
                return;
            }
        }
        self.respond(request, GroupResponse::LeaveGroup(Ok(results)));
    }

    fn leave_member(&mut self, leaving: &LeavingMember) -> Result<(), GroupError> {
        let instance_id = leaving.instance_id.as_deref();
        let member_id = if leaving.member_id.is_empty() {
            // An operator removes a static member by its instance id alone.
            let member_id = instance_id.and_then(|id| self.members.static_member(id));
            member_id.cloned().ok_or(GroupError::UnknownMember)?
        } else {
            if !self.pending_members.contains_key(&leaving.member_id) {
                self.check_member(&leaving.member_id, instance_id)?;
            }
            leaving.member_id.clone()
        };
        info!(group = %self.id, %member_id, reason = leaving.reason.as_deref(), "a member leaves");
        self.remove_member(&member_id, GroupError::UnknownMember);
        Ok(())
    }

    /// Answers the LeaveGroup of the last member, whether the empty group could be stored or not.
    /// If not, the next coordinator loads members that are gone, and their sessions expire there.
    pub(super) fn empty_group_stored(&mut self, leave: Option<(RequestId, LeaveResults)>) {
        if let Some((request, results)) = leave {
            self.respond(request, GroupResponse::LeaveGroup(Ok(results)));
        }
    }
}

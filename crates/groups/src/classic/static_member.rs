//! Static members (KIP-345), which return under their instance id.
//!
//! A static member that joins without a member id receives a new one, and its previous id is
//! fenced. A stable group does not rebalance for it unless the selected protocol would change.

use std::sync::Arc;

use tokio::time::Instant;
use tracing::info;

use super::group::{ClassicGroup, ClassicGroupState};
use crate::action::{GroupAction, ReplacedStaticMember, StoreReason};
use crate::error::GroupError;
use crate::request::{JoinGroup, RequestId};
use crate::response::{GroupResponse, JoinGroupError};

impl ClassicGroup {
    pub(super) fn join_static_member(
        &mut self,
        now: Instant,
        request: RequestId,
        join: JoinGroup,
        instance_id: &str,
    ) {
        match self.members.static_member(instance_id).cloned() {
            Some(previous_id) => self.replace_static_member(now, request, &join, &previous_id),
            None => {
                let member_id = join.new_member_id.clone();
                self.add_member(now, request, join, member_id);
            }
        }
    }

    fn replace_static_member(
        &mut self,
        now: Instant,
        request: RequestId,
        join: &JoinGroup,
        previous_id: &str,
    ) {
        let member_id = join.new_member_id.clone();
        if !self.charge_update(previous_id, join, &member_id) {
            return self.refuse_join(request, GroupError::NotAvailable, "".into());
        }
        info!(
            group = %self.id, state = ?self.state, %member_id, previous_id,
            instance_id = join.instance_id.as_deref(), reason = join.reason.as_deref(),
            "a static member returns"
        );
        let previous_leader = self.generation.leader.clone();
        self.replace_member_id(previous_id, member_id.clone());
        self.update_member(request, &member_id, join);
        self.renew_session(now, &member_id);
        match self.state {
            ClassicGroupState::Stable
                if self.generation.protocol == self.members.select_protocol() =>
            {
                let reason = StoreReason::StaticMemberReplaced(ReplacedStaticMember {
                    request,
                    member_id,
                    generation: self.generation.id,
                    supports_skipping_assignment: join.supports_skipping_assignment,
                    previous_leader,
                });
                let metadata = self.metadata();
                self.actions.push(GroupAction::StoreMetadata(reason, metadata));
            }
            ClassicGroupState::Stable => {
                self.rebalance_or_complete_join(now, "a static member changed the protocol");
            }
            // The leader may already know the previous id; its assignment would lack the new one.
            ClassicGroupState::CompletingRebalance => {
                self.prepare_rebalance(now, "a static member returned");
            }
            ClassicGroupState::PreparingRebalance | ClassicGroupState::Empty => {
                self.maybe_complete_join(now);
            }
        }
    }

    /// Replaces the id of a static member. Requests that wait under the previous id are fenced.
    fn replace_member_id(&mut self, previous_id: &str, member_id: Arc<str>) {
        let Some(mut member) = self.members.remove(previous_id) else { return };
        let fenced =
            JoinGroupError { error: GroupError::FencedInstance, member_id: member.id.clone() };
        member.refuse_waiting_requests(fenced, &mut self.actions);
        if self.is_leader(previous_id) {
            self.generation.leader = Some(member_id.clone());
        }
        self.pending_sync.replace(previous_id, &member_id);
        member.id = member_id;
        member.is_new = false;
        self.members.add(member);
    }

    /// Answers a static member once its new id is stored, or could not be. A rebalance that began
    /// meanwhile answers it at its end instead.
    pub(super) fn static_member_stored(
        &mut self,
        now: Instant,
        replaced: ReplacedStaticMember,
        result: Result<(), GroupError>,
    ) {
        let ReplacedStaticMember { request, member_id, .. } = replaced;
        let member = self.members.get(&member_id);
        let is_waiting = member.is_some_and(|member| member.join_request == Some(request));
        let is_current =
            self.state == ClassicGroupState::Stable && self.generation.id == replaced.generation;
        if !is_waiting || !is_current {
            return;
        }
        self.members.set_join_request(&member_id, None);
        self.renew_session(now, &member_id);
        if let Err(error) = result {
            // The member keeps its new id here, so the previous one stays fenced. The client has
            // not received the new id and joins again without any.
            return self.refuse_join(request, error, "".into());
        }
        let Some(member) = self.members.get(&member_id) else { return };
        let mut joined = self.joined_group(member);
        let is_leader = self.is_leader(&member_id);
        if replaced.supports_skipping_assignment {
            joined.skip_assignment = is_leader;
        } else if is_leader {
            // An older client would compute an assignment that this group does not need. The
            // previous leader's id belongs to no member now, so the client acts as a follower.
            joined.leader = replaced.previous_leader;
            joined.members = Vec::new();
        }
        self.respond(request, GroupResponse::JoinGroup(Ok(joined)));
    }
}

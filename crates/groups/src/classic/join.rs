//! JoinGroup: new members, and members that join again.
//!
//! - A dynamic member without an id receives one and joins again with it (KIP-394). So a client
//!   that gives up and retries leaves no dead member behind. Clients before version 4 join at once.
//! - A static member (KIP-345) that returns without an id replaces its previous member id
//!   (`static_member`).
//! - The memory of a member is charged before the member is kept. A refusal changes nothing:
//!   present members stay, and a pending member id remains valid.
//! - A follower that joins again without a change receives the present generation. A leader that
//!   joins again always starts a rebalance: that is how it requests one.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;
use tracing::info;

use super::group::{ClassicGroup, ClassicGroupState, Existence};
use super::members::{Member, PendingMember};
use super::metadata::duration_of;
use super::rebalance::JoinTimer;
use crate::budget::{Charge, MemoryPriority};
use crate::error::GroupError;
use crate::limits::{
    GROUP_METADATA_BYTES_MAX, NEW_MEMBER_JOIN_TIMEOUT, PENDING_MEMBER_LIFE_MAX,
    REBALANCE_TIMEOUT_MAX,
};
use crate::options::GroupOptions;
use crate::request::{JoinGroup, RequestId};
use crate::response::GroupResponse;
use crate::sizes::{self, MemberSize};

impl JoinGroup {
    pub(crate) fn session_timeout(&self) -> Duration {
        duration_of(self.session_timeout_ms)
    }

    pub(crate) fn rebalance_timeout(&self) -> Duration {
        let ms = self.rebalance_timeout_ms;
        let timeout = duration_of(if ms < 0 { self.session_timeout_ms } else { ms });
        timeout.min(REBALANCE_TIMEOUT_MAX)
    }

    /// Checks the session timeout, which needs no group.
    pub(crate) fn check_session_timeout(&self, options: &GroupOptions) -> Result<(), GroupError> {
        let allowed = options.session_timeout_min..=options.session_timeout_max;
        if allowed.contains(&self.session_timeout()) {
            Ok(())
        } else {
            Err(GroupError::InvalidSessionTimeout)
        }
    }

    /// The member id after the join.
    fn resulting_member_id(&self) -> &Arc<str> {
        if self.member_id.is_empty() { &self.new_member_id } else { &self.member_id }
    }
}

impl ClassicGroup {
    pub(super) fn join(&mut self, now: Instant, request: RequestId, join: JoinGroup) {
        if let Err(error) = join.check_session_timeout(&self.options) {
            return self.refuse_join(request, error, join.member_id);
        }
        let has_id = !join.member_id.is_empty();
        if has_id && self.existence == Existence::New {
            return self.refuse_join(request, GroupError::UnknownMember, join.member_id);
        }
        if !self.accepts_join(&join.member_id) {
            self.remove_member(&join.member_id, GroupError::GroupFull);
            self.maybe_complete_join(now);
            return self.refuse_join(request, GroupError::GroupFull, "".into());
        }
        if !self.supports(&join.protocol_type, &join.protocols) {
            return self.refuse_join(request, GroupError::InconsistentProtocol, join.member_id);
        }
        let others = self.members.stored_bytes() - self.replaced_bytes(&join);
        let joining = MemberSize::of_join(&join, join.resulting_member_id()).stored();
        if others + joining > GROUP_METADATA_BYTES_MAX {
            return self.refuse_join(request, GroupError::GroupFull, join.member_id);
        }
        self.set_created();
        match (has_id, join.instance_id.clone()) {
            (false, Some(instance_id)) => {
                self.join_static_member(now, request, join, &instance_id);
            }
            (false, None) => self.join_new_dynamic_member(now, request, join),
            (true, _) => self.join_existing_member(now, request, join),
        }
    }

    /// Stored bytes of the member that a join replaces; 0 for a new member.
    fn replaced_bytes(&self, join: &JoinGroup) -> usize {
        let replaced = join.instance_id.as_ref().and_then(|id| self.members.static_member(id));
        let member = self.members.get(replaced.unwrap_or(&join.member_id));
        member.map_or(0, |member| member.size().stored())
    }

    /// An empty group accepts any protocols, another one those that all members share.
    fn supports(&self, protocol_type: &str, protocols: &[(Arc<str>, Bytes)]) -> bool {
        if self.state == ClassicGroupState::Empty {
            return !protocol_type.is_empty() && !protocols.is_empty();
        }
        self.generation.protocol_type.as_deref() == Some(protocol_type)
            && self.members.support_any(protocols)
    }

    fn join_new_dynamic_member(&mut self, now: Instant, request: RequestId, join: JoinGroup) {
        let member_id = join.new_member_id.clone();
        if !join.requires_known_member_id {
            return self.add_member(now, request, join, member_id);
        }
        if !self.accepts_pending_member() {
            return self.refuse_join(request, GroupError::GroupFull, "".into());
        }
        let bytes = sizes::pending_member(&member_id);
        let charge = self.budget.try_charge(join.client, bytes, self.new_member_priority());
        let Ok(charge) = charge else {
            return self.refuse_join(request, GroupError::NotAvailable, "".into());
        };
        let expires = now + join.session_timeout().min(PENDING_MEMBER_LIFE_MAX);
        self.pending_members.insert(member_id.clone(), PendingMember { expires, charge });
        self.wake_by(expires);
        self.refuse_join(request, GroupError::MemberIdRequired, member_id);
    }

    /// Charges a new member. The charge of its pending id becomes that of the member.
    fn charge_new_member(&mut self, join: &JoinGroup, member_id: &Arc<str>) -> Option<Charge> {
        let bytes = MemberSize::of_join(join, member_id).in_memory();
        let priority = self.new_member_priority();
        if let Some(pending) = self.pending_members.get_mut(member_id) {
            pending.charge.try_resize(bytes, priority).ok()?;
            return self.pending_members.remove(member_id).map(|pending| pending.charge);
        }
        self.budget.try_charge(join.client, bytes, priority).ok()
    }

    /// Charges a member for the protocols of its new join, and for a member id that may be new.
    /// Returns `false` without memory.
    pub(super) fn charge_update(&mut self, member: &str, join: &JoinGroup, new_id: &str) -> bool {
        let Some(member) = self.members.get_mut(member) else { return false };
        let size = MemberSize { id: new_id, protocols: &join.protocols, ..member.size() };
        let bytes = size.in_memory();
        member.charge.try_resize(bytes, MemoryPriority::Member).is_ok()
    }

    pub(super) fn add_member(
        &mut self,
        now: Instant,
        request: RequestId,
        join: JoinGroup,
        member_id: Arc<str>,
    ) {
        let Some(charge) = self.charge_new_member(&join, &member_id) else {
            return self.refuse_join(request, GroupError::NotAvailable, join.member_id);
        };
        info!(
            group = %self.id, state = ?self.state, %member_id,
            instance_id = join.instance_id.as_deref(), reason = join.reason.as_deref(),
            "a member joins"
        );
        if let Some(JoinTimer::Initial { new_member_added, .. }) = &mut self.join_timer {
            *new_member_added = true;
        }
        if self.members.is_empty() {
            self.generation.protocol_type = Some(join.protocol_type.clone());
        }
        let session_end = now + NEW_MEMBER_JOIN_TIMEOUT;
        self.members.add(Member {
            id: member_id.clone(),
            session_timeout: join.session_timeout(),
            rebalance_timeout: join.rebalance_timeout(),
            instance_id: join.instance_id,
            client_id: join.client_id,
            client_host: join.client_host,
            protocols: join.protocols,
            assignment: Bytes::new(),
            charge,
            join_request: Some(request),
            sync_request: None,
            is_new: true,
            session_end: Some(session_end),
        });
        self.wake_by(session_end);
        self.generation.leader.get_or_insert(member_id);
        self.rebalance_or_complete_join(now, "a member joined");
    }

    fn join_existing_member(&mut self, now: Instant, request: RequestId, join: JoinGroup) {
        let member_id = join.member_id.clone();
        if self.pending_members.contains_key(&member_id) {
            // Only dynamic members have pending ids.
            if join.instance_id.is_some() {
                return self.refuse_join(request, GroupError::UnknownMember, member_id);
            }
            return self.add_member(now, request, join, member_id);
        }
        if let Err(error) = self.check_member(&member_id, join.instance_id.as_deref()) {
            return self.refuse_join(request, error, member_id);
        }
        let Some(member) = self.members.get(&member_id) else {
            return self.refuse_join(request, GroupError::UnknownMember, member_id);
        };
        let is_unchanged = member.protocols == join.protocols;
        let present = match self.state {
            ClassicGroupState::Empty | ClassicGroupState::PreparingRebalance => None,
            // Most likely the response to its first JoinGroup was lost.
            ClassicGroupState::CompletingRebalance => {
                is_unchanged.then(|| self.joined_group(member))
            }
            ClassicGroupState::Stable => {
                (is_unchanged && !self.is_leader(&member_id)).then(|| self.joined_group(member))
            }
        };
        if let Some(joined) = present {
            return self.respond(request, GroupResponse::JoinGroup(Ok(joined)));
        }
        if !self.charge_update(&member_id, &join, &member_id) {
            return self.refuse_join(request, GroupError::NotAvailable, member_id);
        }
        info!(
            group = %self.id, state = ?self.state, %member_id, reason = join.reason.as_deref(),
            "a member joins again"
        );
        self.update_member(request, &member_id, &join);
        self.rebalance_or_complete_join(now, "a member joined again");
    }

    /// Replaces a member's protocols and timeouts by those of its new join, which waits from now
    /// on.
    pub(super) fn update_member(&mut self, request: RequestId, member_id: &str, join: &JoinGroup) {
        self.members.update_protocols(member_id, join.protocols.clone());
        if let Some(member) = self.members.get_mut(member_id) {
            member.rebalance_timeout = join.rebalance_timeout();
            member.session_timeout = join.session_timeout();
        }
        if let Some(superseded) = self.members.set_join_request(member_id, Some(request)) {
            // The client repeats its request on a new connection; nobody reads the old one.
            self.refuse_join(superseded, GroupError::RebalanceInProgress, member_id.into());
        }
    }
}

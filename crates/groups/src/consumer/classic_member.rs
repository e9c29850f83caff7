//! Members that speak the classic protocol in a consumer group.
//!
//! The coordinator assigns their partitions, too: no member leads. A member that has to take a step learns it
//! as a rebalance from its heartbeat. Its JoinGroup names the partitions that it keeps and returns its epoch as
//! the generation; its SyncGroup returns its partitions. A member that gives up partitions afterwards joins
//! once more, as in any cooperative rebalance.
//!
//! A member that was removed may not know it, and join with partitions that others have by now. It is accepted as a
//! new member, and learns with its SyncGroup that it has lost them. UNKNOWN_MEMBER_ID would not tell every client:
//! franz-go before 1.22.4 forgets its id alone, and repeats the same join without a pause.
//!
//! Sources: `GroupMetadataManager.classicGroupJoinToConsumerGroup`, `classicGroupSyncToConsumerGroup`,
//! `classicGroupHeartbeatToConsumerGroup`, `classicGroupLeaveToConsumerGroup`.

use std::sync::Arc;

use tokio::time::Instant;
use tracing::info;

use super::group::ConsumerGroup;
use super::members::ConsumerMember;
use crate::classic::ms_of;
use crate::embedded::{CONSUMER, EmbeddedAssignment, EmbeddedSubscription};
use crate::error::GroupError;
use crate::request::{
    ClassicMembership, ConsumerEpoch, ConsumerHeartbeat, Heartbeat, JoinGroup, LeaveGroup,
    LeavingMember, RequestId, SyncGroup,
};
use crate::response::{GroupResponse, JoinGroupError, JoinedGroup, LeaveResults, MemberAssignment};
use crate::topic_catalog;

impl ConsumerGroup {
    pub(super) fn classic_join(&mut self, now: Instant, request: RequestId, join: JoinGroup) {
        let subscription = match self.check_join(&join) {
            Ok(subscription) => subscription,
            Err(error) => {
                let is_required = error == GroupError::MemberIdRequired;
                let member_id = if is_required { join.new_member_id } else { join.member_id };
                let refused = JoinGroupError { error, member_id };
                return self.respond(request, GroupResponse::JoinGroup(Err(refused)));
            }
        };
        let heartbeat = self.heartbeat_of(join, subscription);
        let member_id = heartbeat.member.member_id.clone();
        let is_changed = match self.accept(now, &heartbeat) {
            Ok(is_changed) => is_changed,
            Err(error) => {
                let refused = JoinGroupError { error, member_id };
                return self.respond(request, GroupResponse::JoinGroup(Err(refused)));
            }
        };
        if is_changed || self.subscriptions.is_look_due(now) {
            self.assign(now);
        }
        let (change, progress) = self.advance(now, &heartbeat);
        self.begin_step(now, &member_id, true);
        let protocols = heartbeat.classic.map(|classic| classic.protocols).unwrap_or_default();
        let joined = JoinedGroup {
            member_id,
            generation: progress.epoch,
            protocol_type: Some(CONSUMER.into()),
            protocol: protocols.into_iter().next().map(|(name, _)| name),
            leader: None,
            skip_assignment: false,
            members: Vec::new(),
        };
        self.respond_after(change, request, GroupResponse::JoinGroup(Ok(joined)));
    }

    /// Checks a JoinGroup. Returns its subscription, which is the same in all its protocols.
    fn check_join(&self, join: &JoinGroup) -> Result<EmbeddedSubscription, GroupError> {
        join.check_session_timeout(&self.options)?;
        let others = || self.members.iter().filter_map(|member| member.classic.as_ref());
        let is_shared = |name: &Arc<str>| {
            others().all(|classic| classic.protocols.iter().any(|(known, _)| known == name))
        };
        let is_supported =
            *join.protocol_type == *CONSUMER && join.protocols.iter().any(|(n, _)| is_shared(n));
        let metadata = join.protocols.first().filter(|_| is_supported).map(|(_, bytes)| bytes);
        let subscription = metadata.and_then(|bytes| EmbeddedSubscription::read(bytes.clone()));
        let subscription = subscription.ok_or(GroupError::InconsistentProtocol)?;
        match (&*join.member_id, join.instance_id.as_deref()) {
            ("", None) if join.requires_known_member_id => Err(GroupError::MemberIdRequired),
            // A static member without an id replaces its former life.
            ("", _) | (_, None) => Ok(subscription),
            (member_id, instance_id) => {
                self.members.identify(member_id, instance_id).map(|_| subscription)
            }
        }
    }

    fn heartbeat_of(
        &self,
        join: JoinGroup,
        subscription: EmbeddedSubscription,
    ) -> ConsumerHeartbeat {
        let rebalance_timeout_ms = Some(ms_of(join.rebalance_timeout()));
        let session_timeout = join.session_timeout();
        let has_id = !join.member_id.is_empty();
        let member_id = if has_id { join.member_id } else { join.new_member_id };
        let owned = topic_catalog::by_id(&self.subscriptions.catalog, &subscription.owned);
        ConsumerHeartbeat {
            member: ConsumerEpoch { member_id, epoch: 0 },
            instance_id: join.instance_id,
            client_id: join.client_id,
            client_host: join.client_host,
            client: join.client,
            rack: subscription.rack,
            rebalance_timeout_ms,
            topics: Some(subscription.topics),
            regex: Some("".into()),
            assignor: None,
            owned: Some(owned),
            classic: Some(ClassicMembership { session_timeout, protocols: join.protocols }),
            viewer: join.viewer,
        }
    }

    /// Begins the time for the next request of a member, if it has to send one.
    fn begin_step(&mut self, now: Instant, member_id: &str, is_expected: bool) {
        let Some(member) = self.members.get_mut(member_id) else { return };
        member.step_end = None;
        member.expect_step(now, is_expected);
        let wake_at = member.renew_session(now, self.options.consumers.session_timeout);
        self.wake_by(wake_at);
    }

    /// The member of the classic protocol that a request names.
    fn classic_member(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
        generation: i32,
    ) -> Result<(&ConsumerMember, &ClassicMembership), GroupError> {
        let member = self.members.identify(member_id, instance_id)?;
        let classic = member.classic.as_ref().ok_or(GroupError::UnknownMember)?;
        if self.knows_epoch(member, generation) {
            Ok((member, classic))
        } else {
            Err(GroupError::IllegalGeneration)
        }
    }

    pub(super) fn classic_heartbeat(
        &mut self,
        now: Instant,
        heartbeat: &Heartbeat,
    ) -> Result<(), GroupError> {
        let Heartbeat { member_id, instance_id, generation } = heartbeat;
        self.classic_member(member_id, instance_id.as_deref(), *generation)?;
        if self.subscriptions.is_look_due(now) {
            self.assign(now);
        }
        let (member, _) = self.classic_member(member_id, instance_id.as_deref(), *generation)?;
        let has_news =
            member.assignment.assigned != member.target && !self.members.waits_for_others(member);
        let has_to_join = member.assignment.epoch < self.epoch
            || !member.assignment.revoking.is_empty()
            || has_news;
        let Some(member) = self.members.get_mut(member_id) else { return Ok(()) };
        if has_to_join {
            member.expect_step(now, true);
        }
        let wake_at = member.renew_session(now, self.options.consumers.session_timeout);
        self.wake_by(wake_at);
        if has_to_join { Err(GroupError::RebalanceInProgress) } else { Ok(()) }
    }

    pub(super) fn classic_sync(&mut self, now: Instant, request: RequestId, sync: &SyncGroup) {
        match self.classic_assignment(sync) {
            Ok((change, gives_up, assignment)) => {
                self.begin_step(now, &sync.member_id, gives_up);
                let response = GroupResponse::SyncGroup(Ok(assignment));
                self.respond_with_assignment(change, request, &sync.member_id, response);
            }
            Err(error) => self.respond(request, GroupResponse::SyncGroup(Err(error))),
        }
    }

    /// The response to a SyncGroup, with the member's last change, and whether the member has to give up
    /// partitions.
    fn classic_assignment(
        &self,
        sync: &SyncGroup,
    ) -> Result<(u64, bool, MemberAssignment), GroupError> {
        let SyncGroup { member_id, instance_id, generation, protocol_type, protocol, .. } = sync;
        let (member, classic) =
            self.classic_member(member_id, instance_id.as_deref(), *generation)?;
        let (selected, metadata) = classic.protocols.first().ok_or(GroupError::UnknownMember)?;
        let is_other = |name: &Option<Arc<str>>, known: &str| {
            name.as_deref().is_some_and(|name| name != known)
        };
        if is_other(protocol_type, CONSUMER) || is_other(protocol, selected) {
            return Err(GroupError::InconsistentProtocol);
        }
        let gives_up = !member.assignment.revoking.is_empty();
        if member.assignment.epoch < self.epoch && !gives_up {
            return Err(GroupError::RebalanceInProgress);
        }
        let (topics, assigned) = (&member.subscription.topics, &member.assignment.assigned);
        let named = topic_catalog::by_name(&self.subscriptions.catalog, topics, assigned);
        let version = EmbeddedSubscription::read(metadata.clone()).map_or(0, |read| read.version);
        let assignment = MemberAssignment {
            protocol_type: Some(CONSUMER.into()),
            protocol: Some(selected.clone()),
            assignment: EmbeddedAssignment::write(version, &named),
        };
        Ok((member.change, gives_up, assignment))
    }

    /// Removes members of either protocol: an operator may remove any.
    pub(super) fn classic_leave(&mut self, now: Instant, request: RequestId, leave: &LeaveGroup) {
        let before = self.members.len();
        let results: LeaveResults =
            leave.members.iter().map(|member| self.remove_leaving(member)).collect();
        let response = GroupResponse::LeaveGroup(Ok(results));
        if self.members.len() == before {
            return self.respond(request, response);
        }
        self.assign(now);
        let change = self.changes.add();
        self.respond_after(change, request, response);
    }

    fn remove_leaving(&mut self, leaving: &LeavingMember) -> Result<(), GroupError> {
        let instance_id = leaving.instance_id.as_deref();
        let by_instance = instance_id.filter(|_| leaving.member_id.is_empty());
        let member = match by_instance {
            Some(id) => self.members.static_member(id).ok_or(GroupError::UnknownMember)?,
            None => self.members.identify(&leaving.member_id, instance_id)?,
        };
        let member_id = member.id.clone();
        info!(group = %self.id, %member_id, reason = leaving.reason.as_deref(), "a member leaves");
        self.members.remove(&member_id);
        Ok(())
    }
}

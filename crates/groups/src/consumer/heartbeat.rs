//! ConsumerGroupHeartbeat: a member joins, changes its subscription, or moves towards its part of the
//! assignment.
//!
//! Nothing changes before the request is known to be valid.
//!
//! Sources: `GroupMetadataManager.consumerGroupHeartbeat`, `getOrMaybeSubscribeStaticConsumerGroupMember`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_format::command::ConsumerSubscription;
use ottla_model::PartitionId;
use tokio::time::Instant;
use tracing::info;

use super::group::ConsumerGroup;
use super::members::ConsumerMember;
use crate::budget::{Charge, MemoryPriority};
use crate::error::GroupError;
use crate::limits::{REBALANCE_TIMEOUT_MAX, SUBSCRIPTIONS_BYTES_MAX};
use crate::request::{ConsumerHeartbeat, RequestId};
use crate::response::{ConsumerProgress, GroupResponse};
use crate::sizes;

impl ConsumerGroup {
    pub(super) fn heartbeat(
        &mut self,
        now: Instant,
        request: RequestId,
        mut heartbeat: ConsumerHeartbeat,
    ) {
        let aliases = self.subscriptions.catalog.catalog.aliases();
        if let Some((tables, owned)) = aliases.as_ref().zip(heartbeat.owned.as_mut()) {
            let stored = |named: &PartitionId| PartitionId {
                topic: tables.topic_behind(named.topic),
                ..*named
            };
            *owned = owned.iter().map(stored).collect();
        }
        let is_changed = match self.accept(now, &heartbeat) {
            Ok(is_changed) => is_changed,
            Err(error) => {
                let refused = GroupResponse::ConsumerHeartbeat(Err(error));
                return self.respond(request, refused);
            }
        };
        if is_changed || self.subscriptions.is_look_due(now) {
            self.assign(now);
        }
        let (change, mut progress) = self.advance(now, &heartbeat);
        if aliases.is_some() {
            self.show_aliases(&heartbeat, &mut progress);
        }
        let has_partitions = progress.assigned.as_ref().is_some_and(|part| !part.is_empty());
        let response = GroupResponse::ConsumerHeartbeat(Ok(progress));
        if has_partitions {
            let member_id = &heartbeat.member.member_id;
            self.respond_with_assignment(change, request, member_id, response);
        } else {
            self.respond_after(change, request, response);
        }
    }

    /// Gives the assignment of a response the ids that its member sees. They can change while the stored assignment
    /// stays, so it is sent after each new subscription, and as long as the member uses an alias.
    fn show_aliases(&self, heartbeat: &ConsumerHeartbeat, progress: &mut ConsumerProgress) {
        let Some(member) = self.members.get(&heartbeat.member.member_id) else { return };
        let named = self.subscriptions.as_named_by(member, &member.assignment.assigned);
        let has_subscribed = heartbeat.topics.is_some() || heartbeat.regex.is_some();
        if progress.assigned.is_some() || has_subscribed || named != member.assignment.assigned {
            progress.assigned = Some(named);
        }
    }

    /// Checks a heartbeat, and adds or updates its member. Returns whether the group needs another
    /// assignment.
    pub(super) fn accept(
        &mut self,
        now: Instant,
        heartbeat: &ConsumerHeartbeat,
    ) -> Result<bool, GroupError> {
        let is_changed = self.update_member(now, heartbeat)?;
        Ok(self.update_viewer(heartbeat) || is_changed)
    }

    /// Notes the client of a member. Returns whether the assignment may have other topics for it than it may see.
    fn update_viewer(&mut self, heartbeat: &ConsumerHeartbeat) -> bool {
        let member = self.members.get_mut(&heartbeat.member.member_id);
        let (Some(member), Some(viewer)) = (member, &heartbeat.viewer) else { return false };
        self.subscriptions.follow_rights(viewer);
        match member.viewer.replace(viewer.clone()) {
            Some(before) => before.client != viewer.client,
            // After a load. Thousands of members must not compute the assignment one after the other.
            None => !self.subscriptions.is_as_assumed(&member.subscription, viewer),
        }
    }

    fn update_member(
        &mut self,
        now: Instant,
        heartbeat: &ConsumerHeartbeat,
    ) -> Result<bool, GroupError> {
        let present = self.present_member(heartbeat)?;
        let present = present.and_then(|id| self.members.get(&id));
        let is_same = present.is_some_and(|member| {
            member.id == heartbeat.member.member_id
                && (heartbeat.instance_id.is_none() || member.instance_id == heartbeat.instance_id)
                && member.classic == heartbeat.classic
        });
        let ConsumerHeartbeat { topics, regex, rack, assignor, .. } = heartbeat;
        if is_same && (topics, regex, rack, assignor) == (&None, &None, &None, &None) {
            return Ok(false);
        }
        let subscription = subscription(heartbeat, present);
        let is_changed = present.is_none_or(|member| {
            let other_assignor = assignor.is_some() && member.assignor != *assignor;
            member.subscription != subscription || other_assignor
        });
        if !is_changed && is_same {
            return Ok(false);
        }
        let previous_id = present.map(|member| member.id.clone());
        let charge = self.charge(heartbeat, &subscription, previous_id.as_deref())?;
        if let Some(regex) = &subscription.regex {
            self.subscriptions.add_pattern(regex)?;
        }
        let member_id = heartbeat.member.member_id.clone();
        let previous = previous_id.and_then(|id| self.members.remove(&id));
        if previous.is_none() {
            info!(group = %self.id, %member_id, "a member joins");
        }
        self.members.add(member(heartbeat, subscription, previous, charge, now));
        self.member_changed(&member_id);
        Ok(is_changed)
    }

    /// The id that the heartbeat's member has in the group; `None` of a new one. A static member that
    /// returns has the id of its former life. The classic protocol cannot say that it will return.
    fn present_member(
        &self,
        heartbeat: &ConsumerHeartbeat,
    ) -> Result<Option<Arc<str>>, GroupError> {
        let (member_id, epoch) = (&heartbeat.member.member_id, heartbeat.member.epoch);
        let joins = epoch == 0;
        let instance_id = heartbeat.instance_id.as_deref();
        let may_replace = |member: &ConsumerMember| {
            member.is_away() || member.classic.is_some() || heartbeat.classic.is_some()
        };
        let present = match instance_id.and_then(|id| self.members.static_member(id)) {
            Some(member) if member.id == *member_id => Some(member),
            Some(member) if joins && may_replace(member) => Some(member),
            Some(_) if joins => return Err(GroupError::UnreleasedInstance),
            Some(_) => return Err(GroupError::FencedInstance),
            None if instance_id.is_some() && !joins => return Err(GroupError::UnknownMember),
            None => self.members.get(member_id),
        };
        match present {
            Some(member) if joins => Ok(Some(member.id.clone())),
            Some(member) => {
                member.check_epoch(epoch, heartbeat.owned.as_ref())?;
                Ok(Some(member.id.clone()))
            }
            None if !joins => Err(GroupError::UnknownMember),
            None if self.members.len() >= self.options.members_max => Err(GroupError::GroupFull),
            None => Ok(None),
        }
    }

    /// Charges a member with its subscription. Its former charge is released with the former member.
    fn charge(
        &self,
        heartbeat: &ConsumerHeartbeat,
        subscription: &ConsumerSubscription,
        previous_id: Option<&str>,
    ) -> Result<Charge, GroupError> {
        let ConsumerHeartbeat { member, instance_id, client_id, client_host, .. } = heartbeat;
        let names =
            [&*member.member_id, instance_id.as_deref().unwrap_or(""), client_id, client_host];
        let bytes = sizes::consumer(names, subscription)
            + sizes::classic_membership(heartbeat.classic.as_ref());
        let others = self.members.iter().filter(|member| Some(&*member.id) != previous_id);
        let stored = others.map(|member| sizes::stored_consumer(member.charge.bytes()));
        if stored.sum::<usize>() + sizes::stored_consumer(bytes) > SUBSCRIPTIONS_BYTES_MAX {
            return Err(GroupError::GroupFull);
        }
        let priority = match (previous_id, self.is_stored) {
            (Some(_), _) => MemoryPriority::Member,
            (None, true) => MemoryPriority::StoredGroup,
            (None, false) => MemoryPriority::NewGroup,
        };
        let charge = self.budget.try_charge(heartbeat.client, bytes, priority);
        charge.map_err(|_| GroupError::NotAvailable)
    }

    /// Moves a member towards its part of the assignment. Returns its last change with its response.
    pub(super) fn advance(
        &mut self,
        now: Instant,
        heartbeat: &ConsumerHeartbeat,
    ) -> (u64, ConsumerProgress) {
        let member_id = &*heartbeat.member.member_id;
        let joins = heartbeat.member.epoch == 0;
        let is_classic = heartbeat.classic.is_some();
        // A member that joins has nothing. One of the classic protocol joins in every generation.
        let nothing = BTreeSet::new();
        let owned = if joins && !is_classic { Some(&nothing) } else { heartbeat.owned.as_ref() };
        let before = self.members.get(member_id).map_or(0, |member| member.assignment.epoch);
        let step = match self.is_shared() {
            true => self.members.jump(member_id, self.epoch),
            false => self.members.reconcile(member_id, self.epoch, owned),
        };
        let is_reminded =
            self.is_shared() && (heartbeat.topics.is_some() || heartbeat.member.epoch != before);
        if step.is_moved {
            self.member_changed(member_id);
        }
        let member = self.members.get_mut(member_id).expect("`accept` found or added the member");
        member.assignment.confirmed_epoch =
            if is_classic { before } else { heartbeat.member.epoch };
        if let Some(timeout) = heartbeat.rebalance_timeout_ms {
            member.rebalance_timeout = rebalance_timeout(timeout);
        }
        let wake_at = member.renew_session(now, self.options.consumers.session_timeout);
        let change = member.change;
        let is_full = heartbeat.rebalance_timeout_ms.is_some()
            && (heartbeat.topics.is_some() || heartbeat.regex.is_some())
            && heartbeat.owned.is_some();
        let is_told = joins || is_full || is_reminded || step.is_reassigned;
        let assigned = is_told.then(|| member.assignment.assigned.clone());
        let progress = ConsumerProgress { epoch: member.assignment.epoch, assigned };
        self.wake_by(wake_at);
        (change, progress)
    }
}

/// The subscription after a heartbeat, which names only changes.
fn subscription(
    heartbeat: &ConsumerHeartbeat,
    present: Option<&ConsumerMember>,
) -> ConsumerSubscription {
    let present = present.map(|member| &member.subscription);
    let ConsumerSubscription { topics, regex, rack } = present.cloned().unwrap_or_default();
    ConsumerSubscription {
        topics: heartbeat.topics.clone().unwrap_or(topics),
        regex: match &heartbeat.regex {
            Some(regex) => Some(regex.clone()).filter(|regex| !regex.is_empty()),
            None => regex,
        },
        rack: heartbeat.rack.clone().or(rack),
    }
}

/// The time that a member may take to give up partitions.
pub(crate) fn rebalance_timeout(ms: i32) -> Duration {
    crate::classic::duration_of(ms).min(REBALANCE_TIMEOUT_MAX)
}

/// The member after a heartbeat. `session_end` is renewed with the response.
fn member(
    heartbeat: &ConsumerHeartbeat,
    subscription: ConsumerSubscription,
    previous: Option<ConsumerMember>,
    charge: Charge,
    session_end: Instant,
) -> ConsumerMember {
    let previous = previous.as_ref();
    ConsumerMember {
        id: heartbeat.member.member_id.clone(),
        instance_id: heartbeat.instance_id.clone().or(previous.and_then(|m| m.instance_id.clone())),
        client_id: heartbeat.client_id.clone(),
        client_host: heartbeat.client_host.clone(),
        rebalance_timeout: previous.map(|m| m.rebalance_timeout).unwrap_or_default(),
        assignor: heartbeat.assignor.or(previous.and_then(|m| m.assignor)),
        subscription,
        assignment: previous.map(|m| m.assignment.clone()).unwrap_or_default(),
        target: previous.map(|m| m.target.clone()).unwrap_or_default(),
        session_end,
        step_end: previous.and_then(|m| m.step_end),
        change: 0,
        classic: heartbeat.classic.clone(),
        viewer: previous.and_then(|m| m.viewer.clone()),
        charge,
    }
}

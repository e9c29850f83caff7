//! The state of one consumer group, and its requests.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_format::command::ConsumerAssignment;
use ottla_model::GroupId;
use ottla_model::PartitionId;
use tokio::time::Instant;

use super::assignor::Assignor;
use super::members::{ConsumerMember, Consumers};
use super::subscriptions::Subscriptions;
use crate::GroupDeletion;
use crate::action::{GroupAction, StoreReason};
use crate::budget::{Charge, GroupBudget};
use crate::changes::Changes;
use crate::error::GroupError;
use crate::options::{ConsumerGroupOptions, GroupOptions};
use crate::request::{GroupRequest, RequestId};
use crate::response::{ConsumerGroupDescription, DescribedConsumer, GroupResponse};
use crate::topic_catalog::GroupTopics;

/// The state of a consumer group, with Kafka's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsumerGroupState {
    /// The group has no members. It may have offsets.
    Empty,
    /// Members are on their way to the present assignment.
    Reconciling,
    /// Every member has its part of the assignment.
    Stable,
}

impl ConsumerGroupState {
    /// Its name in Kafka's responses.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
        }
    }
}

/// One consumer group. See the module for its contract.
#[derive(Debug)]
pub struct ConsumerGroup {
    pub(super) id: GroupId,
    pub(super) options: GroupOptions,
    /// Whether the control plane stores the group, as far as it is known.
    pub(super) is_stored: bool,
    /// The number of the present assignment; Kafka's group epoch.
    pub(super) epoch: i32,
    /// The assignor of the present assignment.
    pub(super) assignor: Assignor,
    pub(super) members: Consumers,
    pub(super) subscriptions: Subscriptions,
    pub(super) changes: Changes,
    /// Its state after the change of this number. To compute it takes a look at every partition.
    state: (u64, ConsumerGroupState),
    /// The memory that members are charged to.
    pub(super) budget: GroupBudget,
    /// The memory of all assigned partitions.
    pub(super) assignment_charge: Option<Charge>,
    /// Their number.
    pub(super) assigned_partitions: usize,
    /// Not later than the first timer.
    pub(super) wake_at: Option<Instant>,
    /// Returned by the call that is running.
    pub(super) actions: Vec<GroupAction>,
}

impl ConsumerGroup {
    /// A group without members. `is_stored`: the control plane has something of it.
    pub(crate) fn new(
        id: GroupId,
        options: GroupOptions,
        budget: GroupBudget,
        catalog: GroupTopics,
        is_stored: bool,
    ) -> Self {
        Self {
            id,
            options,
            is_stored,
            epoch: 0,
            assignor: Assignor::default(),
            members: Consumers::default(),
            subscriptions: Subscriptions::new(catalog),
            changes: Changes::default(),
            state: (0, ConsumerGroupState::Empty),
            budget,
            assignment_charge: None,
            assigned_partitions: 0,
            wake_at: None,
            actions: Vec::new(),
        }
    }

    /// The same as a share group.
    pub fn shared(self) -> Self {
        Self { assignor: Assignor::Simple, ..self }
    }

    /// Whether it is a share group.
    pub fn is_shared(&self) -> bool {
        self.assignor == Assignor::Simple
    }

    /// Handles a request. Its response is an action of this call or of a later one.
    pub fn handle(
        &mut self,
        now: Instant,
        id: RequestId,
        request: GroupRequest,
    ) -> Vec<GroupAction> {
        let request = match request {
            GroupRequest::Share(request) if self.is_shared() => *request,
            GroupRequest::Delete(GroupDeletion::Group) => request,
            _ if self.is_shared() => return vec![GroupAction::Respond(id, request.wrong_kind())],
            _ => request,
        };
        match request {
            GroupRequest::ConsumerHeartbeat(heartbeat) => self.heartbeat(now, id, heartbeat),
            GroupRequest::ConsumerLeave(leave) => self.leave(now, id, &leave),
            GroupRequest::CheckConsumer(consumer) => {
                let result = self.check_consumer(&consumer).map(|_| ());
                self.respond(id, GroupResponse::CheckConsumer(result));
            }
            GroupRequest::OffsetCommit(commit) => self.commit_offsets(id, commit),
            GroupRequest::Delete(deletion) => self.delete(id, deletion),
            GroupRequest::DescribeConsumers => {
                let description = self.describe();
                self.respond(id, GroupResponse::DescribeConsumers(Ok(description)));
            }
            GroupRequest::Describe
            | GroupRequest::Share(_)
            | GroupRequest::StreamsHeartbeat(_)
            | GroupRequest::StreamsLeave(_)
            | GroupRequest::DescribeStreams => self.respond(id, request.wrong_kind()),
            GroupRequest::JoinGroup(join) => self.classic_join(now, id, join),
            GroupRequest::SyncGroup(sync) => self.classic_sync(now, id, &sync),
            GroupRequest::Heartbeat(heartbeat) => {
                let result = self.classic_heartbeat(now, &heartbeat);
                self.respond(id, GroupResponse::Heartbeat(result));
            }
            GroupRequest::LeaveGroup(leave) => self.classic_leave(now, id, &leave),
        }
        self.store_changes();
        self.take_actions()
    }

    /// Continues after a `GroupAction::StoreMetadata` with the outcome of the write.
    pub fn metadata_stored(
        &mut self,
        now: Instant,
        result: Result<(), GroupError>,
    ) -> Vec<GroupAction> {
        self.is_stored |= result.is_ok();
        for (request, response) in self.changes.end_write(result) {
            self.respond(request, response);
        }
        match result {
            Ok(()) => self.store_changes(),
            // The cluster's feature level has no consumer groups: this one can never be stored.
            Err(GroupError::Unsupported) => {
                self.remove_all_members(now);
                self.refresh_state();
            }
            // The next request or timer stores the changes. A repetition at once would fail again.
            Err(_) => {}
        }
        self.take_actions()
    }

    /// Members get these timeouts with their next heartbeats.
    pub fn configure(&mut self, consumers: ConsumerGroupOptions) {
        self.options.consumers = consumers;
    }

    /// Its state.
    pub fn state(&self) -> ConsumerGroupState {
        self.state.1
    }

    /// Computes the state after a change.
    pub(super) fn refresh_state(&mut self) {
        let state = if self.members.is_empty() {
            ConsumerGroupState::Empty
        } else if self.is_shared()
            || self.members.iter().all(|member| member.is_reconciled(self.epoch))
        {
            ConsumerGroupState::Stable
        } else {
            ConsumerGroupState::Reconciling
        };
        self.state = (self.changes.last(), state);
    }

    /// Whether it has a member with this id.
    #[cfg(test)]
    pub fn has_member(&self, member_id: &str) -> bool {
        self.members.get(member_id).is_some()
    }

    /// Its epoch, which every new assignment raises.
    pub(crate) fn epoch(&self) -> i32 {
        self.epoch
    }

    /// The number of its members.
    pub(crate) fn member_count(&self) -> usize {
        self.members.len()
    }

    /// Whether it has no members.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Whether a member speaks the protocol of consumer groups.
    pub fn has_consumers(&self) -> bool {
        self.members.iter().any(|member| member.classic.is_none())
    }

    /// Whether all its members speak the classic protocol, and it may follow them.
    pub fn becomes_classic(&self) -> bool {
        let may_change = self.options.consumers.migration.allows_downgrade();
        may_change && !self.members.is_empty() && !self.has_consumers()
    }

    /// Whether the control plane has all that this group knows.
    pub fn is_settled(&self) -> bool {
        !self.changes.is_writing() && self.changes.is_stored(self.changes.last())
    }

    /// Whether nothing needs this group in memory.
    pub fn can_unload(&self) -> bool {
        self.members.is_empty() && !self.changes.is_writing()
    }

    /// The time to call [`ConsumerGroup::expire_timers`]. It may turn out to be too early.
    pub fn wake_at(&self) -> Option<Instant> {
        self.wake_at
    }

    fn describe(&self) -> ConsumerGroupDescription {
        let has_aliases = self.subscriptions.has_aliases();
        let named = |member: &ConsumerMember, partitions: &BTreeSet<PartitionId>| match has_aliases
        {
            true => self.subscriptions.as_named_by(member, partitions),
            false => partitions.clone(),
        };
        let describe = |member: &ConsumerMember| DescribedConsumer {
            member_id: member.id.clone(),
            instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            is_classic: member.classic.is_some(),
            subscription: member.subscription.clone(),
            assignment: ConsumerAssignment {
                assigned: named(member, &member.assignment.assigned),
                ..member.assignment.clone()
            },
            target: named(member, &member.target),
        };
        ConsumerGroupDescription {
            state: self.state(),
            epoch: self.epoch,
            assignor: self.assignor,
            members: self.members.iter().map(describe).collect(),
        }
    }

    /// Ensures that [`ConsumerGroup::expire_timers`] is called by then.
    pub(super) fn wake_by(&mut self, at: Instant) {
        self.wake_at = Some(self.wake_at.map_or(at, |wake_at| wake_at.min(at)));
    }

    /// Records a change of a member. Its responses wait until the change is stored.
    pub(super) fn member_changed(&mut self, member_id: &str) {
        let change = self.changes.add();
        if let Some(member) = self.members.get_mut(member_id) {
            member.change = change;
        }
    }

    /// Stores the group if it has changed and no write is in flight.
    pub(super) fn store_changes(&mut self) {
        if self.state.0 != self.changes.last() {
            self.refresh_state();
        }
        if self.changes.begin_write() {
            let metadata = self.metadata();
            let reason =
                if self.is_shared() { StoreReason::ShareGroup } else { StoreReason::ConsumerGroup };
            self.actions.push(GroupAction::StoreMetadata(reason, metadata));
        }
    }

    pub(super) fn take_actions(&mut self) -> Vec<GroupAction> {
        std::mem::take(&mut self.actions)
    }

    pub(super) fn respond(&mut self, request: RequestId, response: GroupResponse) {
        self.actions.push(GroupAction::Respond(request, response));
    }

    /// Responds when a change is stored.
    pub(super) fn respond_after(
        &mut self,
        change: u64,
        request: RequestId,
        response: GroupResponse,
    ) {
        self.actions.extend(self.changes.respond_after(change, request, response));
    }

    /// The same for a response with a member's whole assignment, of which one waits.
    pub(super) fn respond_with_assignment(
        &mut self,
        change: u64,
        request: RequestId,
        member_id: &Arc<str>,
        response: GroupResponse,
    ) {
        self.actions
            .extend(self.changes.respond_with_assignment(change, request, member_id, response));
    }
}

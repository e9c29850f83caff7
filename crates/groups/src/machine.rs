//! The state machine of a group, whichever protocol its members speak.
//!
//! A group without members takes the protocol of the next member that joins. One with members changes its
//! protocol as `group.consumer.migration.policy` allows:
//!
//! - *Upgrade.* When a member of the newer protocol joins a classic group of consumers, the group becomes a
//!   consumer group. Its classic members keep their ids, generation and partitions.
//! - *Downgrade.* When the last member of the newer protocol has left, and that is stored, the group becomes a
//!   classic one, whose members join the next generation.
//!
//! A consumer group always accepts members of the classic protocol, as in Kafka. A classic group that stays
//! one refuses those of the newer protocol.
//!
//! A Streams group and a classic group turn into each other only while they have no members. The offsets stay.
//!
//! A share group is one from its creation to its deletion.

use std::sync::Arc;

use ottla_control_api::GroupState;
use ottla_format::command::{GroupKind, GroupMetadata};
use ottla_model::GroupId;
use tokio::time::Instant;
use tracing::info;

use super::action::{GroupAction, StoreReason, StoredDeletion};
use super::budget::GroupBudget;
use super::churn::GroupCensus;
use super::classic::ClassicGroup;
use super::configs::GroupConfigs;
use super::consumer::ConsumerGroup;
use super::embedded::CONSUMER;
use super::error::GroupError;
use super::limits::LARGE_ASSIGNMENT_PARTITIONS;
use super::migration;
use super::request::{ConsumerHeartbeat, GroupDeletion, GroupRequest, RequestId};
use super::response::{GroupPhase, GroupResponse, JoinGroupError};
use super::streams::StreamsGroup;
use super::topic_catalog::GroupTopics;
use crate::options::GroupOptions;

/// The things that a group of either protocol needs.
#[derive(Clone)]
pub(super) struct GroupParts {
    pub id: GroupId,
    pub options: GroupOptions,
    pub configs: Arc<GroupConfigs>,
    pub budget: GroupBudget,
    pub catalog: GroupTopics,
}

/// See the module. It has the contract of [`ClassicGroup`].
pub(super) struct GroupMachine {
    parts: GroupParts,
    protocol: GroupProtocol,
    /// Metadata of the classic protocol that is to be stored. Its outcome belongs to the classic group.
    classic_writes: usize,
    /// The classic group that this one was, until the group of the other kind is stored.
    former: Option<GroupMetadata>,
}

enum GroupProtocol {
    Classic(ClassicGroup),
    Consumer(ConsumerGroup),
    Streams(Box<StreamsGroup>),
}

impl GroupParts {
    fn classic(&self, stored: GroupState, now: Instant) -> ClassicGroup {
        let Self { id, options, budget, .. } = self.clone();
        ClassicGroup::load(id, options, budget, stored, now)
    }

    fn consumer(&self, is_stored: bool) -> ConsumerGroup {
        let Self { id, options, budget, catalog, .. } = self.clone();
        ConsumerGroup::new(id, options, budget, catalog, is_stored)
    }

    fn shared(&self, is_stored: bool) -> ConsumerGroup {
        let mut group = self.consumer(is_stored).shared();
        group.configure(self.configs.of_shared(&self.id));
        group
    }

    /// A classic group with the members of a consumer group. They join the next generation.
    fn downgraded(&self, consumers: GroupMetadata, now: Instant) -> ClassicGroup {
        info!(
            group = %self.id,
            "converting a consumer group to a classic group: only classic members are left"
        );
        let metadata = Some(migration::to_classic(consumers, &self.catalog));
        let mut group = self.classic(GroupState { metadata, ..GroupState::default() }, now);
        group.prepare_rebalance(now, "the group has changed its protocol");
        group
    }
}

impl GroupMachine {
    /// The group as it is stored.
    pub fn load(mut parts: GroupParts, stored: GroupState, now: Instant) -> Self {
        parts.options.consumers = parts.configs.of(&parts.id);
        let protocol = match stored.kind {
            GroupKind::Share => GroupProtocol::Consumer(parts.shared(true).load(stored, now)),
            GroupKind::Consumer if stored.metadata.is_some() => {
                let group = parts.consumer(true).load(stored, now);
                // The former coordinator ended before the change of the protocol.
                if group.becomes_classic() {
                    GroupProtocol::Classic(parts.downgraded(group.metadata(), now))
                } else {
                    GroupProtocol::Consumer(group)
                }
            }
            GroupKind::Streams if stored.metadata.is_some() => {
                let group = StreamsGroup::new(parts.clone(), true);
                GroupProtocol::Streams(Box::new(group.load(stored, now)))
            }
            GroupKind::Classic | GroupKind::Consumer | GroupKind::Streams => {
                GroupProtocol::Classic(parts.classic(stored, now))
            }
        };
        Self { parts, protocol, classic_writes: 0, former: None }
    }

    /// Handles a request. Its response is an action of this call or of a later one.
    pub fn handle(
        &mut self,
        now: Instant,
        id: RequestId,
        mut request: GroupRequest,
    ) -> Vec<GroupAction> {
        if let GroupRequest::JoinGroup(join) = &request
            && let GroupProtocol::Classic(group) = &mut self.protocol
            && let Err(error) = group.check_names_of_streams(&self.parts.catalog, join)
        {
            let error = JoinGroupError { error, member_id: Arc::clone(&join.member_id) };
            return vec![GroupAction::Respond(id, GroupResponse::JoinGroup(Err(error)))];
        }
        self.apply_aliases(&mut request);
        let consumers = self.parts.configs.of(&self.parts.id);
        self.parts.options.consumers = consumers;
        if let GroupProtocol::Consumer(group) = &mut self.protocol {
            group.configure(if group.is_shared() {
                self.parts.configs.of_shared(&self.parts.id)
            } else {
                consumers
            });
        }
        let may_upgrade = consumers.migration.allows_upgrade();
        let actions = match (&mut self.protocol, &request) {
            (GroupProtocol::Classic(group), GroupRequest::ConsumerHeartbeat(heartbeat))
                if heartbeat.member.epoch == 0 && (may_upgrade || group.is_empty()) =>
            {
                self.join_consumer_group(now, id, request)
            }
            (GroupProtocol::Consumer(group), GroupRequest::JoinGroup(_))
                if group.is_empty() && !group.is_shared() =>
            {
                self.join_classic_group(now, id, request)
            }
            (GroupProtocol::Streams(group), GroupRequest::JoinGroup(_)) if group.is_empty() => {
                self.join_classic_group(now, id, request)
            }
            (GroupProtocol::Classic(group), GroupRequest::StreamsHeartbeat(heartbeat))
                if heartbeat.joins() && group.is_empty() =>
            {
                self.join_streams_group(now, id, request)
            }
            (GroupProtocol::Classic(group), GroupRequest::Share(_))
                if request.creates_group()
                    && !group.is_stored()
                    && group.can_unload()
                    && self.classic_writes == 0 =>
            {
                let mut group = self.parts.shared(false);
                let actions = group.handle(now, id, request);
                if !group.is_empty() {
                    self.protocol = GroupProtocol::Consumer(group);
                }
                actions
            }
            (GroupProtocol::Classic(group), _) => group.handle(now, id, request),
            (GroupProtocol::Consumer(group), _) => group.handle(now, id, request),
            (GroupProtocol::Streams(group), _) => group.handle(now, id, request),
        };
        self.count_classic_writes(&actions);
        actions
    }

    /// Adapts the requests that name topics to members that use different names of one topic.
    fn apply_aliases(&mut self, request: &mut GroupRequest) {
        let catalog = &self.parts.catalog;
        match (request, &mut self.protocol) {
            (GroupRequest::SyncGroup(sync), GroupProtocol::Classic(group)) => {
                group.assign_each_partition_once(catalog, &mut sync.assignments);
            }
            (
                GroupRequest::Delete(
                    GroupDeletion::Offsets(topics) | GroupDeletion::OldOffsets { topics, .. },
                ),
                protocol,
            ) => {
                for (name, partitions) in std::mem::take(topics) {
                    let names = partitions.first().map(|first| catalog.names_of(first.topic));
                    let consumed = names.into_iter().flatten().find(|topic| match protocol {
                        GroupProtocol::Classic(group) => group.consumes(&topic.name),
                        GroupProtocol::Consumer(group) => group.consumes(&topic.name),
                        GroupProtocol::Streams(group) => group.consumes(&topic.name),
                    });
                    topics.insert(consumed.map_or(name, |topic| topic.name), partitions);
                }
            }
            _ => {}
        }
    }

    /// Whether a request, or else a timer, may match regular expressions or compute a large assignment.
    pub fn is_costly(&self, request: Option<&GroupRequest>) -> bool {
        use GroupRequest::{CheckConsumer, Describe, DescribeConsumers, OffsetCommit};
        match request {
            Some(OffsetCommit(_) | CheckConsumer(_) | Describe | DescribeConsumers) => false,
            Some(GroupRequest::Share(inner)) => self.is_costly(Some(inner)),
            Some(GroupRequest::ConsumerHeartbeat(heartbeat)) if self.is_wide(heartbeat) => true,
            Some(GroupRequest::StreamsHeartbeat(heartbeat)) if heartbeat.joins() => true,
            _ => match &self.protocol {
                GroupProtocol::Classic(_) => false,
                GroupProtocol::Consumer(group) => group.is_costly(),
                GroupProtocol::Streams(group) => group.is_costly(),
            },
        }
    }

    /// Whether a member subscribes to an expression, or to very many partitions.
    fn is_wide(&self, heartbeat: &ConsumerHeartbeat) -> bool {
        let partitions_of = |name: &Arc<str>| {
            self.parts.catalog.topic(name).map_or(1, |topic| topic.partitions as usize)
        };
        let named = heartbeat.topics.iter().flatten().take(LARGE_ASSIGNMENT_PARTITIONS);
        heartbeat.regex.as_ref().is_some_and(|regex| !regex.is_empty())
            || named.map(partitions_of).sum::<usize>() >= LARGE_ASSIGNMENT_PARTITIONS
    }

    /// The first member of a consumer group joins what was a classic group. Members that this had go on in the
    /// consumer group.
    fn join_consumer_group(
        &mut self,
        now: Instant,
        id: RequestId,
        request: GroupRequest,
    ) -> Vec<GroupAction> {
        let refuse =
            |error| vec![GroupAction::Respond(id, GroupResponse::ConsumerHeartbeat(Err(error)))];
        if self.classic_writes > 0 {
            return refuse(GroupError::Loading);
        }
        let GroupProtocol::Classic(former) = &self.protocol else { return Vec::new() };
        let mut group = self.parts.consumer(former.is_stored());
        let with_members = (!former.is_empty()).then(|| former.metadata());
        if let Some(members) = with_members.clone() {
            let metadata = migration::to_consumers(members, &self.parts.catalog);
            let Some(metadata) = metadata else { return refuse(GroupError::GroupNotFound) };
            group =
                group.load(GroupState { metadata: Some(metadata), ..GroupState::default() }, now);
        }
        let mut actions = group.handle(now, id, request);
        // A refused member changes nothing.
        if !group.has_consumers() {
            return actions;
        }
        info!(group = %self.parts.id, "converting a classic group to a consumer group");
        self.former = with_members;
        let former = std::mem::replace(&mut self.protocol, GroupProtocol::Consumer(group));
        if let GroupProtocol::Classic(former) = former {
            actions.extend(former.end());
        }
        actions
    }

    /// The first member of a Streams group joins what was a classic group without members, or no group.
    fn join_streams_group(
        &mut self,
        now: Instant,
        id: RequestId,
        request: GroupRequest,
    ) -> Vec<GroupAction> {
        if self.classic_writes > 0 {
            let refused = GroupResponse::StreamsHeartbeat(Err(GroupError::Loading));
            return vec![GroupAction::Respond(id, refused)];
        }
        let GroupProtocol::Classic(former) = &self.protocol else { return Vec::new() };
        let mut group = StreamsGroup::new(self.parts.clone(), former.is_stored());
        let actions = group.handle(now, id, request);
        // A refused member changes nothing.
        if !group.is_empty() {
            self.former = former.is_stored().then(|| former.metadata());
            self.protocol = GroupProtocol::Streams(Box::new(group));
        }
        actions
    }

    /// The first member of a classic group joins what was a consumer group or a Streams group.
    fn join_classic_group(
        &mut self,
        now: Instant,
        id: RequestId,
        request: GroupRequest,
    ) -> Vec<GroupAction> {
        if !self.can_unload() {
            let refused = JoinGroupError { error: GroupError::Loading, member_id: "".into() };
            return vec![GroupAction::Respond(id, GroupResponse::JoinGroup(Err(refused)))];
        }
        let metadata = Some(GroupMetadata { protocol_type: CONSUMER.into(), ..self.metadata() });
        let stored = GroupState { metadata, ..GroupState::default() };
        let mut group = self.parts.classic(stored, now);
        let actions = group.handle(now, id, request);
        if !group.can_unload() {
            self.protocol = GroupProtocol::Classic(group);
        }
        actions
    }

    fn count_classic_writes(&mut self, actions: &[GroupAction]) {
        let is_classic = |action: &&GroupAction| matches!(action, GroupAction::StoreMetadata(reason, _) if reason.kind() == GroupKind::Classic);
        self.classic_writes += actions.iter().filter(is_classic).count();
    }

    /// Performs the steps of all timers that are due at `now`.
    pub fn expire_timers(&mut self, now: Instant) -> Vec<GroupAction> {
        let actions = match &mut self.protocol {
            GroupProtocol::Classic(group) => group.expire_timers(now),
            GroupProtocol::Consumer(group) => group.expire_timers(now),
            GroupProtocol::Streams(group) => group.expire_timers(now),
        };
        self.count_classic_writes(&actions);
        actions
    }

    /// Continues after a [`GroupAction::StoreMetadata`] with the outcome of the write.
    pub fn metadata_stored(
        &mut self,
        now: Instant,
        reason: StoreReason,
        result: Result<(), GroupError>,
    ) -> Vec<GroupAction> {
        self.classic_writes -= usize::from(reason.kind() == GroupKind::Classic);
        let actions = match &mut self.protocol {
            GroupProtocol::Classic(group) => group.metadata_stored(now, reason, result),
            GroupProtocol::Consumer(group) => group.metadata_stored(now, result),
            GroupProtocol::Streams(group) => group.metadata_stored(result),
        };
        self.count_classic_writes(&actions);
        match result {
            Ok(()) => self.former = None,
            Err(GroupError::Unsupported) => self.return_to_former(now),
            Err(_) => {}
        }
        self.follow_classic_members(now);
        actions
    }

    /// The cluster's feature level has no groups of the new kind, so the group is a classic one again.
    fn return_to_former(&mut self, now: Instant) {
        if self.former.is_some() || matches!(self.protocol, GroupProtocol::Streams(_)) {
            let stored = GroupState { metadata: self.former.take(), ..GroupState::default() };
            self.protocol = GroupProtocol::Classic(self.parts.classic(stored, now));
        }
    }

    /// Turns a consumer group into a classic one if only classic members are left and that is stored.
    fn follow_classic_members(&mut self, now: Instant) {
        if let GroupProtocol::Consumer(group) = &self.protocol
            && group.becomes_classic()
            && group.is_settled()
        {
            let group = self.parts.downgraded(group.metadata(), now);
            self.protocol = GroupProtocol::Classic(group);
        }
    }

    /// Records that the control plane stores an offset of the group.
    pub fn offsets_stored(&mut self) {
        match &mut self.protocol {
            GroupProtocol::Classic(group) => group.offsets_stored(),
            GroupProtocol::Consumer(group) => group.offsets_stored(),
            GroupProtocol::Streams(group) => group.offsets_stored(),
        }
    }

    /// Continues after a [`GroupAction::Delete`] with the outcome of the write.
    pub fn deleted(
        &mut self,
        now: Instant,
        request: RequestId,
        deletion: StoredDeletion,
        result: Result<(), GroupError>,
    ) -> Vec<GroupAction> {
        if let GroupProtocol::Classic(group) = &mut self.protocol {
            return group.deleted(request, deletion, result);
        }
        // Members may have joined a deleted group meanwhile: it continues with them.
        if deletion == StoredDeletion::Group && result.is_ok() && self.can_unload() {
            self.protocol = GroupProtocol::Classic(self.parts.classic(GroupState::default(), now));
        }
        vec![GroupAction::Respond(request, deletion.response(result))]
    }

    /// Whether it has a member with this id.
    #[cfg(test)]
    pub fn has_member(&self, member_id: &str) -> bool {
        self.metadata().members.iter().any(|member| *member.member_id == *member_id)
    }

    fn metadata(&self) -> GroupMetadata {
        match &self.protocol {
            GroupProtocol::Classic(group) => group.metadata(),
            GroupProtocol::Consumer(group) => group.metadata(),
            GroupProtocol::Streams(group) => group.metadata(),
        }
    }

    /// Its generation, and the number of its members.
    pub fn census(&self) -> GroupCensus {
        let (generation, members) = match &self.protocol {
            GroupProtocol::Classic(group) => (group.generation(), group.member_count()),
            GroupProtocol::Consumer(group) => (group.epoch(), group.member_count()),
            GroupProtocol::Streams(group) => (group.epoch(), group.member_count()),
        };
        GroupCensus { generation, members }
    }

    /// Its state.
    pub fn phase(&self) -> GroupPhase {
        match &self.protocol {
            GroupProtocol::Classic(group) => GroupPhase::Classic(group.state()),
            GroupProtocol::Consumer(group) if group.is_shared() => GroupPhase::Share(group.state()),
            GroupProtocol::Consumer(group) => GroupPhase::Consumer(group.state()),
            GroupProtocol::Streams(group) => GroupPhase::Streams(group.state()),
        }
    }

    /// The type of its protocol, once a member has joined.
    pub fn protocol_type(&self) -> Option<Arc<str>> {
        match &self.protocol {
            GroupProtocol::Classic(group) => group.protocol_type().cloned(),
            GroupProtocol::Consumer(group) => Some(group.protocol_type()),
            GroupProtocol::Streams(_) => Some(StreamsGroup::PROTOCOL_TYPE.into()),
        }
    }

    /// Whether the control plane has all that this group knows.
    pub fn can_unload(&self) -> bool {
        match &self.protocol {
            GroupProtocol::Classic(group) => group.can_unload(),
            GroupProtocol::Consumer(group) => group.can_unload(),
            GroupProtocol::Streams(group) => group.can_unload(),
        }
    }

    /// The time to call [`GroupMachine::expire_timers`]. It may turn out to be too early.
    pub fn wake_at(&self) -> Option<Instant> {
        match &self.protocol {
            GroupProtocol::Classic(group) => group.wake_at(),
            GroupProtocol::Consumer(group) => group.wake_at(),
            GroupProtocol::Streams(group) => group.wake_at(),
        }
    }
}

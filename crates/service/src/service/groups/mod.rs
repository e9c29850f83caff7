//! Groups: their members, and their committed offsets.
//!
//! Every group id passes the resolver before it reaches the coordinator ([`ottla_groups`]), which has the protocols.

mod commit;
mod describe;
mod internal_topics;
mod read_offsets;
mod recent_commits;
mod reset;
mod streams;
mod summary;
mod task_offsets;

pub use commit::{CommitAuthor, CommitTransaction};
pub use read_offsets::{
    GroupOffsetsFailure, GroupOffsetsRequest, GroupOffsetsResult, TopicOffsets,
};
pub use summary::ConsumerGroupSummary;

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use ottla_control_api::BrokerInfo;
use ottla_control_api::names::ClientTopic;
use ottla_env::compiled_once;
use ottla_groups::limits::LOAD_WAIT;
use ottla_groups::{
    ConsumerHeartbeat, ConsumerLeave, ConsumerProgress, Coordinators, GroupCoordinator,
    GroupDeletion, GroupError, Heartbeat, JoinGroup, JoinGroupError, JoinedGroup, LeaveGroup,
    LeaveResults, ListedGroup, MemberAssignment, SyncGroup,
};
use ottla_model::{BrokerId, ClientName, GroupId, HostPort, ResourceType, TopicId};
use ottla_storage::budget::Reservation;
use tokio::time::Instant;

use super::forwarding::CallerRelay;
use super::resolver::{AclOperation, Resolver};
use super::{Access, Caller, Service, ServiceErrorKind, TopicKey};
use crate::context::Context;

/// The requests about groups that a broker remembers for some seconds.
#[derive(Default)]
pub(super) struct RecentGroupRequests {
    commits: recent_commits::RecentCommits,
    creations: internal_topics::CreationAttempts,
}

/// The operations on groups, on behalf of one caller.
#[derive(Clone, Copy)]
pub struct GroupService<'a> {
    coordinator: &'a GroupCoordinator,
    resolver: Resolver<'a>,
    /// Set for a caller behind a load balancer, which sees virtual brokers as coordinators.
    balanced: Option<&'a Context>,
    /// Confirms deletions. A coordinator without a broker has no archive.
    service: Option<&'a Service>,
}

impl<'a> GroupService<'a> {
    pub(super) fn of(
        coordinator: &'a GroupCoordinator,
        resolver: Resolver<'a>,
        balanced: Option<&'a Context>,
    ) -> Self {
        Self { coordinator, resolver, balanced, service: None }
    }

    /// The same, with deletions that wait for the archive.
    pub(super) fn confirming(self, service: &'a Service) -> Self {
        Self { service: Some(service), ..self }
    }

    /// The operations of a broker without security.
    #[cfg(feature = "testing")]
    pub fn new(
        coordinator: &'a GroupCoordinator,
        topics: &'a dyn super::TopicLookup,
        caller: &'a Caller,
    ) -> Self {
        use std::sync::LazyLock;
        static OPEN: LazyLock<crate::security::BrokerSecurity> = LazyLock::new(Default::default);
        Self::of(coordinator, Resolver { topics, access: Access::new(&OPEN, caller) }, None)
    }

    /// The caller.
    pub fn caller(self) -> &'a Caller {
        self.access().caller()
    }

    /// The caller's checks.
    pub fn access(self) -> Access<'a> {
        self.resolver.access
    }

    /// Reserves memory for a result that may wait until it is sent. `None` when the caller, or all callers, use too much.
    pub fn reserve(self, bytes: usize) -> Option<Reservation> {
        self.coordinator.reserve(self.caller().key(), bytes)
    }

    /// The brokers that the caller sees as coordinators at this moment.
    pub fn coordinators(self) -> Coordinators {
        self.virtual_coordinators().map_or_else(|| self.coordinator.coordinators(), |shown| shown.0)
    }

    /// The brokers that coordinate groups, which a load balancer may hide from the caller.
    pub fn real_coordinators(self) -> Coordinators {
        self.coordinator.coordinators()
    }

    /// The brokers that the caller sees as coordinators, with the one that this broker is or is part of.
    pub(crate) fn coordinators_and_own(self) -> (Coordinators, BrokerId) {
        let real = || (self.coordinator.coordinators(), self.coordinator.own());
        self.virtual_coordinators().unwrap_or_else(real)
    }

    /// For a caller behind a load balancer: the virtual brokers, and the one that this broker is part of.
    fn virtual_coordinators(self) -> Option<(Coordinators, BrokerId)> {
        let placement = self.balanced?.placement(&self.caller().listener);
        Some((Coordinators::among(placement.brokers().to_vec()), placement.own()))
    }

    /// The coordinator of a group, with its endpoint for the caller's listener.
    pub fn find_coordinator(
        self,
        among: &Coordinators,
        group: ClientName,
    ) -> Result<(BrokerId, &HostPort), GroupError> {
        let broker = among.of(&self.resolver.group(AclOperation::Describe, group)?)?;
        self.endpoint_of(broker)
    }

    /// The broker that a request about a group has to reach. The operation itself checks the caller's rights there.
    pub fn route_to<'c>(
        self,
        among: &'c Coordinators,
        group: &ClientName,
    ) -> Option<&'c BrokerInfo> {
        among.of(&self.access().scope().group(group)?).ok()
    }

    /// The coordinator of a transactional id, with its endpoint for the caller's listener.
    pub fn find_transaction_coordinator<'c>(
        self,
        among: &'c Coordinators,
        id: &str,
    ) -> Result<(BrokerId, &'c HostPort), ServiceErrorKind> {
        self.access().require(AclOperation::Describe, ResourceType::TransactionalId, id)?;
        among
            .of_key(&self.access().scope().stored(ResourceType::TransactionalId, id))
            .and_then(|broker| self.endpoint_of(broker))
            .map_err(ServiceErrorKind::Group)
    }

    fn endpoint_of(self, broker: &BrokerInfo) -> Result<(BrokerId, &HostPort), GroupError> {
        // Kafka's response when the coordinator lacks the client's listener.
        let address =
            broker.profile.endpoint(&self.caller().listener).ok_or(GroupError::NotAvailable)?;
        Ok((broker.author.broker, address))
    }

    /// Joins a classic group. Returns when the next generation begins.
    #[compiled_once]
    pub async fn join_group(
        self,
        group: ClientName,
        join: JoinGroup,
    ) -> Result<JoinedGroup, JoinGroupError> {
        match self.resolver.group(AclOperation::Read, group) {
            Ok(group) => {
                let viewer = self.access().viewer();
                let coordinator = self.paid_coordinator();
                let joined = coordinator.join_group(&group, JoinGroup { viewer, ..join });
                let denied = |error| Err(JoinGroupError { error, member_id: "".into() });
                self.while_allowed(&group, joined).await.unwrap_or_else(denied)
            }
            Err(error) => Err(JoinGroupError { error, member_id: "".into() }),
        }
    }

    /// Returns a member's assignment when the leader's is stored.
    #[compiled_once]
    pub async fn sync_group(
        self,
        group: ClientName,
        sync: SyncGroup,
    ) -> Result<MemberAssignment, GroupError> {
        let group = self.resolver.group(AclOperation::Read, group)?;
        self.while_allowed(&group, self.coordinator().sync_group(&group, sync)).await?
    }

    /// Waits for other members as long as the caller may be one.
    async fn while_allowed<T>(
        self,
        group: &GroupId,
        wait: impl Future<Output = T>,
    ) -> Result<T, GroupError> {
        let denied = self.access().of_stored().until_denied(
            AclOperation::Read,
            ResourceType::Group,
            group.as_str(),
        );
        tokio::select! {
            biased;
            result = wait => Ok(result),
            () = Box::pin(denied) => Err(GroupError::Denied),
        }
    }

    /// The coordinator of the caller's requests, which forwards them if the caller cannot choose its broker.
    fn coordinator(self) -> Cow<'a, GroupCoordinator> {
        let Some(service) = self.service.filter(|_| self.caller().needs_forwarding) else {
            return Cow::Borrowed(self.coordinator);
        };
        let relay = CallerRelay { service: service.clone(), caller: self.caller().clone() };
        Cow::Owned(self.coordinator.clone().relaying(Arc::new(relay)))
    }

    /// The same, which charges long steps of the group to the caller.
    pub(super) fn paid_coordinator(self) -> GroupCoordinator {
        match self.service {
            Some(service) => self.coordinator().paid_by(service.work_account(self.caller())),
            None => self.coordinator.clone(),
        }
    }

    /// Renews the session of a member of a classic group.
    #[compiled_once]
    pub async fn heartbeat(
        self,
        group: ClientName,
        heartbeat: Heartbeat,
    ) -> Result<(), GroupError> {
        let group = self.resolver.group(AclOperation::Read, group)?;
        self.coordinator().heartbeat(&group, heartbeat).await
    }

    /// Removes members from a classic group.
    pub async fn leave_group(
        self,
        group: ClientName,
        leave: LeaveGroup,
    ) -> Result<LeaveResults, GroupError> {
        let group = self.resolver.group(AclOperation::Read, group)?;
        self.coordinator().leave_group(&group, leave).await
    }

    /// Removes a member from a consumer group.
    pub async fn consumer_leave(
        self,
        group: ClientName,
        leave: ConsumerLeave,
    ) -> Result<(), GroupError> {
        let group = self.resolver.group(AclOperation::Read, group)?;
        self.coordinator().consumer_leave(&group, leave).await
    }

    /// An id for a new member of a consumer group that has none.
    pub fn new_consumer_id(self) -> Arc<str> {
        self.coordinator.new_consumer_id()
    }

    /// Joins a consumer group, or renews the session in it. Returns the member's progress when it is stored, and the
    /// interval of its heartbeats.
    #[compiled_once]
    pub async fn consumer_heartbeat(
        self,
        group: ClientName,
        heartbeat: ConsumerHeartbeat,
    ) -> Result<(ConsumerProgress, Duration), GroupError> {
        let names = heartbeat.topics.iter().flatten().map(|name| &**name);
        self.authorize_consumer(group.clone(), names)?;
        let group = self.resolver.granted().group(AclOperation::Read, group)?;
        let heartbeat = ConsumerHeartbeat { viewer: self.access().viewer(), ..heartbeat };
        let progress = self.paid_coordinator().consumer_heartbeat(&group, heartbeat).await?;
        Ok((progress, self.coordinator.consumer_heartbeat_interval(&group)))
    }

    /// Checks that the caller may be a member of a group, and describe the topics that it names.
    pub fn authorize_consumer<'n>(
        self,
        group: ClientName,
        mut topics: impl Iterator<Item = &'n str>,
    ) -> Result<(), GroupError> {
        self.resolver.group(AclOperation::Read, group)?;
        let allowed =
            topics.try_for_each(|name| self.resolver.authorize(AclOperation::Describe, name));
        allowed.map_err(|_| GroupError::TopicDenied)
    }

    /// The groups that this broker coordinates and the caller may describe, with their memory. As in Kafka, the
    /// right to describe the cluster shows all of them.
    #[compiled_once]
    pub async fn list(self) -> Result<(Vec<ListedGroup<ClientName>>, Reservation), GroupError> {
        self.list_among(self.virtual_coordinators()).await
    }

    /// The same for one of other coordinators.
    async fn list_among(
        self,
        shown: Option<(Coordinators, BrokerId)>,
    ) -> Result<(Vec<ListedGroup<ClientName>>, Reservation), GroupError> {
        let deadline = Instant::now() + LOAD_WAIT;
        let client = self.caller().key();
        let (groups, memory) = match shown {
            Some(shown) => self.coordinator.list_of(shown, client, deadline).await?,
            None => self.coordinator.list(client, deadline).await?,
        };
        let access = self.resolver.or_namespace(AclOperation::Describe).access;
        let scope = access.scope();
        let shown = groups.into_iter().filter_map(|ListedGroup { id, phase, protocol_type }| {
            let name = scope.shown(ResourceType::Group, id.as_str())?;
            let is_allowed = access.permits(AclOperation::Describe, ResourceType::Group, name);
            is_allowed.then(|| ListedGroup { id: name.into(), phase, protocol_type })
        });
        Ok((shown.collect(), memory))
    }

    /// Deletes groups without members, with their offsets. Returns the result of each, in order.
    #[compiled_once]
    pub async fn delete_groups(self, groups: Vec<ClientName>) -> Vec<Result<(), ServiceErrorKind>> {
        let delete =
            |group| async move { self.delete_group(group).await.map_err(ServiceErrorKind::Group) };
        let deletions = stream::iter(groups).map(delete).buffered(crate::limits::LOOKUPS_AT_ONCE);
        let mut results: Vec<_> = deletions.collect().await;
        if let Some(service) = self.service {
            service.confirm_deletions(results.iter_mut().collect(), None).await;
        }
        results
    }

    async fn delete_group(self, group: ClientName) -> Result<(), GroupError> {
        let group = self.resolver.group(AclOperation::Delete, group)?;
        let entry =
            self.access().of_stored().audit("DeleteGroups", ResourceType::Group, group.as_str());
        let deleted = self.coordinator().delete(&group, GroupDeletion::Group).await.map(drop);
        entry.finish(&deleted);
        deleted
    }

    /// The topics that a request names by id.
    pub async fn topics_by_id(
        self,
        operation: AclOperation,
        ids: Vec<TopicId>,
    ) -> Vec<Result<ClientTopic, ServiceErrorKind>> {
        let memo = Default::default();
        let resolver = self.resolver.remembering(&memo);
        resolver.catch_up(ids.iter().any(|id| resolver.lacks(operation, TopicKey::Id(*id)))).await;
        ids.into_iter().map(|id| resolver.topic(operation, TopicKey::Id(id))).collect()
    }

    /// A topic in which a group has offsets or partitions, if the caller may describe it.
    pub fn described_topic(self, key: TopicKey<'_>) -> Option<ClientTopic> {
        let resolver = self.resolver.quiet();
        match key {
            TopicKey::Id(id) => resolver.under_any_name(AclOperation::Describe, id).ok(),
            TopicKey::Name(_) => resolver.topic(AclOperation::Describe, key).ok(),
        }
    }
}

//! The group coordinator of a broker, as the API handlers use it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::{AuthorSource, BrokerInfo, GroupStore, OFFSET_PAGE, SessionStatus};
use ottla_env::{Random, compiled_once};
use ottla_format::command::{CommittedOffset, EntityConfigs};
use ottla_model::{BrokerId, ClientKey, ClientName, GroupId, PartitionId};
use ottla_storage::budget::Reservation;
use ottla_storage::client_work::WorkAccount;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use super::budget::GroupMemory;
use super::churn::{ChurnLog, GroupChurn};
use super::configs::GroupConfigs;
use super::error::GroupError;
use super::loaded_groups::LoadedGroups;
use super::lookup::read_in_time;
use super::placement::Coordinators;
use super::relay::GroupRelay;
use super::request::{
    ConsumerEpoch, ConsumerHeartbeat, ConsumerLeave, GroupDeletion, GroupRequest, Heartbeat,
    JoinGroup, LeaveGroup, OffsetCommit, SyncGroup,
};
use super::response::{
    ConsumerProgress, GroupResponse, JoinGroupError, JoinedGroup, LeaveResults, MemberAssignment,
};
use super::topic_catalog::TopicCatalog;
use super::{limits, sizes, validation};
use crate::options::GroupOptions;

/// Returns the brokers that serve clients, as this broker sees them now: alive and not draining.
pub type ServingBrokers = Arc<dyn Fn() -> Vec<BrokerInfo> + Send + Sync>;

/// The cluster, as the coordinator sees it.
#[derive(Clone)]
pub struct GroupSurroundings {
    /// The brokers that can coordinate groups.
    pub brokers: ServingBrokers,
    /// The topics that members can subscribe to.
    pub topics: Arc<dyn TopicCatalog>,
}

/// The group coordinator of one broker. Clones are cheap and share its groups.
#[derive(Clone)]
pub struct GroupCoordinator {
    pub(super) control: Arc<dyn GroupStore>,
    pub(super) author: AuthorSource,
    pub(super) session: SessionStatus,
    pub(super) cluster: GroupSurroundings,
    pub(super) random: Random,
    pub(super) options: GroupOptions,
    pub(super) configs: Arc<GroupConfigs>,
    pub(super) memory: GroupMemory,
    pub(super) loaded_groups: Arc<LoadedGroups>,
    pub(super) churn: Arc<ChurnLog>,
    /// Reads of groups that are not in memory ([`limits::LOOKUPS_AT_ONCE`]).
    pub(super) lookups: Arc<Semaphore>,
    pub(super) stop: Arc<watch::Sender<bool>>,
    /// Pays for the steps of groups that no member has asked yet.
    pub(super) own_work: WorkAccount,
    /// Pays for the requests through this clone.
    pub(super) member_work: Option<WorkAccount>,
    /// Takes the requests through this clone to other coordinators.
    pub(super) relay: Option<Arc<dyn GroupRelay>>,
}

impl GroupCoordinator {
    /// A coordinator without groups in memory. Requests load them, and
    /// [`GroupCoordinator::load_groups_with_members`].
    pub fn new(
        control: Arc<dyn GroupStore>,
        author: AuthorSource,
        cluster: GroupSurroundings,
        random: Random,
        options: GroupOptions,
        memory: GroupMemory,
    ) -> Self {
        let loaded_groups = Arc::new(LoadedGroups::new(memory.groups.clone()));
        let lookups = Arc::new(Semaphore::new(limits::LOOKUPS_AT_ONCE));
        let stop = Arc::new(watch::Sender::new(false));
        let configs = Arc::new(GroupConfigs::new(options.consumers));
        Self {
            control,
            author,
            session: SessionStatus::default(),
            cluster,
            random,
            options,
            configs,
            memory,
            loaded_groups,
            churn: Arc::default(),
            lookups,
            stop,
            own_work: WorkAccount::default(),
            member_work: None,
            relay: None,
        }
    }

    /// The groups whose members have changed lately.
    pub fn churn(&self) -> Vec<GroupChurn> {
        self.churn.recent(tokio::time::Instant::now())
    }

    /// The same coordinator, for the requests of a member with this account.
    pub fn paid_by(&self, work: WorkAccount) -> Self {
        Self { member_work: Some(work), ..self.clone() }
    }

    /// The broker's own account, whose turns all others share.
    pub fn work(&self) -> &WorkAccount {
        &self.own_work
    }

    /// The same coordinator, which serves groups only while this session is not overdue.
    pub fn within(self, session: SessionStatus) -> Self {
        Self { session, ..self }
    }

    /// The brokers that can coordinate groups now. There are none while this broker is among them with an overdue
    /// session: it knows of no other broker that has one.
    pub fn coordinators(&self) -> Coordinators {
        let (mut brokers, own) = ((self.cluster.brokers)(), self.author.author().broker);
        if self.session.is_overdue() && brokers.iter().any(|broker| broker.author.broker == own) {
            brokers.clear();
        }
        Coordinators(brokers)
    }

    /// JoinGroup. Returns when the next generation begins, which can take the longest rebalance
    /// timeout of the members.
    pub async fn join_group(
        &self,
        group: &GroupId,
        mut join: JoinGroup,
    ) -> Result<JoinedGroup, JoinGroupError> {
        let member_id = join.member_id.clone();
        let refused = |error| JoinGroupError { error, member_id: member_id.clone() };
        join.new_member_id = self.new_member_id(&join);
        validation::shorten_reason(&mut join.reason);
        // An invalid request neither loads nor creates a group.
        validation::check_named_group(group).map_err(refused)?;
        join.check_session_timeout(&self.options).map_err(refused)?;
        match self.request(group, GroupRequest::JoinGroup(join)).await {
            Ok(GroupResponse::JoinGroup(result)) => result,
            Ok(_) => Err(refused(GroupError::Internal)),
            Err(error) => Err(refused(error)),
        }
    }

    /// SyncGroup. Returns when the leader's assignment is stored.
    pub async fn sync_group(
        &self,
        group: &GroupId,
        sync: SyncGroup,
    ) -> Result<MemberAssignment, GroupError> {
        match self.request(group, GroupRequest::SyncGroup(sync)).await? {
            GroupResponse::SyncGroup(result) => result,
            _ => Err(GroupError::Internal),
        }
    }

    /// Heartbeat.
    pub async fn heartbeat(&self, group: &GroupId, heartbeat: Heartbeat) -> Result<(), GroupError> {
        match self.request(group, GroupRequest::Heartbeat(heartbeat)).await? {
            GroupResponse::Heartbeat(result) => result,
            _ => Err(GroupError::Internal),
        }
    }

    /// LeaveGroup.
    pub async fn leave_group(
        &self,
        group: &GroupId,
        mut leave: LeaveGroup,
    ) -> Result<LeaveResults, GroupError> {
        leave.members.iter_mut().for_each(|member| validation::shorten_reason(&mut member.reason));
        match self.request(group, GroupRequest::LeaveGroup(leave)).await? {
            GroupResponse::LeaveGroup(result) => result,
            _ => Err(GroupError::Internal),
        }
    }

    /// ConsumerGroupHeartbeat. Returns when the changes that the response tells of are stored: at once
    /// when there are none.
    pub async fn consumer_heartbeat(
        &self,
        group: &GroupId,
        heartbeat: ConsumerHeartbeat,
    ) -> Result<ConsumerProgress, GroupError> {
        match self.request(group, GroupRequest::ConsumerHeartbeat(heartbeat)).await? {
            GroupResponse::ConsumerHeartbeat(result) => result,
            _ => Err(GroupError::Internal),
        }
    }

    /// ConsumerGroupHeartbeat of a member that leaves.
    pub async fn consumer_leave(
        &self,
        group: &GroupId,
        leave: ConsumerLeave,
    ) -> Result<(), GroupError> {
        match self.request(group, GroupRequest::ConsumerLeave(leave)).await? {
            GroupResponse::ConsumerLeave(result) => result,
            _ => Err(GroupError::Internal),
        }
    }

    /// OffsetFetch by a member of a consumer group: checks its epoch.
    pub async fn check_consumer(
        &self,
        group: &GroupId,
        consumer: ConsumerEpoch,
    ) -> Result<(), GroupError> {
        match self.request(group, GroupRequest::CheckConsumer(consumer)).await? {
            GroupResponse::CheckConsumer(result) => result,
            _ => Err(GroupError::Internal),
        }
    }

    /// The interval at which members of a consumer group send heartbeats.
    pub fn consumer_heartbeat_interval(&self, group: &GroupId) -> Duration {
        self.configs.of(group).heartbeat_interval
    }

    /// Groups continue with these configs of their own.
    pub fn configure(&self, configs: &EntityConfigs) {
        self.configs.replace(configs);
    }

    /// A UUID as an id for a new member that has none.
    pub fn new_consumer_id(&self) -> Arc<str> {
        let bits = self.random.u128().to_be_bytes();
        uuid::Builder::from_random_bytes(bits).into_uuid().to_string().into()
    }

    /// OffsetCommit. Returns the partitions that do not exist; the offsets of all others are
    /// stored.
    pub async fn commit_offsets(
        &self,
        group: &GroupId,
        commit: OffsetCommit,
    ) -> Result<Vec<PartitionId>, GroupError> {
        if sizes::offsets(&commit.offsets) > limits::OFFSET_COMMIT_BYTES_MAX {
            return Err(GroupError::CommitTooLarge);
        }
        match self.request(group, GroupRequest::OffsetCommit(commit)).await? {
            GroupResponse::OffsetCommit(result) => result,
            _ => Err(GroupError::Internal),
        }
    }

    /// OffsetDelete and DeleteGroups. Returns the topics whose offsets stay, because members consume
    /// them.
    pub async fn delete(
        &self,
        group: &GroupId,
        deletion: GroupDeletion,
    ) -> Result<Vec<ClientName>, GroupError> {
        match self.request(group, GroupRequest::Delete(deletion)).await? {
            GroupResponse::Delete(result) => result,
            _ => Err(GroupError::Internal),
        }
    }

    /// OffsetFetch: a group's committed offsets in these partitions, or all of them, read from the
    /// control plane. Any broker can answer, whether it coordinates the group or not (G1). `memory` and
    /// `deadline` are those of the client's request, which may ask for many groups. `memory` grows with each
    /// page of offsets. Without room for one, the next is not read.
    #[compiled_once]
    pub async fn fetch_offsets(
        &self,
        group: &GroupId,
        partitions: Option<Vec<PartitionId>>,
        memory: &mut Reservation,
        deadline: Instant,
    ) -> Result<BTreeMap<PartitionId, CommittedOffset>, GroupError> {
        validation::check_group_id(group)?;
        let mut offsets = BTreeMap::new();
        let Some(partitions) = partitions else {
            loop {
                let (before, after) = (offsets.len(), offsets.keys().next_back().copied());
                let read = || self.control.group_offsets_after(group, after);
                let page = read_in_time(&self.random, group, deadline, read).await?;
                add_offsets(&mut offsets, page, memory)?;
                if offsets.len() < before + OFFSET_PAGE {
                    return Ok(offsets);
                }
            }
        };
        for partitions in partitions.chunks(OFFSET_PAGE) {
            let read = || self.control.group_offsets(group, partitions.to_vec());
            let page = read_in_time(&self.random, group, deadline, read).await?;
            add_offsets(&mut offsets, page, memory)?;
        }
        Ok(offsets)
    }

    /// The partitions in which an open transaction has an offset of the group, in order.
    #[compiled_once]
    pub async fn pending_offsets(
        &self,
        group: &GroupId,
        deadline: Instant,
    ) -> Result<Vec<PartitionId>, GroupError> {
        validation::check_group_id(group)?;
        read_in_time(&self.random, group, deadline, || self.control.pending_offsets(group)).await
    }

    /// This broker.
    pub fn own(&self) -> BrokerId {
        self.author.author().broker
    }

    /// Reserves memory for a waiting request. `None` when the requests of its client, or of all
    /// clients, use too much.
    pub fn reserve(&self, client: ClientKey, bytes: usize) -> Option<Reservation> {
        self.memory.requests.try_reserve(client, bytes)
    }

    /// The number of groups in memory.
    pub fn loaded(&self) -> usize {
        self.loaded_groups.len()
    }

    /// Releases all groups. Returns when their writes have ended. Waiting members, and all later
    /// requests, are answered "not the coordinator".
    pub async fn stop(&self) {
        self.stop.send_replace(true);
        let mut tasks = self.loaded_groups.close();
        while tasks.join_next().await.is_some() {}
    }

    /// An id for a new member: its instance id or client id, and a random UUID, as in Kafka.
    fn new_member_id(&self, join: &JoinGroup) -> Arc<str> {
        let name = join.instance_id.as_ref().unwrap_or(&join.client_id);
        let name = &name[..name.floor_char_boundary(limits::MEMBER_ID_NAME_BYTES_MAX)];
        let bits = self.random.u128().to_be_bytes();
        let uuid = uuid::Builder::from_random_bytes(bits).into_uuid();
        format!("{name}-{uuid}").into()
    }
}

/// Adds a page of offsets if there is memory for it. Clients repeat a request that is refused with this error.
fn add_offsets(
    offsets: &mut BTreeMap<PartitionId, CommittedOffset>,
    page: BTreeMap<PartitionId, CommittedOffset>,
    memory: &mut Reservation,
) -> Result<(), GroupError> {
    if !memory.try_grow(sizes::read_offsets(&page)) {
        return Err(GroupError::Loading);
    }
    offsets.extend(page);
    Ok(())
}

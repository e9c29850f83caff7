//! The coordinator over a control plane that fails. Time stands still while any task can run, then
//! it jumps to the next timer.

mod configs;
mod consumers;
mod deletion;
mod failover;
mod inspection;
mod lookup;
mod machine;
mod members;
mod migration;
mod mixed;
mod moves;
mod offset_expiry;
mod scan;
mod streams;
mod writes;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::{AuthorSource, BrokerInfo};
use ottla_env::Random;
use ottla_format::command::CommittedOffset;
use ottla_model::{
    BrokerAuthor, BrokerEpoch, BrokerId, GroupId, Offset, PartitionId, PartitionIndex, TopicId,
};
use ottla_telemetry::Metrics;
use ottla_test_kit::MemoryControl;
use ottla_test_kit::values::{broker, topic};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use self::machine::PARTITIONS;
use super::classic::tests::harness::{CLIENT, member, new_member, sync};
use super::consumer::tests::harness::TestTopics;
use super::{
    GroupCoordinator, GroupError, GroupMemory, GroupOptions, GroupSurroundings, Heartbeat,
    JoinGroup, JoinGroupError, JoinedGroup, LeaveGroup, LeaveResults, LeavingMember, OffsetCommit,
    limits,
};

/// A registration of broker 1.
fn author(epoch: u64) -> BrokerAuthor {
    BrokerAuthor { broker: BrokerId(1), epoch: BrokerEpoch(epoch) }
}

/// The topic `t`.
fn topics(partitions: i32) -> Arc<TestTopics> {
    let topics = TestTopics::default();
    topics.set(1, "t", partitions);
    Arc::new(topics)
}

/// A coordinator with all it depends on.
struct TestCoordinator {
    control: MemoryControl,
    author: watch::Sender<BrokerAuthor>,
    brokers: Arc<std::sync::Mutex<Vec<BrokerInfo>>>,
    memory: GroupMemory,
    groups: GroupCoordinator,
}

impl TestCoordinator {
    fn new() -> Self {
        Self::first(MemoryControl::default(), PARTITIONS)
    }

    /// The first coordinator over a new control plane, which gets the topic `t` with this many partitions.
    fn first(control: MemoryControl, partitions: i32) -> Self {
        control.add_topic(topic(1, "t", partitions));
        Self::on(control, 1)
    }

    /// The coordinator of the next registration of broker 1, over a control plane that may have groups.
    fn on(control: MemoryControl, epoch: u64) -> Self {
        assert_eq!(control.register(BrokerId(1)), author(epoch));
        Self::of(control, author(epoch))
    }

    /// The coordinator of a registration.
    fn of(control: MemoryControl, author: BrokerAuthor) -> Self {
        let (author, source) = watch::channel(author);
        let brokers = Arc::new(std::sync::Mutex::new(vec![broker(1, "")]));
        let seen = brokers.clone();
        let memory = GroupMemory::new(Default::default(), &Metrics::new());
        let groups = GroupCoordinator::new(
            Arc::new(control.clone()),
            AuthorSource::new(source),
            GroupSurroundings {
                brokers: Arc::new(move || seen.lock().unwrap().clone()),
                topics: topics(PARTITIONS),
            },
            Random::seeded(7),
            GroupOptions::default(),
            memory.clone(),
        );
        Self { control, author, brokers, memory, groups }
    }

    /// The coordinator of broker 2 over the same control plane. It sees itself alone, and broker 1 lives on.
    fn on_second_broker(&self) -> Self {
        let second = Self::of(self.control.clone(), self.control.register(BrokerId(2)));
        *second.brokers.lock().unwrap() = vec![broker(2, "")];
        second
    }

    /// Broker 1 registers again, and the coordinator continues with the new epoch.
    fn register_again(&self) {
        self.author.send_replace(self.control.register(BrokerId(1)));
    }

    fn spawn_join(&self, join: JoinGroup) -> JoinHandle<Result<JoinedGroup, JoinGroupError>> {
        let groups = self.groups.clone();
        tokio::spawn(async move { groups.join_group(&group(), join).await })
    }

    async fn member_id(&self, name: &str) -> Arc<str> {
        self.member_id_in(&group(), name).await
    }

    async fn member_id_in(&self, group: &GroupId, name: &str) -> Arc<str> {
        let refused = self.groups.join_group(group, new_member(name)).await.unwrap_err();
        assert_eq!(refused.error, GroupError::MemberIdRequired);
        refused.member_id
    }

    /// A stable group of one member, generation 1.
    async fn stable_member(&self) -> Arc<str> {
        self.stable_member_in(&group()).await
    }

    async fn stable_member_in(&self, group: &GroupId) -> Arc<str> {
        let id = self.member_id_in(group, "a").await;
        self.groups.join_group(group, member(&id)).await.unwrap();
        self.groups.sync_group(group, sync(&id, 1, &[(&id, "all")])).await.unwrap();
        id
    }

    async fn heartbeat(&self, member_id: &str, generation: i32) -> Result<(), GroupError> {
        let member_id = member_id.into();
        let heartbeat = Heartbeat { member_id, instance_id: None, generation };
        self.groups.heartbeat(&group(), heartbeat).await
    }

    async fn fetch(
        &self,
        group: &GroupId,
    ) -> Result<BTreeMap<PartitionId, CommittedOffset>, GroupError> {
        let mut memory = self.groups.reserve(CLIENT, 0).unwrap();
        let deadline = Instant::now() + limits::LOAD_WAIT;
        self.groups.fetch_offsets(group, None, &mut memory, deadline).await
    }

    async fn commit(&self, offset: i64) -> Result<Vec<PartitionId>, GroupError> {
        self.groups.commit_offsets(&group(), offset_commit(&[(0, offset)])).await
    }

    async fn leave(&self, member_id: &str) -> Result<LeaveResults, GroupError> {
        let leaving =
            LeavingMember { member_id: member_id.into(), instance_id: None, reason: None };
        self.groups
            .leave_group(&group(), LeaveGroup { members: vec![leaving], client: CLIENT })
            .await
    }
}

fn group() -> GroupId {
    GroupId::from("g")
}

fn partition(index: i32) -> PartitionId {
    PartitionId { topic: TopicId(1), index: PartitionIndex(index) }
}

fn offset(offset: i64) -> CommittedOffset {
    CommittedOffset { offset: Offset(offset), leader_epoch: 1, metadata: "".into() }
}

/// A commit by a client without group membership.
fn offset_commit(offsets: &[(i32, i64)]) -> OffsetCommit {
    OffsetCommit {
        member_id: "".into(),
        instance_id: None,
        generation: -1,
        supports_group_id_not_found: true,
        offsets: offsets.iter().map(|(p, o)| (partition(*p), offset(*o))).collect(),
        response_bytes: 0,
        client: CLIENT,
        transaction: None,
    }
}

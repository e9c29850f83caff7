//! A Streams group of two members, one of which is replaced now and then. Each task must have exactly one of them.

use std::collections::BTreeSet;

use anyhow::{Result, bail, ensure};
use async_trait::async_trait;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{FindCoordinatorRequest, GroupId, OffsetCommitRequest};
use kafka_protocol::protocol::StrBytes;
use ottla_wire::messages::{
    StreamsGroupHeartbeatRequest, WireInternalTopic, WireSubtopology, WireTaskIds, WireTopology,
};

use super::endpoints::BrokerEndpoints;
use super::{Anomaly, Exercise, FeatureLoad};
use crate::raw::{RawClient, topic_name, version};
use crate::torture::silence::ClientKind;

const GROUP: &str = "counter";
const WORDS: &str = "words";
const TASKS: usize = 4;
/// Successful steps of the member that is replaced.
const MEMBER_LIFETIME: u64 = 10;
/// UNKNOWN_MEMBER_ID, GROUP_ID_NOT_FOUND, FENCED_MEMBER_EPOCH: the member joins again.
const FENCED: [i16; 3] = [25, 69, 110];
/// The first version of OffsetCommit with the epoch of a member.
const COMMIT_WITH_EPOCH: i16 = 9;
const LEAVES: i32 = -1;

pub(super) async fn prepare(broker: &BrokerEndpoints) -> Result<FeatureLoad> {
    broker.create_expiring(WORDS, TASKS as i32).await?;
    let members = [RawStreamsMember::new(0), RawStreamsMember::new(1)];
    let application = RawStreamsApplication { members, steps: 0, had_overlap: false };
    Ok(FeatureLoad::new("Streams group", ClientKind::Group, 2, application))
}

struct RawStreamsMember {
    number: u64,
    epoch: i32,
    active: Vec<WireTaskIds>,
}

impl RawStreamsMember {
    fn new(number: u64) -> Self {
        Self { number, epoch: 0, active: Vec::new() }
    }

    fn id(&self) -> StrBytes {
        StrBytes::from_string(format!("member-{}", self.number))
    }

    fn tasks(&self) -> BTreeSet<i32> {
        self.active.iter().flat_map(|tasks| tasks.partitions.iter().copied()).collect()
    }

    /// Sends a heartbeat, which reports the last assignment as owned. Version 0 gets no warm-up tasks.
    async fn beat(&mut self, coordinator: &mut RawClient) -> Result<()> {
        let changelog =
            WireInternalTopic { name: "counter-changelog".into(), ..Default::default() };
        let subtopology = WireSubtopology {
            subtopology_id: "0".into(),
            source_topics: vec![WORDS.into()],
            state_changelog_topics: vec![changelog],
            ..Default::default()
        };
        let topology = WireTopology { epoch: 0, subtopologies: vec![subtopology] };
        let request = StreamsGroupHeartbeatRequest {
            group_id: GROUP.into(),
            member_id: self.id(),
            member_epoch: self.epoch,
            process_id: Some(self.id()),
            rebalance_timeout_ms: 30_000,
            topology: (self.epoch == 0).then_some(topology),
            active_tasks: Some(self.active.clone()),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
            ..Default::default()
        };
        let response = coordinator.call(0, &request).await?;
        if FENCED.contains(&response.error_code) {
            *self = Self::new(self.number);
        }
        ensure!(response.error_code == 0, "heartbeat: error {}", response.error_code);
        self.epoch = response.member_epoch;
        if let Some(active) = response.active_tasks {
            self.active = active;
        }
        Ok(())
    }

    async fn commit(&self, coordinator: &mut RawClient) -> Result<()> {
        let partition = |task| OffsetCommitRequestPartition::default().with_partition_index(task);
        let offsets = OffsetCommitRequestTopic::default()
            .with_name(topic_name(WORDS))
            .with_partitions(self.tasks().into_iter().map(partition).collect());
        let request = OffsetCommitRequest::default()
            .with_group_id(GroupId(GROUP.into()))
            .with_member_id(self.id())
            .with_generation_id_or_member_epoch(self.epoch)
            .with_topics(vec![offsets]);
        let response = coordinator.call(COMMIT_WITH_EPOCH, &request).await?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        match partitions.find(|partition| partition.error_code != 0) {
            Some(refused) => bail!("commit: error {}", refused.error_code),
            None => Ok(()),
        }
    }
}

struct RawStreamsApplication {
    members: [RawStreamsMember; 2],
    steps: u64,
    /// Both members had one task after the last heartbeats. A join that arrives late can cause that once.
    had_overlap: bool,
}

#[async_trait]
impl Exercise for RawStreamsApplication {
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()> {
        let find = FindCoordinatorRequest::default().with_key(GROUP.into());
        let mut client = RawClient::connect(&broker.kafka).await?;
        let found = client.call(version::FIND_COORDINATOR, &find).await?;
        ensure!(found.error_code == 0, "no coordinator: error {}", found.error_code);
        let mut coordinator = RawClient::connect(&format!("{}:{}", found.host, found.port)).await?;
        let had_overlap = std::mem::take(&mut self.had_overlap);
        let [lasting, passing] = &mut self.members;
        lasting.beat(&mut coordinator).await?;
        passing.beat(&mut coordinator).await?;
        let tasks = [lasting.tasks(), passing.tasks()];
        self.had_overlap = !tasks[0].is_disjoint(&tasks[1]);
        ensure!(
            !(self.had_overlap && had_overlap),
            Anomaly(format!("G2: the tasks are {tasks:?}"))
        );
        let is_even = tasks.iter().all(|own| own.len() == TASKS / 2);
        ensure!(is_even && !self.had_overlap, "the tasks are {tasks:?}");
        lasting.commit(&mut coordinator).await?;
        self.steps += 1;
        if self.steps.is_multiple_of(MEMBER_LIFETIME) {
            let successor = RawStreamsMember::new(passing.number + 1);
            let mut leaving = std::mem::replace(passing, successor);
            leaving.epoch = LEAVES;
            leaving.beat(&mut coordinator).await?;
        }
        Ok(())
    }
}

//! The threads of a Streams application (KIP-1071). They send a field only when Kafka's client does.
//!
//! The topology has a stateful task for each partition of the topic, which is its own changelog. So an active task is
//! a partition of `modern`, which consumes and commits it, and the checker sees it as one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_env::{Random, delay};
use ottla_groups::streams::assignor::TaskRoles;
use ottla_groups::streams::topology::{InternalTopic, StreamsTask, StreamsTopology, Subtopology};
use ottla_groups::streams::{ProcessChanges, StreamsHeartbeat};
use ottla_groups::{ConsumerHeartbeat, ConsumerProgress, GroupCoordinator, GroupError};
use ottla_model::{GroupId, PartitionId, PartitionIndex};
use tokio::time::Instant;

use super::consumer::TOPIC;
use super::control_plane::StateMachine;
use super::modern::LEAVES_FOR;

/// The share of heartbeats whose response is lost, and of those before which the thread stalls.
const LOST_RESPONSES: f64 = 0.1;
const STALLS: f64 = 0.03;
const STALL: Duration = Duration::from_secs(6);
/// A copy catches up with a changelog of this length, by this much for each heartbeat.
const CHANGELOG_RECORDS: i64 = 40_000;
const RESTORED_RECORDS: i64 = 10_000;
/// This process never learns the ends of changelogs, as with a store that is never written.
const PROCESS_WITHOUT_ENDS: &str = "r";

/// The part of a member that only a Streams group has.
pub struct StreamsThread {
    state: StateMachine,
    random: Random,
    group: GroupId,
    process: Arc<str>,
    /// The last assignment that it received.
    target: TaskRoles,
    /// The last assignment that it completed.
    owned: TaskRoles,
    /// The lag of each standby and warm-up task.
    lags: BTreeMap<StreamsTask, i64>,
    /// The end of the changelogs, which grows with each heartbeat.
    end: i64,
    faults_end: Instant,
}

impl StreamsThread {
    pub fn new(state: StateMachine, random: Random, group: &str, process: &str) -> Self {
        Self {
            state,
            random,
            group: GroupId::from(group),
            process: process.into(),
            target: TaskRoles::default(),
            owned: TaskRoles::default(),
            lags: BTreeMap::new(),
            end: CHANGELOG_RECORDS,
            faults_end: Instant::now() + LEAVES_FOR,
        }
    }

    /// Sends the heartbeat of a consumer as that of a thread, and returns its active tasks as partitions.
    pub async fn heartbeat(
        &mut self,
        coordinator: &GroupCoordinator,
        consumer: ConsumerHeartbeat,
    ) -> Result<ConsumerProgress, GroupError> {
        let follows_failure = consumer.topics.is_some();
        let has_faults = Instant::now() < self.faults_end;
        if has_faults && !follows_failure && self.random.chance(STALLS) {
            delay(STALL).await;
        }
        let has_changed =
            self.owned != self.target && consumer.owned == Some(partitions(&self.target));
        if has_changed {
            self.own(self.target.clone());
        }
        self.end += 1;
        self.lags.values_mut().for_each(|lag| *lag = (*lag - RESTORED_RECORDS).max(0));
        let heartbeat = self.request(consumer, follows_failure || has_changed);
        let progress = coordinator.streams_heartbeat(&self.group, heartbeat).await?;
        if has_faults && self.random.chance(LOST_RESPONSES) {
            return Err(GroupError::NotAvailable);
        }
        let assigned = progress.assigned.as_ref().map(partitions);
        if let Some(target) = progress.assigned {
            self.target = target;
        }
        Ok(ConsumerProgress { epoch: progress.epoch, assigned })
    }

    fn request(&self, consumer: ConsumerHeartbeat, reports_tasks: bool) -> StreamsHeartbeat {
        let joins = consumer.member.epoch == 0;
        let offsets = self.lags.iter().map(|(task, lag)| (task.clone(), self.end - lag));
        let end = if *self.process == *PROCESS_WITHOUT_ENDS { i64::MAX } else { self.end };
        StreamsHeartbeat {
            member: consumer.member,
            instance_id: None,
            client_id: consumer.client_id,
            client_host: consumer.client_host,
            client: consumer.client,
            version: 1,
            rebalance_timeout_ms: consumer.rebalance_timeout_ms.filter(|_| joins),
            topology: joins.then(topology),
            process: ProcessChanges {
                id: joins.then(|| self.process.clone()),
                ..ProcessChanges::default()
            },
            owned: reports_tasks.then(|| self.owned.clone()),
            task_offsets: Some(offsets.collect()),
            task_end_offsets: Some(self.lags.keys().map(|task| (task.clone(), end)).collect()),
            endpoints_epoch: 0,
            requests_shutdown: false,
        }
    }

    /// Closes all tasks.
    pub fn abandon(&mut self) {
        self.target = TaskRoles::default();
        self.own(TaskRoles::default());
    }

    /// Whether it has completed its assignment, and waits for no task.
    pub fn is_at_rest(&self) -> bool {
        self.owned == self.target && self.owned.warmup.is_empty()
    }

    fn own(&mut self, roles: TaskRoles) {
        let before = std::mem::replace(&mut self.owned, roles);
        let owned = &self.owned;
        let lag = |task: &StreamsTask| self.lags.get(task).copied().unwrap_or(CHANGELOG_RECORDS);
        let copies = owned.standby.iter().chain(&owned.warmup);
        self.lags = copies.map(|task| (task.clone(), lag(task))).collect();
        self.state.with_checker(|checker| {
            checker.tasks_changed(&self.group, &self.process, &before, owned);
        });
    }
}

fn topology() -> StreamsTopology {
    let subtopology = Subtopology {
        id: "0".into(),
        source_topics: vec!["t".into()],
        changelog_topics: vec![InternalTopic { name: "t".into(), ..InternalTopic::default() }],
        ..Subtopology::default()
    };
    StreamsTopology { epoch: 0, subtopologies: vec![subtopology] }
}

/// The input of the active tasks.
fn partitions(roles: &TaskRoles) -> BTreeSet<PartitionId> {
    let input =
        |task: &StreamsTask| PartitionId { topic: TOPIC, index: PartitionIndex(task.partition) };
    roles.active.iter().map(input).collect()
}

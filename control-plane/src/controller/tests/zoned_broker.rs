//! A cluster in zones, and a broker's client of the control plane that writes inline flushes to it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_control_api::remote::{
    ClusterControlPlane, ControlPlaneClients, KnownControllers, LocalController,
};
use ottla_control_api::{CallError, CallFuture, ControlPlane, InlineConfigs, retry};
use ottla_env::{Clock, Random, VitalTasks};
use ottla_format::command::{
    ChangeEntityConfigs, CommandBody, CommitInline, EntityKind, InlineBatch, ObjectOutcome,
    RegisterBroker,
};
use ottla_model::{BrokerAuthor, BrokerId, ObjectSeq, ProcessNonce, TimestampMs};
use ottla_rpc::{LocalNode, Peers};
use ottla_telemetry::Metrics;

use super::cluster::{ClusterMember, START, TestCluster, host_port, propose};
use super::harness::PARTITION;
use super::zone_links::{BROKER_OF_ZONE, ZoneLinks, settle};

/// Runs a scenario with a paused clock. Its tasks end with it: they would otherwise call the nodes of the next one.
pub(super) fn alone<T>(scenario: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap().block_on(scenario)
}

/// The machines of a cluster with this time from one zone to another.
pub(super) fn in_zones(controllers: i32, delay: Duration) -> (TestCluster, ZoneLinks) {
    let links = ZoneLinks::default();
    links.change(|state| state.delay = delay);
    let mut machines = TestCluster::new(controllers);
    machines.links = Some(links.clone());
    // The broker renews no session.
    machines.options = |options| options.session = Duration::from_secs(3_600);
    (machines, links)
}

/// See the module. It shares a process with the controller of its zone.
pub(super) struct ZonedBroker {
    plane: Arc<dyn ControlPlane>,
    metrics: Arc<Metrics>,
    author: BrokerAuthor,
    /// The number of its flushes, and of their records.
    pub flushes: u64,
}

impl ZonedBroker {
    /// Registers in a cluster that has the topic, and writes until all its streams are open.
    pub async fn start(members: &BTreeMap<i32, ClusterMember>, zone: i32) -> Self {
        let changes = [(InlineConfigs::ENABLE.to_owned(), Some("true".to_owned()))].into();
        let switch = ChangeEntityConfigs::new([(EntityKind::Broker, None)].into(), changes);
        let (leader, _) = propose(members, CommandBody::ChangeEntityConfigs(switch)).await;
        let broker = BrokerId(BROKER_OF_ZONE + zone);
        let request =
            RegisterBroker { broker, nonce: ProcessNonce(7), profile: Default::default() };
        let leader = members[&leader].controller.api();
        let author = leader.register_broker(request).await.unwrap().author;
        let near = &members[&zone].controller;
        let local = LocalNode::new(broker, Some(near.cluster_id()));
        let metrics = Metrics::new();
        let tasks = VitalTasks::default();
        let random = Random::seeded(1);
        let plane = ClusterControlPlane::new(ControlPlaneClients {
            controllers: KnownControllers::new(members.keys().copied().map(host_port)),
            local: Some(LocalController { address: host_port(zone), plane: near.api() }),
            peers: Peers::new(local, metrics.clone(), tasks.clone(), random.clone()),
            random,
            tasks,
        });
        let plane = Arc::new(plane.with_early_replies(Clock::manual(TimestampMs(START))));
        let mut broker = Self { plane, metrics, author, flushes: 0 };
        for _ in 0..3 {
            let outcome = broker.write().await;
            assert!(matches!(outcome, ObjectOutcome::Committed(_)), "{outcome:?}");
        }
        settle().await;
        broker
    }

    /// Sends the next flush of one record, once.
    pub fn send(&mut self, follows: u8) -> CallFuture<ObjectOutcome> {
        let flush = self.next_flush(follows);
        self.plane.commit_inline(flush)
    }

    /// Whether the next flush is acknowledged at its first call.
    pub async fn is_acknowledged(&mut self) -> bool {
        matches!(self.send(0).await, Ok(ObjectOutcome::Committed(_)))
    }

    /// Repeats the next flush until it is decided.
    pub async fn write(&mut self) -> ObjectOutcome {
        let flush = self.next_flush(0);
        let send = || self.plane.commit_inline(flush.clone());
        let decided: Result<_, CallError> = retry(&Random::seeded(2), None, send).await;
        decided.unwrap()
    }

    /// The replies that it has taken from the follower.
    pub fn early_replies(&self) -> u64 {
        self.metrics.rpc.early_replies.get()
    }

    fn next_flush(&mut self, follows: u8) -> CommitInline {
        let batch = InlineBatch {
            partition: PARTITION,
            last_offset_delta: 0,
            max_timestamp: TimestampMs(START),
            producer: None,
            transaction: None,
            bytes: vec![0; 100].into(),
        };
        self.flushes += 1;
        let seq = ObjectSeq(self.flushes - 1);
        CommitInline {
            author: self.author,
            seq,
            follows,
            batches: vec![batch],
            holders: Vec::new(),
        }
    }
}

/// The records in the state of a controller.
pub(super) fn records_at(member: &ClusterMember) -> u64 {
    member.controller.state().bounds(PARTITION).unwrap().high_watermark.0.unsigned_abs()
}

/// Starts all controllers, and creates the topic. Returns them with the leader and the followers.
pub(super) async fn start_with_topic(
    machines: &TestCluster,
) -> (BTreeMap<i32, ClusterMember>, i32, Vec<i32>) {
    let members = machines.start_all().await;
    let (leader, _) = propose(&members, CommandBody::Tick).await;
    super::harness::commit_many(&members[&leader].controller, 1, 0).await;
    let followers = members.keys().copied().filter(|node| *node != leader).collect();
    (members, leader, followers)
}

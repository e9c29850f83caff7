//! Several controllers in one thread: real calls over a network in memory, on disks in memory. The clock is
//! tokio's paused one, so a second takes no time.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_control_api::remote::ControlPlaneService;
use ottla_control_api::{AppliedCommand, CallError, Retriable};
use ottla_env::disk::{MemoryDisk, PowerLoss, SyncTime};
use ottla_env::{Clock, Random, VitalTasks, net};
use ottla_format::command::CommandBody;
use ottla_format::feature_level::{FeatureLevel, NEWEST};
use ottla_model::{AppliedIndex, BrokerId, HostPort, TimestampMs};
use ottla_rpc::{LocalNode, Peers, RpcServer, Services};
use ottla_telemetry::Metrics;
use ottla_test_kit::TestNetwork;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use super::harness::copy_tree;
use super::zone_links::ZoneLinks;
use crate::controller::{
    Controller, ControllerOptions, IncompleteArchive, OpenedController, StartError,
};
use crate::limits::CHECKPOINT_INTERVAL_MS;

/// No step of a test takes longer.
const PATIENCE: Duration = Duration::from_secs(60);

pub(super) const START: i64 = 1_700_000_000_000;

/// A controller and the listener for the others.
pub(super) struct ClusterMember {
    pub controller: Controller,
    pub metrics: Arc<Metrics>,
    stop: oneshot::Sender<()>,
    serving: JoinHandle<()>,
}

impl ClusterMember {
    /// Ends it as a killed process would: nobody takes over before an election.
    pub async fn kill(self) {
        self.serving.abort();
        self.controller.end().await;
    }

    /// Stops it once the archive has its log. It asks no leader but itself.
    pub async fn stop_archived(self, deadline: Instant) -> Result<(), IncompleteArchive> {
        let own = self.controller.api();
        let archived = self.controller.stop_archived(&*own, deadline).await;
        let _ = self.stop.send(());
        self.serving.await.unwrap();
        archived
    }

    /// Stops it in order.
    pub async fn stop(self) {
        self.controller.stop().await;
        let _ = self.stop.send(());
        self.serving.await.unwrap();
    }
}

/// The machines of a cluster by node id, each with its disk and its clock.
pub(super) struct TestCluster {
    pub network: TestNetwork,
    pub disks: BTreeMap<i32, MemoryDisk>,
    pub clocks: BTreeMap<i32, Clock>,
    pub options: fn(&mut ControllerOptions),
    /// Added to the ports of [`address`].
    pub moved_by: u16,
    /// Seeds the next process. Each one draws other numbers.
    pub next_seed: AtomicU64,
    /// An entry that the cluster is known to have had.
    pub height: AppliedIndex,
    /// Whether those who start now give up the entries up to the height.
    pub gives_up: bool,
    /// The ways between the nodes, for a test that has zones.
    pub links: Option<ZoneLinks>,
    /// The nodes that introduce themselves as release 0.4.0.
    pub of_last_release: Vec<i32>,
}

pub(super) fn address(node: i32) -> SocketAddr {
    SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 9_000 + node as u16)
}

pub(super) fn host_port(node: i32) -> HostPort {
    HostPort::new("127.0.0.1", address(node).port())
}

impl TestCluster {
    pub fn new(nodes: i32) -> Self {
        Self {
            network: TestNetwork::default(),
            disks: (1..=nodes).map(|node| (node, MemoryDisk::default())).collect(),
            clocks: (1..=nodes).map(|node| (node, Clock::manual(TimestampMs(START)))).collect(),
            options: |_| {},
            moved_by: 0,
            next_seed: AtomicU64::new(1),
            height: AppliedIndex(0),
            gives_up: false,
            links: None,
            of_last_release: Vec::new(),
        }
    }

    fn known_level(&self, node: i32) -> FeatureLevel {
        if self.of_last_release.contains(&node) { FeatureLevel(15) } else { NEWEST }
    }

    fn host_port(&self, node: i32) -> HostPort {
        HostPort::new("127.0.0.1", address(node).port() + self.moved_by)
    }

    /// Starts one controller. The first start returns when enough others have started.
    pub async fn start(&self, node: i32) -> Result<ClusterMember, StartError> {
        let local = LocalNode::new(BrokerId(node), None).with_feature_level(self.known_level(node));
        let metrics = Metrics::new();
        let seed = self.next_seed.fetch_add(1, Ordering::Relaxed);
        let (tasks, random) = (VitalTasks::default(), Random::seeded(seed));
        let peers = Peers::new(local.clone(), metrics.clone(), tasks.clone(), random.clone());
        let mut options = ControllerOptions::new("data", BrokerId(node));
        options.address = Some(self.host_port(node));
        options.voters =
            self.disks.keys().map(|node| (BrokerId(*node), self.host_port(*node))).collect();
        options.peers = Some(peers);
        options.disk = Arc::new(self.disks[&node].clone());
        (self.options)(&mut options);

        let services = Services::default();
        match &self.links {
            Some(links) => services.offer_raft(links.before(node, options.raft_server.clone())),
            None => services.offer_raft(Arc::new(options.raft_server.clone())),
        }
        let server = RpcServer {
            local: local.clone(),
            services: services.clone(),
            metrics: metrics.clone(),
            tasks,
        };
        let (stop, stopped) = oneshot::channel();
        let port = self.host_port(node).port;
        let listener = net::listen((Ipv4Addr::LOCALHOST, port).into()).unwrap();
        let serving = tokio::spawn(server.serve(listener, async {
            let _: Result<(), _> = stopped.await;
        }));
        let mut opened = OpenedController::open(options, &random, metrics.clone()).await?;
        match self.gives_up {
            true => opened.begin_after_loss().await?,
            false => opened.set_height(self.height),
        }
        local.join(opened.cluster_id()).unwrap();
        let controller = opened.start(self.clocks[&node].clone()).await?;
        if let Some(links) = &self.links {
            services.offer_control(links.before(node, ControlPlaneService(controller.api())));
        }
        Ok(ClusterMember { controller, metrics, stop, serving })
    }

    /// Starts all controllers at once.
    pub async fn start_all(&self) -> BTreeMap<i32, ClusterMember> {
        let starting = self.disks.keys().map(|node| async { (*node, self.start(*node).await) });
        let started = timeout(PATIENCE, join_all(starting)).await.expect("a cluster forms");
        started.into_iter().map(|(node, member)| (node, member.unwrap())).collect()
    }
}

/// Proposes to any controller until a leader has applied the command.
pub(super) async fn propose(
    members: &BTreeMap<i32, ClusterMember>,
    body: CommandBody,
) -> (i32, AppliedCommand) {
    let began = Instant::now();
    loop {
        for (node, member) in members {
            match member.controller.api().propose(body.clone()).await {
                Ok(applied) => return (*node, applied),
                Err(error) => assert!(error.is_retriable(), "{error}"),
            }
        }
        assert!(began.elapsed() < PATIENCE, "no leader");
        ottla_env::delay(Duration::from_millis(20)).await;
    }
}

/// Waits until all controllers have the same state, beyond `index`, and returns its digest.
pub(super) async fn until_equal(members: &BTreeMap<i32, ClusterMember>, index: u64) -> u128 {
    let began = Instant::now();
    loop {
        let digests: Vec<_> = members.values().map(|member| member.controller.digest()).collect();
        let (applied, digest) = digests[0];
        if applied.0 >= index && digests.iter().all(|other| *other == (applied, digest)) {
            return digest;
        }
        assert!(began.elapsed() < PATIENCE, "{digests:?}");
        ottla_env::delay(Duration::from_millis(20)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn three_controllers_form_a_cluster_that_survives_the_loss_of_its_leader() {
    let cluster = TestCluster::new(3);
    let _entered = cluster.network.enter();
    let mut members = cluster.start_all().await;
    let ids: Vec<_> = members.values().map(|member| member.controller.cluster_id()).collect();
    assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    let (leader, applied) = propose(&members, CommandBody::Tick).await;
    until_equal(&members, applied.index.0).await;
    let membership = members[&leader].controller.membership();
    let addresses: Vec<_> = (1..=3).map(|node| format!("{node}@{}", host_port(node))).collect();
    assert!(addresses.iter().all(|address| membership.members.values().any(|m| m == address)));

    for (node, member) in &members {
        let error = member.controller.api().propose(CommandBody::Tick).await.err();
        let expected = CallError::NotLeader { leader: Some(host_port(leader).to_string()) };
        assert_eq!(error, (*node != leader).then_some(expected), "node {node}");
    }

    let killed = Instant::now();
    members.remove(&leader).unwrap().kill().await;
    let (successor, applied) = propose(&members, CommandBody::Tick).await;
    assert_ne!(successor, leader);
    assert!(killed.elapsed() < Duration::from_secs(3), "{:?}", killed.elapsed());

    members.insert(leader, cluster.start(leader).await.unwrap());
    until_equal(&members, applied.index.0).await;
    for member in members.into_values() {
        member.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_stops_hands_over_without_an_election_timeout() {
    let cluster = TestCluster::new(3);
    let _entered = cluster.network.enter();
    let mut members = cluster.start_all().await;
    let (leader, _) = propose(&members, CommandBody::Tick).await;
    let stopped = Instant::now();
    members.remove(&leader).unwrap().stop().await;
    propose(&members, CommandBody::Tick).await;
    assert!(stopped.elapsed() < Duration::from_millis(500), "{:?}", stopped.elapsed());
}

/// Otherwise a leader whose machine is a day ahead would expire producers and groups at once, and end the delay
/// of condemned objects (I-LIVE).
#[tokio::test(start_paused = true)]
async fn replicated_time_goes_on_from_the_states_time_when_the_leader_changes() {
    const DAY: i64 = 86_400_000;
    let cluster = TestCluster::new(3);
    let _entered = cluster.network.enter();
    let mut members = cluster.start_all().await;
    let (leader, _) = propose(&members, CommandBody::Tick).await;
    for (node, clock) in &cluster.clocks {
        clock.advance(if *node == leader { 0 } else { DAY });
    }
    // As long as a follower runs, its own clock would follow its machine's at twice real speed.
    ottla_env::delay(Duration::from_secs(60)).await;
    let before = members[&leader].controller.state().time();
    let killed = Instant::now();
    members.remove(&leader).unwrap().kill().await;
    let (successor, _) = propose(&members, CommandBody::Tick).await;
    let after = members[&successor].controller.state().time();
    let passed = i64::try_from(killed.elapsed().as_millis()).unwrap();
    assert!((before.0..=before.0 + 2 * passed).contains(&after.0), "{before:?} {after:?}");
}

/// A follower applies what the others hold, while its own sync has not ended. A checkpoint with these entries would be
/// ahead of its log after a loss of power, and it would refuse to start.
#[tokio::test(start_paused = true)]
async fn a_follower_that_loses_power_during_a_long_sync_starts_again() {
    let mut cluster = TestCluster::new(3);
    let _entered = cluster.network.enter();
    // sled needs real files. They lose nothing here: that is the worst case.
    let folder = tempfile::tempdir().unwrap();
    let checkpoint_of = |name: &str| folder.path().join(name);
    for (node, disk) in &cluster.disks {
        disk.set_system_path(&checkpoint_of(&node.to_string()));
    }
    let mut members = cluster.start_all().await;
    let (leader, applied) = propose(&members, CommandBody::Tick).await;
    until_equal(&members, applied.index.0).await;
    let checkpoints_pass = Duration::from_millis(2 * CHECKPOINT_INTERVAL_MS);
    ottla_env::delay(checkpoints_pass).await;

    let slow = leader % 3 + 1;
    cluster.disks[&slow].set_sync_time(SyncTime::UpTo(10 * checkpoints_pass, Random::seeded(1)));
    let (_, unsynced) = propose(&members, CommandBody::Tick).await;
    ottla_env::delay(checkpoints_pass).await;
    assert!(members[&slow].controller.digest().0 >= unsynced.index, "it has waited for its sync");

    let disk = cluster.disks[&slow].after(PowerLoss::LosesAll);
    copy_tree(&checkpoint_of(&slow.to_string()), &checkpoint_of("after"));
    disk.set_system_path(&checkpoint_of("after"));
    cluster.disks.insert(slow, disk);
    members.remove(&slow).unwrap().kill().await;
    members.insert(slow, cluster.start(slow).await.unwrap());
    until_equal(&members, unsynced.index.0).await;
}

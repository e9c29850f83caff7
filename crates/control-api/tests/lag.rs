//! A watch whose controller falls behind its leader, in one thread and without real time.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::remote::{
    ClusterControlPlane, ControlPlaneClients, ControlPlaneService, KnownControllers,
    LocalController,
};
use ottla_control_api::watch::{Watch, WatchStart};
use ottla_control_api::{AppliedCommand, CallError, CallFuture, ControlPlane, Query, QueryResult};
use ottla_env::{Random, VitalTasks, net};
use ottla_format::command::CommandBody;
use ottla_model::{AppliedIndex, BrokerId, ClusterId, HostPort};
use ottla_rpc::{LocalNode, Peers, RpcServer, Services};
use ottla_telemetry::{FaultKind, Metrics};
use ottla_test_kit::{MemoryControl, TestNetwork, values};
use tokio::time::timeout;

const CLUSTER: Option<ClusterId> = Some(ClusterId(1));
const TWO_SECONDS: Duration = Duration::from_secs(2);

/// A controller that names the leader, and gets no entries from it.
struct StaleFollower {
    state: MemoryControl,
    leader: HostPort,
}

impl StaleFollower {
    fn of(leader: &HostPort) -> Arc<Self> {
        Arc::new(Self { state: MemoryControl::default(), leader: leader.clone() })
    }

    fn not_leader(&self) -> CallError {
        CallError::NotLeader { leader: Some(self.leader.to_string()) }
    }
}

#[async_trait]
impl ControlPlane for StaleFollower {
    fn propose(&self, _: CommandBody) -> CallFuture<AppliedCommand> {
        Box::pin(std::future::ready(Err(self.not_leader())))
    }

    async fn query(&self, _: Query) -> Result<QueryResult, CallError> {
        Err(self.not_leader())
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        self.state.watch(start)
    }
}

fn serve(id: i32, plane: Arc<dyn ControlPlane>) -> HostPort {
    let listener = net::listen((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let address = HostPort::new("127.0.0.1", listener.local_addr().unwrap().port());
    let (local, services) = (LocalNode::new(BrokerId(id), CLUSTER), Services::default());
    services.offer_control(Arc::new(ControlPlaneService(plane)));
    let server =
        RpcServer { local, services, metrics: Metrics::new(), tasks: VitalTasks::default() };
    tokio::spawn(server.serve(listener, std::future::pending()));
    address
}

/// A watch that has its first view, with the metrics of its node.
async fn watch(
    listed: &[HostPort],
    local: Option<LocalController>,
) -> (Box<dyn Watch>, Arc<Metrics>) {
    let (random, tasks, metrics) = (Random::seeded(1), VitalTasks::default(), Metrics::new());
    let node = LocalNode::new(BrokerId(9), CLUSTER);
    let peers = Peers::new(node, metrics.clone(), tasks.clone(), random.clone());
    let controllers = KnownControllers::new(listed.iter().cloned());
    let clients = ControlPlaneClients { controllers, local, peers, random, tasks };
    let mut watch = ClusterControlPlane::new(clients).watch(WatchStart::default());
    watch.next().await.unwrap();
    (watch, metrics)
}

/// Whether the watch reaches an entry in time.
async fn reaches(watch: &mut dyn Watch, index: AppliedIndex, within: Duration) -> bool {
    let mut position = WatchStart::default();
    let reached = async {
        while position.after < Some(index) {
            position.advance(&watch.next().await.unwrap());
        }
    };
    timeout(within, reached).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn a_stale_controller_is_left_for_the_leader_within_two_seconds() {
    let network = TestNetwork::default();
    let _network = network.enter();
    for is_local in [false, true] {
        let state = MemoryControl::default();
        let leader = serve(1, Arc::new(state.clone()));
        let stale = [2, 3].map(|id| serve(id, StaleFollower::of(&leader)));
        let local =
            LocalController { address: stale[0].clone(), plane: StaleFollower::of(&leader) };
        let (mut watch, metrics) = watch(&stale, is_local.then_some(local)).await;
        let index = state.add_topic(values::topic(1, "later", 1));
        assert!(reaches(&mut *watch, index, TWO_SECONDS).await, "local: {is_local}");
        assert_eq!(metrics.faults.active(), []);
    }
}

#[tokio::test(start_paused = true)]
async fn a_watch_that_stays_behind_at_the_leader_is_a_fault() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let state = MemoryControl::default();
    let leader = serve(1, Arc::new(state.clone()));
    let local = LocalController { address: leader.clone(), plane: Arc::new(state.clone()) };
    let listed = [leader.clone(), serve(2, StaleFollower::of(&leader))];
    let (mut watch, metrics) = watch(&listed, Some(local)).await;
    state.hold_watch(0);
    let index = state.add_topic(values::topic(1, "later", 1));
    assert!(!reaches(&mut *watch, index, 3 * TWO_SECONDS).await);
    assert!(metrics.faults.is_active(FaultKind::WatchBehind));
    state.release_watch(0);
    assert!(reaches(&mut *watch, index, TWO_SECONDS).await);
    assert_eq!(metrics.faults.active(), []);
}

#[tokio::test(start_paused = true)]
async fn a_single_controller_is_asked_nothing() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let state = MemoryControl::default();
    let (mut watch, _) = watch(&[serve(1, Arc::new(state.clone()))], None).await;
    assert!(timeout(5 * TWO_SECONDS, watch.next()).await.is_err());
    assert_eq!(state.applied_queries(), 0);
}

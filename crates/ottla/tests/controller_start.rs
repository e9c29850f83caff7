//! A controller may lead from the moment when it takes part in elections. The other nodes then need it, whatever
//! its own start still waits for. And the start must not wait for a controller that has failed.

#![allow(clippy::unwrap_used, reason = "what tests are made of fails by panic, too")]

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use ottla::{Node, NodeEnvironment, NodeOptions};
use ottla_config::Sources;
use ottla_control_api::remote::{ClusterControlPlane, ControlPlaneClients, KnownControllers};
use ottla_control_api::{ControlPlane as _, ExtentQueries as _, retry};
use ottla_env::disk::{DiskFault, MemoryDisk};
use ottla_env::{Random, VitalTasks, net};
use ottla_format::command::CommandBody;
use ottla_model::{BrokerId, ClusterId, HostPort};
use ottla_object_io::faults::{FaultStore, ReadFault};
use ottla_rpc::{LocalNode, Peers};
use ottla_telemetry::Metrics;
use tokio::task::JoinHandle;
use tokio::time::timeout;

const ANSWERED_WITHIN: Duration = Duration::from_secs(60);
/// More reads than a start attempts in that time.
const ALL_READS: usize = 1_000;

/// Starts a node. The store does not answer the first `lost_reads` reads after the controller has begun to run.
async fn start(
    disk: MemoryDisk,
    port: u16,
    store: Arc<FaultStore>,
    lost_reads: usize,
) -> anyhow::Result<Node> {
    let flags = vec![
        ("data-dir", "/data".to_owned()),
        ("kafka-listen", "127.0.0.1:0".to_owned()),
        ("admin-listen", "127.0.0.1:0".to_owned()),
        ("rpc-listen", format!("127.0.0.1:{port}")),
        ("object-store", "memory:".to_owned()),
    ];
    let options = NodeOptions::new(&Sources { flags, ..Sources::default() }.load()?.config)?;
    let faults = Arc::clone(&store);
    let environment = NodeEnvironment {
        observe_controller: Box::new(move |_| {
            (0..lost_reads).for_each(|_| faults.script_read(ReadFault::AnswerLost));
        }),
        wrap_disk: Box::new(move |_| Arc::new(disk)),
        wrap_store: Box::new(move |_| store),
        ..NodeEnvironment::default()
    };
    Node::start(&options, environment).await
}

/// The control plane as another node of the cluster reaches it.
fn client(cluster: ClusterId, port: u16) -> ClusterControlPlane {
    let (random, tasks) = (Random::seeded(1), VitalTasks::default());
    let local = LocalNode::new(BrokerId(9), Some(cluster));
    let peers = Peers::new(local, Metrics::new(), tasks.clone(), random.clone());
    let controllers = KnownControllers::new([HostPort::new("127.0.0.1", port)]);
    ClusterControlPlane::new(ControlPlaneClients { controllers, local: None, peers, random, tasks })
}

/// A node whose start waits for its store, while its controller leads.
struct WaitingStart {
    disk: MemoryDisk,
    control: ClusterControlPlane,
    starting: JoinHandle<anyhow::Result<()>>,
}

impl WaitingStart {
    async fn new() -> Self {
        let disk = MemoryDisk::default();
        let free = net::listen((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let port = free.local_addr().unwrap().port();
        drop(free);
        let store = FaultStore::new(ottla_object_io::memory(), Random::seeded(2));
        let node = Box::pin(start(disk.clone(), port, Arc::clone(&store), 0)).await.unwrap();
        let cluster = node.cluster_id();
        node.stop().await;

        // The reads behind the comparison with the bucket: those of the marker and of the newest claim.
        let start = Box::pin(start(disk.clone(), port, store, ALL_READS));
        let starting = tokio::spawn(async move { start.await.map(drop) });
        let (control, random) = (client(cluster, port), Random::seeded(3));
        let answer = timeout(ANSWERED_WITHIN, retry(&random, None, || control.applied())).await;
        assert!(answer.is_ok_and(|applied| applied.is_ok()), "other nodes have no control plane");
        assert!(!starting.is_finished(), "the store was not needed");
        Self { disk, control, starting }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn other_nodes_reach_a_controller_whose_store_hangs_during_its_start() {
    Box::pin(WaitingStart::new()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_ends_when_its_controller_fails_meanwhile() {
    let WaitingStart { disk, control, starting } = Box::pin(WaitingStart::new()).await;
    // Not the next operation, which may have begun.
    disk.fail_at(disk.operations() + 2, DiskFault::PowerLoss);
    let ticks = async { while control.propose(CommandBody::Tick).await.is_ok() {} };
    timeout(ANSWERED_WITHIN, ticks).await.expect("commands succeed without a disk");
    let ended = timeout(ANSWERED_WITHIN, starting).await.expect("the start goes on").unwrap();
    let reason = ended.unwrap_err().to_string();
    assert!(reason.starts_with("the control plane failed: "), "{reason}");
}

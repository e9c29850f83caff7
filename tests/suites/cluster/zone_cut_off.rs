//! The nodes of one zone reach neither the others nor the object store.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use ottla_tests::cluster::Cluster;
use ottla_tests::fault_proxy::{FaultProxy, ProxyFaults};
use ottla_tests::node_network::{Cut, NodeNetwork};
use ottla_tests::paced::Paced;
use ottla_tests::real_clients::RealClients;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::{Scratch, short_or, topic};

use super::{LONGER_THAN_A_SESSION, sound_store, until_sessions};

/// Each has a controller and a broker, with the zone's number.
const ZONES: [&str; 3] = ["a", "b", "c"];
/// The topic of the other zones.
const TOPIC: &str = "elsewhere";
const PARTITIONS: i32 = 4;
/// Time without the zone in the long form, at least.
const CUT_OFF_LONG: Duration = Duration::from_secs(50);

/// A cluster whose zones can be cut off.
struct ZonedCluster {
    cluster: Cluster,
    network: NodeNetwork,
    /// The way of each zone to the object store.
    stores: Vec<FaultProxy>,
    _s3: Versitygw,
}

impl ZonedCluster {
    async fn start(scratch: &Scratch) -> Result<Self> {
        let s3 = Versitygw::start_new(scratch).await?;
        let mut stores = Vec::new();
        for _ in ZONES {
            let store = FaultProxy::start(s3.address(), 1).await?;
            store.set(sound_store());
            stores.push(store);
        }
        let mut network = NodeNetwork::default();
        let mut cluster = Cluster::with_nodes(scratch, 3, &ZONES, |zone, node| {
            let address = network.forward_to(node.rpc_address().parse()?)?;
            Ok(node.reached_at(address).on_s3_at(&stores[zone].endpoint()))
        })?;
        cluster.start().await?;
        Ok(Self { cluster, network, stores, _s3: s3 })
    }

    /// Cuts the nodes of a zone off from the others and from the store. Clients still reach all brokers.
    fn cut_off(&mut self, lost: usize) -> Result<()> {
        let (mut zone, mut others) = (BTreeSet::new(), BTreeSet::new());
        for (place, node) in self.cluster.nodes().enumerate() {
            let side = if place % ZONES.len() == lost { &mut zone } else { &mut others };
            side.insert(node.process()?.id()?);
        }
        self.network.set(Cut::between(zone, others));
        self.stores[lost].set(ProxyFaults { unreachable: true, ..ProxyFaults::default() });
        Ok(())
    }

    /// Ends the cut.
    fn reconnect(&self, lost: usize) {
        self.network.set(Vec::new());
        self.stores[lost].set(sound_store());
    }
}

/// The zone's broker sends its clients to the others. These know the clients' zone, and send them back until the
/// session of its broker ends.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_zones_do_not_notice_that_one_is_cut_off() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("cluster-zone")?;
    let mut zones = ZonedCluster::start(&scratch).await?;
    let leader = zones.cluster.leader().await?;
    let lost = (leader + 1) % ZONES.len();

    let bootstrap = zones.cluster.brokers[leader].bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    let paced = Paced {
        bootstrap,
        topics: vec![TOPIC.to_owned()],
        partitions: PARTITIONS,
        connections: 2,
        requests_per_second: 50.0,
        batches: 2,
        record_bytes: 500,
    };
    let brokers = [lost, leader].map(|zone| zones.cluster.brokers[zone].bootstrap());
    let clients = RealClients::start_in_zone(&brokers.join(","), ZONES[lost]).await?;
    clients.until_progress().await?;
    let scrape = zones.cluster.brokers[lost].scrape().await?;
    let produced = scrape.sum("ottla_kafka_requests_total", &[("api", "Produce")]);
    ensure!(produced > 0.0, "clients do not use the broker of their zone");

    zones.cut_off(lost)?;
    paced.run(short_or(LONGER_THAN_A_SESSION, CUT_OFF_LONG)).await.context("the other zones")?;
    until_sessions(&zones.cluster.brokers[leader], ZONES.len() - 1).await?;
    clients.until_progress().await.context("the clients of the zone")?;
    zones.reconnect(lost);
    zones.cluster.brokers[lost].until_logged(&["registering again"]).await?;
    zones.cluster.start().await?;

    // Reads everything through the broker that was cut off.
    let summary = clients.stop().await?;
    println!("clients of the zone: {summary:?}");
    scratch.done();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_zones_write_on_when_that_of_the_leading_controller_is_cut_off() -> Result<()> {
    ottla_tests::isolate!(Light, "versitygw");
    let scratch = Scratch::new("cluster-leading-zone")?;
    let mut zones = ZonedCluster::start(&scratch).await?;
    let lost = zones.cluster.leader().await?;
    let other = (lost + 1) % ZONES.len();
    let bootstrap = zones.cluster.brokers[other].bootstrap();
    let clients = RealClients::start_in_zone(&bootstrap, ZONES[other]).await?;
    clients.until_progress().await?;

    zones.cut_off(lost)?;
    delay(short_or(Duration::ZERO, CUT_OFF_LONG)).await;
    clients.until_progress().await?;
    let mut is_led = false;
    for (zone, controller) in zones.cluster.controllers.iter().enumerate() {
        let leads = controller.metric("ottla_raft_is_leader").await? == Some(1.0);
        is_led |= leads && zone != lost;
    }
    ensure!(is_led, "no controller of the other zones leads");
    zones.reconnect(lost);
    clients.until_progress().await?;

    let summary = clients.stop().await?;
    println!("clients of another zone: {summary:?}");
    scratch.done();
    Ok(())
}

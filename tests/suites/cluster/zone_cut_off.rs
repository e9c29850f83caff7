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

use super::{LONGER_THAN_A_SESSION, UNDISTURBED, sound_store};

/// Each has a controller and a broker, with the zone's number.
const ZONES: [&str; 3] = ["a", "b", "c"];
/// The topic of the other zones.
const TOPIC: &str = "elsewhere";
const PARTITIONS: i32 = 4;
/// Time over which latencies are measured before.
const MEASURED: Duration = Duration::from_secs(8);
/// Time without the zone.
const CUT_OFF: Duration = Duration::from_secs(50);
/// Time until the zone's clients write through other brokers, at most: the session of theirs, and the silence by
/// which it knows that it is cut off.
const CLIENTS_MOVE_WITHIN: Duration = Duration::from_secs(20);
/// Time until clients of the other zones write again after the loss of the leading controller's zone, at most: the
/// silence by which brokers notice it, and an election.
const OTHERS_RESUME_WITHIN: Duration = Duration::from_secs(10);
/// Latencies while the zone is cut off, compared with those before, at most.
const SLOWER_MAX: f64 = 2.0;
/// Latencies below this one show nothing. In the short form the machine is busy with other tests.
const UNDISTURBED_MS: f64 = 1_000.0;
const UNDISTURBED_LONG_MS: f64 = 250.0;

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
    let before = paced.run(MEASURED).await?;
    let scrape = zones.cluster.brokers[lost].scrape().await?;
    let produced = scrape.sum("ottla_kafka_requests_total", &[("api", "Produce")]);
    ensure!(produced > 0.0, "clients do not use the broker of their zone");

    zones.cut_off(lost)?;
    let during = paced.run(CUT_OFF).await.context("the other zones")?;
    zones.reconnect(lost);

    // Reads everything through the broker that was cut off.
    let summary = clients.stop().await?;
    println!("clients of the zone: {summary:?}");
    ensure!(summary.longest_silence < CLIENTS_MOVE_WITHIN, "{summary:?}");
    for quantile in [0.5, 0.9, 0.99] {
        let [before, during] = [&before, &during].map(|all| all.quantile_ms(quantile));
        println!("quantile {quantile}: {before:.0} ms before, {during:.0} ms meanwhile");
        // A busy machine may cause an election, which holds up more than one request in a hundred.
        let (checked, undisturbed) = short_or((0.9, UNDISTURBED_MS), (0.99, UNDISTURBED_LONG_MS));
        let is_slower = during > SLOWER_MAX * before && during > undisturbed;
        ensure!(quantile > checked || !is_slower, "{during:.0} ms, {before:.0} ms before");
    }
    let output = zones.cluster.brokers[lost].output();
    ensure!(output.contains("registering again"), "it was not cut off: {output}");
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
    delay(UNDISTURBED).await;

    zones.cut_off(lost)?;
    delay(short_or(LONGER_THAN_A_SESSION, CUT_OFF)).await;
    let mut is_led = false;
    for (zone, controller) in zones.cluster.controllers.iter().enumerate() {
        let leads = controller.metric("ottla_raft_is_leader").await? == Some(1.0);
        is_led |= leads && zone != lost;
    }
    ensure!(is_led, "no controller of the other zones leads");
    zones.reconnect(lost);
    delay(UNDISTURBED).await;

    let summary = clients.stop().await?;
    println!("clients of another zone: {summary:?}");
    ensure!(summary.longest_silence < OTHERS_RESUME_WITHIN, "{summary:?}");
    scratch.done();
    Ok(())
}

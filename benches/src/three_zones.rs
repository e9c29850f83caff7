//! Three nodes of Kafka, and a cluster of Ottla on a store as slow as a remote one, each in three zones.
//!
//! Kafka has three replicas and `min.insync.replicas=2`. Ottla has a controller and a broker in each zone. Nodes reach each
//! other through forwarders in this process, which delay and count the bytes between zones. Clients have the same delay at
//! the addresses of [`ThreeZones::bootstrap_from`].
//!
//! The cases of an invocation share these servers, so each is warmed up once. Those that wait for their turn are idle.

use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use ottla_benches::consume::ReadLoad;
use ottla_benches::produce::{Load, PARTITIONS};
use ottla_env::delay;
use ottla_tests::cluster::{Cluster, FIRST_BROKER};
use ottla_tests::kafka::Kafka;
use ottla_tests::node_network::{ClientListener, NodeNetwork, ZoneDelays};
use ottla_tests::ottla::Ottla;
use ottla_tests::paced::Latencies;
use ottla_tests::raw::RawClient;
use ottla_tests::store_front::{StoreFront, StoreScheme};
use ottla_tests::versitygw::Versitygw;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, remote_store, topic};
use ottla_tls::testing::TestAuthority;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::block_in_place;
use tokio::time::Instant;

use crate::side::Side;
use crate::warm_up::WarmUp;

pub const ZONES: [&str; 3] = ["a", "b", "c"];

/// Client ids that name a producer's zone and a consumer's. Ottla's leader is in the third.
pub const IN_TWO_ZONES: [&str; 2] = ["zone=a", "zone=b"];
pub const IN_LEADERS_ZONE: &str = "zone=c";
const LEADER: usize = 3;

/// The time from one zone to another. The timer rounds it up to a millisecond.
pub const ZONE_DELAY: Duration = Duration::from_micros(100);

/// The zones with clients that have this delay, as places in [`ZONES`]: those of [`IN_TWO_ZONES`].
pub const PRODUCERS_ZONE: usize = 0;
pub const CONSUMERS_ZONE: usize = 1;

/// The ids of the brokers in the second zone: Kafka's, and Ottla's.
const SECOND_BROKERS: [i32; 2] = [2, FIRST_BROKER as i32 + 1];

/// Both servers delete files and objects after this time, so that a measurement can include it.
pub const DELETION_DELAY: Duration = Duration::from_secs(5);

/// The list prices of `docs/cost.md`, in dollars: of a request, and of a byte between zones. Listings do not count: the
/// sweep makes all of half an hour within seconds.
const REQUEST_PRICES: [(&str, f64); 2] = [("put", 5e-6), ("get", 4e-7)];
const BYTE_PRICE: f64 = 0.02 / (1u64 << 30) as f64;
pub const MONTH_SECONDS: f64 = 30.0 * 86_400.0;

/// This part of Kafka's produced bytes reaches a leader in another zone. Ottla's producers can stay in theirs.
const LEADERS_ELSEWHERE: f64 = 2.0 / 3.0;

const PRODUCERS_PER_ZONE: u64 = 2;

/// The records of a round of the warm-up, in each size of batches.
const WARM_UP_RECORDS: [(&str, u64); 2] = [("1000000", 60_000), ("16384", 40_000)];

/// The memory of each of Ottla's nodes. Without a limit, each would plan for the whole machine.
const NODE_MEMORY: &str = "4GiB";

/// The ways in which the servers of cases differ.
#[derive(Clone, Copy, Debug)]
pub struct ZoneSetup {
    /// Of Ottla's store.
    pub store: StoreScheme,
    /// Whether Kafka's nodes replicate over TLS.
    pub has_kafka_tls: bool,
    /// Environment variables of Ottla's nodes.
    pub ottla: &'static [(&'static str, &'static str)],
}

impl ZoneSetup {
    /// A cloud's store always has HTTPS. Kafka can do without TLS.
    pub const USUAL: Self = Self { store: StoreScheme::Https, has_kafka_tls: false, ottla: &[] };
}

/// The servers of all sides.
pub struct Rivals(Vec<ThreeZones>);

/// The running servers of one side.
pub struct ThreeZones {
    side: Side,
    nodes: ZoneNodes,
    network: NodeNetwork,
    /// The listeners of each broker, by the zone of their clients.
    listeners: Vec<Vec<ClientListener>>,
    /// The topics so far.
    topics: u32,
    pub scratch: Scratch,
}

enum ZoneNodes {
    Kafka(Vec<Kafka>),
    Ottla { cluster: Cluster, s3: Box<Versitygw>, _front: StoreFront },
}

/// The counters at the beginning of a measurement.
pub struct UsageMeter {
    begin: Instant,
    request_dollars: f64,
    crossed_bytes: u64,
    cpu_seconds: [f64; 2],
    broker_cpu_seconds: Vec<f64>,
}

/// What a load has taken.
pub struct ZoneUsage {
    pub seconds: f64,
    /// Of all nodes.
    pub cpu_seconds: f64,
    /// Of each of Ottla's brokers, in the order of [`ZONES`].
    pub broker_cpu_seconds: Vec<f64>,
    /// Of the S3 server.
    pub store_cpu_seconds: f64,
    /// The bytes between zones for each produced byte.
    pub crossings: f64,
    /// Of store requests, and of bytes between zones.
    pub dollars: f64,
}

impl ZoneUsage {
    /// The usage without the processor time that idle nodes take in as many seconds.
    pub fn beyond(mut self, idle: &Self) -> Self {
        let share = self.seconds / idle.seconds;
        self.cpu_seconds = (self.cpu_seconds - share * idle.cpu_seconds).max(0.0);
        for (busy, idle) in self.broker_cpu_seconds.iter_mut().zip(&idle.broker_cpu_seconds) {
            *busy = (*busy - share * idle).max(0.0);
        }
        self
    }
}

impl Rivals {
    pub async fn start(sides: &[Side], setup: ZoneSetup) -> Result<Self> {
        let mut all = Vec::new();
        for side in sides {
            println!("starting three zones of {}", side.name());
            all.push(ThreeZones::start(*side, setup).await?);
        }
        Ok(Self(all))
    }

    pub fn of(&mut self, side: Side) -> Result<&mut ThreeZones> {
        self.0.iter_mut().find(|servers| servers.side == side).context("the side is not started")
    }

    /// Ends the servers and removes their files.
    pub fn end(self) {
        for ThreeZones { nodes, scratch, .. } in self.0 {
            drop(nodes);
            scratch.done();
        }
    }
}

impl ZoneNodes {
    async fn start(
        side: Side,
        setup: ZoneSetup,
        scratch: &Scratch,
        network: &mut NodeNetwork,
        listeners: &[Vec<ClientListener>],
    ) -> Result<Self> {
        let delay_ms = DELETION_DELAY.as_millis();
        if side == Side::Kafka {
            let mut settings = format!("log.segment.delete.delay.ms={delay_ms}\n");
            if setup.has_kafka_tls {
                settings += &replication_over_tls(scratch, &listeners[0])?;
            }
            return Ok(Self::Kafka(
                Kafka::start_cluster(scratch, listeners, network, &settings).await?,
            ));
        }
        let s3 = Box::new(Versitygw::start_keeping_alive(scratch).await?);
        let front = StoreFront::start(scratch, &s3, setup.store, remote_store::LATENCY)?;
        let prepare = |_, mut node: Ottla| {
            node.set_binary(side.binary());
            node.set_env("OTTLA__SWEEP__CONDEMNED_DELAY", &format!("{delay_ms}ms"));
            node.set_env("OTTLA__NODE__MEMORY_LIMIT", NODE_MEMORY);
            setup.ottla.iter().for_each(|(name, value)| node.set_env(name, value));
            let address = network.forward_to(node.rpc_address().parse()?)?;
            Ok(front.serve(node).reached_at(address))
        };
        let mut cluster = Cluster::with_nodes(scratch, ZONES.len(), &ZONES, prepare)?;
        for (broker, listeners) in cluster.brokers.iter_mut().zip(listeners) {
            let list = |entry: fn(&ClientListener) -> String| {
                listeners.iter().map(entry).collect::<Vec<_>>().join(",")
            };
            broker.set_env("OTTLA__KAFKA__LISTENERS", &list(ClientListener::bound_entry));
            let advertised = list(ClientListener::advertised_entry);
            broker.set_env("OTTLA__KAFKA__ADVERTISED_LISTENERS", &advertised);
        }
        Ok(Self::Ottla { cluster, s3, _front: front })
    }
}

impl ThreeZones {
    async fn start(side: Side, setup: ZoneSetup) -> Result<Self> {
        let scratch = Scratch::new(&format!("bench-zones-{}", side.name()))?;
        let mut network = NodeNetwork::with_delays(between_all_zones(ZONE_DELAY));
        let mut listeners = Vec::new();
        for broker in 0..ZONES.len() {
            let zones = [PRODUCERS_ZONE, CONSUMERS_ZONE].into_iter();
            let of_broker = zones.map(|clients| network.client_listener(clients, broker));
            listeners.push(of_broker.collect::<Result<Vec<_>>>()?);
        }
        let nodes = ZoneNodes::start(side, setup, &scratch, &mut network, &listeners).await?;
        let mut servers = Self { side, nodes, network, listeners, topics: 0, scratch };
        servers.start_stopped_nodes().await?;
        let mut warm_up = WarmUp::default();
        while !warm_up.is_over() {
            warm_up.add_round(servers.warm_up_once().await?);
        }
        Ok(servers)
    }

    /// Starts Ottla's nodes that do not run, and puts all nodes into their zones.
    pub async fn start_stopped_nodes(&mut self) -> Result<()> {
        if let Some(cluster) = self.cluster() {
            cluster.start().await?;
            cluster.lead_with(LEADER).await?;
        }
        let zones = self.process_ids()?.into_iter().zip((0..ZONES.len()).cycle());
        self.network.set_zones(zones.collect());
        Ok(())
    }

    /// Writes large and small batches, and reads them. Returns the processor time.
    async fn warm_up_once(&mut self) -> Result<f64> {
        let topic = self.create("warm-up", PARTITIONS).await?;
        let bootstrap = self.bootstrap();
        let meter = self.meter().await?;
        for (batch_bytes, records) in WARM_UP_RECORDS {
            // Idempotent small batches would wait for each other.
            let settings = [("batch.size", batch_bytes), ("enable.idempotence", "false")];
            block_in_place(|| {
                Load { settings: &settings, ..Load::of(&topic, records) }.run(&bootstrap)
            })?;
        }
        block_in_place(|| ReadLoad::of(&topic).run(&bootstrap))?;
        let cpu_seconds = self.usage_since(&meter, 0.0).await?.cpu_seconds;
        self.delete(&topic).await?;
        Ok(cpu_seconds)
    }

    /// The addresses for a client in a zone. It reaches the brokers of other zones with the delay.
    pub fn bootstrap_from(&self, zone: usize) -> String {
        let addresses = self.listeners.iter().map(|broker| broker[zone].advertised.to_string());
        addresses.collect::<Vec<_>>().join(",")
    }

    /// Changes the time from one zone to another.
    pub fn set_delay(&self, delay: Duration) {
        self.network.set_delays(between_all_zones(delay));
    }

    /// The median time of a byte to another zone and back, in milliseconds.
    pub async fn round_trip_ms(&mut self) -> Result<f64> {
        let listener = self.network.client_listener(PRODUCERS_ZONE, CONSUMERS_ZONE)?;
        let echo = TcpListener::bind(listener.bound).await?;
        let mut near = TcpStream::connect(listener.advertised).await?;
        let (mut far, _) = echo.accept().await?;
        let mut latencies = Latencies::default();
        for _ in 0..50 {
            let begin = Instant::now();
            near.write_u8(0).await?;
            let byte = far.read_u8().await?;
            far.write_u8(byte).await?;
            near.read_u8().await?;
            latencies.push(begin.elapsed());
        }
        Ok(latencies.quantile_ms(0.5))
    }

    /// Addresses without a delay.
    pub fn bootstrap(&self) -> String {
        match &self.nodes {
            ZoneNodes::Kafka(nodes) => {
                nodes.iter().map(Kafka::bootstrap).collect::<Vec<_>>().join(",")
            }
            ZoneNodes::Ottla { cluster, .. } => cluster.bootstrap(),
        }
    }

    /// Ottla's nodes; `None` for Kafka.
    pub fn cluster(&mut self) -> Option<&mut Cluster> {
        match &mut self.nodes {
            ZoneNodes::Kafka(_) => None,
            ZoneNodes::Ottla { cluster, .. } => Some(cluster),
        }
    }

    /// Creates a topic with a new name that begins like this, and returns it.
    pub async fn create(&mut self, prefix: &str, partitions: i32) -> Result<String> {
        self.topics += 1;
        let name = format!("{prefix}-{}", self.topics);
        topic::create(&self.bootstrap(), &name, partitions).await?;
        Ok(name)
    }

    /// Creates a topic of one partition that clients without a zone find in the second zone. Two of three partitions have
    /// their leader outside the zone of a producer.
    pub async fn create_led_elsewhere(&mut self, prefix: &str) -> Result<String> {
        loop {
            let name = self.create(prefix, 1).await?;
            let mut client = RawClient::connect(&self.bootstrap()).await?;
            let wait = Wait::new("a leader of the new topic", SOON);
            let leader = loop {
                match topic::leader(&mut client, &name, 0).await {
                    Ok(leader @ 0..) => break leader,
                    _ => wait.pause().await?,
                }
            };
            if SECOND_BROKERS.contains(&leader) {
                return Ok(name);
            }
            topic::delete(&self.bootstrap(), &name).await?;
        }
    }

    /// Deletes a topic, so that its merges do not count as the cost of later loads.
    pub async fn delete(&mut self, name: &str) -> Result<()> {
        topic::delete(&self.bootstrap(), name).await?;
        // The store shares its disk with the Raft logs: its writeback would stall their fsync for 200 ms.
        block_in_place(rustix::fs::sync);
        delay(Duration::from_millis(500)).await;
        Ok(())
    }

    /// Runs a load of producers in each zone. Returns the bytes of their values.
    pub fn produce_in_all_zones(&self, load: Load<'_>) -> Result<u64> {
        let bootstrap = &self.bootstrap();
        let records = load.records / (PRODUCERS_PER_ZONE * ZONES.len() as u64) * PRODUCERS_PER_ZONE;
        let produce = |zone: &str| {
            let settings = [("client.id", &*format!("zone={zone}"))];
            let load = Load { producers: PRODUCERS_PER_ZONE, records, settings: &settings, ..load };
            load.run(bootstrap).map(|()| load.bytes())
        };
        thread::scope(|scope| {
            let zones = ZONES.map(|zone| scope.spawn(move || produce(zone)));
            zones.into_iter().map(|zone| zone.join().map_err(|_| anyhow!("a zone panicked"))?).sum()
        })
    }

    /// The sum of a metric of all of Ottla's nodes; 0 for Kafka.
    pub async fn total(&mut self, name: &str, labels: &[(&str, &str)]) -> Result<f64> {
        let mut total = 0.0;
        for node in self.cluster().into_iter().flat_map(Cluster::nodes) {
            total += node.scrape().await?.sum(name, labels);
        }
        Ok(total)
    }

    /// The ids of the nodes' processes, with the zones in turn.
    pub fn process_ids(&mut self) -> Result<Vec<u32>> {
        match &mut self.nodes {
            ZoneNodes::Kafka(nodes) => nodes.iter_mut().map(|node| node.process().id()).collect(),
            ZoneNodes::Ottla { cluster, .. } => {
                cluster.nodes().map(|node| node.process()?.id()).collect()
            }
        }
    }

    /// The processor time of the nodes, and of the S3 server.
    fn cpu_seconds(&mut self) -> Result<[f64; 2]> {
        match &mut self.nodes {
            ZoneNodes::Kafka(nodes) => {
                let nodes = nodes.iter_mut().map(|node| node.process().cpu_seconds());
                Ok([nodes.sum::<Result<f64>>()?, 0.0])
            }
            ZoneNodes::Ottla { cluster, s3, .. } => {
                let nodes = cluster.nodes().map(|node| node.process()?.cpu_seconds());
                Ok([nodes.sum::<Result<f64>>()?, s3.process().cpu_seconds()?])
            }
        }
    }

    /// Begins a measurement.
    pub async fn meter(&mut self) -> Result<UsageMeter> {
        let begin = Instant::now();
        let crossed_bytes = self.network.crossed_bytes();
        let cpu_seconds = self.cpu_seconds()?;
        let brokers = self.cluster().into_iter().flat_map(|cluster| &mut cluster.brokers);
        let broker_cpu_seconds = brokers.map(|broker| broker.process()?.cpu_seconds());
        let broker_cpu_seconds = broker_cpu_seconds.collect::<Result<_>>()?;
        let mut request_dollars = 0.0;
        for (op, price) in REQUEST_PRICES {
            request_dollars +=
                price * self.total("ottla_objectstore_requests_total", &[("op", op)]).await?;
        }
        Ok(UsageMeter { begin, request_dollars, crossed_bytes, cpu_seconds, broker_cpu_seconds })
    }

    /// Ends a measurement in which so many bytes were produced.
    pub async fn usage_since(&mut self, since: &UsageMeter, produced: f64) -> Result<ZoneUsage> {
        let now = self.meter().await?;
        let of_producers =
            if self.side == Side::Kafka { LEADERS_ELSEWHERE * produced } else { 0.0 };
        let crossed = (now.crossed_bytes - since.crossed_bytes) as f64 + of_producers;
        let of_brokers = now.broker_cpu_seconds.iter().zip(&since.broker_cpu_seconds);
        Ok(ZoneUsage {
            broker_cpu_seconds: of_brokers.map(|(now, before)| now - before).collect(),
            seconds: (now.begin - since.begin).as_secs_f64(),
            cpu_seconds: now.cpu_seconds[0] - since.cpu_seconds[0],
            store_cpu_seconds: now.cpu_seconds[1] - since.cpu_seconds[1],
            crossings: crossed / produced,
            dollars: now.request_dollars - since.request_dollars + crossed * BYTE_PRICE,
        })
    }
}

fn between_all_zones(delay: Duration) -> ZoneDelays {
    let pairs = (0..ZONES.len()).flat_map(|from| (0..ZONES.len()).map(move |to| (from, to)));
    pairs.filter(|(from, to)| from != to).map(|pair| (pair, delay)).collect()
}

/// The settings with which Kafka's listener between nodes has TLS. Its cipher is that of Ottla's store.
fn replication_over_tls(scratch: &Scratch, for_clients: &[ClientListener]) -> Result<String> {
    let authority = TestAuthority::new("kafka");
    let own = authority.server(&["127.0.0.1"]);
    let keys = scratch.path().join("kafka.pem");
    let trusted = scratch.path().join("kafka-ca.pem");
    std::fs::write(&keys, own.key + &own.certificate)?;
    std::fs::write(&trusted, authority.pem())?;
    let plain: Vec<_> =
        for_clients.iter().map(|listener| format!("{}:PLAINTEXT", listener.name)).collect();
    Ok(format!(
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,NODES:SSL,{}\n\
         ssl.keystore.type=PEM\nssl.keystore.location={}\n\
         ssl.truststore.type=PEM\nssl.truststore.location={}\n\
         ssl.cipher.suites=TLS_AES_128_GCM_SHA256\n",
        plain.join(","),
        keys.display(),
        trusted.display()
    ))
}

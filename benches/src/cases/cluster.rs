//! Three nodes of Kafka, and a cluster of Ottla over an S3 server: the same clients in three zones.
//!
//! Kafka has three replicas of each partition and `min.insync.replicas=2`. Ottla has three controllers, and
//! a broker in each zone; its S3 server runs on the same machine, and its processor time is counted
//! apart. Both have default settings otherwise, so Ottla gathers records for up to 250 ms: that is the
//! price of few requests to a store that charges for them.
//!
//! The bytes between nodes are the kernel's counters of their connections, for both servers
//! ([`crate::traffic`]). Uploads to the S3 server are not among them.

use std::thread;
use std::time::Duration;

use anyhow::{Result, anyhow};
use ottla_benches::latency::Stream;
use ottla_benches::produce::{Load, PARTITIONS};
use ottla_benches::waiting::AwaitedRecords;
use ottla_tests::cluster::Cluster;
use ottla_tests::kafka::Kafka;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::{Scratch, topic};
use tokio::time::Instant;

use crate::Bench;
use crate::side::{Side, Timed, WARM_UP, WARM_UP_RECORDS};
use crate::targets::{
    CLUSTER_ACKNOWLEDGED, CLUSTER_BYTES, CLUSTER_CPU_ALL, CLUSTER_POLL, CLUSTER_PRODUCE,
    CLUSTER_WAKE_UP,
};
use crate::traffic::Traffic;

/// The zones, each with one broker.
pub const ZONES: [&str; 3] = ["a", "b", "c"];
/// Client ids that name a producer's zone and a consumer's.
pub const IN_TWO_ZONES: [&str; 2] = ["zone=a", "zone=b"];
const PRODUCERS_PER_ZONE: u64 = 2;
/// librdkafka has five requests of a connection in flight, each for one partition. Records therefore wait
/// in the client when an acknowledgement takes more than 100 ms.
const STREAM_RATE: f64 = 50.0;
/// 19 seconds.
const STREAM_RECORDS: u64 = 950;
/// Long enough that the start of a new topic's replicas does not count as Kafka's 99th percentile.
const STREAM_WARM_UP: Duration = Duration::from_secs(5);
const AWAITED_FOR: Duration = Duration::from_secs(15);

pub async fn run(bench: &mut Bench) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.sides_in(run) {
            println!("cluster, run {run} of {}", bench.runs);
            let scratch = Scratch::new(&format!("bench-cluster-{}", side.name()))?;
            let mut nodes = Nodes::start(side, &scratch).await?;
            let bootstrap = nodes.bootstrap();
            topic::create(&bootstrap, WARM_UP, PARTITIONS).await?;
            nodes.produce(WARM_UP, WARM_UP_RECORDS * ZONES.len() as u64).await?;

            topic::create(&bootstrap, "all", PARTITIONS).await?;
            let produced = nodes.produce("all", bench.records).await?;
            bench.add_throughput(CLUSTER_PRODUCE, side, produced.bytes, &produced.timed);
            let with_store = produced.timed.cpu_seconds + produced.store_cpu_seconds;
            bench.report.add(CLUSTER_CPU_ALL, side, produced.bytes as f64 / 1e6 / with_store);
            let per_megabyte = 1e3 * produced.between_nodes / produced.bytes as f64;
            bench.report.add(CLUSTER_BYTES, side, per_megabyte);

            topic::create(&bootstrap, "stream", PARTITIONS).await?;
            let stream = Stream::of("stream", STREAM_RECORDS, STREAM_RATE);
            let stream = Stream { client_ids: IN_TWO_ZONES, warm_up_for: STREAM_WARM_UP, ..stream };
            let latencies = tokio::task::block_in_place(|| stream.run(&bootstrap))?;
            bench.add_latencies(CLUSTER_ACKNOWLEDGED, side, &latencies.acknowledged);
            bench.add_latencies(CLUSTER_POLL, side, &latencies.consumed);
            // The baseline skips this measure: it has no ratio to Kafka.
            if let (Side::Ottla, Nodes::Ottla(cluster, _)) = (side, &nodes) {
                let awaited = AwaitedRecords {
                    topic: "awaited".to_owned(),
                    written_at: cluster.brokers[0].bootstrap(),
                    read_at: cluster.brokers[1].bootstrap(),
                    during: AWAITED_FOR,
                };
                let latencies = awaited.run().await?;
                bench.add_latencies(CLUSTER_WAKE_UP, side, &latencies.since_acknowledged);
            }
            drop(nodes);
            scratch.done();
        }
    }
    Ok(())
}

/// All processes of one side.
enum Nodes {
    Kafka(Vec<Kafka>),
    Ottla(Cluster, Box<Versitygw>),
}

/// A load of producers, and its cost.
struct Produced {
    bytes: u64,
    /// Without the S3 server.
    timed: Timed,
    store_cpu_seconds: f64,
    /// Bytes that the nodes sent to each other.
    between_nodes: f64,
}

impl Nodes {
    async fn start(side: Side, scratch: &Scratch) -> Result<Self> {
        if side == Side::Kafka {
            return Ok(Self::Kafka(Kafka::start_cluster(scratch, ZONES.len()).await?));
        }
        let s3 = Versitygw::start_new(scratch).await?;
        let mut cluster = side.cluster(scratch, &ZONES, &s3)?;
        cluster.start().await?;
        Ok(Self::Ottla(cluster, Box::new(s3)))
    }

    fn bootstrap(&self) -> String {
        match self {
            Self::Kafka(nodes) => {
                let nodes: Vec<String> = nodes.iter().map(Kafka::bootstrap).collect();
                nodes.join(",")
            }
            Self::Ottla(cluster, _) => cluster.bootstrap(),
        }
    }

    /// Processor time of the nodes, and of the S3 server.
    fn cpu_seconds(&mut self) -> Result<[f64; 2]> {
        match self {
            Self::Kafka(nodes) => {
                let nodes = nodes.iter_mut().map(|node| node.process().cpu_seconds());
                Ok([nodes.sum::<Result<f64>>()?, 0.0])
            }
            Self::Ottla(cluster, s3) => {
                let nodes = cluster.nodes().map(|node| node.process()?.cpu_seconds());
                Ok([nodes.sum::<Result<f64>>()?, s3.process().cpu_seconds()?])
            }
        }
    }

    /// The connections between the nodes.
    async fn traffic(&mut self) -> Result<Traffic> {
        let ids: Result<Vec<u32>> = match self {
            Self::Kafka(nodes) => nodes.iter_mut().map(|node| node.process().id()).collect(),
            Self::Ottla(cluster, _) => cluster.nodes().map(|node| node.process()?.id()).collect(),
        };
        Traffic::between(&ids?).await
    }

    /// Bytes that Ottla's nodes have sent to each other, by their own metrics. Zero for Kafka.
    async fn sent_bytes(&mut self) -> Result<f64> {
        let mut sent = 0.0;
        if let Self::Ottla(cluster, _) = self {
            for node in cluster.nodes() {
                sent += node.scrape().await?.sum("ottla_rpc_sent_bytes_total", &[]);
            }
        }
        Ok(sent)
    }

    /// Writes this many records from all zones.
    async fn produce(&mut self, topic: &str, records: u64) -> Result<Produced> {
        let bootstrap = self.bootstrap();
        let traffic = self.traffic().await?;
        let ([nodes, store], sent) = (self.cpu_seconds()?, self.sent_bytes().await?);
        let begin = Instant::now();
        let bytes =
            tokio::task::block_in_place(|| produce_from_all_zones(&bootstrap, topic, records))?;
        let seconds = begin.elapsed().as_secs_f64();
        let ([nodes_after, store_after], sent_after) =
            (self.cpu_seconds()?, self.sent_bytes().await?);
        let on_sockets = self.traffic().await?.bytes_since(&traffic);
        Ok(Produced {
            bytes,
            timed: Timed { seconds, cpu_seconds: (nodes_after - nodes).max(0.01) },
            store_cpu_seconds: store_after - store,
            // The kernel forgets a closed connection. Ottla's metrics do not, so the gap never favours Ottla.
            between_nodes: (on_sockets as f64).max(sent_after - sent),
        })
    }
}

/// Runs the producers of all zones; returns the bytes of their values.
fn produce_from_all_zones(bootstrap: &str, topic: &str, records: u64) -> Result<u64> {
    let producers = PRODUCERS_PER_ZONE * ZONES.len() as u64;
    let records = records / producers * PRODUCERS_PER_ZONE;
    thread::scope(|scope| {
        let zones = ZONES.map(|zone| {
            scope.spawn(move || {
                let settings = [("linger.ms", "5"), ("client.id", &*format!("zone={zone}"))];
                let load = Load::of(topic, records);
                let load = Load { producers: PRODUCERS_PER_ZONE, settings: &settings, ..load };
                load.run(bootstrap)?;
                anyhow::Ok(load.bytes())
            })
        });
        zones.into_iter().map(|zone| zone.join().map_err(|_| anyhow!("a zone panicked"))?).sum()
    })
}

//! The work for each consumed byte, while the consumers of a zone follow producers in another one. Each row has ten times the
//! brokers, consumers or partitions of the first.

use std::thread;

use anyhow::{Result, anyhow};
use ottla_benches::consume::ReadLoad;
use ottla_benches::produce::Load;
use ottla_tests::cluster::Cluster;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::{Scratch, topic};
use tokio::task::block_in_place;

use crate::table::Table;

const RECORDS: u64 = 320_000;
const RECORDS_PER_SECOND: f64 = 20_000.0;

#[derive(Clone, Copy)]
struct ZoneSize {
    brokers: usize,
    consumers: i32,
    partitions: i32,
}

const FIRST: ZoneSize = ZoneSize { brokers: 4, consumers: 4, partitions: 400 };
const SIZES: [ZoneSize; 5] = [
    FIRST,
    ZoneSize { brokers: 12, ..FIRST },
    ZoneSize { brokers: 40, ..FIRST },
    ZoneSize { consumers: 40, ..FIRST },
    ZoneSize { partitions: 4_000, ..FIRST },
];

/// A counter of the zone's brokers, and the consumed bytes to which its column refers.
struct ZoneCount {
    column: &'static str,
    metric: &'static str,
    labels: &'static [(&'static str, &'static str)],
    per_bytes: f64,
}

const COUNTS: [ZoneCount; 6] = [
    ZoneCount {
        column: "bytes between brokers per byte",
        metric: "ottla_zone_bytes_total",
        labels: &[("dir", "in")],
        per_bytes: 1.0,
    },
    ZoneCount {
        column: "bytes from the store per byte",
        metric: "ottla_objectstore_bytes_total",
        labels: &[("dir", "in")],
        per_bytes: 1.0,
    },
    ZoneCount {
        column: "all bytes from other nodes per byte",
        metric: "ottla_rpc_received_bytes_total",
        labels: &[],
        per_bytes: 1.0,
    },
    ZoneCount {
        column: "requests between brokers per MB",
        metric: "ottla_zone_reads_total",
        labels: &[],
        per_bytes: 1e6,
    },
    ZoneCount {
        column: "GETs per MB",
        metric: "ottla_objectstore_requests_total",
        labels: &[("op", "get")],
        per_bytes: 1e6,
    },
    ZoneCount {
        column: "fetches per MB",
        metric: "ottla_kafka_requests_total",
        labels: &[("api", "Fetch")],
        per_bytes: 1e6,
    },
];

pub async fn run() -> Result<()> {
    let counts = COUNTS.iter().map(|count| count.column);
    let columns: Vec<&str> =
        ["brokers", "consumers", "partitions"].into_iter().chain(counts).collect();
    let table = Table::begin(&columns);
    for size in SIZES {
        let scratch = Scratch::new("scale-zone")?;
        let s3 = Versitygw::start_new(&scratch).await?;
        let zones = [vec!["a"], vec!["b"; size.brokers]].concat();
        let mut cluster = Cluster::new(&scratch, 1, &zones, Some(&s3))?;
        cluster.start().await?;
        let mut row =
            vec![size.brokers.to_string(), size.consumers.to_string(), size.partitions.to_string()];
        row.extend(measure(&cluster, size).await?.map(|figure| format!("{figure:.2}")));
        table.row(&row);
        drop((cluster, s3));
        scratch.done();
    }
    Ok(())
}

async fn measure(cluster: &Cluster, size: ZoneSize) -> Result<[f64; COUNTS.len()]> {
    let ZoneSize { consumers, partitions, .. } = size;
    let bootstrap = &cluster.bootstrap();
    topic::create_with(bootstrap, "wide", partitions, &[("ottla.write.class", "bulk")]).await?;
    let load = Load {
        partitions,
        records_per_second: Some(RECORDS_PER_SECOND),
        settings: &[("client.id", "zone=a"), ("enable.idempotence", "false"), ("linger.ms", "200")],
        ..Load::of("wide", RECORDS)
    };
    let reading = ReadLoad {
        partitions,
        consumers,
        records: Some(RECORDS),
        settings: &[("client.id", "zone=b")],
        ..ReadLoad::of("wide")
    };
    block_in_place(|| {
        thread::scope(|scope| {
            let consumers = scope.spawn(|| reading.run(bootstrap));
            load.run(bootstrap)?;
            consumers.join().map_err(|_| anyhow!("a consumer panicked"))?
        })
    })?;
    let mut sums = [0.0; COUNTS.len()];
    for broker in &cluster.brokers[1..] {
        let metrics = broker.scrape().await?;
        for (sum, count) in sums.iter_mut().zip(&COUNTS) {
            *sum += metrics.sum(count.metric, count.labels) * count.per_bytes;
        }
    }
    Ok(sums.map(|sum| sum / load.bytes() as f64))
}

//! What a merge is worth to a reader of old records, and what it costs.
//!
//! `OTTLA_SCALE_MERGE_GIB` (4) are written over 1,000 partitions to an S3 server that takes as long as a remote one.
//! Consumers read them from the beginning to the end, through a server with empty caches: once as brokers wrote them,
//! and once when nothing is left to merge. They fetch several megabytes of a partition at a time, as the settings for
//! clients recommend for old records. Java's client and librdkafka ask for partitions in another order, which decides
//! how far a request to the store reaches.
//!
//! Before and while the server merges, producers write at a fixed rate to another topic, and consumers wait for records
//! at the end of a third one. A second table compares their latencies. Uploads and the syncs of the log stand beside
//! them: here the S3 server writes merged objects to the disk that the log is on.
//!
//! A reader should need 95 % fewer requests after the merge, and merges should raise each p99 by 10 % at most.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_benches::consume::ReadLoad;
use ottla_benches::merges::{self, QUIET};
use ottla_benches::produce::{Load, RECORD_BYTES};
use ottla_benches::waiting::AwaitedRecords;
use ottla_tests::ottla::Ottla;
use ottla_tests::paced::Paced;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::{Scratch, jvm, process, remote_store, topic};
use serde_json::Value;

use crate::measurement::Measurement;
use crate::setting;
use crate::table::{Table, one_digit};

const TOPIC: &str = "merged";
const PARTITIONS: i32 = 1_000;
/// The topic of the producers whose latencies are measured.
const BESIDE: &str = "beside";
const BESIDE_PARTITIONS: i32 = 16;
/// Shorter than all merges take. The store answers some eight uploads a second, and their slowest decide the p99.
const BESIDE_FOR: Duration = Duration::from_secs(60);
/// The readers' `max.partition.fetch.bytes`.
const FETCH_BYTES: usize = 4 << 20;
/// Time in which the Java client has read everything.
const JAVA_WITHIN: Duration = Duration::from_secs(1_800);
const STAGES: &str = "ottla_produce_stage_seconds";
/// The columns of the table about clients.
const CLIENT_COLUMNS: [&str; 10] = [
    "clients",
    "produce p50 (ms)",
    "produce p99 (ms)",
    "produced to consumed p50 (ms)",
    "produced to consumed p99 (ms)",
    "upload p99 (ms)",
    "log sync p99 (ms)",
    "CPU (%)",
    "merged MB/s",
    "merged MB per CPU-second",
];

/// See the module.
pub async fn run() -> Result<()> {
    let bytes = setting("OTTLA_SCALE_MERGE_GIB", 4)? << 30;
    let scratch = Scratch::new("scale-merging")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let remote = remote_store::start(&s3, 1).await?;
    let server = Ottla::new(&scratch, "ottla")?
        .objects_only("the case is about the objects that brokers write")
        .on_s3_at(&remote.endpoint());
    let mut server = server.env("OTTLA__MERGE__AGE", "30d");
    server.start().await?;
    let bootstrap = server.bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    topic::create(&bootstrap, BESIDE, BESIDE_PARTITIONS).await?;
    let load = Load {
        partitions: PARTITIONS,
        // A little of every partition in each object, as from many producers.
        records_per_second: Some(50e6 / RECORD_BYTES as f64),
        ..Load::of(TOPIC, bytes / RECORD_BYTES as u64)
    };
    tokio::task::block_in_place(|| load.run(&bootstrap))?;

    let table = Table::begin(&[
        "records",
        "consumers",
        "objects",
        "extents",
        "GETs",
        "MB/s",
        "MB per CPU-second",
    ]);
    let (mut beside_merges, mut merged_bytes) = (Vec::new(), 0.0);
    for stage in ["as written", "merged"] {
        if stage == "merged" {
            (beside_merges, merged_bytes) = merge(&mut server).await?;
        }
        for client in
            [Client::Librdkafka { consumers: 1 }, Client::Librdkafka { consumers: 4 }, Client::Java]
        {
            server.stop().await?;
            server.start().await?;
            let (objects, extents) = stored(&server).await?;
            let measurement = Measurement::begin(&mut server).await?;
            client.read(&bootstrap, load.records).await?;
            let stats = measurement.end(&mut server).await?;
            let megabytes = load.bytes() as f64 / 1e6;
            table.row(&[
                stage.to_owned(),
                client.name(),
                objects.to_string(),
                extents.to_string(),
                format!("{:.0}", stats.gets_per_second * stats.seconds),
                format!("{:.0}", megabytes / stats.seconds),
                format!("{:.0}", 100.0 * megabytes / stats.seconds / stats.cpu_percent),
            ]);
        }
    }
    let table = Table::begin(&CLIENT_COLUMNS);
    beside_merges.iter().for_each(|row| table.row(row));
    let rewritten = merged_bytes / load.bytes() as f64;
    println!("\nMerges wrote {rewritten:.2} bytes for each byte of records.");
    server.stop().await?;
    scratch.done();
    Ok(())
}

/// A client that reads all records.
#[derive(Clone, Copy, Debug)]
enum Client {
    Librdkafka { consumers: i32 },
    Java,
}

impl Client {
    fn name(self) -> String {
        match self {
            Self::Librdkafka { consumers } => format!("{consumers} of librdkafka"),
            Self::Java => "1 of Java".to_owned(),
        }
    }

    async fn read(self, bootstrap: &str, records: u64) -> Result<()> {
        match self {
            Self::Librdkafka { consumers } => {
                let read = ReadLoad {
                    partitions: PARTITIONS,
                    consumers,
                    partition_fetch_bytes: FETCH_BYTES,
                    ..ReadLoad::of(TOPIC)
                };
                tokio::task::block_in_place(|| read.run(bootstrap))
            }
            Self::Java => {
                let mut command = jvm::command("kafka")?;
                command.args(["-Dlog4j2.level=OFF", "org.apache.kafka.tools.ConsumerPerformance"]);
                command.args(["--bootstrap-server", bootstrap, "--topic", TOPIC]);
                command.args(["--num-records", &records.to_string(), "--timeout", "60000"]);
                command.args(["--fetch-size", &FETCH_BYTES.to_string()]);
                process::run(command, JAVA_WITHIN).await.map(drop)
            }
        }
    }
}

/// Merges until nothing is left. Returns the rows of the second table, and the bytes that merges wrote.
async fn merge(server: &mut Ottla) -> Result<(Vec<Vec<String>>, f64)> {
    // Both measurements begin with a fresh start, so that they differ by the merges alone.
    server.stop().await?;
    server.start().await?;
    let mut alone = measure_clients(server, "alone").await?;
    alone.extend([String::new(), String::new()]);
    server.stop().await?;
    server.set_env("OTTLA__MERGE__AGE", "0ms");
    server.set_env("OTTLA__MERGE__INTERVAL", "100ms");
    server.start().await?;
    let measurement = Measurement::begin(server).await?;
    let mut beside = measure_clients(server, "beside merges").await?;
    let merged = merges::until_done(server).await?;
    let stats = measurement.end(server).await?;
    ensure!(merged > 0.0, "nothing was merged");
    let (megabytes, seconds) = (merged / 1e6, stats.seconds - QUIET.as_secs_f64());
    let cpu_seconds = stats.cpu_percent * stats.seconds / 100.0;
    server.set_env("OTTLA__MERGE__AGE", "30d");
    let speeds = [megabytes / seconds, megabytes / cpu_seconds];
    beside.extend(speeds.map(|speed| format!("{speed:.0}")));
    Ok((vec![alone, beside], merged))
}

/// Measures producers, and consumers at the tail. Returns the first cells of a row.
async fn measure_clients(server: &mut Ottla, name: &str) -> Result<Vec<String>> {
    let bootstrap = server.bootstrap();
    let producers = Paced {
        bootstrap: bootstrap.clone(),
        topics: vec![BESIDE.to_owned()],
        partitions: BESIDE_PARTITIONS,
        connections: 8,
        requests_per_second: 300.0,
        batches: 1,
        record_bytes: RECORD_BYTES,
    };
    let tail = AwaitedRecords {
        topic: format!("tail-{}", name.replace(' ', "-")),
        written_at: bootstrap.clone(),
        read_at: bootstrap,
        during: BESIDE_FOR,
    };
    let measurement = Measurement::begin(server).await?;
    let (produced, arrived) = tokio::try_join!(producers.run(BESIDE_FOR), tail.run())?;
    let stats = measurement.end(server).await?;
    let figures = [
        produced.quantile_ms(0.5),
        produced.quantile_ms(0.99),
        arrived.since_due.quantile_ms(0.5),
        arrived.since_due.quantile_ms(0.99),
        stats.quantile_ms(STAGES, &[("stage", "upload")], 0.99),
        stats.quantile_ms("ottla_raft_fsync_seconds", &[], 0.99),
        stats.cpu_percent,
    ];
    Ok(std::iter::once(name.to_owned()).chain(figures.map(one_digit)).collect())
}

/// Objects with records, and their extents.
async fn stored(server: &Ottla) -> Result<(u64, u64)> {
    let (status, output, complaints) = server.run_beside("object usage -o json").await?;
    ensure!(status.success(), "{complaints}");
    let report: Value = serde_json::from_str(&output)?;
    let levels = report["items"][0]["levels"].as_array().context("no levels")?;
    let needed = levels.iter().filter(|level| level["level"] != "condemned");
    let sum = |name: &str| needed.clone().filter_map(|level| level[name].as_u64()).sum();
    Ok((sum("objects"), sum("extents")))
}

//! The latency at the tail while another consumer reads a backlog.
//!
//! Records of 1 KiB arrive at a slow, fixed rate. The latency is the time from the call of produce to
//! the arrival at a consumer: alone, then while another consumer reads a backlog of
//! `OTTLA_SCALE_BACKLOG_GIB` (10) from its beginning as fast as it can, then alone again. The backlog
//! is far larger than the server's cache, so its records come from the store.
//!
//! The objects share a disk with the log here, so both syncs of a record can queue behind a read of the backlog.
//! On a bucket they do not.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use ottla_benches::latency::Stream;
use ottla_benches::produce::{Load, PARTITIONS, RECORD_BYTES};
use ottla_tests::ottla::Ottla;
use ottla_tests::paced::Latencies;
use ottla_tests::{Scratch, topic};
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};

use crate::measurement::Measurement;
use crate::setting;
use crate::table::{Table, mib, one_digit};

/// The topic of the old records.
pub const BACKLOG: &str = "backlog";
const TAIL_RATE: f64 = 500.0;
/// 20 seconds.
const TAIL_RECORDS: u64 = 10_000;
const STAGES: &str = "ottla_produce_stage_seconds";
/// A consumer that receives no record for this long has failed.
const RECORD_TIMEOUT: Duration = Duration::from_secs(20);

/// See the module.
pub async fn run() -> Result<()> {
    let gib = setting("OTTLA_SCALE_BACKLOG_GIB", 10)?;
    let scratch = Scratch::new("scale-backlog")?;
    let mut server = Ottla::new(&scratch, "ottla")?
        .objects_only("the tail's uploads compete with the reads of the backlog");
    server.start().await?;
    let bootstrap = server.bootstrap();
    let load = Load::of(BACKLOG, (gib << 30) / RECORD_BYTES as u64);
    topic::create(&bootstrap, BACKLOG, load.partitions).await?;
    let measurement = Measurement::begin(&mut server).await?;
    tokio::task::block_in_place(|| load.run(&bootstrap))?;
    let written = measurement.end(&mut server).await?;
    let per_second = load.bytes() as f64 / 1e6 / written.seconds;
    println!("\n{gib} GiB written at {per_second:.0} MB/s");

    let table = Table::begin(&[
        "the tail",
        "p50 (ms)",
        "p99 (ms)",
        "upload p99 (ms)",
        "log sync p99 (ms)",
        "the other's MB/s",
        "GET/s",
        "CPU (%)",
        "memory (MiB)",
    ]);
    for name in ["before", "during", "after"] {
        topic::create(&bootstrap, name, PARTITIONS).await?;
        let measurement = Measurement::begin(&mut server).await?;
        let has_reader_behind = name == "during";
        let (latencies, other_bytes) =
            tokio::task::block_in_place(|| tail(&bootstrap, name, has_reader_behind))?;
        let stats = measurement.end(&mut server).await?;
        table.row(&[
            name.to_owned(),
            one_digit(latencies.quantile_ms(0.5)),
            one_digit(latencies.quantile_ms(0.99)),
            one_digit(stats.quantile_ms(STAGES, &[("stage", "upload")], 0.99)),
            one_digit(stats.quantile_ms("ottla_raft_fsync_seconds", &[], 0.99)),
            format!("{:.0}", other_bytes as f64 / 1e6 / stats.seconds),
            format!("{:.0}", stats.gets_per_second),
            format!("{:.0}", stats.cpu_percent),
            mib(stats.resident_bytes),
        ]);
    }
    server.stop().await?;
    scratch.done();
    Ok(())
}

/// The latencies at the tail, and the bytes that the other consumer received meanwhile.
fn tail(bootstrap: &str, topic: &str, has_reader_behind: bool) -> Result<(Latencies, u64)> {
    let (stop, bytes) = (AtomicBool::new(!has_reader_behind), AtomicU64::new(0));
    let latencies = thread::scope(|scope| {
        let other = scope.spawn(|| catch_up(bootstrap, BACKLOG, &stop, &bytes));
        let latencies = Stream::of(topic, TAIL_RECORDS, TAIL_RATE).run(bootstrap);
        stop.store(true, Ordering::Relaxed);
        other.join().map_err(|_| anyhow!("a consumer panicked"))??;
        latencies
    })?;
    let bytes = bytes.into_inner();
    ensure!(bytes > 0 || !has_reader_behind, "the consumer behind got nothing");
    Ok((latencies.consumed, bytes))
}

/// Reads the backlog repeatedly until `stop` is set. The client id can name a zone.
pub fn catch_up(
    bootstrap: &str,
    client_id: &str,
    stop: &AtomicBool,
    bytes: &AtomicU64,
) -> Result<()> {
    let consumer: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", bootstrap)
        .set("client.id", client_id)
        .set("group.id", BACKLOG)
        .set("enable.auto.commit", "false")
        .create()?;
    let mut assignment = TopicPartitionList::new();
    let mut all = 0;
    for partition in 0..PARTITIONS {
        all += consumer.fetch_watermarks(BACKLOG, partition, RECORD_TIMEOUT)?.1;
        assignment.add_partition_offset(BACKLOG, partition, Offset::Beginning)?;
    }
    while !stop.load(Ordering::Relaxed) {
        consumer.assign(&assignment)?;
        for _ in 0..all {
            let message = consumer.poll(RECORD_TIMEOUT).context("nothing more comes")??;
            bytes.fetch_add(message.payload_len() as u64, Ordering::Relaxed);
            if stop.load(Ordering::Relaxed) {
                break;
            }
        }
    }
    Ok(())
}

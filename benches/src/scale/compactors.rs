//! Whether merge throughput grows with the compactors.
//!
//! They merge a backlog of 3 GiB in 100 partitions, on an S3 server that delays each of their requests. The measurement
//! ends when they have written three quarters of that many bytes, so that none runs out of work. Each row is the run with
//! the median throughput.

use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_benches::produce::{Load, RECORD_BYTES};
use ottla_env::delay;
use ottla_tests::cluster::Cluster;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::{Scratch, remote_store, topic};
use tokio::time::Instant;

use crate::setting;
use crate::table::{Table, one_digit};

const TOPIC: &str = "backlog";
const PARTITIONS: i32 = 100;
const BACKLOG_BYTES: u64 = 3 << 30;
const MERGED_WITHIN: Duration = Duration::from_secs(600);

/// See the module.
pub async fn run() -> Result<()> {
    let table = Table::begin(&["store p50 (ms)", "compactors", "MB/s", "their CPU (%)"]);
    for (latency_ms, compactors) in [(60, 1), (60, 3), (1_000, 1), (1_000, 3)] {
        let mut runs = Vec::new();
        for seed in 0..setting("OTTLA_BENCH_RUNS", 3)?.max(1) {
            runs.push(measure(Duration::from_millis(latency_ms), compactors, seed).await?);
        }
        runs.sort_by(|one, other| one[0].total_cmp(&other[0]));
        let [speed, cpu] = runs[runs.len() / 2].map(one_digit);
        table.row(&[latency_ms.to_string(), compactors.to_string(), speed, cpu]);
    }
    Ok(())
}

/// The MB/s of all compactors, and their CPU time in percent of one core.
async fn measure(latency: Duration, compactors: usize, seed: u64) -> Result<[f64; 2]> {
    let scratch = Scratch::new("scale-compactors")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let remote = remote_store::start_with(&s3, latency, seed).await?;
    let mut cluster = Cluster::new(&scratch, 1, &["a"], Some(&s3))?;
    for _ in 0..compactors {
        cluster = cluster.with_compactor(&scratch, |node| Ok(node.on_s3_at(&remote.endpoint())))?;
    }
    cluster = cluster.env("OTTLA__MERGE__AGE", "0ms").env("OTTLA__MERGE__INTERVAL", "100ms");
    cluster.start().await?;
    cluster.ask("merge pause").await?;
    let bootstrap = cluster.bootstrap();
    topic::create(&bootstrap, TOPIC, PARTITIONS).await?;
    let records = BACKLOG_BYTES / RECORD_BYTES as u64;
    let load = Load { partitions: PARTITIONS, ..Load::of(TOPIC, records) };
    tokio::task::block_in_place(|| load.run(&bootstrap))?;

    let cpu_before = total(&cluster, "process_cpu_seconds_total").await?;
    cluster.ask("merge resume").await?;
    let (began, mut merged) = (Instant::now(), 0.0);
    while merged < 0.75 * BACKLOG_BYTES as f64 {
        ensure!(began.elapsed() < MERGED_WITHIN, "only {merged} bytes were merged");
        delay(Duration::from_millis(250)).await;
        merged = total(&cluster, "ottla_merge_bytes_total").await?;
    }
    let seconds = began.elapsed().as_secs_f64();
    let cpu = total(&cluster, "process_cpu_seconds_total").await? - cpu_before;
    drop((cluster, s3));
    scratch.done();
    Ok([merged / 1e6 / seconds, 100.0 * cpu / seconds])
}

/// The sum of a metric over the compactors.
async fn total(cluster: &Cluster, metric: &str) -> Result<f64> {
    let mut sum = 0.0;
    for compactor in &cluster.compactors {
        sum += compactor.scrape().await?.sum(metric, &[]);
    }
    Ok(sum)
}

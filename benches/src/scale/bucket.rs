//! The size of the bucket under a short retention.
//!
//! One connection writes as fast as it can for six minutes, with a retention of one. The bucket gets several gigabytes.
//! The case fails when it holds more than [`RATIO_MAX`] times the bytes that the retention keeps.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_env::delay;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::{Scratch, topic};

use crate::flat::usage;
use crate::table::Table;

const TOPIC: &str = "expiring";
const CONFIGS: [(&str, &str); 2] =
    [("retention.ms", "60000"), ("message.timestamp.type", "LogAppendTime")];
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
const SAMPLES_PER_RETENTION: usize = 12;
const SAMPLES: usize = 6 * SAMPLES_PER_RETENTION;
const RATIO_MAX: f64 = 1.5;

/// Prints the rate of the producer and the largest ratio.
pub async fn run() -> Result<()> {
    let scratch = Scratch::new("scale-bucket")?;
    // By default, deleted objects stay for ten minutes on purpose.
    let mut server = Ottla::new(&scratch, "ottla")?.env("OTTLA__SWEEP__CONDEMNED_DELAY", "0ms");
    server.start().await?;
    topic::create_with(&server.bootstrap(), TOPIC, 1, &CONFIGS).await?;
    let written = AtomicU64::new(0);
    let ratio = tokio::select! {
        biased;
        ratio = largest_ratio(&server, &written) => ratio?,
        failure = produce(&server, &written) => return failure,
    };
    let seconds = SAMPLE_INTERVAL.as_secs_f64() * SAMPLES as f64;
    let rate = written.into_inner() as f64 / 1e6 / seconds;
    let table = Table::begin(&["written (MB/s)", "bucket ÷ retained bytes, at most"]);
    table.row(&[format!("{rate:.0}"), format!("{ratio:.2}")]);
    server.stop().await?;
    scratch.done();
    ensure!(ratio <= RATIO_MAX, "the bucket had {ratio:.2} times the retained bytes");
    Ok(())
}

/// Produces until it fails, and counts the bytes.
async fn produce(server: &Ottla, written: &AtomicU64) -> Result<()> {
    let batch = topic::batch(&vec!["x".repeat(100_000); 9], 0, None)?;
    let batch_bytes = batch.len() as u64;
    let request = topic::produce_request(TOPIC, 0, batch);
    let mut client = RawClient::connect(&server.bootstrap()).await?;
    loop {
        client.call(version::PRODUCE, &request).await?;
        written.fetch_add(batch_bytes, Ordering::Relaxed);
    }
}

async fn largest_ratio(server: &Ottla, written: &AtomicU64) -> Result<f64> {
    let mut sums = vec![0];
    let mut largest = 0.0;
    for sample in 1..=SAMPLES {
        delay(SAMPLE_INTERVAL).await;
        sums.push(written.load(Ordering::Relaxed));
        if sample >= 2 * SAMPLES_PER_RETENTION {
            // After a stall of the producer, the bucket still has the earlier records.
            let periods = sums.iter().zip(&sums[SAMPLES_PER_RETENTION..]);
            let retained = periods.map(|(begin, end)| end - begin).max().unwrap_or_default();
            let (_, stored) = usage(&server.data().join("objects"))?;
            largest = f64::max(largest, stored as f64 / retained as f64);
        }
    }
    Ok(largest)
}

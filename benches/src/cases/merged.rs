//! Catching up on records that were written a little at a time, before and after their objects were merged.
//!
//! Producers write to 1,000 partitions at a fixed rate, so that each object has a little of many. Consumers
//! then read everything from cold caches. Ottla merges nothing before the first read, and everything before the
//! second. Kafka's segments are the same both times, so it reads once.

use anyhow::{Result, ensure};
use ottla_benches::consume::ReadLoad;
use ottla_benches::merges;
use ottla_benches::produce::{Load, RECORD_BYTES};
use ottla_tests::server::Server;

use crate::Bench;
use crate::side::{Running, Timed};
use crate::targets::{CATCH_UP_MERGED, CATCH_UP_UNMERGED};

const TOPIC: &str = "merged";
const PARTITIONS: i32 = 1_000;
const BYTES_PER_SECOND: f64 = 50e6;

pub async fn run(bench: &mut Bench) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.sides_in(run) {
            println!("merged, run {run} of {}", bench.runs);
            let mut running = side.start().await?;
            restart_with_merges_after(&mut running, "30d").await?;
            running.create(TOPIC, PARTITIONS).await?;
            let load = Load {
                partitions: PARTITIONS,
                records_per_second: Some(BYTES_PER_SECOND / RECORD_BYTES as f64),
                ..Load::of(TOPIC, bench.records)
            };
            running.timed(|bootstrap| load.run(bootstrap))?;

            let mut read = read_cold(&mut running).await?;
            bench.add_throughput(CATCH_UP_UNMERGED, side, load.bytes(), &read);
            if let Server::Ottla(_) = running.server {
                merge(&mut running).await?;
                read = read_cold(&mut running).await?;
            }
            bench.add_throughput(CATCH_UP_MERGED, side, load.bytes(), &read);
            running.end();
        }
    }
    Ok(())
}

async fn read_cold(running: &mut Running) -> Result<Timed> {
    running.clear_cache().await?;
    running.drop_page_cache()?;
    let read = ReadLoad { partitions: PARTITIONS, ..ReadLoad::of(TOPIC) };
    running.timed(|bootstrap| read.run(bootstrap))
}

/// Merges everything.
async fn merge(running: &mut Running) -> Result<()> {
    restart_with_merges_after(running, "0ms").await?;
    if let Server::Ottla(server) = &running.server {
        ensure!(merges::until_done(server).await? > 0.0, "nothing was merged");
    }
    Ok(())
}

async fn restart_with_merges_after(running: &mut Running, age: &str) -> Result<()> {
    if let Server::Ottla(server) = &mut running.server {
        server.set_env("OTTLA__MERGE__AGE", age);
        server.set_env("OTTLA__MERGE__INTERVAL", "100ms");
    }
    running.clear_cache().await
}

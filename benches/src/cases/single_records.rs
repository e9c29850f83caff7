//! The latency of single records in [three zones](crate::three_zones): by their size, after a pause, and while Ottla's
//! leading controller restarts. The producer is librdkafka, in another zone than that controller.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use ottla_benches::latency::{Stream, SynchronousProducer};
use ottla_env::{delay, spawn_blocking};
use tokio::task::block_in_place;

use crate::Bench;
use crate::side::Side;
use crate::targets::zones::{AFTER_PAUSE, DURING_RESTART, SYNCHRONOUS_SIZES, ZONES_POLL};
use crate::three_zones::{IN_TWO_ZONES, Rivals, ThreeZones};

const RECORDS: u64 = 300;
const SMALL_BYTES: usize = 1_000;

/// Longer than a lease of the bucket.
const PAUSE: Duration = Duration::from_secs(9);

/// The writes continue for this time after the restart. The successor has its own claim by then.
const AFTER_RESTART: Duration = Duration::from_secs(3);

/// Eleven seconds, of which the first three are not measured.
const STREAM_RECORDS: u64 = 2_200;
const STREAM_RATE: f64 = 200.0;
const STREAM_WARM_UP: Duration = Duration::from_secs(3);

pub async fn run(bench: &mut Bench, rivals: &mut Rivals) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.sides_in(run) {
            println!("single-records, run {run} of {}", bench.runs);
            let servers = rivals.of(side)?;
            let topic = servers.create("single", 1).await?;
            let producer = SynchronousProducer::new(&servers.bootstrap(), &topic, IN_TWO_ZONES[0])?;
            for (bytes, measure) in SYNCHRONOUS_SIZES {
                let latencies = block_in_place(|| producer.measure(bytes, RECORDS))?;
                bench.report.add(measure, side, latencies.quantile_ms(0.5));
            }
            // The writeback of the store would stall the Raft logs on the same disk.
            block_in_place(rustix::fs::sync);
            measure_stream(bench, side, servers).await?;
            delay(PAUSE).await;
            let first = block_in_place(|| producer.send(SMALL_BYTES))?;
            bench.report.add(AFTER_PAUSE, side, first.as_secs_f64() * 1e3);
            if side != Side::Kafka {
                let longest = longest_write_of_restart(servers, producer).await?;
                bench.report.add(DURING_RESTART, side, longest.as_secs_f64() * 1e3);
            }
            servers.delete(&topic).await?;
        }
    }
    Ok(())
}

async fn measure_stream(bench: &mut Bench, side: Side, servers: &mut ThreeZones) -> Result<()> {
    let topic = servers.create("stream", ottla_benches::produce::PARTITIONS).await?;
    let stream = Stream {
        has_default_linger: true,
        warm_up_for: STREAM_WARM_UP,
        client_ids: IN_TWO_ZONES,
        ..Stream::of(&topic, STREAM_RECORDS, STREAM_RATE)
    };
    let latencies = block_in_place(|| stream.run(&servers.bootstrap()))?;
    bench.add_latencies(ZONES_POLL, side, &latencies.consumed);
    servers.delete(&topic).await
}

async fn longest_write_of_restart(
    servers: &mut ThreeZones,
    producer: SynchronousProducer,
) -> Result<Duration> {
    let is_over = Arc::new(AtomicBool::new(false));
    let ends = Arc::clone(&is_over);
    let writing = spawn_blocking(move || {
        let mut longest = Duration::ZERO;
        while !ends.load(Ordering::Relaxed) {
            longest = longest.max(producer.send(SMALL_BYTES)?);
        }
        anyhow::Ok(longest)
    });
    let restart = async {
        let cluster = servers.cluster().context("Kafka has no controller to restart")?;
        let leader = cluster.leader().await?;
        cluster.controllers[leader].stop().await?;
        cluster.start().await?;
        delay(AFTER_RESTART).await;
        anyhow::Ok(())
    };
    let ended = async {
        let restarted = restart.await;
        is_over.store(true, Ordering::Relaxed);
        restarted
    };
    let (longest, restarted) = tokio::join!(writing, ended);
    restarted?;
    servers.start_stopped_nodes().await?;
    longest?
}

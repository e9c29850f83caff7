//! The latency of single records in [three zones](crate::three_zones): by their size, after a pause, with a long way between
//! zones, and while Ottla's leading controller restarts. The producer is librdkafka. It is in another zone than that
//! controller, and than the leader of Kafka's partition.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use ottla_benches::latency::{Stream, SynchronousProducer, median};
use ottla_env::{delay, spawn_blocking};
use ottla_tests::paced::Latencies;
use tokio::task::block_in_place;

use crate::Bench;
use crate::side::Side;
use crate::targets::zones::{
    AFTER_PAUSE, DURING_RESTART, IN_LEADERS_ZONE_P50, ROUND_TRIPS, SYNCHRONOUS_CPU,
    SYNCHRONOUS_SIZES, ZONES_POLL,
};
use crate::three_zones::{
    CONSUMERS_ZONE, IN_LEADERS_ZONE, IN_TWO_ZONES, PRODUCERS_ZONE, Rivals, ThreeZones, ZONE_DELAY,
};

const RECORDS: u64 = 300;
const SMALL_BYTES: usize = 1_000;

/// The system counts processor time in steps of 10 ms.
const CPU_RECORDS: u64 = 1_000;

/// A time between zones beside which the work of the nodes hardly counts, and the records of each load with it.
const LONG_DELAY: Duration = Duration::from_millis(10);
const LONG_DELAY_RECORDS: u64 = 30;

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
            let topic = servers.create_led_elsewhere("single").await?;
            let bootstrap = servers.bootstrap_from(PRODUCERS_ZONE);
            let producer = SynchronousProducer::new(&bootstrap, &topic, IN_TWO_ZONES[0])?;
            for (bytes, measure) in SYNCHRONOUS_SIZES {
                let latencies = block_in_place(|| producer.measure(bytes, RECORDS))?;
                bench.report.add(measure, side, latencies.quantile_ms(0.5));
            }
            let near = SynchronousProducer::new(&servers.bootstrap(), &topic, IN_LEADERS_ZONE)?;
            let latencies = block_in_place(|| near.measure(SMALL_BYTES, RECORDS))?;
            bench.report.add(IN_LEADERS_ZONE_P50, side, latencies.quantile_ms(0.5));
            drop(near);
            // The writeback of the store would stall the Raft logs on the same disk.
            block_in_place(rustix::fs::sync);
            let polled = stream(servers, STREAM_RECORDS).await?;
            bench.add_latencies(ZONES_POLL, side, &polled);
            servers.set_delay(LONG_DELAY);
            let counted = count_round_trips(servers, &topic).await;
            servers.set_delay(ZONE_DELAY);
            for (measure, round_trips) in ROUND_TRIPS.into_iter().zip(counted?) {
                bench.report.add(measure, side, round_trips);
            }
            measure_after_pause(bench, side, servers, &producer).await?;
            if side != Side::Kafka {
                let longest = longest_write_of_restart(servers, producer).await?;
                bench.report.add(DURING_RESTART, side, longest.as_secs_f64() * 1e3);
            }
            servers.delete(&topic).await?;
        }
    }
    Ok(())
}

/// The first record after a pause, and the processor time of the next ones beyond that of the pause.
async fn measure_after_pause(
    bench: &mut Bench,
    side: Side,
    servers: &mut ThreeZones,
    producer: &SynchronousProducer,
) -> Result<()> {
    delay(PAUSE / 2).await;
    let meter = servers.meter().await?;
    delay(PAUSE / 2).await;
    let idle = servers.usage_since(&meter, 0.0).await?;
    let first = block_in_place(|| producer.send(SMALL_BYTES))?;
    bench.report.add(AFTER_PAUSE, side, first.as_secs_f64() * 1e3);
    let meter = servers.meter().await?;
    block_in_place(|| (0..CPU_RECORDS).try_for_each(|_| producer.send(SMALL_BYTES).map(drop)))?;
    let busy = servers.usage_since(&meter, 0.0).await?;
    let cpu_seconds = busy.cpu_seconds - idle.cpu_seconds / idle.seconds * busy.seconds;
    bench.report.add(SYNCHRONOUS_CPU, side, cpu_seconds * 1e3 / CPU_RECORDS as f64);
    Ok(())
}

/// The latencies from produce to poll.
async fn stream(servers: &mut ThreeZones, records: u64) -> Result<Latencies> {
    let topic = servers.create("stream", ottla_benches::produce::PARTITIONS).await?;
    let stream = Stream {
        has_default_linger: true,
        warm_up_for: STREAM_WARM_UP,
        client_ids: IN_TWO_ZONES,
        ..Stream::of(&topic, records, STREAM_RATE)
    };
    let [of_producer, of_consumer] =
        [PRODUCERS_ZONE, CONSUMERS_ZONE].map(|zone| servers.bootstrap_from(zone));
    let latencies = block_in_place(|| stream.run_between(&of_producer, &of_consumer))?;
    servers.delete(&topic).await?;
    Ok(latencies.consumed)
}

/// The figures of [`ROUND_TRIPS`].
async fn count_round_trips(servers: &mut ThreeZones, topic: &str) -> Result<[f64; 3]> {
    let round_trip_ms = servers.round_trip_ms().await?;
    let bootstrap = servers.bootstrap_from(PRODUCERS_ZONE);
    let produce = || {
        let producer = SynchronousProducer::new(&bootstrap, topic, IN_TWO_ZONES[0])?;
        anyhow::Ok(producer.measure(SMALL_BYTES, LONG_DELAY_RECORDS)?.quantile_ms(0.5))
    };
    let alone = block_in_place(produce)?;
    let together = block_in_place(|| {
        thread::scope(|scope| {
            let producers = [(); 3].map(|()| scope.spawn(produce));
            let joined =
                producers.map(|one| one.join().map_err(|_| anyhow!("a producer panicked"))?);
            joined.into_iter().collect::<Result<Vec<f64>>>()
        })
    });
    let mut together = together?;
    together.sort_by(f64::total_cmp);
    let together = median(&together).context("no producer")?;
    let polled = stream(servers, STREAM_RECORDS / 2).await?.quantile_ms(0.5);
    Ok([alone, together, polled].map(|ms| ms / round_trip_ms))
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

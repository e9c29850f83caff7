//! Producers with their default settings, on [three nodes](crate::three_zones) and on one. Records have 100 bytes.

use std::time::Duration;

use anyhow::{Context, Result};
use ottla_benches::latency::{Stream, synchronous};
use ottla_tests::kafka_tools::KafkaTools;
use ottla_tests::{Scratch, topic};
use tokio::task::block_in_place;
use tokio::time::Instant;

use super::cluster::IN_TWO_ZONES;
use crate::Bench;
use crate::side::Side;
use crate::targets::{
    BULK_INLINE, BULK_POLL, INLINE_SYNCHRONOUS, LOW_LATENCY, UNTUNED_JAVA, UNTUNED_POLL,
    UNTUNED_PUTS,
};
use crate::three_zones::ThreeZones;

const ROUTE_BYTES: &str = "ottla_produce_route_bytes_total";
const RECORD_BYTES: usize = 100;
const STREAM_RATE: f64 = 200.0;
/// 15 seconds.
const STREAM_RECORDS: u64 = 3_000;
/// Long enough that the start of a new topic's replicas does not count as Kafka's 99th percentile.
const STREAM_WARM_UP: Duration = Duration::from_secs(5);
const SYNCHRONOUS_RECORDS: u64 = 1_000;
/// Its name gives it the class `low-latency`.
const CONTROL_TOPIC: &str = "connect-status";
/// Ten seconds.
const JAVA_LOAD: &str = "--topic java --num-records 100000 --throughput 10000 --record-size 100";

pub async fn run(bench: &mut Bench) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.sides_in(run) {
            println!("untuned, run {run} of {}", bench.runs);
            let scratch = Scratch::new(&format!("bench-untuned-{}", side.name()))?;
            let servers = ThreeZones::start(side, &scratch, run).await?;
            if side != Side::Kafka {
                let routed = |route| servers.total(ROUTE_BYTES, ("route", route));
                let (inline, objects) = (routed("inline").await?, routed("object").await?);
                bench.report.add(BULK_INLINE, side, 100.0 * inline / (inline + objects));
            }
            measure_cluster(bench, side, &servers).await?;
            if side != Side::Kafka {
                measure_objects(bench, side, &servers.bootstrap()).await?;
            }
            drop(servers);
            scratch.done();
            measure_node(bench, side).await?;
        }
    }
    Ok(())
}

fn stream(topic: &str, partitions: i32) -> Stream<'_> {
    Stream {
        partitions,
        record_bytes: RECORD_BYTES,
        has_default_linger: true,
        warm_up_for: STREAM_WARM_UP,
        client_ids: IN_TWO_ZONES,
        ..Stream::of(topic, STREAM_RECORDS, STREAM_RATE)
    }
}

/// The streams again, on `bulk` topics.
async fn measure_objects(bench: &mut Bench, side: Side, bootstrap: &str) -> Result<()> {
    for (partitions, measure) in BULK_POLL {
        let name = format!("bulk-{partitions}");
        topic::create(bootstrap, &name, partitions).await?;
        topic::set_config(bootstrap, Some(&name), "ottla.write.class", "bulk").await?;
        // Aliases belong to a client id.
        let producer = format!("{name},{}", IN_TWO_ZONES[0]);
        let client_ids = [&*producer, IN_TWO_ZONES[1]];
        let stream = Stream { client_ids, ..stream(&name, partitions) };
        let latencies = block_in_place(|| stream.run(bootstrap))?;
        bench.report.add(measure, side, latencies.consumed.quantile_ms(0.99));
    }
    Ok(())
}

async fn measure_cluster(bench: &mut Bench, side: Side, servers: &ThreeZones) -> Result<()> {
    let bootstrap = &servers.bootstrap();
    let puts = || servers.total("ottla_objectstore_requests_total", ("op", "put"));
    for (partitions, measures) in UNTUNED_POLL {
        let name = format!("stream-{partitions}");
        topic::create(bootstrap, &name, partitions).await?;
        let (before, begin) = (puts().await?, Instant::now());
        let latencies = block_in_place(|| stream(&name, partitions).run(bootstrap))?;
        bench.add_latencies(measures, side, &latencies.consumed);
        if side != Side::Kafka && partitions == 1 {
            let rate = (puts().await? - before) / begin.elapsed().as_secs_f64();
            bench.report.add(UNTUNED_PUTS, side, rate);
        }
    }

    topic::create(bootstrap, "java", 1).await?;
    let output = KafkaTools::start(bootstrap)?.output("producer-perf-test", JAVA_LOAD).await?;
    for (measure, unit) in UNTUNED_JAVA.into_iter().zip([" records/sec", " ms 99th"]) {
        bench.report.add(measure, side, last_figure(&output, unit)?);
    }

    topic::create(bootstrap, CONTROL_TOPIC, 1).await?;
    let latencies = block_in_place(|| synchronous(bootstrap, CONTROL_TOPIC, SYNCHRONOUS_RECORDS))?;
    bench.report.add(LOW_LATENCY, side, latencies.quantile_ms(0.99));
    Ok(())
}

async fn measure_node(bench: &mut Bench, side: Side) -> Result<()> {
    let running = side.start().await?;
    let bootstrap = running.server.bootstrap();
    running.create("synchronous", 1).await?;
    let latencies = block_in_place(|| synchronous(&bootstrap, "synchronous", SYNCHRONOUS_RECORDS))?;
    bench.report.add(INLINE_SYNCHRONOUS, side, latencies.quantile_ms(0.5));
    running.end();
    Ok(())
}

/// The number in front of the last `unit` in a tool's output.
fn last_figure(output: &str, unit: &str) -> Result<f64> {
    let figure =
        output.rsplit_once(unit).and_then(|(before, _)| before.rsplit(' ').next()?.parse().ok());
    figure.with_context(|| format!("no figure in front of {unit:?}: {output}"))
}

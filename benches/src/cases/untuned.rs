//! Producers with their default settings, in [three zones](crate::three_zones). Records have 100 bytes.

use std::time::Duration;

use anyhow::{Context, Result};
use ottla_benches::latency::{Stream, synchronous};
use ottla_tests::kafka_tools::KafkaTools;
use ottla_tests::topic;
use tokio::task::block_in_place;
use tokio::time::Instant;

use crate::Bench;
use crate::side::Side;
use crate::targets::zones::{BULK_POLL, LOW_LATENCY, UNTUNED_JAVA, UNTUNED_POLL, UNTUNED_PUTS};
use crate::three_zones::{IN_TWO_ZONES, Rivals, ThreeZones};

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
const JAVA_LOAD: &str = "--num-records 100000 --throughput 10000 --record-size 100";

pub async fn run(bench: &mut Bench, rivals: &mut Rivals) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.sides_in(run) {
            println!("untuned, run {run} of {}", bench.runs);
            measure_cluster(bench, side, rivals.of(side)?).await?;
            if side != Side::Kafka {
                measure_objects(bench, side, rivals.of(side)?).await?;
            }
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
async fn measure_objects(bench: &mut Bench, side: Side, servers: &mut ThreeZones) -> Result<()> {
    let bootstrap = &servers.bootstrap();
    for (partitions, measure) in BULK_POLL {
        let name = servers.create("bulk", partitions).await?;
        topic::set_config(bootstrap, Some(&name), "ottla.write.class", "bulk").await?;
        let stream = stream(&name, partitions);
        let latencies = block_in_place(|| stream.run(bootstrap))?;
        bench.report.add(measure, side, latencies.consumed.quantile_ms(0.99));
    }
    Ok(())
}

async fn measure_cluster(bench: &mut Bench, side: Side, servers: &mut ThreeZones) -> Result<()> {
    let bootstrap = &servers.bootstrap();
    let puts = async |servers: &mut ThreeZones| {
        servers.total("ottla_objectstore_requests_total", &[("op", "put")]).await
    };
    for (partitions, measures) in UNTUNED_POLL {
        let name = servers.create("stream", partitions).await?;
        let before = puts(servers).await?;
        let begin = Instant::now();
        let latencies = block_in_place(|| stream(&name, partitions).run(bootstrap))?;
        bench.add_latencies(measures, side, &latencies.consumed);
        if side != Side::Kafka && partitions == 1 {
            let rate = (puts(servers).await? - before) / begin.elapsed().as_secs_f64();
            bench.report.add(UNTUNED_PUTS, side, rate);
        }
    }

    let arguments = format!("--topic {} {JAVA_LOAD}", servers.create("java", 1).await?);
    let output = KafkaTools::start(bootstrap)?.output("producer-perf-test", &arguments).await?;
    for (measure, unit) in UNTUNED_JAVA.into_iter().zip([" records/sec", " ms 99th"]) {
        bench.report.add(measure, side, last_figure(&output, unit)?);
    }

    let name = servers.create(CONTROL_TOPIC, 1).await?;
    let latencies = block_in_place(|| synchronous(bootstrap, &name, SYNCHRONOUS_RECORDS))?;
    bench.report.add(LOW_LATENCY, side, latencies.quantile_ms(0.99));
    Ok(())
}

/// The number in front of the last `unit` in a tool's output.
fn last_figure(output: &str, unit: &str) -> Result<f64> {
    let figure =
        output.rsplit_once(unit).and_then(|(before, _)| before.rsplit(' ').next()?.parse().ok());
    figure.with_context(|| format!("no figure in front of {unit:?}: {output}"))
}

//! Producers with their default settings. Ottla has the inline route on, and a store as slow as a remote one.
//!
//! Three nodes of Kafka have three replicas of each partition, as in [`cluster`](super::cluster). Records have 100 bytes.

use std::time::Duration;

use anyhow::{Context, Result};
use ottla_benches::latency::{Stream, synchronous};
use ottla_benches::produce::Load;
use ottla_tests::cluster::Cluster;
use ottla_tests::kafka::Kafka;
use ottla_tests::kafka_tools::KafkaTools;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::{Scratch, remote_store, topic};
use tokio::task::block_in_place;
use tokio::time::Instant;

use super::cluster::{IN_TWO_ZONES, ZONES};
use crate::Bench;
use crate::side::{Side, WARM_UP, WARM_UP_RECORDS};
use crate::targets::{INLINE_SYNCHRONOUS, LOW_LATENCY, UNTUNED_JAVA, UNTUNED_POLL, UNTUNED_PUTS};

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
            if side == Side::Kafka {
                let nodes = Kafka::start_cluster(&scratch, ZONES.len()).await?;
                let addresses: Vec<String> = nodes.iter().map(Kafka::bootstrap).collect();
                measure_cluster(bench, side, &addresses.join(","), None).await?;
            } else {
                let s3 = Versitygw::start_new(&scratch).await?;
                let proxy = remote_store::start(&s3, run).await?;
                let cluster = side.cluster(&scratch, &ZONES, &s3)?;
                let mut cluster = cluster.env("OTTLA__OBJECT_STORE__ENDPOINT", &proxy.endpoint());
                cluster.start().await?;
                for broker in &cluster.brokers {
                    turn_inline_on(&broker.bootstrap()).await?;
                }
                measure_cluster(bench, side, &cluster.bootstrap(), Some(&cluster)).await?;
            }
            scratch.done();
            measure_node(bench, side).await?;
        }
    }
    Ok(())
}

/// The broker that gets the request follows at once.
async fn turn_inline_on(bootstrap: &str) -> Result<()> {
    topic::set_config(bootstrap, None, "ottla.inline.enable", "true").await
}

async fn measure_cluster(
    bench: &mut Bench,
    side: Side,
    bootstrap: &str,
    ottla: Option<&Cluster>,
) -> Result<()> {
    let load = Load::of(WARM_UP, WARM_UP_RECORDS);
    topic::create(bootstrap, WARM_UP, load.partitions).await?;
    block_in_place(|| load.run(bootstrap))?;
    // The store shares its disk with the Raft logs: its writeback would stall their fsync for 200 ms.
    block_in_place(rustix::fs::sync);

    for (partitions, measures) in UNTUNED_POLL {
        let name = format!("stream-{partitions}");
        topic::create(bootstrap, &name, partitions).await?;
        let stream = Stream {
            partitions,
            record_bytes: RECORD_BYTES,
            has_default_linger: true,
            warm_up_for: STREAM_WARM_UP,
            client_ids: IN_TWO_ZONES,
            ..Stream::of(&name, STREAM_RECORDS, STREAM_RATE)
        };
        let (before, begin) = (puts(ottla).await?, Instant::now());
        let latencies = block_in_place(|| stream.run(bootstrap))?;
        bench.add_latencies(measures, side, &latencies.consumed);
        if ottla.is_some() && partitions == 1 {
            let rate = (puts(ottla).await? - before) / begin.elapsed().as_secs_f64();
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
    if side != Side::Kafka {
        turn_inline_on(&bootstrap).await?;
    }
    running.create("synchronous", 1).await?;
    let latencies = block_in_place(|| synchronous(&bootstrap, "synchronous", SYNCHRONOUS_RECORDS))?;
    bench.report.add(INLINE_SYNCHRONOUS, side, latencies.quantile_ms(0.5));
    running.end();
    Ok(())
}

/// The PUTs of all nodes so far.
async fn puts(cluster: Option<&Cluster>) -> Result<f64> {
    let mut puts = 0.0;
    for node in
        cluster.iter().flat_map(|cluster| cluster.controllers.iter().chain(&cluster.brokers))
    {
        puts += node.scrape().await?.sum("ottla_objectstore_requests_total", &[("op", "put")]);
    }
    Ok(puts)
}

/// The number in front of the last `unit` in a tool's output.
fn last_figure(output: &str, unit: &str) -> Result<f64> {
    let figure =
        output.rsplit_once(unit).and_then(|(before, _)| before.rsplit(' ').next()?.parse().ok());
    figure.with_context(|| format!("no figure in front of {unit:?}: {output}"))
}

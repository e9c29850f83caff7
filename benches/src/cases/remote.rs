//! The object route of a cluster of Ottla, over an S3 server that takes as long as a remote one ([`remote_store`]).

use std::time::Duration;

use anyhow::Result;
use ottla_benches::latency::{Stream, synchronous};
use ottla_benches::produce::PARTITIONS;
use ottla_benches::waiting::AwaitedRecords;
use ottla_tests::cluster::Cluster;
use ottla_tests::ottla::Ottla;
use ottla_tests::paced::Paced;
use ottla_tests::scrape::Scrape;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::{Scratch, remote_store, topic};

use crate::Bench;
use crate::side::Side;
use crate::targets::{
    REMOTE_COMMIT, REMOTE_LONE, REMOTE_POLL, REMOTE_PRODUCE, REMOTE_PUTS, REMOTE_STORE,
    REMOTE_SYNCHRONOUS, REMOTE_WAKE_UP,
};
use crate::three_zones::{IN_TWO_ZONES, ZONES};

/// Below the 8 objects per second that a broker seals early.
const LONE_RATE: f64 = 4.0;
const SYNCHRONOUS_RECORDS: u64 = 100;
/// Few enough that no record waits in the client, which has five requests in flight.
const STREAM_RATE: f64 = 20.0;
/// 25 seconds.
const STREAM_RECORDS: u64 = 500;
const PARTITION_COUNTS: [i32; 3] = [1, 100, 1_000];
const REQUESTS_PER_SECOND: f64 = 300.0;
const CONNECTIONS: u32 = 12;
const WARM_UP: Duration = Duration::from_secs(2);
const LOAD: Duration = Duration::from_secs(10);

pub async fn run(bench: &mut Bench) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.binaries_in(run) {
            println!("remote, run {run} of {}", bench.runs);
            let scratch = Scratch::new("bench-remote")?;
            let s3 = Versitygw::start_new(&scratch).await?;
            let proxy = remote_store::start(&s3, run).await?;
            let cluster = side.cluster(&scratch, &ZONES, &s3)?;
            let mut cluster = cluster
                .objects_only("the case measures objects")
                .env("OTTLA__OBJECT_STORE__ENDPOINT", &proxy.endpoint());
            cluster.start().await?;

            let mut of_hundred = None;
            for (measure, partitions) in REMOTE_PUTS.into_iter().zip(PARTITION_COUNTS) {
                let name = format!("paced-{partitions}");
                topic::create(&cluster.bootstrap(), &name, partitions).await?;
                let load = Paced {
                    bootstrap: cluster.bootstrap(),
                    topics: vec![name],
                    partitions,
                    connections: CONNECTIONS,
                    requests_per_second: REQUESTS_PER_SECOND,
                    batches: 1,
                    record_bytes: 1_024,
                };
                load.run(WARM_UP).await?;
                let before = scrapes(&cluster.brokers).await?;
                let latencies = load.run(LOAD).await?;
                let after = scrapes(&cluster.brokers).await?;
                let puts = |(after, before): (&Scrape, &Scrape)| {
                    let wal = [("op", "put"), ("cause", "wal")];
                    after.since(before, "ottla_objectstore_requests_total", &wal)
                };
                let puts: f64 = after.iter().zip(&before).map(puts).sum();
                bench.report.add(measure, side, puts / LOAD.as_secs_f64());
                if partitions == 100 {
                    of_hundred = Some((latencies, before, after));
                }
            }
            // After the loop, so that the rates of objects stand together in the table.
            if let Some((latencies, before, after)) = of_hundred {
                bench.add_latencies(REMOTE_PRODUCE, side, &latencies);
                add_server_times(bench, side, &before[0], &after[0]);
            }
            measure_clients(bench, side, &cluster).await?;
            drop(cluster);
            scratch.done();
        }
    }
    Ok(())
}

/// Adds the times of the store, and of a commit by the controllers.
fn add_server_times(bench: &mut Bench, side: Side, before: &Scrape, after: &Scrape) {
    let quantile = |name, labels: &[_], q| 1e3 * after.quantile_since(before, name, labels, q);
    let [half, most] = REMOTE_STORE;
    let puts = [("op", "put")];
    let name = "ottla_objectstore_request_seconds";
    bench.report.add(half, side, quantile(name, &puts, 0.5));
    bench.report.add(most, side, quantile(name, &puts, 0.99));
    let commit = quantile("ottla_produce_stage_seconds", &[("stage", "commit")], 0.99);
    bench.report.add(REMOTE_COMMIT, side, commit);
}

/// A lone producer with and without pauses, and a consumer in another zone.
async fn measure_clients(bench: &mut Bench, side: Side, cluster: &Cluster) -> Result<()> {
    let bootstrap = cluster.bootstrap();
    topic::create(&bootstrap, "synchronous", 1).await?;
    let lone = Paced {
        bootstrap: bootstrap.clone(),
        topics: vec!["synchronous".to_owned()],
        partitions: 1,
        connections: 1,
        requests_per_second: LONE_RATE,
        batches: 1,
        record_bytes: 1_024,
    };
    let latencies = lone.run(LOAD).await?;
    bench.report.add(REMOTE_LONE, side, latencies.quantile_ms(0.5));
    let latencies = tokio::task::block_in_place(|| {
        synchronous(&bootstrap, "synchronous", SYNCHRONOUS_RECORDS)
    })?;
    bench.report.add(REMOTE_SYNCHRONOUS, side, latencies.quantile_ms(0.5));

    topic::create(&bootstrap, "stream", PARTITIONS).await?;
    let stream = Stream::of("stream", STREAM_RECORDS, STREAM_RATE);
    let stream = Stream { client_ids: IN_TWO_ZONES, ..stream };
    let latencies = tokio::task::block_in_place(|| stream.run(&bootstrap))?;
    println!("  acknowledged: {:.0} ms, p50", latencies.acknowledged.quantile_ms(0.5));
    bench.add_latencies(REMOTE_POLL, side, &latencies.consumed);

    let awaited = AwaitedRecords {
        topic: "awaited".to_owned(),
        written_at: cluster.brokers[0].bootstrap(),
        read_at: cluster.brokers[1].bootstrap(),
        during: 2 * LOAD,
    };
    bench.add_latencies(REMOTE_WAKE_UP, side, &awaited.run().await?.since_acknowledged);
    Ok(())
}

async fn scrapes(brokers: &[Ottla]) -> Result<Vec<Scrape>> {
    let mut scrapes = Vec::new();
    for broker in brokers {
        scrapes.push(broker.scrape().await?);
    }
    Ok(scrapes)
}

//! Many partitions in a cluster: three controllers, and two brokers in each of three zones.
//!
//! Every row has a cluster of its own over a directory, and a load of a fixed rate on the partitions that
//! the second column counts. All nodes end with `kill -9` and start again together.
//!
//! A fetch that seeks waits for a query to the leader. Between real zones that adds two round trips: one to the
//! leader, and one from there to a majority.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::Clock;
use ottla_tests::cluster::Cluster;
use ottla_tests::ottla::Ottla;
use ottla_tests::paced::Paced;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::{Scratch, topic};
use tokio::time::Instant;

use crate::partitions::{METADATA_REQUESTS, PER_TOPIC, create, metadata};
use crate::setting;
use crate::table::{Table, mib, ms, one_digit};

const ZONES: [&str; 6] = ["a", "a", "b", "b", "c", "c"];
/// Partitions, and those of them with a load: all, and one in a hundred.
const ROWS: [(i32, i32); 2] = [(10_000, 10_000), (100_000, 1_000)];
const LOAD: Duration = Duration::from_secs(10);
/// The topic whose fetches are timed, and their number.
const FETCHED: &str = "fetched";
const FETCHES: i64 = 101;

/// See the module.
pub async fn run() -> Result<()> {
    let most = setting("OTTLA_SCALE_PARTITIONS", 100_000)? as i32;
    let table = Table::begin(&[
        "partitions",
        "with a load",
        "create 1,000 (ms)",
        "Metadata (KiB)",
        "Metadata (ms)",
        "Metadata (CPU ms of the broker)",
        "a fetch that continues (ms)",
        "a fetch that seeks (ms)",
        "p50 (ms)",
        "p99 (ms)",
        "a controller's memory (MiB)",
        "a broker's memory (MiB)",
        "start of all nodes after kill (ms)",
    ]);
    for (partitions, busy) in ROWS.into_iter().filter(|(partitions, _)| *partitions <= most) {
        let cells = measure(partitions, busy).await.with_context(|| format!("{partitions}"))?;
        table.row(&cells);
    }
    Ok(())
}

async fn measure(partitions: i32, busy: i32) -> Result<Vec<String>> {
    let scratch = Scratch::new("scale-cluster")?;
    let mut cluster = Cluster::start_new(&scratch, &ZONES).await?;
    let bootstrap = cluster.bootstrap();
    let mut topics: Vec<String> =
        (0..partitions / PER_TOPIC).map(|number| format!("topic-{number}")).collect();
    let slowest_create = create(&bootstrap, &topics, PER_TOPIC).await?;
    let broker = &mut cluster.brokers[0];
    let cpu_before = broker.process()?.cpu_seconds()?;
    let (metadata_bytes, metadata_seconds) = metadata(&broker.bootstrap()).await?;
    let metadata_cpu = broker.process()?.cpu_seconds()? - cpu_before;
    let [continuing, seeking] = fetch_seconds(&broker.bootstrap()).await?;

    topics.truncate((busy / PER_TOPIC) as usize);
    let load = Paced {
        bootstrap,
        topics,
        partitions: PER_TOPIC,
        connections: 2 * ZONES.len() as u32,
        requests_per_second: 600.0,
        batches: 1,
        record_bytes: 1_024,
    };
    let latencies = load.run(LOAD).await?;
    let memory = [most_memory(&mut cluster.controllers)?, most_memory(&mut cluster.brokers)?];
    for node in cluster.nodes() {
        node.kill().await?;
    }
    let restarted = cluster.start().await?;
    drop(cluster);
    scratch.done();
    Ok(vec![
        partitions.to_string(),
        busy.to_string(),
        ms(slowest_create),
        one_digit(metadata_bytes as f64 / 1024.0),
        ms(metadata_seconds),
        ms(metadata_cpu / METADATA_REQUESTS as f64),
        ms(continuing),
        ms(seeking),
        one_digit(latencies.quantile_ms(0.5)),
        one_digit(latencies.quantile_ms(0.99)),
        mib(memory[0]),
        mib(memory[1]),
        ms(restarted.as_secs_f64()),
    ])
}

/// The median time of a fetch of one batch that continues the last one, and of one that does not. Before the second kind
/// a broker asks the leader how far its view must be (I-FWD).
async fn fetch_seconds(bootstrap: &str) -> Result<[f64; 2]> {
    topic::create(bootstrap, FETCHED, 1).await?;
    let mut client = RawClient::connect(bootstrap).await?;
    let batch = topic::batch(&["x".to_owned()], Clock::system().now().0, None)?;
    for _ in 0..FETCHES {
        client.call(version::PRODUCE, &topic::produce_request(FETCHED, 0, batch.clone())).await?;
    }
    let upwards = median_fetch_seconds(&mut client, 0..FETCHES).await?;
    Ok([upwards, median_fetch_seconds(&mut client, (0..FETCHES).rev()).await?])
}

async fn median_fetch_seconds(
    client: &mut RawClient,
    offsets: impl Iterator<Item = i64>,
) -> Result<f64> {
    let mut times = Vec::new();
    for offset in offsets {
        let request = topic::fetch_request(FETCHED, 0, offset).with_max_bytes(1);
        let begin = Instant::now();
        let response = client.call(version::FETCH, &request).await?;
        times.push(begin.elapsed());
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        let records = partitions.next().and_then(|partition| partition.records.as_ref());
        ensure!(records.is_some_and(|records| !records.is_empty()), "{response:?}");
    }
    times.sort();
    Ok(times[times.len() / 2].as_secs_f64())
}

/// The resident memory of the node that has most.
fn most_memory(nodes: &mut [Ottla]) -> Result<u64> {
    let mut most = 0;
    for node in nodes {
        most = most.max(node.process()?.resident_bytes()?);
    }
    Ok(most)
}

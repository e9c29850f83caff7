//! The brokers of a zone read records from the store once, for all consumers of the zone. Each zone reaches the
//! store through a proxy of its own, which counts the bytes.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::FetchRequest;
use ottla_env::delay;
use ottla_tests::cluster::Cluster;
use ottla_tests::fault_proxy::FaultProxy;
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::versitygw::Versitygw;
use ottla_tests::{Scratch, topic};
use tokio::task::JoinSet;
use tokio::time::timeout;

const TOPIC: &str = "shared";
const PARTITIONS: i32 = 4;
const BATCHES: i64 = 16;
const RECORDS_PER_BATCH: i64 = 100;
const VALUE_BYTES: usize = 1_600;
const ZONES: [&str; 3] = ["a", "b", "c"];
const BROKERS_PER_ZONE: usize = 2;
/// Over both brokers of each zone.
const CONSUMERS_PER_ZONE: usize = 10;
/// Bytes from the store for each byte of data, at most.
const READ_PER_BYTE_MAX: f64 = 1.1;
/// Of a fetch: few objects at once, so that no read from the store is slow enough for a hedge.
const FETCH_BYTES_MAX: i32 = 1 << 20;
/// Kafka's UNKNOWN_TOPIC_OR_PARTITION, which clients repeat.
const UNKNOWN_TOPIC: i16 = 3;
const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// Time in which all have read everything, at most.
const READ_WITHIN: Duration = Duration::from_secs(180);

/// Writes one partition through a broker of the first zone; returns the bytes of its batches.
async fn write(bootstrap: String, partition: i32) -> Result<usize> {
    let mut client = RawClient::connect(&bootstrap).await?.in_zone(ZONES[0]);
    let mut written = 0;
    for number in 0..BATCHES {
        let value = |index| format!("{partition}/{number}/{index:VALUE_BYTES$}");
        let values: Vec<String> = (0..RECORDS_PER_BATCH).map(value).collect();
        let batch = topic::batch(&values, 1_700_000_000_000, None)?;
        written += batch.len();
        let request = topic::produce_request(TOPIC, partition, batch);
        let response = client.call(version::PRODUCE, &request).await?;
        let result = response.responses.first().and_then(|topic| topic.partition_responses.first());
        let code = result.context("no partition in the response")?.error_code;
        ensure!(code == 0, "produce: error {code}");
    }
    Ok(written)
}

async fn write_all(bootstrap: &str) -> Result<usize> {
    let mut writers = JoinSet::new();
    for partition in 0..PARTITIONS {
        writers.spawn(write(bootstrap.to_owned(), partition));
    }
    let mut written = 0;
    while let Some(writer) = writers.join_next().await {
        written += writer??;
    }
    Ok(written)
}

/// Reads a partition, as fast as it is written; returns the checksum of all its batches.
async fn read(bootstrap: String, zone: &'static str, partition: i32) -> Result<(i32, u32)> {
    let mut client = RawClient::connect(&bootstrap).await?.in_zone(zone);
    let (mut offset, mut crc) = (0, 0);
    while offset < BATCHES * RECORDS_PER_BATCH {
        let request: FetchRequest = topic::fetch_request(TOPIC, partition, offset);
        let request =
            request.with_max_bytes(FETCH_BYTES_MAX).with_max_wait_ms(500).with_min_bytes(1);
        let response = client.call(version::FETCH, &request).await?;
        let part = response.responses.first().and_then(|topic| topic.partitions.first());
        let part = part.context("no partition in the response")?;
        if part.error_code == UNKNOWN_TOPIC {
            // The topic was just created through another broker.
            delay(RETRY_PAUSE).await;
            continue;
        }
        ensure!(part.error_code == 0, "fetch {partition}@{offset}: error {}", part.error_code);
        let batches = part.records.clone().unwrap_or_default();
        let mut rest = &batches[..];
        while let Some((head, _)) = rest.split_first_chunk::<12>() {
            let base = i64::from_be_bytes(head[..8].try_into()?);
            ensure!(base == offset, "{partition}: offset {base} instead of {offset}");
            let length = 12 + u32::from_be_bytes(head[8..].try_into()?) as usize;
            crc = crc32c::crc32c_append(crc, rest.get(..length).context("a part of a batch")?);
            rest = &rest[length..];
            offset += RECORDS_PER_BATCH;
        }
    }
    Ok((partition, crc))
}

/// The consumers of these zones, each of all partitions at one broker of its zone.
fn consume(zones: &[(&'static str, &[Ottla])]) -> JoinSet<Result<(i32, u32)>> {
    let mut consumers = JoinSet::new();
    for &(zone, brokers) in zones {
        for broker in brokers.iter().cycle().take(CONSUMERS_PER_ZONE) {
            for partition in 0..PARTITIONS {
                consumers.spawn(read(broker.bootstrap(), zone, partition));
            }
        }
    }
    consumers
}

/// Waits for all consumers, which must have read the same.
async fn finish(mut consumers: JoinSet<Result<(i32, u32)>>) -> Result<Vec<u32>> {
    let mut found = vec![None; PARTITIONS as usize];
    let all = async {
        while let Some(consumer) = consumers.join_next().await {
            let (partition, crc) = consumer??;
            let known = *found[partition as usize].get_or_insert(crc);
            ensure!(known == crc, "consumers of partition {partition} read different bytes");
        }
        Ok(())
    };
    timeout(READ_WITHIN, all).await.context("consumers are too slow")??;
    found.into_iter().collect::<Option<_>>().context("a partition was not read")
}

#[tokio::test]
async fn ten_consumers_over_two_brokers_of_each_zone_read_the_store_once() -> Result<()> {
    ottla_tests::isolate!(Heavy, "versitygw");
    let scratch = Scratch::new("zone-cache")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let mut stores = Vec::new();
    for _ in ZONES {
        stores.push(FaultProxy::start(s3.address(), 1).await?);
    }
    let zones = ZONES.map(|zone| [zone; BROKERS_PER_ZONE]);
    let cluster = Cluster::with_nodes(&scratch, 1, zones.as_flattened(), |place, node| {
        Ok(node.on_s3_at(&stores[place / BROKERS_PER_ZONE].endpoint()))
    })?;
    // A merge would read the data, too.
    let mut cluster = cluster.env("OTTLA__MERGE__AGE", "1d");
    cluster.start().await?;
    let writer = cluster.brokers[0].bootstrap();
    topic::create(&writer, TOPIC, PARTITIONS).await?;

    let before = read_bytes(&stores);
    let brokers = cluster.brokers.chunks(BROKERS_PER_ZONE);
    let consumers = consume(&ZONES.into_iter().zip(brokers).collect::<Vec<_>>());
    let written = write_all(&writer).await?;
    let at_the_end = finish(consumers).await?;
    let read = read_since(&stores, &before, written);
    check("at the end", &read, &cluster.brokers).await?;
    // The writer has the data in memory, for its whole zone.
    ensure!(read[1..].iter().all(|read| *read > 0.9), "other zones had the data in memory");
    check_locality(&cluster.brokers).await?;

    // From the beginning, with empty caches.
    for broker in &mut cluster.brokers {
        broker.stop().await?;
    }
    cluster.start().await?;
    let before = read_bytes(&stores);
    for zone in ZONES.into_iter().zip(cluster.brokers.chunks(BROKERS_PER_ZONE)) {
        let from_the_beginning = finish(consume(&[zone])).await?;
        ensure!(from_the_beginning == at_the_end, "the records have changed");
    }
    let read = read_since(&stores, &before, written);
    check("catching up", &read, &cluster.brokers).await?;
    ensure!(read.iter().all(|read| *read > 0.9), "a zone had the data in memory");
    check_locality(&cluster.brokers).await?;
    scratch.done();
    Ok(())
}

/// Clients and brokers of different zones have exchanged nothing since the brokers' start.
async fn check_locality(brokers: &[Ottla]) -> Result<()> {
    let (mut same, mut cross) = (0.0, 0.0);
    for broker in brokers {
        let scrape = broker.scrape().await?;
        for bytes in ["ottla_kafka_received_bytes_total", "ottla_kafka_sent_bytes_total"] {
            same += scrape.sum(bytes, &[("locality", "same")]);
            cross += scrape.sum(bytes, &[("locality", "cross")]);
        }
    }
    ensure!(same > 0.0 && cross == 0.0, "{cross} bytes between zones, {same} within them");
    Ok(())
}

/// Bytes that each zone has read from the store.
fn read_bytes(stores: &[FaultProxy]) -> Vec<u64> {
    stores.iter().map(|store| store.counts().read_bytes).collect()
}

/// The same since `before`, for each byte that was written.
fn read_since(stores: &[FaultProxy], before: &[u64], written: usize) -> Vec<f64> {
    let read = read_bytes(stores).into_iter().zip(before);
    read.map(|(after, before)| (after - before) as f64 / written as f64).collect()
}

/// Checks that each zone has read the data once, unless a slow answer made one of its brokers ask again.
async fn check(name: &str, read: &[f64], brokers: &[Ottla]) -> Result<()> {
    println!("{name}: the zones read {read:.3?} bytes for each byte that was written");
    let mut shared = 0.0;
    for (read, zone) in read.iter().zip(brokers.chunks(BROKERS_PER_ZONE)) {
        let mut repeated = 0.0;
        for broker in zone {
            let scrape = broker.scrape().await?;
            let reads = |outcome| scrape.sum("ottla_zone_reads_total", &[("outcome", outcome)]);
            shared += reads("ok");
            repeated += reads("late") + reads("refused") + reads("failed");
            repeated += scrape.sum("ottla_objectstore_hedges_total", &[]);
        }
        ensure!(
            *read <= READ_PER_BYTE_MAX || repeated > 0.0,
            "{name}: {read:.3} bytes read for each byte"
        );
    }
    ensure!(shared > 0.0, "{name}: no broker has read from another one");
    Ok(())
}

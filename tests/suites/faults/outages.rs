//! F09: a store that is unreachable or silent, for seconds or for minutes.
//!
//! Clients keep their defaults: the delivery time-out of librdkafka is 300 s, that of Java 120 s.
//! No client may see an error, the node's memory for records stays in its budget, and the
//! producers catch up with the store.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use ottla_object_io::faults::FaultRates;
use ottla_tests::clients::{CALM, Clients};
use ottla_tests::driver::{Client, Write};
use ottla_tests::fault_proxy::{FaultProxy, ProxyFaults};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::versitygw::Versitygw;
use ottla_tests::{Scratch, short_or, topic};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::node::objects_only;
use super::round::Round;
use super::seconds;

/// The smallest budget for records that are not durable.
const BUDGET: (&str, &str) = ("OTTLA__PRODUCE__BUDGET_BYTES", "8MiB");
/// Topic of the Java producer.
const JAVA: &str = "java";
/// Topic that is read while the store is unreachable.
const CACHED: &str = "cached";
/// Memory of the binary beside its budgets for records and for the cache.
const OTHER_BYTES: u64 = 200 << 20;

/// Long enough for uploads to be abandoned, or the thirty seconds of the catalogue.
fn thirty() -> Duration {
    short_or(seconds(12), seconds(30))
}

/// Writes a record to a topic of its own.
async fn write_one(bootstrap: &str) -> Result<()> {
    topic::create(bootstrap, CACHED, 1).await?;
    let batch = topic::batch(&[CACHED.to_owned()], 1, None)?;
    let mut client = RawClient::connect(bootstrap).await?;
    let request = topic::produce_request(CACHED, 0, batch);
    let response = client.call(version::PRODUCE, &request).await?;
    ensure!(response.responses[0].partition_responses[0].error_code == 0, "{response:?}");
    Ok(())
}

/// Reads that record again and again for this time. The store is unreachable, so the reads come
/// from the cache.
async fn read_cached(bootstrap: &str, for_long: Duration) -> Result<()> {
    let begin = Instant::now();
    while begin.elapsed() < for_long {
        let read = topic::read(bootstrap, CACHED, 0).await;
        let read = read.context("what is cached is not served while the store is away")?;
        ensure!(read.records == [(0, 1, CACHED.to_owned())], "{read:?}");
        delay(CALM).await;
    }
    Ok(())
}

/// Starts Java with its defaults. All its records are soon in flight.
async fn start_java(bootstrap: &str) -> Result<JoinHandle<Result<()>>> {
    topic::create(bootstrap, JAVA, 1).await?;
    let bootstrap = bootstrap.to_owned();
    Ok(tokio::spawn(async move {
        let (bootstrap, topic, codec) = (bootstrap.as_str(), JAVA, "none");
        let (partitions, count, seed, idempotent) = (1, 500, 1, true);
        let pause = Duration::ZERO;
        let write = Write { bootstrap, topic, partitions, count, seed, codec, idempotent, pause };
        Client::Java.produce(&write).await
    }))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn f09_clients_ride_out_a_store_that_is_away() -> Result<()> {
    ottla_tests::isolate!(Light);
    let mut round = Round::start_with("f09", false, &[BUDGET]).await?;
    round.clients.start_bulk().await?;
    round.node.store().set_outage(true);
    let (begin, mut held_max) = (Instant::now(), 0.0_f64);
    while begin.elapsed() < thirty() {
        let held = round.node.metric("ottla_memory_bytes", "produce")?;
        let budget = round.node.metric("ottla_memory_max_bytes", "produce")?;
        // Overheads of batches may exceed it for a moment.
        ensure!(held <= 1.25 * budget, "{held} bytes are held, the budget is {budget}");
        held_max = held_max.max(held);
        delay(CALM / 10).await;
    }
    let held_mib = held_max / f64::from(1 << 20);
    println!("f09: at most {held_mib:.1} MiB were held");
    round.finish().await?.close().await
}

/// Requests get no response at all. Recent records can be read all the same.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn f09_clients_ride_out_a_store_that_is_silent() -> Result<()> {
    ottla_tests::isolate!(Light);
    let round = Round::start_with(
        "f09-silent",
        false,
        &[BUDGET, objects_only("the cache must serve the record")],
    )
    .await?;
    write_one(round.node.bootstrap()).await?;
    round.node.store().set_rates(FaultRates { silent: 1.0, ..FaultRates::default() });
    read_cached(round.node.bootstrap(), thirty()).await?;
    round.finish().await?.close().await
}

/// The binary on an S3 server whose connections break, almost for the delivery time-out of Java.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn f09_java_with_its_defaults_rides_out_an_s3_server_that_is_away() -> Result<()> {
    ottla_tests::isolate!(Heavy, "versitygw", "java");
    let away = short_or(seconds(12), seconds(110));
    let scratch = Scratch::new("f09-s3")?;
    let gateway = Versitygw::start_new(&scratch).await?;
    let proxy = FaultProxy::start(gateway.address(), 9).await?;
    let mut server = Ottla::new(&scratch, "ottla")?
        .on_s3_at(&proxy.endpoint())
        .env(BUDGET.0, BUDGET.1)
        .env("OTTLA__CACHE__BYTES", "32MiB");
    server.start().await?;
    let mut clients = Clients::start(&server.bootstrap()).await?;
    clients.start_bulk().await?;
    proxy.set(ProxyFaults { unreachable: true, ..ProxyFaults::default() });
    let java = start_java(&server.bootstrap()).await?;
    delay(away).await;
    proxy.set(ProxyFaults::default());
    clients.until_caught_up().await?;
    java.await?.context("Java")?;
    clients.finish(&scratch).await?;
    let (peak, allowed) = (server.process()?.peak_resident_bytes()?, (40 << 20) + OTHER_BYTES);
    println!("f09: at most {} MiB were resident", peak >> 20);
    ensure!(peak <= allowed, "{} MiB resident, allowed {}", peak >> 20, allowed >> 20);
    server.stop().await?;
    scratch.done();
    Ok(())
}

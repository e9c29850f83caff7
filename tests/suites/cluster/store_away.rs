//! The object store is unreachable for all nodes, and clients wait for it.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use ottla_tests::clients::Clients;
use ottla_tests::cluster::Cluster;
use ottla_tests::driver::{Client, Write};
use ottla_tests::fault_proxy::{FaultProxy, ProxyFaults};
use ottla_tests::versitygw::Versitygw;
use ottla_tests::{Scratch, short_or, topic};
use tokio::task::JoinHandle;

use super::{ZONES, sound_store};

/// Memory of a broker for records that are not durable: the smallest that is allowed.
const BUDGET_MIB: u64 = 8;
const CACHE_MIB: u64 = 32;
/// Memory of a broker beside these two, at most.
const OTHER_MIB: u64 = 200;

/// Starts Java's producer with its defaults.
async fn start_java(bootstrap: &str, topic: String) -> Result<JoinHandle<Result<()>>> {
    topic::create(bootstrap, &topic, 1).await?;
    let bootstrap = bootstrap.to_owned();
    Ok(tokio::spawn(async move {
        let write = Write {
            bootstrap: &bootstrap,
            topic: &topic,
            partitions: 1,
            count: 500,
            seed: 1,
            codec: "none",
            idempotent: true,
            pause: Duration::ZERO,
        };
        Client::Java.produce(&write).await
    }))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_see_no_error_when_the_store_is_away() -> Result<()> {
    ottla_tests::isolate!(Heavy, "versitygw", "java");
    let outages: &[u64] = short_or(&[12], &[30, 110]);
    let scratch = Scratch::new("cluster-store")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let proxy = FaultProxy::start(s3.address(), 1).await?;
    proxy.set(sound_store());
    let mut cluster = Cluster::with_nodes(&scratch, 3, &ZONES, |_, node| {
        Ok(node
            .on_s3_at(&proxy.endpoint())
            .env("OTTLA__PRODUCE__BUDGET_BYTES", &format!("{BUDGET_MIB}MiB"))
            .env("OTTLA__CACHE__BYTES", &format!("{CACHE_MIB}MiB")))
    })?;
    cluster.start().await?;
    let mut clients = Clients::start(&cluster.bootstrap()).await?;
    clients.start_bulk().await?;

    for seconds in outages {
        proxy.set(ProxyFaults { unreachable: true, ..ProxyFaults::default() });
        let java = start_java(&cluster.bootstrap(), format!("java-{seconds}")).await?;
        delay(Duration::from_secs(*seconds)).await;
        proxy.set(sound_store());
        clients.until_caught_up().await?;
        java.await?.context("Java")?;
    }
    clients.finish(&scratch).await?;
    for broker in &mut cluster.brokers {
        let peak_mib = broker.process()?.peak_resident_bytes()? >> 20;
        println!("at most {peak_mib} MiB were resident");
        ensure!(peak_mib <= BUDGET_MIB + CACHE_MIB + OTHER_MIB, "{peak_mib} MiB resident");
    }
    scratch.done();
    Ok(())
}

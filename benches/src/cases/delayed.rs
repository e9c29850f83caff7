//! One producer, and a store that adds 100 ms to every PUT.
//!
//! The node runs in this process on a local directory, behind a store that waits. The delay costs no
//! processor time, like the latency of a remote store.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use ottla::{Node, NodeEnvironment, NodeOptions};
use ottla_config::Sources;
use ottla_env::Random;
use ottla_object_io::Store;
use ottla_object_io::faults::{FaultStore, WriteLink};
use ottla_tests::Scratch;
use tokio::time::Instant;

use crate::Bench;
use crate::side::Side;
use crate::targets::{DELAYED_DEFAULT, DELAYED_FIVE, DELAYED_LARGE, Measure};
use ottla_benches::produce::Load;

const ADDED: Duration = Duration::from_millis(100);
/// Batches of 8 MiB: higher limits in the client, and a linger time in which they fill.
const LARGE: [(&str, &str); 3] =
    [("linger.ms", "100"), ("batch.size", "8388608"), ("message.max.bytes", "10485760")];

/// librdkafka's idempotent producer has one request per partition in flight, whatever its settings.
const FIVE: [(&str, &str); 3] =
    [("enable.idempotence", "false"), ("max.in.flight", "5"), ("acks", "all")];

pub async fn run(bench: &mut Bench) -> Result<()> {
    for run in 1..=bench.runs {
        println!("delayed, run {run} of {}", bench.runs);
        let scratch = Scratch::new("bench-delayed")?;
        let node = Box::pin(start(&scratch)).await?;
        let bootstrap = node.kafka_address().context("no broker")?.to_string();
        measure(bench, &bootstrap, ("large", &LARGE), DELAYED_LARGE).await?;
        measure(bench, &bootstrap, ("default", &[]), DELAYED_DEFAULT).await?;
        measure(bench, &bootstrap, ("five", &FIVE), DELAYED_FIVE).await?;
        node.stop().await;
        scratch.done();
    }
    Ok(())
}

async fn start(scratch: &Scratch) -> Result<Node> {
    let any_port = format!("{}:0", Ipv4Addr::LOCALHOST);
    let mut flags: BTreeMap<&'static str, String> =
        ["kafka-listen", "rpc-listen", "admin-listen"].map(|flag| (flag, any_port.clone())).into();
    flags.insert("data-dir", scratch.path().join("ottla").display().to_string());
    let config =
        Sources { flags: flags.into_iter().collect(), ..Sources::default() }.load()?.config;
    let wrap_store = Box::new(delayed);
    let environment = NodeEnvironment { wrap_store, ..NodeEnvironment::default() };
    Node::start(&NodeOptions::new(&config)?, environment).await
}

async fn measure(
    bench: &mut Bench,
    bootstrap: &str,
    (topic, settings): (&str, &[(&str, &str)]),
    measure: Measure,
) -> Result<()> {
    let large = [("max.message.bytes", "10485760")];
    ottla_tests::topic::create_with(bootstrap, topic, 1, &large).await?;
    let records = bench.records / 2;
    let load = Load { partitions: 1, producers: 1, settings, ..Load::of(topic, records) };
    let begin = Instant::now();
    tokio::task::block_in_place(|| load.run(bootstrap))?;
    let per_second = load.bytes() as f64 / 1e6 / begin.elapsed().as_secs_f64();
    bench.report.add(measure, Side::Ottla, per_second);
    Ok(())
}

/// A store that delays each PUT before it forwards it.
fn delayed(inner: Arc<dyn Store>) -> Arc<dyn Store> {
    let store = FaultStore::new(inner, Random::seeded(1));
    store.set_write_link(WriteLink { delay: ADDED, ..WriteLink::default() });
    store
}

//! The memory of a million waiting instances of a pipeline: in three controllers, and in the broker with its engine.
//!
//! The stage has no worker. The instances first wait in the source, behind `maxRunning`. A new version then raises that
//! bound in two steps, so that their tasks wait for workers. The case fails if the controllers' state grows by a byte for
//! each of a million instances, or their allocations by eight, which is the size of an offset.
//!
//! Inline records pass through a controller's bounded caches, so another topic fills those first. A controller's
//! allocations also rise in single steps of about 10 MB under load. A cost for each instance shows in both halves of the
//! instances, so the smaller growth of the two counts.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::{Clock, delay};
use ottla_tests::cluster::Cluster;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::wait::Wait;
use ottla_tests::{Scratch, pipeline, topic};
use serde_json::json;
use tokio::time::Instant;

use crate::setting;
use crate::table::{Table, mib, one_digit};

/// The name of the pipeline, and of its source.
const NAME: &str = "orders";
/// A topic without a pipeline, and enough of its records to fill the caches of the controllers.
const FILLER: &str = "filler";
const FILLER_RECORDS: u64 = 1_500_000;
const PARTITIONS: i32 = 4;
const BATCH_RECORDS: u64 = 1_000;
/// `maxRunning` while the instances wait in the source.
const FEW: u64 = 1_000;
const STATE_GROWTH_BYTES_MAX: u64 = 1_000_000;
const ALLOCATED_GROWTH_BYTES_MAX: u64 = 8_000_000;
/// Inline records have moved to objects after this time.
const SETTLE_TIME: Duration = Duration::from_secs(10);
const COUNT_WITHIN: Duration = Duration::from_secs(600);

/// The greatest figures of the controllers.
#[derive(Clone, Copy, Default)]
struct ControllerMemory {
    entries: u64,
    state_bytes: u64,
    allocated_bytes: u64,
    resident_bytes: u64,
}

/// Measures the memory of waiting instances, and the recovery of their engine.
pub async fn run() -> Result<()> {
    let instances = setting("OTTLA_SCALE_INSTANCES", 1_000_000)?;
    let half = instances / 2;
    ensure!(
        half > FEW && half.is_multiple_of(BATCH_RECORDS),
        "expected a multiple of 2,000 from 4,000"
    );
    let scratch = Scratch::new("scale-instances")?;
    let mut cluster = Cluster::new(&scratch, 3, &["a"], None)?.with_http()?;
    cluster.start().await?;
    topic::create(&cluster.bootstrap(), NAME, PARTITIONS).await?;
    topic::create(&cluster.bootstrap(), FILLER, PARTITIONS).await?;
    write_orders(&cluster.bootstrap(), FILLER, 0..FILLER_RECORDS).await?;
    let table = Table::begin(&[
        "waiting in the source",
        "waiting for workers",
        "controller: entries",
        "controller: state (KiB)",
        "controller: allocated (MiB)",
        "controller: resident (MiB)",
        "broker: allocated (MiB)",
        "broker: of that, cached objects (MiB)",
        "broker: resident (MiB)",
    ]);
    let mut rows = Vec::new();
    let mut written = 0;
    for (records, running) in
        [(FEW, FEW), (half, FEW), (instances, FEW), (instances, half), (instances, instances)]
    {
        write_orders(&cluster.bootstrap(), NAME, written..records).await?;
        written = records;
        let stages = json!([{"name": "work"}]);
        let declared =
            json!({"name": NAME, "source": NAME, "maxRunning": running, "stages": stages});
        let file = json!({"pipelines": [declared]}).to_string();
        pipeline::apply(&cluster.brokers[0], &scratch, &file).await?;
        until_count(&cluster, "running", running).await?;
        rows.push(print_row(&table, &mut cluster, records - running, running).await?);
    }
    recover(&mut cluster, instances).await?;
    drop(cluster);
    scratch.done();
    check_growth("in the source", rows[0], rows[1], rows[2])?;
    check_growth("for workers", rows[2], rows[3], rows[4])
}

/// Writes the orders with these numbers. A value has about 100 bytes.
async fn write_orders(bootstrap: &str, name: &str, orders: Range<u64>) -> Result<()> {
    let mut client = RawClient::connect(bootstrap).await?;
    let text = "x".repeat(70);
    for batch in orders.start / BATCH_RECORDS..orders.end / BATCH_RECORDS {
        let numbers = batch * BATCH_RECORDS..(batch + 1) * BATCH_RECORDS;
        let values: Vec<String> =
            numbers.map(|number| json!({"number": number, "text": text}).to_string()).collect();
        let records = topic::batch(&values, Clock::system().now().0, None)?;
        let request = topic::produce_request(name, (batch % PARTITIONS as u64) as i32, records);
        let response = client.call(version::PRODUCE, &request).await?;
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        ensure!(partitions.all(|partition| partition.error_code == 0), "{response:?}");
    }
    Ok(())
}

async fn until_count(cluster: &Cluster, kind: &str, wanted: u64) -> Result<()> {
    let wait = Wait::new("a count of instances", COUNT_WITHIN);
    loop {
        let count = pipeline::count(&cluster.brokers[0], NAME, kind).await?;
        if count == wanted {
            return Ok(());
        }
        wait.pause().await.with_context(|| format!("{count} are {kind}, not {wanted}"))?;
    }
}

async fn print_row(
    table: &Table,
    cluster: &mut Cluster,
    in_source: u64,
    running: u64,
) -> Result<ControllerMemory> {
    const ALLOCATED: [(&str, &str); 1] = [("kind", "allocated")];
    delay(SETTLE_TIME).await;
    let mut most = ControllerMemory::default();
    for controller in &mut cluster.controllers {
        let scrape = controller.scrape().await?;
        let entries = scrape.sum("ottla_state_entries", &[]) as u64;
        let state_bytes = scrape.sum("ottla_memory_bytes", &[("owner", "state")]) as u64;
        let allocated_bytes = scrape.sum("ottla_allocator_bytes", &ALLOCATED) as u64;
        ensure!(state_bytes > 0 && allocated_bytes > 0, "a controller reports no memory");
        most = ControllerMemory {
            entries: most.entries.max(entries),
            state_bytes: most.state_bytes.max(state_bytes),
            allocated_bytes: most.allocated_bytes.max(allocated_bytes),
            resident_bytes: most.resident_bytes.max(controller.process()?.resident_bytes()?),
        };
    }
    let broker = &mut cluster.brokers[0];
    let scrape = broker.scrape().await?;
    table.row(&[
        in_source.to_string(),
        running.to_string(),
        most.entries.to_string(),
        one_digit(most.state_bytes as f64 / 1024.0),
        mib(most.allocated_bytes),
        mib(most.resident_bytes),
        mib(scrape.sum("ottla_allocator_bytes", &ALLOCATED) as u64),
        mib(scrape.sum("ottla_memory_bytes", &[("owner", "cache")]) as u64),
        mib(broker.process()?.resident_bytes()?),
    ]);
    Ok(most)
}

/// Kills the broker, starts it again, and answers one task. The engine has recovered when that instance is complete.
async fn recover(cluster: &mut Cluster, instances: u64) -> Result<()> {
    let rest = cluster.brokers[0].rest();
    let stage = format!("/topics/pipeline.{NAME}.work");
    let tasks =
        rest.get(&format!("{stage}.tasks/partitions/0/records?count=1&format=json")).await?;
    let result = json!({"key": tasks.json(200)?["records"][0]["key"], "value": {"outputs": {}}});
    let begin = Instant::now();
    cluster.brokers[0].kill().await?;
    cluster.start().await?;
    let writer = rest.header("content-type", "application/vnd.kafka.json.v2+json");
    writer.post(&format!("{stage}.results"), &json!({"records": [result]})).await?.json(200)?;
    until_count(cluster, "completed", 1).await?;
    let seconds = begin.elapsed().as_secs_f64();
    until_count(cluster, "running", instances - 1).await?;
    let table = Table::begin(&[
        "waiting for workers",
        "from the broker's kill to the next completion (s)",
        "broker: peak resident since (MiB)",
    ]);
    let peak = cluster.brokers[0].process()?.peak_resident_bytes()?;
    table.row(&[instances.to_string(), one_digit(seconds), mib(peak)]);
    Ok(())
}

fn check_growth(
    place: &str,
    few: ControllerMemory,
    half: ControllerMemory,
    all: ControllerMemory,
) -> Result<()> {
    let state = all.state_bytes.saturating_sub(few.state_bytes);
    ensure!(
        state < STATE_GROWTH_BYTES_MAX,
        "instances that wait {place} add {state} bytes to the state"
    );
    let first_half = half.allocated_bytes.saturating_sub(few.allocated_bytes);
    let second_half = all.allocated_bytes.saturating_sub(half.allocated_bytes);
    let allocated = first_half.min(second_half);
    ensure!(
        allocated < ALLOCATED_GROWTH_BYTES_MAX / 2,
        "each half of the instances that wait {place} adds {allocated} bytes to a controller's allocations"
    );
    Ok(())
}

//! The whole life of a byte in [three zones](crate::three_zones): produce, all merges, one read, deletion.
//!
//! A gigabyte fills one level, so it is merged once. The life counts that merge [`MERGES`] times. The merge and the sweep run
//! as commands, so that no measurement waits for their turn, and the processor time of those commands counts.

use anyhow::{Context, Result};
use ottla_benches::consume::ReadLoad;
use ottla_benches::machine::cpu_seconds_of_ended_children;
use ottla_benches::produce::Load;
use ottla_env::delay;
use ottla_tests::topic;
use serde_json::Value;
use tokio::task::block_in_place;

use crate::Bench;
use crate::side::Side;
use crate::targets::zones::{
    BULK_CROSSINGS, BULK_INLINE, BULK_RATE, LIFE, LIFE_DELETION, LIFE_MERGE, LIFE_PRODUCE,
    LIFE_READ, LIFE_STORE, LIFE_WITH_STORE,
};
use crate::three_zones::{DELETION_DELAY, IN_TWO_ZONES, Rivals, ThreeZones, ZoneUsage};

const PARTITIONS: i32 = 64;

/// The merges of a byte in a large cluster with a week of retention (`docs/operations/sizing.md`).
const MERGES: f64 = 3.0;

pub async fn run(bench: &mut Bench, rivals: &mut Rivals) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.sides_in(run) {
            println!("life, run {run} of {}", bench.runs);
            measure(bench, side, rivals.of(side)?).await?;
        }
    }
    Ok(())
}

async fn measure(bench: &mut Bench, side: Side, servers: &mut ThreeZones) -> Result<()> {
    let bootstrap = servers.bootstrap();
    let name = servers.create("life", PARTITIONS).await?;
    let load = Load { partitions: PARTITIONS, ..Load::of(&name, bench.records * 5 / 4) };
    let routed = routed_bytes(servers).await?;
    let meter = servers.meter().await?;
    let bytes = block_in_place(|| servers.produce_in_all_zones(load))? as f64;
    let produced = servers.usage_since(&meter, bytes).await?;
    let [inline, objects] = routed_bytes(servers).await?;
    let inline_percent = 100.0 * (inline - routed[0]) / (inline + objects - routed[0] - routed[1]);

    let meter = servers.meter().await?;
    let merge = run_command(servers, "merge run -o json").await?;
    let merged = with_command(servers.usage_since(&meter, 0.0).await?, merge.as_ref());

    let meter = servers.meter().await?;
    let settings = [("client.id", IN_TWO_ZONES[1])];
    let reading = ReadLoad { partitions: PARTITIONS, settings: &settings, ..ReadLoad::of(&name) };
    block_in_place(|| reading.run(&bootstrap))?;
    let read = servers.usage_since(&meter, 0.0).await?;

    let meter = servers.meter().await?;
    topic::delete(&bootstrap, &name).await?;
    delay(DELETION_DELAY * 3 / 2).await;
    let sweep = run_command(servers, "sweep run --force --yes -o json").await?;
    let deleting = servers.usage_since(&meter, 0.0).await?;
    let deleted = with_command(beyond_idle(servers, deleting).await?, sweep.as_ref());

    // Each stage, with the bytes that it has handled and its times in a life.
    let mut stages = vec![(LIFE_PRODUCE, &produced, bytes, 1.0)];
    if let Some(EndedCommand { printed, .. }) = &merge {
        let written = printed["items"][0]["bytes"].as_f64().context("no bytes of the merge")?;
        stages.push((LIFE_MERGE, &merged, written, MERGES));
    }
    stages.extend([(LIFE_READ, &read, bytes, 1.0), (LIFE_DELETION, &deleted, bytes, 1.0)]);
    let per_gigabyte = |seconds: fn(&ZoneUsage) -> f64| -> f64 {
        stages.iter().map(|(_, usage, bytes, times)| times * seconds(usage) * 1e9 / bytes).sum()
    };
    let of_nodes = per_gigabyte(|usage| usage.cpu_seconds);
    let of_store = per_gigabyte(|usage| usage.store_cpu_seconds);
    bench.report.add(LIFE, side, 1e3 / of_nodes);
    bench.report.add(LIFE_WITH_STORE, side, 1e3 / (of_nodes + of_store));
    for (measure, usage, bytes, _) in &stages {
        bench.report.add(*measure, side, usage.cpu_seconds * 1e9 / bytes);
    }
    if side != Side::Kafka {
        bench.report.add(LIFE_STORE, side, of_store);
        bench.report.add(BULK_INLINE, side, inline_percent);
    }
    bench.report.add(BULK_RATE, side, bytes / 1e6 / produced.seconds);
    bench.report.add(BULK_CROSSINGS, side, produced.crossings);
    block_in_place(rustix::fs::sync);
    Ok(())
}

/// A usage without that of idle nodes in the same time. A deletion is mostly a wait.
async fn beyond_idle(servers: &mut ThreeZones, usage: ZoneUsage) -> Result<ZoneUsage> {
    let meter = servers.meter().await?;
    delay(DELETION_DELAY).await;
    let idle = servers.usage_since(&meter, 0.0).await?;
    let cpu_seconds = usage.cpu_seconds - idle.cpu_seconds * usage.seconds / idle.seconds;
    Ok(ZoneUsage { cpu_seconds: cpu_seconds.max(0.0), ..usage })
}

/// The bytes that have gone inline, and into objects.
async fn routed_bytes(servers: &mut ThreeZones) -> Result<[f64; 2]> {
    const NAME: &str = "ottla_produce_route_bytes_total";
    let inline = servers.total(NAME, &[("route", "inline")]).await?;
    Ok([inline, servers.total(NAME, &[("route", "object")]).await?])
}

/// A command of Ottla that has run.
struct EndedCommand {
    printed: Value,
    cpu_seconds: f64,
}

/// Runs a command with the settings of a broker. `None` for Kafka.
async fn run_command(servers: &mut ThreeZones, command: &str) -> Result<Option<EndedCommand>> {
    let Some(cluster) = servers.cluster() else { return Ok(None) };
    let before = cpu_seconds_of_ended_children()?;
    let printed = serde_json::from_str(&cluster.brokers[0].succeed(command).await?)?;
    Ok(Some(EndedCommand { printed, cpu_seconds: cpu_seconds_of_ended_children()? - before }))
}

fn with_command(usage: ZoneUsage, command: Option<&EndedCommand>) -> ZoneUsage {
    let added = command.map_or(0.0, |command| command.cpu_seconds);
    ZoneUsage { cpu_seconds: usage.cpu_seconds + added, ..usage }
}

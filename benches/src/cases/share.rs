//! Twenty share consumers of the Java client work off a backlog on [three nodes](crate::three_zones).
//! `tests/clients/java/ShareLoad.java` has the load.

use std::time::Duration;

use anyhow::{Context, Result};
use ottla_benches::produce::Load;
use ottla_tests::{jvm, process, share, topic};
use tokio::task::block_in_place;

use crate::Bench;
use crate::targets::zones::SHARE;
use crate::three_zones::{PRODUCERS_ZONE, Rivals};

const TOPIC: &str = "jobs";
const PARTITIONS: i32 = 4;
/// Groups that only warm up the JVMs.
const WARM_UP: [&str; 2] = ["implicit-warm", "explicit-warm"];
const LOAD_WITHIN: Duration = Duration::from_secs(600);

pub async fn run(bench: &mut Bench, rivals: &mut Rivals) -> Result<()> {
    for run in 1..=bench.runs {
        for side in bench.sides_in(run) {
            println!("share, run {run} of {}", bench.runs);
            let servers = rivals.of(side)?;
            let bootstrap = &servers.bootstrap();
            let groups = [WARM_UP, SHARE.map(|(group, _)| group)].concat();
            let groups: Vec<String> = groups.iter().map(|group| format!("{group}-{run}")).collect();
            topic::create(bootstrap, TOPIC, PARTITIONS).await?;
            for group in &groups {
                share::configure(bootstrap, group, &[]).await?;
            }
            // A consumer acquires whole batches, so they must be much smaller than the bound in flight.
            let settings = &[("batch.num.messages", "100"), ("enable.idempotence", "false")];
            let load = Load { partitions: PARTITIONS, settings, ..Load::of(TOPIC, bench.records) };
            block_in_place(|| load.run(bootstrap))?;
            block_in_place(rustix::fs::sync);
            let nodes: Vec<String> = servers.process_ids()?.iter().map(u32::to_string).collect();
            let mut command = jvm::command("java/jars")?;
            command
                .args([
                    "ShareLoad",
                    &servers.bootstrap_from(PRODUCERS_ZONE),
                    &nodes.join(","),
                    &bench.records.to_string(),
                ])
                .args(groups);
            let output = process::run(command, LOAD_WITHIN).await?;
            let figures = output.lines().skip(WARM_UP.len()).flat_map(str::split_whitespace);
            for (measure, figure) in SHARE.into_iter().flat_map(|one| one.1).zip(figures) {
                bench.report.add(measure, side, figure.parse().with_context(|| output.clone())?);
            }
            servers.delete(TOPIC).await?;
        }
    }
    Ok(())
}

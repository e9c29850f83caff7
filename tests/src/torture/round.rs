//! One round: topics, clients and faults, then the checks without faults.

use std::collections::BTreeMap;
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;

use super::plan::{Plan, StoreKind};
use super::recreated;
use super::report::Counts;
use super::round_clients::RoundClients;
use super::round_history::RoundHistory;
use super::world::World;
use crate::topic::{self, PartitionContent};

/// Time of the sweep after the last change: the age of orphans, the delay of condemned objects, and
/// a few passes.
const SWEPT_WITHIN: Duration = Duration::from_secs(8);
/// Checks before leftovers are an anomaly. Late uploads need further sweeps.
const SWEEPS_MAX: u32 = 8;

/// Content of topics by name and partition.
pub type Logs = BTreeMap<String, BTreeMap<i32, PartitionContent>>;

/// The result of a round.
#[derive(Debug)]
pub struct RoundResult {
    /// The history of all clients.
    pub history: RoundHistory,
    /// Everything that the history and the checks found wrong.
    pub anomalies: Vec<String>,
    /// Content that the next round in this world reads again and then deletes.
    pub left: Logs,
}

/// Runs a round, with batches on both routes. `left` is the content of the round before in this world.
pub async fn run(
    world: &mut World,
    number: u64,
    plan: &Plan,
    left: Logs,
    counts: &mut Counts,
) -> Result<RoundResult> {
    let bootstrap = world.server.bootstrap();
    let clients = RoundClients::start(&bootstrap, number, plan).await?;
    // The other topics have the default class: one node writes them inline on a directory, and into objects on S3.
    let class = if world.kind == StoreKind::S3 { "low-latency" } else { "bulk" };
    let raw_topic = format!("round-{number}-raw");
    topic::set_config(&bootstrap, Some(&raw_topic), "ottla.write.class", class).await?;
    let mut anomalies = world.inject_faults(plan, counts).await?;
    let history = clients.finish(counts, &mut anomalies).await?;
    // From here on, clients and faults have ended.
    anomalies.extend(check_and_delete(&bootstrap, &left).await?);
    anomalies.extend(check_objects(world, plan, counts).await?);
    let left = history.logs();
    anomalies.extend(check_left(&bootstrap, &left, "after the last start").await?);
    anomalies.extend(world.read_log());
    counts.rounds += 1;
    counts.anomalies += anomalies.len() as u64;
    Ok(RoundResult { history, anomalies, left })
}

/// Checks the topics of the round before for the last time, and deletes them.
pub(super) async fn check_and_delete(bootstrap: &str, left: &Logs) -> Result<Vec<String>> {
    let anomalies = check_left(bootstrap, left, "a round later").await?;
    for name in left.keys() {
        recreated::delete(bootstrap, name).await?;
    }
    Ok(anomalies)
}

/// Checks that the content of topics is unchanged.
pub(super) async fn check_left(bootstrap: &str, left: &Logs, when: &str) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for (name, log) in left {
        if topic::read_all(bootstrap, name, log.len() as i32).await? != *log {
            found.push(format!("other-bytes: {name} {when}"));
        }
    }
    Ok(found)
}

/// Stops the server, runs `fsck` and starts the server again, until the sweep has removed all
/// leftovers.
async fn check_objects(world: &mut World, plan: &Plan, counts: &mut Counts) -> Result<Vec<String>> {
    let mut sweeps = 0;
    loop {
        delay(SWEPT_WITHIN).await;
        sweeps += 1;
        world.down(plan.killed_at_end).await?;
        let result = world.server.run("fsck").await?;
        counts.ready_max = counts.ready_max.max(world.up().await?);
        let found = BucketContent::of_fsck(result)?;
        if found.leftovers == 0 {
            counts.objects += found.live;
            return Ok(Vec::new());
        }
        if sweeps == SWEEPS_MAX {
            return Ok(vec![found.not_swept()]);
        }
    }
}

/// The objects in the bucket, as `ottla fsck` counts them.
pub(super) struct BucketContent {
    /// Objects with records.
    pub(super) live: u64,
    /// Objects without: the sweep removes them, or nobody knows them.
    pub(super) leftovers: u64,
    /// The leftovers that only an operator deletes.
    pub(super) foreign: u64,
    output: String,
}

impl BucketContent {
    /// Reads exit status, standard output and standard error. Fails when `fsck` has found damage.
    pub(super) fn of_fsck(
        (status, output, complaints): (ExitStatus, String, String),
    ) -> Result<Self> {
        ensure!(status.success(), "fsck: {status}: {output}{complaints}");
        let number = |name: &str| -> Result<u64> {
            let line = output.lines().find_map(|line| line.strip_prefix(name));
            let line = line.with_context(|| format!("fsck says nothing of {name}: {output}"))?;
            Ok(line.trim().parse()?)
        };
        let foreign = number("foreign")?;
        let leftovers = number("orphans")? + number("condemned")? + foreign;
        Ok(Self { live: number("live")?, leftovers, foreign, output })
    }

    /// The anomaly of leftovers that stay.
    pub(super) fn not_swept(&self) -> String {
        format!("not-swept: {}", self.output.replace('\n', "; "))
    }
}

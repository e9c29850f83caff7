//! Endurance: one secured cluster lives through hours of rounds, with a light load on every feature.
//!
//! | Module | Is |
//! | --- | --- |
//! | `features` | the loads beside the clients of the rounds. They never pause |
//! | `resources` | the samples of memory, descriptors, threads and disk |
//! | `flatness` | the rule for those samples |
//!
//! A killed process forgets its leak, so one node of each role is frozen wherever others are killed or stopped.
//! An anomaly fails the run, but does not end it: the remaining hours are evidence too.

mod features;
mod flatness;
mod resources;

use std::fmt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::cluster::{ClusterCounts, ClusterRound, ClusterWorld};
use super::cluster_kind::ClusterKind;
use super::round::BucketContent;
use super::silence::{SilenceTable, SilenceWatch};
use crate::wait::within;
use features::FeatureLoads;
use resources::ResourceSampler;

/// Time of a round beyond its load, at most. Each of its waits has a bound; this one is for a forgotten one.
const CHECKS_WITHIN: Duration = Duration::from_secs(900);
/// Rounds in a row that end with an error, after which the cluster counts as broken.
const ERRORS_IN_A_ROW_MAX: u64 = 3;
/// Anomalies that the report shows.
const SHOWN: usize = 40;

/// A running cluster with its loads, and the findings so far. It is displayed as the report of the run.
pub struct Endurance {
    features: FeatureLoads,
    watch: SilenceWatch,
    resources: ResourceSampler,
    world: ClusterWorld,
    counts: ClusterCounts,
    silences: SilenceTable,
    /// The first line of each.
    anomalies: Vec<String>,
    errors_in_a_row: u64,
}

impl Endurance {
    /// Starts the cluster, the loads of its features and the samples.
    pub async fn start(seed: u64) -> Result<Self> {
        let world = ClusterWorld::new("torture-endurance", seed, ClusterKind::Enduring);
        let mut world = Box::pin(world).await?;
        let features = Box::pin(FeatureLoads::start(&world)).await?;
        Ok(Self {
            watch: SilenceWatch::start(features.watched()),
            features,
            resources: ResourceSampler::start(&mut world)?,
            world,
            counts: ClusterCounts::default(),
            silences: SilenceTable::default(),
            anomalies: Vec::new(),
            errors_in_a_row: 0,
        })
    }

    /// The folder with the logs, `faults.txt`, `silences.txt` and `samples.csv`.
    pub fn folder(&self) -> &Path {
        self.world.scratch.path()
    }

    /// Runs a round. An error in it becomes an anomaly.
    pub async fn round(&mut self, number: u64, seed: u64, load: Duration) -> ClusterRound {
        let running = Box::pin(self.world.round(number, seed, load));
        let mut round = ClusterRound::default();
        match within("the end of the round", load + CHECKS_WITHIN, running).await.flatten() {
            Ok(finished) => {
                round = finished;
                self.errors_in_a_row = 0;
            }
            Err(error) => {
                round.anomalies.push(format!("failed: {error:#}"));
                self.errors_in_a_row += 1;
                if let Err(error) = self.world.repair().await {
                    round.anomalies.push(format!("not-repaired: {error:#}"));
                }
            }
        }
        if let Err(error) = self.world.explain_silences(&self.watch, &mut round).await {
            round.anomalies.push(format!("failed: {error:#}"));
        }
        round.anomalies.extend(self.features.take_anomalies());
        self.counts.add(&round.counts);
        self.silences.add(&round.silences);
        let first_lines = round.anomalies.iter().filter_map(|anomaly| anomaly.lines().next());
        self.anomalies.extend(first_lines.map(|line| format!("round {number}: {line}")));
        round
    }

    /// Whether further rounds are pointless.
    pub fn is_broken(&self) -> bool {
        self.errors_in_a_row >= ERRORS_IN_A_ROW_MAX
    }

    /// A line with the latest samples of the nodes that never end.
    pub fn latest_samples(&self) -> String {
        self.resources.latest()
    }

    /// Checks the bucket and judges the resources. Returns whether the run has passed.
    pub async fn judge(&mut self) -> bool {
        self.resources.stop();
        self.anomalies.extend(self.resources.anomalies());
        if let Err(error) = self.check_objects().await {
            self.anomalies.push(format!("failed: {error:#}"));
        }
        self.anomalies.is_empty()
    }

    /// No object is missing. The loads continue, so leftovers are normal here: the samples show whether they pile up.
    async fn check_objects(&self) -> Result<()> {
        let broker = self.world.nodes.cluster.brokers.first().context("no broker")?;
        let found = BucketContent::of_fsck(broker.run_beside("fsck").await?)?;
        ensure!(found.live > 0, "fsck has found no object");
        Ok(())
    }

    /// Ends all processes, and keeps the folder.
    pub fn leave(self) {
        self.world.scratch.leave();
    }
}

impl fmt::Display for Endurance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}\n\n{}\n{}\n{}", self.counts, self.features, self.silences, self.resources)?;
        write!(f, "{} anomalies", self.anomalies.len())?;
        self.anomalies.iter().take(SHOWN).try_for_each(|anomaly| write!(f, "\n{anomaly}"))
    }
}

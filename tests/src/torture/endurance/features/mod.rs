//! A light, checked load on each feature that the clients of a round do not use.
//!
//! A load repeats one step. Any error of a step can be that of a fault, so the next one follows at another broker. An
//! error that stays becomes a silence, which shows it. Only an [`Anomaly`] is wrong under any fault.
//!
//! | Module | Loads |
//! | --- | --- |
//! | `numbers` | ordered appends through an alias, and their readers: by offset, in an instance, in a tail, as steps, over a link |
//! | `pipeline` | a pipeline on those numbers, whose worker uses a queue |
//! | `schemas` | the registry, and a topic with validation |
//! | `tables` | a table that stays, tables that come and go, and cuts |
//! | `policies` | storage classes, the growth of partitions, and a quota |
//! | `streams` | a Streams group |
//! | `operator` | namespaces with their users, the events and metrics topics, and the console's pages |

mod endpoints;
mod numbers;
mod operator;
mod pipeline;
mod policies;
mod schemas;
mod streams;
mod tables;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use async_trait::async_trait;
use ottla_env::delay;
use parking_lot::Mutex;
use tokio::task::JoinSet;

use crate::ottla::Ottla;
use crate::progress::Progress;
use crate::torture::cluster::ClusterWorld;
use crate::torture::silence::{ClientKind, WatchedClient};
use crate::wait::within;
use endpoints::BrokerEndpoints;

/// Time of a step, at most.
const STEP_WITHIN: Duration = Duration::from_secs(20);
/// Pause after a step that has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(700);
/// Successes at one broker, after which a load moves to the next.
const STEPS_AT_A_BROKER: u64 = 10;
/// Anomalies of one load that are reported. A lost record repeats its anomaly at each step.
const ANOMALIES_MAX: usize = 3;

/// The error of a step whose result is wrong.
#[derive(Debug)]
struct Anomaly(String);

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The work of a load.
#[async_trait]
trait Exercise: Send {
    /// Does and checks a little work. It may be cancelled at any await, and its requests may arrive later.
    async fn step(&mut self, broker: &BrokerEndpoints) -> Result<()>;

    /// The time that the feature's own windows and intervals take before a step can succeed.
    fn lead_time(&self) -> Duration {
        Duration::ZERO
    }
}

/// A load that is not started yet.
struct FeatureLoad {
    name: &'static str,
    kind: ClientKind,
    /// Pause after a success.
    pace: Duration,
    exercise: Box<dyn Exercise>,
}

impl FeatureLoad {
    fn new(
        name: &'static str,
        kind: ClientKind,
        pace_seconds: u64,
        exercise: impl Exercise + 'static,
    ) -> Self {
        Self { name, kind, pace: Duration::from_secs(pace_seconds), exercise: Box::new(exercise) }
    }

    async fn run(
        mut self,
        brokers: Arc<[BrokerEndpoints]>,
        mut place: usize,
        progress: Progress,
        anomalies: Arc<Mutex<Vec<String>>>,
    ) {
        let mut reported = 0;
        loop {
            let step = self.exercise.step(&brokers[place % brokers.len()]);
            match within("the end of a step", STEP_WITHIN, step).await.flatten() {
                Ok(()) => {
                    progress.note();
                    place += usize::from(progress.count().is_multiple_of(STEPS_AT_A_BROKER));
                    delay(self.pace).await;
                }
                Err(error) => {
                    if error.is::<Anomaly>() && reported < ANOMALIES_MAX {
                        reported += 1;
                        anomalies.lock().push(format!("wrong-result: {}: {error:#}", self.name));
                    }
                    progress.note_error(format!("{error:#}"));
                    place += 1;
                    delay(RETRY_PAUSE).await;
                }
            }
        }
    }
}

/// All running loads. They end when this is dropped. It is displayed as the table of their successes.
pub(super) struct FeatureLoads {
    loads: Vec<(&'static str, Progress)>,
    watched: Vec<WatchedClient>,
    anomalies: Arc<Mutex<Vec<String>>>,
    _tasks: JoinSet<()>,
    /// The source of the link. It has no faults.
    _source: Ottla,
}

impl FeatureLoads {
    /// Creates what the loads need, in a cluster without faults, and starts them.
    pub(super) async fn start(world: &ClusterWorld) -> Result<Self> {
        let security = world.nodes.security.as_deref().context("an open cluster")?;
        let nodes = world.nodes.cluster.brokers.iter();
        let brokers = nodes.map(|node| BrokerEndpoints::of(node, security));
        let brokers: Arc<[BrokerEndpoints]> = brokers.collect::<Result<_>>()?;
        let first = brokers.first().context("no broker")?;
        let mut source = security.secure(Ottla::new(&world.scratch, "link-source")?).with_http()?;
        source.start().await?;

        let mut prepared = numbers::prepare(first, world).await.context("the appends")?;
        prepared.extend(numbers::prepare_link(world, &source, security).await.context("the link")?);
        prepared.extend(pipeline::prepare(first).await.context("the pipeline")?);
        prepared.extend(schemas::prepare(first).await.context("the schemas")?);
        prepared.extend(tables::prepare(first).await.context("the tables")?);
        prepared.extend(policies::prepare(first).await.context("the policies")?);
        prepared.push(streams::prepare(first).await.context("the Streams group")?);
        prepared.extend(operator::prepare(first).await.context("the operator's loads")?);

        let anomalies = Arc::default();
        let mut tasks = JoinSet::new();
        let mut loads = Vec::new();
        let mut watched = Vec::new();
        for (place, load) in prepared.into_iter().enumerate() {
            let progress = Progress::default();
            loads.push((load.name, progress.clone()));
            let rest = load.pace + load.exercise.lead_time();
            watched.push(WatchedClient::new(load.name, load.kind, &progress).with_rest(rest));
            tasks.spawn(load.run(Arc::clone(&brokers), place, progress, Arc::clone(&anomalies)));
        }
        Ok(Self { loads, watched, anomalies, _tasks: tasks, _source: source })
    }

    pub(super) fn watched(&self) -> Vec<WatchedClient> {
        self.watched.clone()
    }

    /// The anomalies since the last call.
    pub(super) fn take_anomalies(&self) -> Vec<String> {
        std::mem::take(&mut self.anomalies.lock())
    }
}

impl fmt::Display for FeatureLoads {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:<20} checked steps", "load")?;
        let mut loads = self.loads.iter();
        loads.try_for_each(|(name, progress)| writeln!(f, "{name:<20} {:>13}", progress.count()))
    }
}

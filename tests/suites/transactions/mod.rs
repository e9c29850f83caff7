//! Exactly once with unmodified software on a cluster, through `kill -9` of applications, brokers and the leading controller.

mod connect;
mod copiers;
mod flink;
mod operators;
mod streams;

use std::time::Duration;

use anyhow::{Result, ensure};
use ottla_env::delay;
use ottla_tests::Scratch;
use ottla_tests::cluster::Cluster;
use ottla_tests::committed::client_config;
use rdkafka::producer::{BaseRecord, DefaultProducerContext, ThreadedProducer};
use tokio::time::Instant;

/// Time for each step of a test, at most.
const WITHIN: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(50);
const PARTITIONS: i32 = 2;

/// Three zones. Merges follow within seconds, so that readers meet merged objects, and groups form without a long wait.
pub(crate) async fn start_cluster(scratch: &Scratch) -> Result<Cluster> {
    let cluster = Cluster::new(scratch, 3, &["a", "b", "c"], None)?;
    let mut cluster = cluster
        .env("OTTLA__MERGE__INTERVAL", "1s")
        .env("OTTLA__MERGE__AGE", "2s")
        .env("OTTLA__KAFKA__GROUP_INITIAL_REBALANCE_DELAY", "500ms");
    cluster.start().await?;
    Ok(cluster)
}

/// The faults of the cluster, each followed by a start of what was killed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    /// All of them, so every coordinator is among them.
    Brokers,
    Leader,
}

impl Fault {
    pub(crate) const ALL: [Self; 2] = [Self::Brokers, Self::Leader];

    pub(crate) async fn inject(self, cluster: &mut Cluster) -> Result<()> {
        match self {
            Self::Brokers => {
                for broker in &mut cluster.brokers {
                    broker.kill().await?;
                }
            }
            Self::Leader => drop(cluster.kill_leader().await?),
        }
        cluster.start().await.map(drop)
    }
}

/// Repeats a step until it returns `true`.
pub(crate) async fn until(
    awaited: &str,
    mut step: impl AsyncFnMut() -> Result<bool>,
) -> Result<()> {
    let begin = Instant::now();
    while !step().await? {
        ensure!(begin.elapsed() < WITHIN, "no {awaited} after {WITHIN:?}");
        delay(POLL).await;
    }
    Ok(())
}

/// An idempotent producer of an application's input.
struct Feeder {
    producer: ThreadedProducer<DefaultProducerContext>,
    topic: &'static str,
    /// The values of each partition so far.
    values: Vec<Vec<String>>,
}

impl Feeder {
    async fn start(bootstrap: &str, topic: &'static str) -> Result<Self> {
        ottla_tests::topic::create(bootstrap, topic, PARTITIONS).await?;
        let producer = client_config(bootstrap).set("enable.idempotence", "true").create()?;
        Ok(Self { producer, topic, values: vec![Vec::new(); PARTITIONS as usize] })
    }

    /// Sends a few records to each partition. `value` gets the number of each.
    fn feed(&mut self, value: fn(usize) -> String) -> Result<()> {
        for (partition, values) in (0..).zip(&mut self.values) {
            for _ in 0..3 {
                let value = value(values.len());
                let record =
                    BaseRecord::<(), _>::to(self.topic).partition(partition).payload(&value);
                self.producer.send(record).map_err(|(error, _)| error)?;
                values.push(value);
            }
        }
        Ok(())
    }

    fn count(&self) -> usize {
        self.values.iter().map(Vec::len).sum()
    }
}

//! A busy link uses several brokers, and outlives the one that leads it.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use kafka_protocol::messages::produce_request::PartitionProduceData;
use ottla_env::{Clock, delay};
use ottla_tests::cluster::{Cluster, FIRST_BROKER};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, version};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, topic};
use serde_json::Value;

use super::traffic::numbered;
use super::{link, until_copied};

const LINK: &str = "standby";
const TOPIC: &str = "clicks";
const PARTITIONS: i32 = 8;
/// A round writes a batch of these records to each partition: 4 MB in all.
const BATCH_RECORDS: usize = 10;
const RECORD_BYTES: usize = 50_000;
const BACKLOG_ROUNDS: usize = 10;
/// It limits the records that a link which does not spread leaves on the disk.
const ROUND_PAUSE: Duration = Duration::from_millis(200);

/// A node whose topic grows in rounds.
struct GrowingSource {
    node: Ottla,
    rounds: usize,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn several_brokers_copy_a_backlog_through_the_kill_of_one() -> Result<()> {
    ottla_tests::isolate!(Heavy);
    let scratch = Scratch::new("links-spread")?;
    let mut cluster = Cluster::new(&scratch, 1, &["a", "a", "a"], None)?;
    let (mut source, _) = tokio::try_join!(GrowingSource::start(&scratch), cluster.start())?;
    let east = &source.node.bootstrap();
    link(&cluster.brokers[0], &format!("create {LINK} --source {east}")).await?;

    // A fast machine can end the backlog before the link spreads, so the source keeps it busy.
    let wait = Wait::new("a link on all brokers", SOON);
    let status = loop {
        source.write_round().await?;
        let status = link(&cluster.brokers[0], &format!("status {LINK}")).await?;
        if copiers(&status).len() == cluster.brokers.len() && has_each_uploaded(&cluster).await? {
            break status;
        }
        delay(ROUND_PAUSE).await;
        wait.pause().await.with_context(|| format!("the last status was {status}"))?;
    };

    let victim = status["node"].as_u64().context("the link has no node")?;
    ensure!(copiers(&status).contains(&victim), "{status}");
    source.write_round().await?;
    cluster.brokers[victim as usize - FIRST_BROKER].kill().await?;
    source.write_round().await?;
    let survivor = cluster.brokers.iter().find(|broker| broker.is_running()).context("none")?;
    let status = until_copied(survivor, LINK).await?;
    ensure!(!copiers(&status).contains(&victim), "{status}");
    for partition in 0..PARTITIONS {
        let originals = topic::read(east, TOPIC, partition).await?.records;
        let copies = topic::read(&survivor.bootstrap(), TOPIC, partition).await?.records;
        assert_eq!(originals.len(), source.rounds * BATCH_RECORDS);
        ensure!(copies == originals, "partition {partition} differs");
    }
    link(survivor, &format!("verify {LINK}")).await?;
    drop((source, cluster));
    scratch.done();
    Ok(())
}

/// The node ids of the brokers that copy.
fn copiers(status: &Value) -> Vec<u64> {
    status["nodes"].as_array().into_iter().flatten().filter_map(Value::as_u64).collect()
}

/// Whether every broker has written an object of a link's kind. No client writes to this cluster.
async fn has_each_uploaded(cluster: &Cluster) -> Result<bool> {
    let labels = [("op", "put"), ("cause", "merged"), ("outcome", "ok")];
    for broker in &cluster.brokers {
        if broker.scrape().await?.sum("ottla_objectstore_requests_total", &labels) == 0.0 {
            return Ok(false);
        }
    }
    Ok(true)
}

impl GrowingSource {
    /// Starts it with a backlog.
    async fn start(scratch: &Scratch) -> Result<Self> {
        let mut source = Self { node: Ottla::start_new(scratch).await?, rounds: 0 };
        topic::create(&source.node.bootstrap(), TOPIC, PARTITIONS).await?;
        for _ in 0..BACKLOG_ROUNDS {
            source.write_round().await?;
        }
        Ok(source)
    }

    async fn write_round(&mut self) -> Result<()> {
        let padding = "x".repeat(RECORD_BYTES);
        let first = self.rounds * BATCH_RECORDS;
        let mut partitions = Vec::new();
        for partition in 0..PARTITIONS {
            let values = numbered(&format!("{padding}-{partition}"), first..first + BATCH_RECORDS);
            let batch = topic::batch(&values, Clock::system().now().0, None)?;
            let data = PartitionProduceData::default().with_index(partition);
            partitions.push(data.with_records(Some(batch)));
        }
        let mut request = topic::produce_request(TOPIC, 0, Bytes::new());
        request.topic_data[0].partition_data = partitions;
        let mut client = RawClient::connect(&self.node.bootstrap()).await?;
        let response = client.call(version::PRODUCE, &request).await?;
        let mut results = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        ensure!(results.all(|result| result.error_code == 0), "{response:?}");
        self.rounds += 1;
        Ok(())
    }
}

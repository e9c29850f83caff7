//! A join, a restart, a drain and a scale-in cost no client library a record, a duplicate or an error.
//!
//! Each library writes one topic without idempotence. It reads another one, which it writes itself if it has an
//! idempotent producer. All producers pause between their records until the last change is over.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use ottla_tests::cluster::{Cluster, FIRST_BROKER};
use ottla_tests::driver::{Client, Read, Write};
use ottla_tests::raw::RawClient;
use ottla_tests::records::TestRecord;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, kcat, short_or, topic};
use tokio::task::JoinSet;

use super::drain::wait_for_clients;
use super::{ClusterStore, UNDISTURBED};

/// The partitions of every client have leaders at all of these brokers.
const ZONES: [&str; 3] = ["a"; 3];
pub(super) const PARTITIONS: u64 = 6;
/// The time for which the records of a producer last, with their pauses.
const RECORDS_LAST_MS: u64 = 240_000;

/// The libraries for Java, Python and Go, and librdkafka.
pub(super) fn main_libraries() -> impl Iterator<Item = Client> {
    let further = [Client::Aiokafka, Client::OldConfluent, Client::Sarama, Client::KafkaGo];
    Client::ALL.into_iter().chain(further)
}

/// The work of one library.
#[derive(Clone)]
pub(super) struct Workload {
    pub client: Client,
    pub bootstrap: String,
    /// The file that ends the pauses.
    pub end: PathBuf,
    /// `default`, or `many`.
    pub retries: &'static str,
}

impl Workload {
    pub fn topics(&self) -> [String; 2] {
        ["plain", "read"].map(|kind| format!("{kind}-{}", self.client.name()))
    }

    fn write<'a>(&'a self, topic: &'a str, idempotent: bool) -> Write<'a> {
        let pause_ms = short_or(200, 50);
        Write {
            bootstrap: &self.bootstrap,
            topic,
            partitions: PARTITIONS,
            count: RECORDS_LAST_MS / pause_ms,
            seed: 1,
            codec: "none",
            idempotent,
            pause: Duration::from_millis(pause_ms),
        }
    }

    pub async fn run(self) -> Result<()> {
        let [plain, read] = self.topics();
        let without = async { self.write_without_idempotence(&plain).await.context(plain.clone()) };
        let with = async { self.write_and_read(&read).await.context(read.clone()) };
        tokio::try_join!(without, with).map(drop)
    }

    /// A busy machine can exhaust the few retries that some libraries have by default. The long form keeps them.
    pub fn usual_retries() -> &'static str {
        short_or("many", "default")
    }

    async fn produce(&self, client: Client, write: &Write<'_>) -> Result<()> {
        let until = ["--pause-until", self.end.to_str().context("no UTF-8")?];
        client
            .produce_with(write, &[until, ["--retries", self.retries]].concat())
            .await
            .context("the producer")
    }

    async fn write_without_idempotence(&self, topic: &str) -> Result<()> {
        let write = self.write(topic, false);
        match self.client {
            Client::Kcat => kcat::produce_values(&write, &self.end).await?,
            client => self.produce(client, &write).await?,
        }
        let log = topic::read_all(&self.bootstrap, topic, PARTITIONS as i32).await?;
        let records = log.into_values().flat_map(|partition| partition.records);
        let mut stored: Vec<_> = records.map(|(_, _, value)| value).collect();
        let values = (0..write.count).map(|index| TestRecord::new(write.seed, index).value);
        // kcat has no line for a record without a value.
        let sent = values.filter(|value| value.is_some() || self.client != Client::Kcat);
        let mut sent: Vec<_> = sent.map(Option::unwrap_or_default).collect();
        stored.sort();
        sent.sort();
        ensure!(stored == sent, "{} records are acknowledged, {} stored", sent.len(), stored.len());
        Ok(())
    }

    pub async fn write_and_read(&self, topic: &str) -> Result<()> {
        let can_write = self.client.has_idempotence() && self.client != Client::Kcat;
        let writer = if can_write { self.client } else { Client::FranzGo };
        let write = self.write(topic, true);
        let read =
            Read { bootstrap: write.bootstrap, topic, partitions: PARTITIONS, count: write.count };
        let consume = async {
            let options = [["--group", topic], ["--retries", self.retries]].concat();
            let report = match self.client {
                Client::Kcat => kcat::group(&read, topic).await,
                Client::Rskafka => self.client.consume(&read).await,
                client => client.read("group", &read, &options).await,
            };
            report.context("the consumer")
        };
        let ((), report) = tokio::try_join!(self.produce(writer, &write), consume)?;
        ensure!(report == write.report(), "other records were read: {report:?}");
        Ok(())
    }
}

/// Fails with the error of a client that has ended.
fn check_running(clients: &mut JoinSet<Result<()>>) -> Result<()> {
    let Some(ended) = clients.try_join_next() else { return Ok(()) };
    ended??;
    anyhow::bail!("a client ended before the last change")
}

/// Waits until each topic grows.
pub(super) async fn until_all_write(
    bootstrap: &str,
    topics: &[String],
    clients: &mut JoinSet<Result<()>>,
) -> Result<()> {
    let mut client = RawClient::connect(bootstrap).await?;
    let mut ends = Vec::new();
    for topic in topics {
        ends.push(topic::end(&mut client, topic, 0).await?);
    }
    // The first wait includes the start of all clients.
    let wait = Wait::new("more records", 2 * SOON);
    for (topic, before) in topics.iter().zip(ends) {
        while topic::end(&mut client, topic, 0).await? == before {
            check_running(clients)?;
            wait.pause().await.context(topic.clone())?;
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn no_main_library_loses_a_record_when_brokers_join_restart_drain_and_leave() -> Result<()> {
    ottla_tests::isolate!(Heavy, "kcat", "python", "old-confluent", "java", "go");
    change_brokers(main_libraries()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn no_library_loses_a_record_when_brokers_join_restart_drain_and_leave() -> Result<()> {
    ottla_tests::isolate!(
        Alone,
        "kcat",
        "python",
        "old-confluent",
        "java",
        "go",
        "node",
        "node-native",
        "rskafka"
    );
    change_brokers(Client::every()).await
}

async fn change_brokers(libraries: impl Iterator<Item = Client>) -> Result<()> {
    let scratch = Scratch::new("cluster-every-library")?;
    let store = ClusterStore::start(&scratch).await?;
    // At the rate of a bucket, most producers have a request in flight at any time.
    let cluster = Cluster::with_nodes(&scratch, 1, &ZONES, |_, node| Ok(store.prepare(node)))?;
    let mut cluster = cluster.env("OTTLA__PRODUCE__PUT_RATE", "8");
    let mut joining = cluster.brokers.pop().context("no broker")?;
    cluster.start().await?;
    // The first broker stays to the end.
    let (first, end) = (cluster.brokers[0].bootstrap(), scratch.path().join("end"));
    let workload = |client| Workload {
        client,
        bootstrap: cluster.bootstrap(),
        end: end.clone(),
        retries: Workload::usual_retries(),
    };
    let workloads: Vec<_> = libraries.map(workload).collect();
    let topics: Vec<_> = workloads.iter().flat_map(Workload::topics).collect();
    for name in &topics {
        topic::create(&first, name, PARTITIONS as i32).await?;
    }
    let mut clients: JoinSet<_> = workloads.into_iter().map(Workload::run).collect();
    let mut settle = async |change: &'static str| {
        delay(UNDISTURBED).await;
        until_all_write(&first, &topics, &mut clients).await.context(change)
    };

    settle("the start").await?;
    joining.start().await?;
    settle("a join").await?;
    cluster.brokers[1].stop().await?;
    cluster.brokers[1].start().await?;
    settle("a restart").await?;
    cluster.ask(&format!("node drain {FIRST_BROKER} --wait")).await?;
    cluster.ask(&format!("node undrain {FIRST_BROKER}")).await?;
    settle("a drain").await?;
    joining.stop().await?;
    settle("a scale-in").await?;

    std::fs::write(&end, "")?;
    wait_for_clients(clients).await?;
    scratch.done();
    Ok(())
}

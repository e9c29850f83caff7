//! Every setting that `docs/clients.md` recommends works at a low rate and at a high one, on a store as slow as a remote
//! one.
//!
//! The benchmark `advice` measures whether the producers keep up, and how large their batches become.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_tests::advice::{
    Advice, CONSUMER, LOW_RATE_PAUSE, PRODUCERS, STORE_LATENCY, last_batch_records,
};
use ottla_tests::driver::{Client, Read};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::RawClient;
use ottla_tests::versitygw::Versitygw;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, remote_store, root, topic};
use tokio::task::JoinSet;

/// The records that each producer stores at the low rate, at least.
const RECORDS: i64 = 400;
/// More records of 1 KiB than a batch of 16 KiB or an untuned call has.
const LARGE_BATCH: i64 = 101;

#[derive(Clone, Copy, Debug)]
enum Rate {
    Low,
    High,
}

/// The cells of a column in the first table of a section.
fn column<'a>(page: &'a str, heading: &str, number: usize) -> Vec<&'a str> {
    let section = page.lines().skip_while(|line| *line != heading);
    let table = section.skip_while(|line| !line.starts_with('|'));
    let rows = table.take_while(|line| line.starts_with('|')).skip(2);
    rows.filter_map(|row| row.split('|').nth(number)).map(str::trim).collect()
}

#[test]
fn the_page_recommends_the_settings_that_are_tested() -> Result<()> {
    let page = std::fs::read_to_string(root().join("docs/clients.md"))?;
    let shown: BTreeSet<_> = column(&page, "## Producers", 2).into_iter().collect();
    assert_eq!(shown, PRODUCERS.iter().map(|advice| advice.text).collect());
    assert_eq!(column(&page, "## Consumers", 1).join(" ").replace('`', ""), CONSUMER);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn recommended_settings_store_records_at_a_low_rate() -> Result<()> {
    ottla_tests::isolate!(Heavy, "versitygw", "java", "python", "go", "node");
    try_advice(&[Rate::Low], |client| !client.is_slow_to_install()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-long"]
async fn recommended_settings_work_at_a_low_rate_and_fill_batches_at_a_high_one() -> Result<()> {
    ottla_tests::isolate!(Heavy, "versitygw", "java", "python", "go", "node", "rskafka");
    try_advice(&[Rate::Low, Rate::High], |_| true).await
}

async fn try_advice(rates: &[Rate], is_tried: fn(Client) -> bool) -> Result<()> {
    let scratch = Scratch::new("clients-advice")?;
    let s3 = Versitygw::start_new(&scratch).await?;
    let store = remote_store::start_with(&s3, STORE_LATENCY, 1).await?;
    let mut server = Ottla::new(&scratch, "node")?.on_s3_at(&store.endpoint());
    server.start().await?;
    for &rate in rates {
        let mut producers = JoinSet::new();
        for (row, advice) in
            PRODUCERS.into_iter().filter(|advice| is_tried(advice.client)).enumerate()
        {
            let topic = format!("{rate:?}-{}-{row}", advice.client.name());
            let log = scratch.path().join(format!("{topic}.log"));
            let trial = Trial { bootstrap: server.bootstrap(), topic, log };
            producers.spawn(async move { trial.run(advice, rate).await.context(trial.topic) });
            // A producer at full speed needs a core to itself.
            if matches!(rate, Rate::High) {
                producers.join_next().await.context("no producer")???;
            }
        }
        while let Some(producer) = producers.join_next().await {
            producer??;
        }
    }
    drop(server);
    scratch.done();
    Ok(())
}

/// One producer with a topic of its own.
struct Trial {
    bootstrap: String,
    topic: String,
    log: PathBuf,
}

impl Trial {
    async fn run(&self, advice: Advice, rate: Rate) -> Result<()> {
        let Self { bootstrap, topic, log } = self;
        topic::create(bootstrap, topic, 1).await?;
        let load = |pause| advice.client.load(bootstrap, topic, advice.settings, pause, log);
        // One producer's records are also read with the settings for consumers.
        let is_read = advice.client == Client::FranzGo;
        match rate {
            Rate::Low => {
                let mut producer = load(LOW_RATE_PAUSE)?;
                tokio::try_join!(
                    self.until_stored(),
                    self.consume(is_read.then_some(RECORDS as u64))
                )?;
                producer.check_running()
            }
            Rate::High => {
                let mut producer = load(Duration::ZERO)?;
                let stored = self.until_large_batch().await?;
                producer.check_running()?;
                producer.kill().await?;
                self.consume(is_read.then_some(stored as u64)).await
            }
        }
    }

    async fn until_stored(&self) -> Result<()> {
        let mut client = RawClient::connect(&self.bootstrap).await?;
        let wait = Wait::new("the records", 2 * SOON);
        while topic::end(&mut client, &self.topic, 0).await? < RECORDS {
            wait.pause().await?;
        }
        Ok(())
    }

    /// Waits until the last batch is large. Returns the end of the partition.
    async fn until_large_batch(&self) -> Result<i64> {
        let mut client = RawClient::connect(&self.bootstrap).await?;
        let wait = Wait::new("a large batch", 2 * SOON);
        while last_batch_records(&mut client, &self.topic).await? < LARGE_BATCH {
            wait.pause().await?;
        }
        topic::end(&mut client, &self.topic, 0).await
    }

    async fn consume(&self, count: Option<u64>) -> Result<()> {
        let Some(count) = count else { return Ok(()) };
        let read = Read { bootstrap: &self.bootstrap, topic: &self.topic, partitions: 1, count };
        let options = ["--group", &self.topic, "--settings", CONSUMER];
        let report = Client::Java.read("group", &read, &options).await?;
        ensure!(report.ranges.get(&0) == Some(&(0, count as i64)), "{report:?}");
        Ok(())
    }
}

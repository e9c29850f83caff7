//! Topics that lose records, or all of them, while applications use them.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use ottla_env::delay;
use ottla_tests::driver::{Client, Read, Write};
use ottla_tests::raw::RawClient;
use ottla_tests::records::TestRecord;
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, topic};
use tokio::task::JoinSet;

/// The libraries that most applications have.
const CLIENTS: [Client; 3] = [Client::Java, Client::Rdkafka, Client::FranzGo];
/// Time without the topic, in which clients notice that it is gone.
const WITHOUT_TOPIC: Duration = Duration::from_secs(1);

fn write<'a>(bootstrap: &'a str, topic: &'a str, count: u64) -> Write<'a> {
    Write {
        bootstrap,
        topic,
        partitions: 1,
        count,
        seed: 1,
        codec: "none",
        idempotent: true,
        pause: Duration::ZERO,
    }
}

/// Consumers whose next records are deleted continue by `auto.offset.reset`: at the first record that is left, or
/// at the end.
pub async fn consume_deleted_records(bootstrap: &str) -> Result<()> {
    let mut clients = JoinSet::new();
    for client in CLIENTS {
        let bootstrap = bootstrap.to_owned();
        clients.spawn(async move {
            let topic = format!("trimmed-for-{}", client.name());
            follow_resets(&bootstrap, &topic, client).await.context(topic)
        });
    }
    while let Some(client) = clients.join_next().await {
        client??;
    }
    Ok(())
}

async fn follow_resets(bootstrap: &str, topic: &str, client: Client) -> Result<()> {
    const RECORDS: u64 = 100;
    /// At least: the consumer needs a moment to begin at the end.
    const FURTHER: u64 = 5_000;
    topic::create(bootstrap, topic, 1).await?;
    Client::Rdkafka.produce(&write(bootstrap, topic, RECORDS)).await?;
    let read = |count| Read { bootstrap, topic, partitions: 1, count };
    client.group(&read(50), topic).await?;

    let mut raw = RawClient::connect(bootstrap).await?;
    topic::delete_records(&mut raw, topic, 80).await?;
    let earliest = client.group(&read(10), topic).await?;
    ensure!(earliest.ranges == BTreeMap::from([(0, (80, 90))]), "earliest: {earliest:?}");

    topic::delete_records(&mut raw, topic, 95).await?;
    let next = read(10);
    let more = Write { pause: Duration::from_millis(40), ..write(bootstrap, topic, FURTHER) };
    let latest = tokio::select! {
        biased;
        latest = client.group_or_end(&next, topic) => latest?,
        written = Client::Rdkafka.produce(&more) => bail!("nothing was read meanwhile: {written:?}"),
    };
    let begins = latest.ranges.get(&0).map(|(first, _)| *first);
    ensure!(begins >= Some(RECORDS as i64), "latest: {latest:?}");
    Ok(())
}

/// An idempotent producer continues when its topic is deleted and created again: all further records are in the new
/// topic, once and in order. franz-go refuses a new topic until the application purges the old one (see its README).
pub async fn write_to_recreated_topics(scratch: &Scratch, bootstrap: &str) -> Result<()> {
    let mut clients = JoinSet::new();
    for client in CLIENTS {
        let bootstrap = bootstrap.to_owned();
        let end = scratch.path().join(format!("recreated-for-{}", client.name()));
        clients.spawn(async move {
            let topic = format!("recreated-for-{}", client.name());
            write_across_recreation(&bootstrap, &topic, client, &end).await.context(topic)
        });
    }
    while let Some(client) = clients.join_next().await {
        client??;
    }
    Ok(())
}

/// The producer pauses after each record until the new topic exists, and with it the file `end`.
async fn write_across_recreation(
    bootstrap: &str,
    topic: &str,
    client: Client,
    end: &Path,
) -> Result<()> {
    const RECORDS: u64 = 3_000;
    const PAUSE: Duration = Duration::from_millis(20);
    topic::create(bootstrap, topic, 1).await?;
    let write = Write { pause: PAUSE, ..write(bootstrap, topic, RECORDS) };
    let recreate = async {
        let mut raw = RawClient::connect(bootstrap).await?;
        let wait = Wait::new("the first record", SOON);
        while topic::end(&mut raw, topic, 0).await? == 0 {
            wait.pause().await?;
        }
        topic::delete(bootstrap, topic).await?;
        delay(WITHOUT_TOPIC).await;
        topic::create(bootstrap, topic, 1).await?;
        anyhow::Ok(std::fs::write(end, "")?)
    };
    let options = ["--pause-until", &end.to_string_lossy()];
    let (produced, recreated) = tokio::join!(client.produce_with(&write, &options), recreate);
    recreated?;
    let content = topic::read(bootstrap, topic, 0).await?;
    // A record's timestamp says which one of its producer's it is.
    let first = TestRecord::new(write.seed, 0).timestamp;
    let step = TestRecord::new(write.seed, 1).timestamp - first;
    let found = content.records.iter().map(|(_, timestamp, _)| (timestamp - first) / step);
    let found: Vec<i64> = found.collect();
    if client == Client::FranzGo {
        let refusal = format!("{:?}", produced.err().context("it continued")?);
        ensure!(refusal.contains("UNKNOWN_TOPIC_ID") && found.is_empty(), "{found:?}: {refusal}");
        return Ok(());
    }
    produced?;
    let all = RECORDS as i64;
    let last: Vec<i64> = (all - found.len() as i64..all).collect();
    ensure!(!found.is_empty() && found == last, "records of the new topic: {found:?}");
    Ok(())
}

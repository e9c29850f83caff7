//! Calls each method of the crate's admin client that applies to Ottla, and checks the answers.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ottla_env::delay;
use rdkafka::admin::{
    AdminClient, AdminOptions, AlterConfig, NewPartitions, NewTopic, ResourceSpecifier,
    TopicReplication,
};
use rdkafka::client::DefaultClientContext;
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::error::RDKafkaErrorCode;
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};
use tokio::time::Instant;

use crate::Options;

/// Time of a call, and until all brokers know a change, at most.
const WITHIN: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);

/// The calls, about a topic with records and a new group.
pub async fn call_all(options: &Options) -> Result<()> {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", options.text("bootstrap")?);
    let topic = options.text("topic")?;
    let made = format!("{topic}-made");
    let client: AdminClient<DefaultClientContext> = config.create()?;
    change_topics(&client, &made).await.context("topics")?;
    change_configs(&client, &made).await.context("configs")?;
    let end = options.number("count")? / options.number("partitions")?;
    delete_records(&client, topic, end as i64).await.context("records")?;
    config.set("group.id", options.text("group")?);
    delete_group(&client, &config, topic).await.context("groups")?;
    all(client.delete_topics(&[&made], &AdminOptions::new()).await?)?;
    Ok(())
}

/// The results of a call, which must all be without an error.
fn all<T, E: std::fmt::Debug>(results: Vec<Result<T, E>>) -> Result<Vec<T>> {
    let results: Result<Vec<T>, E> = results.into_iter().collect();
    results.map_err(|error| anyhow::anyhow!("refused: {error:?}"))
}

/// Repeats a look at something that changes: another broker may not know it yet.
async fn until(mut holds: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    let begin = Instant::now();
    while !holds().await? {
        ensure!(begin.elapsed() < WITHIN, "a change is not seen");
        delay(POLL).await;
    }
    Ok(())
}

async fn change_topics(client: &AdminClient<DefaultClientContext>, made: &str) -> Result<()> {
    let options = AdminOptions::new();
    let topic = NewTopic::new(made, 2, TopicReplication::Fixed(-1)).set("retention.ms", "60000");
    all(client.create_topics([&topic], &options).await?)?;
    let again = client.create_topics([&topic], &options).await?;
    let exists = Err((made.to_owned(), RDKafkaErrorCode::TopicAlreadyExists));
    ensure!(again == [exists], "created twice: {again:?}");
    all(client.create_partitions([&NewPartitions::new(made, 3)], &options).await?)?;
    until(async || {
        let metadata = client.inner().fetch_metadata(Some(made), WITHIN)?;
        Ok(metadata.topics().iter().any(|topic| topic.partitions().len() == 3))
    })
    .await
}

async fn change_configs(client: &AdminClient<DefaultClientContext>, made: &str) -> Result<()> {
    let options = AdminOptions::new();
    let resource = ResourceSpecifier::Topic(made);
    let change = AlterConfig::new(resource).set("retention.ms", "70000");
    all(client.alter_configs([&change], &options).await?)?;
    until(async || {
        let described = all(client.describe_configs([&resource], &options).await?)?;
        let retention = described.first().and_then(|topic| topic.get("retention.ms"));
        Ok(retention.context("no retention.ms")?.value.as_deref() == Some("70000"))
    })
    .await
}

async fn delete_records(
    client: &AdminClient<DefaultClientContext>,
    topic: &str,
    end: i64,
) -> Result<()> {
    let inner = client.inner();
    ensure!(inner.fetch_watermarks(topic, 0, WITHIN)? == (0, end), "other offsets");
    let mut before = TopicPartitionList::new();
    before.add_partition_offset(topic, 0, Offset::Offset(5))?;
    let deleted = client.delete_records(&before, &AdminOptions::new()).await?;
    ensure!(deleted.elements()[0].offset() == Offset::Offset(5), "{deleted:?}");
    until(async || Ok(inner.fetch_watermarks(topic, 0, WITHIN)? == (5, end))).await
}

/// Commits an offset for a group without members, and deletes the group.
async fn delete_group(
    client: &AdminClient<DefaultClientContext>,
    config: &ClientConfig,
    topic: &str,
) -> Result<()> {
    let group = config.get("group.id").context("no group")?;
    let consumer: BaseConsumer = config.create()?;
    let mut offsets = TopicPartitionList::new();
    offsets.add_partition_offset(topic, 0, Offset::Offset(7))?;
    consumer.commit(&offsets, CommitMode::Sync)?;
    ensure!(consumer.committed_offsets(offsets.clone(), WITHIN)? == offsets, "another offset");
    let listed = client.inner().fetch_group_list(None, WITHIN)?;
    ensure!(listed.groups().iter().any(|listed| listed.name() == group), "it is not listed");
    all(client.delete_groups(&[group], &AdminOptions::new()).await?)?;
    Ok(())
}

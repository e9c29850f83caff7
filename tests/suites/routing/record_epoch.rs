//! librdkafka never validates a position, which could deadlock it.

use std::time::Duration;

use anyhow::{Result, ensure};
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{GroupId, OffsetCommitRequest};
use ottla_tests::cluster::{Cluster, FIRST_BROKER};
use ottla_tests::committed::client_config;
use ottla_tests::raw::{RawClient, topic_name};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, topic};
use rdkafka::consumer::{BaseConsumer, Consumer};

use super::TOPIC;

const GROUP: &str = "readers";
/// The partitions, by the origin of the consumer's position: a record, a committed offset, and ListOffsets.
const FETCHED: i32 = 0;
const COMMITTED: i32 = 1;
const LISTED: i32 = 2;

async fn write(cluster: &Cluster, partition: i32) -> Result<()> {
    let batch = topic::batch(&["v".to_owned()], 1_700_000_000_000, None)?;
    let mut client = RawClient::connect(&cluster.brokers[1].bootstrap()).await?;
    // Every broker stores the records of this version.
    let stored = client.call(7, &topic::produce_request(TOPIC, partition, batch)).await?;
    ensure!(stored.responses[0].partition_responses[0].error_code == 0, "{stored:?}");
    Ok(())
}

/// Commits an offset with an epoch, as another library does.
async fn commit(cluster: &Cluster) -> Result<()> {
    let partition = OffsetCommitRequestPartition::default()
        .with_partition_index(COMMITTED)
        .with_committed_offset(1)
        .with_committed_leader_epoch(1);
    let topic = OffsetCommitRequestTopic::default().with_name(topic_name(TOPIC));
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(GROUP.into()))
        .with_topics(vec![topic.with_partitions(vec![partition])]);
    let wait = Wait::new("a coordinator", SOON);
    loop {
        for broker in &cluster.brokers {
            let response = RawClient::connect(&broker.bootstrap()).await?.call(8, &request).await?;
            if response.topics[0].partitions[0].error_code == 0 {
                return Ok(());
            }
        }
        wait.pause().await?;
    }
}

async fn receive(consumer: &BaseConsumer) -> Result<()> {
    let wait = Wait::new("a record", SOON);
    while !matches!(consumer.poll(Duration::ZERO), Some(Ok(_))) {
        wait.pause().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn librdkafka_follows_its_leaders_without_a_validation() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("routing-record-epoch")?;
    let mut cluster = Cluster::new(&scratch, 1, &["a", "b"], None)?;
    cluster.start().await?;
    let remaining = &cluster.brokers[1];
    topic::create(&remaining.bootstrap(), TOPIC, 3).await?;
    write(&cluster, FETCHED).await?;
    write(&cluster, COMMITTED).await?;
    commit(&cluster).await?;
    let consumer: BaseConsumer = client_config(&remaining.bootstrap())
        .set("client.id", "reader,ottla_az=a")
        .set("group.id", GROUP)
        .set("enable.auto.commit", "false")
        .set("auto.offset.reset", "earliest")
        .set("check.crcs", "true")
        .create()?;
    let mut assigned = rdkafka::TopicPartitionList::new();
    assigned.add_partition_range(TOPIC, FETCHED, LISTED);
    consumer.assign(&assigned)?;
    receive(&consumer).await?;

    let requests = async |api| -> Result<f64> {
        Ok(remaining.scrape().await?.sum("ottla_kafka_requests_total", &[("api", api)]))
    };
    let fetches = requests("Fetch").await?;
    cluster.ask(&format!("node drain {FIRST_BROKER} --wait")).await?;
    let wait = Wait::new("a fetch from the new leader", SOON);
    while requests("Fetch").await? <= fetches {
        wait.pause().await?;
    }
    for partition in [FETCHED, COMMITTED, LISTED] {
        write(&cluster, partition).await?;
        receive(&consumer).await?;
    }
    let validations = requests("OffsetForLeaderEpoch").await?;
    ensure!(validations == 0.0, "{validations} validations");
    scratch.done();
    Ok(())
}

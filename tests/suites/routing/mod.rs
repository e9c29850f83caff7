//! The brokers of three zones tell a client the same leaders, whose epoch rises when they move.

mod record_epoch;

use anyhow::{Context, Result, ensure};
use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::messages::produce_response::ProduceResponse;
use kafka_protocol::messages::{BrokerId, MetadataRequest, OffsetForLeaderEpochRequest};
use ottla_tests::cluster::{Cluster, FIRST_BROKER};
use ottla_tests::ottla::Ottla;
use ottla_tests::raw::{RawClient, topic_name, version};
use ottla_tests::wait::{SOON, Wait};
use ottla_tests::{Scratch, topic};

const TOPIC: &str = "routed";
const PARTITIONS: i32 = 32;

/// The leader of each partition, with its epoch.
type Leaders = Vec<(i32, i32)>;

/// The leaders that a broker shows to a client without a zone, or with a tag of this one.
async fn leaders(broker: &Ottla, zone: Option<&str>) -> Result<Leaders> {
    let mut client = RawClient::connect(&broker.bootstrap()).await?;
    if let Some(zone) = zone {
        client = client.in_zone(zone);
    }
    let topic = MetadataRequestTopic::default().with_name(Some(topic_name(TOPIC)));
    let request = MetadataRequest::default().with_topics(Some(vec![topic]));
    let response = client.call(version::METADATA, &request).await?;
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    Ok(partitions.map(|one| (one.leader_id.0, one.leader_epoch)).collect())
}

/// Waits until all brokers show the same leaders.
async fn agreed_leaders(cluster: &Cluster, zone: Option<&str>) -> Result<Leaders> {
    let wait = Wait::new("the same leaders from every broker", SOON);
    loop {
        let mut shown = Vec::new();
        for broker in &cluster.brokers {
            shown.push(leaders(broker, zone).await?);
        }
        shown.dedup();
        if let [leaders] = &shown[..]
            && leaders.len() == PARTITIONS as usize
        {
            return Ok(leaders.clone());
        }
        wait.pause().await.with_context(|| format!("{shown:?}"))?;
    }
}

async fn produce(broker: &Ottla, version: i16) -> Result<ProduceResponse> {
    let batch = topic::batch(&["v".to_owned()], 1_700_000_000_000, None)?;
    let mut client = RawClient::connect(&broker.bootstrap()).await?;
    client.call(version, &topic::produce_request(TOPIC, 0, batch)).await
}

/// The error code and the offset at which an epoch of the first partition ends.
async fn end_of_epoch(broker: &Ottla, epoch: i32) -> Result<(i16, i64)> {
    let partition = OffsetForLeaderPartition::default().with_leader_epoch(epoch);
    let topic = OffsetForLeaderTopic::default()
        .with_topic(topic_name(TOPIC))
        .with_partitions(vec![partition.with_current_leader_epoch(epoch)]);
    let request = OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(-1));
    let mut client = RawClient::connect(&broker.bootstrap()).await?;
    let response = client.call(4, &request.with_topics(vec![topic])).await?;
    let end = response.topics.first().and_then(|topic| topic.partitions.first());
    end.map(|end| (end.error_code, end.end_offset)).context("no partition in the response")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_brokers_name_the_same_leaders_and_a_drain_raises_their_epoch() -> Result<()> {
    ottla_tests::isolate!(Light);
    let scratch = Scratch::new("routing")?;
    let mut cluster = Cluster::new(&scratch, 1, &["a", "b", "c"], None)?;
    cluster.start().await?;
    let (drained, other) = (&cluster.brokers[0], &cluster.brokers[1]);
    topic::create(&other.bootstrap(), TOPIC, PARTITIONS).await?;
    let first = i32::try_from(FIRST_BROKER)?;
    let before = agreed_leaders(&cluster, Some("a")).await?;
    ensure!(before.iter().all(|(leader, _)| *leader == first), "{before:?}");
    let without_zone = agreed_leaders(&cluster, None).await?;
    ensure!(without_zone.iter().any(|one| *one != without_zone[0]), "one broker leads all");

    cluster.ask(&format!("node drain {FIRST_BROKER} --wait")).await?;
    let wait = Wait::new("leaders in other zones", SOON);
    let (leader, epoch) = loop {
        match agreed_leaders(&cluster, Some("a")).await?[0] {
            (leader, _) if leader == first => wait.pause().await?,
            moved => break moved,
        }
    };
    ensure!(epoch > before[0].1, "the leader has moved, and its epoch is {epoch}");

    // KafkaJS sends version 7, and would lose a refused record.
    let stored = produce(drained, 7).await?;
    ensure!(stored.responses[0].partition_responses[0].error_code == 0, "{stored:?}");
    let refused = produce(drained, 10).await?;
    let partition = &refused.responses[0].partition_responses[0];
    let hint = (partition.current_leader.leader_id.0, partition.current_leader.leader_epoch);
    ensure!(partition.error_code == Kafka::NotLeaderOrFollower.code(), "{refused:?}");
    ensure!(hint.0 == leader && hint.1 >= epoch, "{hint:?} instead of {leader}, {epoch}");
    ensure!(refused.node_endpoints.iter().any(|node| node.node_id.0 == leader), "{refused:?}");

    for asked in [0, 1, epoch, epoch + 1_000] {
        let end = end_of_epoch(other, asked).await?;
        ensure!(end == (0, 1), "epoch {asked} ends with {end:?}");
    }
    scratch.done();
    Ok(())
}

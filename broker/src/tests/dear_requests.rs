//! Requests that name one thing very often. They cost the broker little more than their clients.

use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, DescribeLogDirsRequest, ElectLeadersRequest,
};
use kafka_protocol::protocol::Request;

use super::*;
use crate::testing::World;

async fn response_bytes<Q: Request>(world: &World, version: i16, request: &Q) -> usize {
    let mut client = world.client().await;
    client.send(version, request).await;
    client.receive_raw().await.unwrap().len()
}

#[tokio::test]
async fn a_response_has_the_long_name_of_a_topic_once_and_not_for_each_partition() {
    const MOST: usize = 1_000_000;
    let world = World::start().await;
    let long = name(&"x".repeat(30_000));
    let topic = TopicPartitions::default().with_topic(long.clone());
    let topic = topic.with_partitions((0..1_000).collect());
    let request = ElectLeadersRequest::default().with_topic_partitions(Some(vec![topic]));
    assert!(response_bytes(&world, 2, &request).await < MOST);

    let partition = |index| ReassignablePartition::default().with_partition_index(index);
    let topic = ReassignableTopic::default().with_name(long);
    let topic = topic.with_partitions((0..1_000).map(partition).collect());
    let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
    assert!(response_bytes(&world, 0, &request).await < MOST);
}

#[tokio::test]
async fn the_sizes_of_a_topic_are_read_once_however_often_a_request_names_it() {
    let world = World::start().await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    let named = DescribableLogDirTopic::default().with_topic(name("t")).with_partitions(vec![0, 0]);
    let request = DescribeLogDirsRequest::default().with_topics(Some(vec![named; 2_000]));
    let response = client.call(4, &request).await;
    let [topic] = response.results[0].topics.as_slice() else { panic!("{response:?}") };
    assert_eq!((&topic.name, topic.partitions.len()), (&name("t"), 1));
    assert_eq!(world.control.sized_topics().len(), 1);
}

/// While it is checked, the thread serves nobody else. The benchmark `edge` has the time.
#[tokio::test]
async fn a_produce_that_repeats_very_many_partitions_is_refused() {
    const INVALID_REQUEST: i16 = 42;
    let world = World::start().await;
    let mut client = world.client().await;
    let twice = (0..50_000).chain(0..50_000).map(|index| (index, Bytes::new()));
    let request = produce("t", -1, &twice.collect::<Vec<_>>());
    let response = client.call(9, &request).await;
    let partitions = &response.responses[0].partition_responses;
    assert_eq!(partitions.len(), 100_000);
    assert!(partitions.iter().all(|partition| partition.error_code == INVALID_REQUEST));
}

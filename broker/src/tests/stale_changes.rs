//! A change of a topic at a broker whose view lacks the changes of other brokers.

use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_configs_request::AlterConfigsResource;
use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{
    AlterConfigsRequest, AlterPartitionReassignmentsRequest, CreatePartitionsRequest,
    CreateTopicsRequest, DeleteTopicsRequest,
};
use kafka_protocol::protocol::Request;
use ottla_env::{Random, delay};
use ottla_model::BrokerId;
use ottla_service::NewAlias;
use ottla_test_kit::TestNetwork;
use ottla_test_kit::share::requests;

use super::*;
use crate::request::ErrorCodes;
use crate::testing::{World, caller};

const TIMED_OUT: i16 = ResponseError::RequestTimedOut.code();
const TOPIC_RESOURCE: i8 = 2;

/// Two brokers with these topics. The first one learns no more of topics until its watch is released.
async fn behind_and_ahead(topics: &[&str]) -> (World, World) {
    let behind = World::start().await;
    for topic in topics {
        create(&mut behind.client().await, topic).await;
    }
    let ahead = World::assemble(behind.control.clone(), behind.store.clone(), |options, parts| {
        options.node_id = BrokerId(2);
        // With the same seed, it would repeat the id of a deleted topic.
        parts.random = Random::seeded(3);
    })
    .await;
    behind.control.hold_watch(0);
    (behind, ahead)
}

/// The first error in the response, or 0.
async fn error<Q: Request<Response: ErrorCodes>>(world: &World, version: i16, request: &Q) -> i16 {
    let mut codes = Vec::new();
    world.client().await.call(version, request).await.for_each_code(&mut |code| codes.push(code));
    codes.into_iter().find(|code| *code != 0).unwrap_or(0)
}

fn deletion(topic: &str) -> DeleteTopicsRequest {
    DeleteTopicsRequest::default().with_topic_names(vec![name(topic)]).with_timeout_ms(20_000)
}

fn creation(topic: &str) -> CreateTopicsRequest {
    let topic = CreatableTopic::default().with_name(name(topic)).with_num_partitions(1);
    CreateTopicsRequest::default().with_topics(vec![topic.with_replication_factor(1)])
}

#[tokio::test(start_paused = true)]
async fn a_new_topic_is_not_reported_as_absent() {
    let _network = TestNetwork::default().enter();
    let (behind, ahead) = behind_and_ahead(&[]).await;
    assert_eq!(error(&ahead, 7, &creation("t")).await, 0);

    assert_eq!(error(&behind, 5, &deletion("t")).await, TIMED_OUT);
    let grown = CreatePartitionsTopic::default().with_name(name("t")).with_count(2);
    let growth = CreatePartitionsRequest::default().with_topics(vec![grown.with_assignments(None)]);
    assert_eq!(error(&behind, 3, &growth).await, TIMED_OUT);
    let partition = ReassignablePartition::default().with_replicas(Some(vec![1.into()]));
    let moved = ReassignableTopic::default().with_name(name("t")).with_partitions(vec![partition]);
    let reassignment = AlterPartitionReassignmentsRequest::default().with_topics(vec![moved]);
    assert_eq!(error(&behind, 0, &reassignment).await, TIMED_OUT);
}

#[tokio::test(start_paused = true)]
async fn a_deleted_topic_is_not_reported_as_present() {
    let _network = TestNetwork::default().enter();
    let (behind, ahead) = behind_and_ahead(&["t"]).await;
    assert_eq!(error(&ahead, 5, &deletion("t")).await, 0);
    assert_eq!(error(&behind, 7, &creation("t")).await, TIMED_OUT);
    behind.control.release_watch(0);
    assert_eq!(error(&behind, 7, &creation("t")).await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_reset_of_configs_does_not_succeed_without_effect() {
    let _network = TestNetwork::default().enter();
    let (behind, ahead) = behind_and_ahead(&["t"]).await;
    let mut change = requests::configure(Some("t"), &[("retention.ms", "1000")]);
    change.resources[0].resource_type = TOPIC_RESOURCE;
    assert_eq!(error(&ahead, 1, &change).await, 0);

    let resource = AlterConfigsResource::default().with_resource_type(TOPIC_RESOURCE);
    let reset = AlterConfigsRequest::default()
        .with_resources(vec![resource.with_resource_name("t".into())]);
    assert_eq!(error(&behind, 2, &reset).await, TIMED_OUT);
}

#[tokio::test(start_paused = true)]
async fn a_deletion_waits_for_the_view_and_deletes_the_present_topic_of_its_name() {
    let _network = TestNetwork::default().enter();
    let (behind, ahead) = behind_and_ahead(&["t"]).await;
    assert_eq!(error(&ahead, 5, &deletion("t")).await, 0);
    assert_eq!(error(&ahead, 7, &creation("t")).await, 0);

    let release = async {
        delay(Duration::from_secs(8)).await;
        behind.control.release_watch(0);
    };
    let request = deletion("t");
    assert_eq!(tokio::join!(error(&behind, 5, &request), release).0, 0);
    assert_eq!(error(&ahead, 5, &request).await, ResponseError::UnknownTopicOrPartition.code());
}

#[tokio::test(start_paused = true)]
async fn a_new_alias_protects_its_topic_at_a_broker_that_lacks_it() {
    let _network = TestNetwork::default().enter();
    let behind = World::start().await;
    create(&mut behind.client().await, "t").await;
    behind.control.hold_security_watches(true);
    let ahead = behind.join(2).await;
    let alias = NewAlias { name: "renamed", topic: "t", topic_namespace: None };
    ahead.broker.service().create_alias(&caller(), alias).await.unwrap();

    assert_eq!(error(&behind, 5, &deletion("t")).await, TIMED_OUT);
    behind.control.hold_security_watches(false);
    assert_eq!(error(&behind, 5, &deletion("t")).await, ResponseError::PolicyViolation.code());
}

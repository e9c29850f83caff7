//! Requests that their clients may have given up.

use std::time::Duration;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::Request;
use ottla_control_api::{ControlPlane as _, Query};
use ottla_env::delay;
use ottla_service::PartitionsOf;
use ottla_test_kit::TestNetwork;
use tokio::time::advance;

use super::first_batches::sent;
use super::{create, fetched, metadata, name, produce};
use crate::limits::{CHANGE_WAIT_MAX, PAUSE_BACKLOG};
use crate::request::ErrorCodes;
use crate::testing::{Client, World, batch, caller};

const SHORT_PAUSE: Duration = Duration::from_secs(2);

fn create_topic(topic: &str) -> CreateTopicsRequest {
    let topic = CreatableTopic::default()
        .with_name(name(topic))
        .with_num_partitions(1)
        .with_replication_factor(1);
    CreateTopicsRequest::default().with_timeout_ms(30_000).with_topics(vec![topic])
}

fn init() -> InitProducerIdRequest {
    InitProducerIdRequest::default()
        .with_transactional_id(Some(TransactionalId("x".into())))
        .with_transaction_timeout_ms(60_000)
}

fn commit_offset() -> OffsetCommitRequest {
    let offset = OffsetCommitRequestPartition::default().with_committed_offset(5);
    let topic =
        OffsetCommitRequestTopic::default().with_name(name("t")).with_partitions(vec![offset]);
    OffsetCommitRequest::default()
        .with_group_id(GroupId("g".into()))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic])
}

async fn world() -> (World, Client) {
    let world = World::start().await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    (world, client)
}

/// The error code of a request that has waited through a pause, and whether the state has changed.
async fn after_pause<Q: Request<Response: ErrorCodes>>(
    pause: Duration,
    version: i16,
    request: &Q,
) -> (i16, bool) {
    let (world, mut client) = world().await;
    let before = world.control.query(Query::Applied).await;
    let id = client.send(version, request).await;
    advance(pause).await;
    let mut code = 0;
    client.receive::<Q>(version, id).await.for_each_code(&mut |found| code = code.max(found));
    (code, world.control.query(Query::Applied).await != before)
}

#[tokio::test(start_paused = true)]
async fn any_pause_refuses_the_requests_of_transactions() {
    let _network = TestNetwork::default().enter();
    let refused = (Kafka::CoordinatorNotAvailable.code(), false);
    assert_eq!(after_pause(SHORT_PAUSE, 4, &init()).await, refused);
    assert_eq!(after_pause(SHORT_PAUSE, 3, &EndTxnRequest::default()).await, refused);
    assert_eq!(after_pause(SHORT_PAUSE, 3, &AddOffsetsToTxnRequest::default()).await, refused);
}

#[tokio::test(start_paused = true)]
async fn only_a_long_pause_refuses_other_changes_of_a_client_that_waits() {
    let _network = TestNetwork::default().enter();
    assert_eq!(after_pause(SHORT_PAUSE, 7, &create_topic("new")).await, (0, true));
    assert_eq!(after_pause(SHORT_PAUSE, 7, &commit_offset()).await, (0, true));
    let timed_out = (Kafka::RequestTimedOut.code(), false);
    assert_eq!(after_pause(CHANGE_WAIT_MAX, 7, &create_topic("new")).await, timed_out);
    let delete = DeleteTopicsRequest::default().with_topic_names(vec![name("t")]);
    assert_eq!(after_pause(CHANGE_WAIT_MAX, 5, &delete).await, timed_out);
    let unavailable = (Kafka::CoordinatorNotAvailable.code(), false);
    assert_eq!(after_pause(CHANGE_WAIT_MAX, 7, &commit_offset()).await, unavailable);
    assert!(!after_pause(CHANGE_WAIT_MAX, 12, &metadata("automatic")).await.1);
    assert_eq!(after_pause(CHANGE_WAIT_MAX, 12, &metadata("t")).await, (0, false));
}

#[tokio::test(start_paused = true)]
async fn a_produce_is_refused_after_a_pause_as_long_as_its_time_out() {
    let _network = TestNetwork::default().enter();
    let request = |timeout_ms| produce("t", -1, &[(0, batch(&["v"]))]).with_timeout_ms(timeout_ms);
    assert_eq!(after_pause(SHORT_PAUSE, 9, &request(30_000)).await, (0, true));
    let not_stored = (Kafka::NotEnoughReplicas.code(), false);
    assert_eq!(after_pause(SHORT_PAUSE, 9, &request(1_500)).await, not_stored);
}

#[tokio::test(start_paused = true)]
async fn a_produce_is_refused_after_a_long_pause_although_no_close_has_arrived() {
    let _network = TestNetwork::default().enter();
    let request = |batch| produce("t", -1, &[(0, batch)]).with_timeout_ms(30_000);
    let not_stored = (Kafka::NotEnoughReplicas.code(), false);
    assert_eq!(after_pause(SHORT_PAUSE, 9, &request(sent(&["v"], 7, 0))).await, not_stored);
    assert_eq!(after_pause(CHANGE_WAIT_MAX, 9, &request(batch(&["v"]))).await, not_stored);
}

#[tokio::test(start_paused = true)]
async fn records_without_acknowledgement_outlast_a_pause_and_their_client() {
    let _network = TestNetwork::default().enter();
    let (world, mut client) = world().await;
    client.send(9, &produce("t", 0, &[(0, batch(&["v"]))])).await;
    drop(client);
    advance(4 * CHANGE_WAIT_MAX).await;
    delay(SHORT_PAUSE).await;
    assert_eq!(fetched(&mut world.client().await, "t", 0).await.high_watermark, 1);
}

#[tokio::test(start_paused = true)]
async fn a_request_after_a_pause_is_served() {
    let _network = TestNetwork::default().enter();
    let (_world, mut client) = world().await;
    advance(4 * CHANGE_WAIT_MAX).await;
    delay(2 * PAUSE_BACKLOG).await;
    assert_eq!(client.call(4, &init()).await.error_code, 0);
    assert_eq!(client.call(7, &create_topic("new")).await.topics[0].error_code, 0);
}

/// Only a real socket reports its end without a read.
#[tokio::test]
async fn a_command_is_not_repeated_for_a_client_that_has_left() {
    let (world, mut client) = world().await;
    let before = world.control.query(Query::Applied).await;
    world.control.set_unavailable(true);
    let id = client.send(7, &create_topic("new").with_timeout_ms(60_000)).await;
    delay(SHORT_PAUSE).await;
    client.close_sending().await;
    let response = client.receive::<CreateTopicsRequest>(7, id).await;
    let reason = response.topics[0].error_message.as_deref().unwrap_or_default();
    assert!(reason.contains("the client has left"), "{response:?}");
    world.control.set_unavailable(false);
    assert_eq!(world.control.query(Query::Applied).await, before);
}

#[tokio::test(start_paused = true)]
async fn a_fenced_broker_changes_nothing_and_closes_its_connections() {
    let _network = TestNetwork::default().enter();
    let (world, mut client) = world().await;
    let idle = world.client().await;
    delay(PAUSE_BACKLOG).await;
    world.control.end_session();
    let refused = client.call(7, &create_topic("late")).await;
    assert_eq!(refused.topics[0].error_code, Kafka::RequestTimedOut.code());
    assert!(client.sees_the_end().await && idle.sees_the_end().await);
    delay(SHORT_PAUSE).await;
    let created = world.client().await.call(7, &create_topic("late")).await;
    assert_eq!(created.topics[0].error_code, 0);
}

#[tokio::test]
async fn a_cluster_without_envelopes_takes_plain_commands() {
    let world = World::at_feature_level(14).await;
    let created = world.client().await.call(7, &create_topic("new")).await;
    assert_eq!(created.topics[0].error_code, 0);
}

#[tokio::test(start_paused = true)]
async fn a_reset_of_offsets_is_refused_just_after_a_pause() {
    let _network = TestNetwork::default().enter();
    let (world, _client) = world().await;
    let service = world.broker.service();
    let offsets = || vec![PartitionsOf::new("t".to_owned(), [(0, 0)])];
    advance(SHORT_PAUSE).await;
    let refusal = service.reset_offsets(&caller(), "g", offsets()).await.unwrap_err();
    assert!(format!("{refusal:?}").contains("was paused"), "{refusal:?}");
    delay(PAUSE_BACKLOG).await;
    service.reset_offsets(&caller(), "g", offsets()).await.unwrap();
}

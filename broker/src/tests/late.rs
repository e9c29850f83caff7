//! Requests that their clients may have given up.

use std::time::Duration;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable as _, Request};
use ottla_control_api::{ControlPlane as _, Query};
use ottla_env::delay;
use ottla_model::ClientKey;
use ottla_service::PartitionsOf;
use ottla_service::late_requests::limits::{CLIENT_WAIT_MIN, CLOSES_NOTICED_WITHIN, PAUSE_BACKLOG};
use ottla_test_kit::TestNetwork;
use tokio::time::{advance, timeout};

use super::first_batches::sent;
use super::{create, fetched, metadata, name, produce};
use crate::limits::CHANGE_WAIT_MAX;
use crate::request::ErrorCodes;
use crate::testing::{Client, World, batch, caller};

const SHORT_PAUSE: Duration = Duration::from_secs(2);
const LONG_PAUSE: Duration = Duration::from_secs(8);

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

fn worst_code(response: &impl ErrorCodes) -> i16 {
    let mut code = 0;
    response.for_each_code(&mut |found| code = code.max(found));
    code
}

/// The error code of a request that has waited through a pause, and whether the state has changed.
async fn after_pause<Q: Request<Response: ErrorCodes>>(
    pause: Duration,
    version: i16,
    request: &Q,
) -> (i16, bool) {
    outcome_after(pause, false, version, request).await
}

/// The same for a client that has closed its side meanwhile.
async fn given_up<Q: Request<Response: ErrorCodes>>(version: i16, request: &Q) -> (i16, bool) {
    outcome_after(SHORT_PAUSE, true, version, request).await
}

async fn outcome_after<Q: Request<Response: ErrorCodes>>(
    pause: Duration,
    closes: bool,
    version: i16,
    request: &Q,
) -> (i16, bool) {
    let (world, mut client) = world().await;
    let before = world.control.query(Query::Applied).await;
    let id = client.send(version, request).await;
    if closes {
        client.close_sending().await;
    }
    advance(pause).await;
    let code = worst_code(&client.receive::<Q>(version, id).await);
    (code, world.control.query(Query::Applied).await != before)
}

#[tokio::test(start_paused = true)]
async fn no_pause_refuses_a_client_that_waits() {
    let _network = TestNetwork::default().enter();
    let delete = DeleteTopicsRequest::default().with_topic_names(vec![name("t")]);
    let write = |batch| produce("t", -1, &[(0, batch)]).with_timeout_ms(30_000);
    for pause in [SHORT_PAUSE, LONG_PAUSE] {
        assert_eq!(after_pause(pause, 4, &init()).await, (0, true));
        assert_eq!(after_pause(pause, 7, &create_topic("new")).await, (0, true));
        assert_eq!(after_pause(pause, 7, &commit_offset()).await, (0, true));
        assert_eq!(after_pause(pause, 5, &delete.clone().with_timeout_ms(3_000)).await, (0, true));
        assert_eq!(after_pause(pause, 9, &write(sent(&["v"], 7, 0))).await, (0, true));
        assert_eq!(after_pause(pause, 9, &write(batch(&["v"]))).await, (0, true));
    }
}

#[tokio::test(start_paused = true)]
async fn no_change_of_a_client_that_has_left_acts_after_a_pause() {
    let _network = TestNetwork::default().enter();
    let unavailable = (Kafka::CoordinatorNotAvailable.code(), false);
    let timed_out = (Kafka::RequestTimedOut.code(), false);
    let not_stored = (Kafka::NotEnoughReplicas.code(), false);
    let write = |batch| produce("t", -1, &[(0, batch)]).with_timeout_ms(30_000);
    assert_eq!(given_up(4, &init()).await, unavailable);
    assert_eq!(given_up(3, &EndTxnRequest::default()).await, unavailable);
    assert_eq!(given_up(3, &AddOffsetsToTxnRequest::default()).await, unavailable);
    assert_eq!(given_up(7, &commit_offset()).await, unavailable);
    assert_eq!(given_up(7, &create_topic("new")).await, timed_out);
    assert!(!given_up(12, &metadata("automatic")).await.1);
    assert_eq!(given_up(12, &metadata("t")).await, (0, false));
    assert_eq!(given_up(9, &write(sent(&["v"], 7, 0))).await, not_stored);
    assert_eq!(given_up(9, &write(batch(&["v"]))).await, not_stored);
    let new_session = (Kafka::ShareSessionNotFound.code(), false);
    assert_eq!(given_up(1, &ShareAcknowledgeRequest::default()).await, new_session);
}

#[tokio::test(start_paused = true)]
async fn a_change_is_refused_after_a_pause_as_long_as_its_time_out() {
    let _network = TestNetwork::default().enter();
    let timed_out = (Kafka::RequestTimedOut.code(), false);
    let create = create_topic("new").with_timeout_ms(10_000);
    assert_eq!(after_pause(CLIENT_WAIT_MIN, 7, &create).await, timed_out);
    let delete = DeleteTopicsRequest::default().with_topic_names(vec![name("t")]);
    assert_eq!(after_pause(CLIENT_WAIT_MIN, 5, &delete.with_timeout_ms(1)).await, timed_out);
}

#[tokio::test(start_paused = true)]
async fn a_throttled_broker_serves_all_requests_after_a_pause() {
    let _network = TestNetwork::default().enter();
    let (_world, mut client) = world().await;
    let write = produce("t", -1, &[(0, batch(&["v"]))]).with_timeout_ms(10_000);
    for stall_ms in [400, 1_200] {
        advance(SHORT_PAUSE).await;
        for _ in 0..50 {
            let ids = [client.send(4, &init()).await, client.send(9, &write).await];
            advance(Duration::from_millis(stall_ms)).await;
            assert_eq!(client.receive::<InitProducerIdRequest>(4, ids[0]).await.error_code, 0);
            let response = client.receive::<ProduceRequest>(9, ids[1]).await;
            assert_eq!(worst_code(&response), 0);
        }
    }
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
async fn a_large_backlog_is_refused_only_without_the_memory_to_look_behind_it() {
    let _network = TestNetwork::default().enter();
    let value = "v".repeat(10_000);
    let write = produce("t", -1, &[(0, batch(&[&value]))]).with_timeout_ms(30_000);
    for (has_memory, expected) in [(true, 0), (false, Kafka::NotEnoughReplicas.code())] {
        let (world, mut client) = world().await;
        let budget = &world.broker.service().budgets().backlogs;
        let taken = budget.charge(ClientKey::NONE, if has_memory { 0 } else { budget.total() });
        let mut frames = Vec::new();
        (0..5).for_each(|_| frames.extend(client.frame(9, &write)));
        client.send_raw(&frames).await;
        advance(LONG_PAUSE).await;
        for _ in 0..5 {
            let mut response = client.receive_raw().await.unwrap().split_off(5);
            assert_eq!(worst_code(&ProduceResponse::decode(&mut response, 9).unwrap()), expected);
        }
        drop(taken);
        assert_eq!(budget.used(), 0);
        delay(SHORT_PAUSE).await;
        assert_eq!(worst_code(&client.call(9, &write).await), 0);
    }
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
async fn a_reset_of_offsets_waits_after_a_pause_until_its_server_could_have_dropped_it() {
    let _network = TestNetwork::default().enter();
    let (world, _client) = world().await;
    let service = world.broker.service();
    let caller = caller();
    let reset =
        || service.reset_offsets(&caller, "g", vec![PartitionsOf::new("t".to_owned(), [(0, 0)])]);
    let before = world.control.query(Query::Applied).await;
    advance(SHORT_PAUSE).await;
    timeout(CLOSES_NOTICED_WITHIN / 2, reset()).await.unwrap_err();
    assert_eq!(world.control.query(Query::Applied).await, before);
    reset().await.unwrap();
}

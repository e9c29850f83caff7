//! Clients that move between two brokers of a cluster, one of which is behind the other.

use std::time::Duration;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    AlterConfigsRequest, CreatePartitionsRequest, DeleteRecordsRequest, DeleteTopicsRequest,
    DescribeConfigsRequest, ElectLeadersRequest, GroupId, IncrementalAlterConfigsRequest,
    ListOffsetsRequest, OffsetCommitRequest, alter_configs_request as alter,
    incremental_alter_configs_request as incremental,
};
use kafka_protocol::protocol::Request;
use ottla_control_api::BrokerInfo;
use ottla_control_api::view::Change;
use ottla_env::delay;
use ottla_test_kit::TestNetwork;
use ottla_test_kit::values::broker;
use ottla_wire::apis::Api;
use ottla_wire::codec::TOPIC_ID;
use tokio::time::timeout;

use super::*;
use crate::limits::DEPARTURE_WINDOW;
use crate::request::ErrorCodes;
use crate::testing::{World, batch};

fn text(text: &str) -> StrBytes {
    StrBytes::from(text.to_owned())
}

/// Two brokers that know the topic `t` with two records. The first one learns no more until its watch
/// is released.
async fn behind_and_ahead() -> (World, World) {
    let behind = World::start().await;
    let ahead = behind.join(2).await;
    let mut client = ahead.client().await;
    create(&mut client, "t").await;
    produced(&mut client, "t", batch(&["0"])).await;
    produced(&mut client, "t", batch(&["1"])).await;
    let known = fetched(&mut behind.client().await, "t", 0).await;
    assert_eq!(known.high_watermark, 2);
    behind.control.hold_watch(0);
    (behind, ahead)
}

/// The response of the broker that is behind. It comes when its watch continues.
async fn fetched_behind(behind: &World, offset: i64) -> PartitionData {
    let mut client = behind.client().await;
    let sent = client.send(12, &fetch("t", offset, 0)).await;
    delay(Duration::from_millis(50)).await;
    behind.control.release_watch(0);
    let response = client.receive::<FetchRequest>(12, sent).await;
    response.responses[0].partitions[0].clone()
}

#[tokio::test(start_paused = true)]
async fn offsets_do_not_go_back_for_a_consumer_that_moves() {
    let _network = TestNetwork::default().enter();
    let (behind, ahead) = behind_and_ahead().await;
    let mut client = ahead.client().await;
    produced(&mut client, "t", batch(&["2"])).await;
    let mut one_batch = fetch("t", 0, 0);
    one_batch.max_bytes = 1;
    let response = client.call(12, &one_batch).await;
    let seen = &response.responses[0].partitions[0];
    assert_eq!((seen.high_watermark, seen.last_stable_offset), (3, 3));

    let moved = fetched_behind(&behind, 1).await;
    assert_eq!((moved.error_code, moved.high_watermark, moved.last_stable_offset), (0, 3, 3));
}

#[tokio::test(start_paused = true)]
async fn a_consumer_finds_the_records_that_another_broker_acknowledged() {
    let _network = TestNetwork::default().enter();
    let (behind, ahead) = behind_and_ahead().await;
    let stored = produced(&mut ahead.client().await, "t", batch(&["mine"])).await;
    let found = fetched_behind(&behind, stored.base_offset).await;
    assert!(found.records.is_some_and(|records| !records.is_empty()));
}

/// The other broker learns of the deletion after the fetch has arrived.
#[tokio::test(start_paused = true)]
async fn records_that_are_deleted_at_one_broker_are_gone_at_the_others() {
    let _network = TestNetwork::default().enter();
    let (behind, ahead) = behind_and_ahead().await;
    let partition = DeleteRecordsPartition::default().with_offset(1);
    let topic = DeleteRecordsTopic::default().with_name(name("t")).with_partitions(vec![partition]);
    let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(5_000);
    let deleted = ahead.client().await.call(2, &request).await;
    let deleted = &deleted.topics[0].partitions[0];
    assert_eq!((deleted.error_code, deleted.low_watermark), (0, 1));

    let below = fetched_behind(&behind, 0).await;
    assert_eq!(below.error_code, Kafka::OffsetOutOfRange.code());
    let rest = fetched(&mut behind.client().await, "t", 1).await;
    assert_eq!((rest.error_code, rest.log_start_offset), (0, 1));
    assert!(rest.records.is_some_and(|records| !records.is_empty()));
}

/// It need not wait for its time-out: the broker can commit nothing.
#[tokio::test(start_paused = true)]
async fn a_producer_leaves_a_broker_that_is_cut_off() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    world.control.hold_commits();
    let request = produce("t", -1, &[(0, batch(&["value"]))]).with_timeout_ms(600_000);
    let sent = client.send(9, &request).await;
    while world.control.object_commands().is_empty() {
        delay(Duration::from_millis(5)).await;
    }
    let own = BrokerInfo { draining: true, ..broker(1, "a") };
    let cut_off = &world.broker.service().context().placements.cut_off;
    cut_off.set(Some([own, broker(2, "b")].into()));
    let answer = timeout(Duration::from_secs(10), client.receive::<ProduceRequest>(9, sent)).await;
    let code = answer.unwrap().responses[0].partition_responses[0].error_code;
    assert_eq!(code, Kafka::RequestTimedOut.code(), "it may or may not be stored");
    let again = produced(&mut client, "t", batch(&["value"])).await;
    assert_eq!(again.error_code, Kafka::NotLeaderOrFollower.code(), "other brokers serve it");
    world.control.release_commits();
}

#[tokio::test(start_paused = true)]
async fn a_consumer_that_stays_costs_no_query_to_the_leader() {
    let _network = TestNetwork::default().enter();
    let world = World::start().await;
    let (mut producer, mut consumer) = (world.client().await, world.client().await);
    create(&mut producer, "t").await;
    fetched(&mut consumer, "t", 0).await;
    let queries = world.control.applied_queries();
    for offset in 0..20 {
        assert_eq!(produced(&mut producer, "t", batch(&["v"])).await.base_offset, offset);
        let read = fetched(&mut consumer, "t", offset).await;
        assert!(read.records.is_some_and(|records| !records.is_empty()));
        assert_eq!(fetched(&mut consumer, "t", offset + 1).await.high_watermark, offset + 1);
    }
    assert_eq!(world.control.applied_queries(), queries);
    fetched(&mut consumer, "t", 5).await;
    assert_eq!(world.control.applied_queries(), queries + 1, "it may have been elsewhere");
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_another_broker_created_is_found() {
    let _network = TestNetwork::default().enter();
    let (behind, ahead) = behind_and_ahead().await;
    create(&mut ahead.client().await, "new").await;
    let mut client = behind.client().await;
    let asked = metadata("new").with_allow_auto_topic_creation(false);
    let sent = client.send(12, &asked).await;
    delay(Duration::from_millis(50)).await;
    behind.control.release_watch(0);
    let found = client.receive::<MetadataRequest>(12, sent).await;
    assert_eq!(found.topics[0].error_code, 0);
}

/// The response of the broker that is behind, whose watch continues after the request has arrived.
async fn asked_behind<Q: Request>(behind: &World, version: i16, request: &Q) -> Q::Response {
    let mut client = behind.client().await;
    let sent = client.send(version, request).await;
    delay(Duration::from_millis(20)).await;
    behind.control.release_watch(0);
    client.receive::<Q>(version, sent).await
}

/// Some clients only ever ask for all topics, and fail a write to one that is not among them.
#[tokio::test(start_paused = true)]
async fn a_list_of_all_topics_has_one_that_another_broker_created() {
    let _network = TestNetwork::default().enter();
    let (behind, ahead) = behind_and_ahead().await;
    create(&mut ahead.client().await, "new").await;
    let all = asked_behind(&behind, 12, &MetadataRequest::default().with_topics(None)).await;
    assert!(all.topics.iter().any(|topic| topic.name == Some(name("new"))));
}

#[tokio::test(start_paused = true)]
async fn a_topic_is_described_as_another_broker_has_grown_and_configured_it() {
    let _network = TestNetwork::default().enter();
    let (behind, ahead) = behind_and_ahead().await;
    let grown = CreatePartitionsTopic::default().with_name(name("t")).with_count(9);
    let grow = CreatePartitionsRequest::default()
        .with_topics(vec![grown.with_assignments(None)])
        .with_timeout_ms(5_000);
    assert_eq!(ahead.client().await.call(3, &grow).await.results[0].error_code, 0);
    assert_eq!(asked_behind(&behind, 12, &metadata("t")).await.topics[0].partitions.len(), 9);

    behind.control.hold_watch(0);
    let config = incremental::AlterableConfig::default().with_name(text("retention.ms"));
    let resource = incremental::AlterConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(text("t"))
        .with_configs(vec![config.with_value(Some(text("77")))]);
    let alter = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    assert_eq!(ahead.client().await.call(1, &alter).await.responses[0].error_code, 0);
    let resource = DescribeConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(text("t"))
        .with_configuration_keys(Some(vec![text("retention.ms")]));
    let describe = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let described = asked_behind(&behind, 4, &describe).await;
    assert_eq!(described.results[0].configs[0].value, Some(text("77")));
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_stays_behind_lists_the_topics_that_it_knows() {
    let _network = TestNetwork::default().enter();
    let (behind, ahead) = behind_and_ahead().await;
    create(&mut ahead.client().await, "new").await;
    let request = MetadataRequest::default().with_topics(None);
    let all = behind.client().await.call(12, &request).await;
    let has = |topic| all.topics.iter().any(|listed| listed.name == Some(name(topic)));
    assert!(has("t") && !has("new"));
}

/// It need not wait for the next refresh of its metadata.
#[tokio::test(start_paused = true)]
async fn a_client_moves_to_a_broker_that_joins_in_its_zone() {
    let _network = TestNetwork::default().enter();
    let world = World::with(|options| {
        options.az.0 = "a".to_owned();
        options.client_zones = "127.0.0.0/8=b".parse().unwrap();
    });
    let world = world.await;
    let mut client = world.client().await;
    create(&mut client, "t").await;
    assert_eq!(produced(&mut client, "t", batch(&["0"])).await.error_code, 0);

    // Only connections that are older than the join are sent away.
    delay(Duration::from_millis(1)).await;
    let joined = world.control.publish_changes(vec![Change::Broker(broker(2, "b"))]);
    world.broker.service().context().view.reached(joined).await.unwrap();
    let moved = Kafka::NotLeaderOrFollower.code();
    assert_eq!(produced(&mut client, "t", batch(&["1"])).await.error_code, moved);
    assert_eq!(produced(&mut client, "t", batch(&["2"])).await.error_code, moved, "in order");
    assert_eq!(fetched(&mut client, "t", 0).await.error_code, moved);
    let beyond = client.call(9, &produce("t", -1, &[(99, batch(&["1"]))])).await;
    let code = beyond.responses[0].partition_responses[0].error_code;
    assert_eq!(code, Kafka::UnknownTopicOrPartition.code());
    // Without a response, a refusal could only end the connection.
    client.send(9, &produce("t", 0, &[(0, batch(&["1"]))])).await;
    let mut fresh = world.client().await;
    assert_eq!(produced(&mut fresh, "t", batch(&["1"])).await.error_code, 0, "it chose this one");

    delay(DEPARTURE_WINDOW).await;
    assert_eq!(produced(&mut client, "t", batch(&["2"])).await.error_code, 0, "it cannot follow");
    assert_eq!(fetched(&mut client, "t", 0).await.error_code, 0);
}

/// Creates a topic at one broker, and sends a request about it to another that learns of it later.
/// Returns the codes of the response.
async fn asked_too_early<Q: Request>(
    (behind, ahead): (&World, &World),
    topic: &str,
    request: Q,
) -> Vec<i16>
where
    Q::Response: ErrorCodes,
{
    let version = Api::find(Q::KEY).unwrap().served.max;
    asked_too_early_in((behind, ahead), topic, version, |_| request).await
}

/// The same in one version. The request may name the topic's id.
async fn asked_too_early_in<Q: Request<Response: ErrorCodes>>(
    (behind, ahead): (&World, &World),
    topic: &str,
    version: i16,
    request: impl FnOnce(uuid::Uuid) -> Q,
) -> Vec<i16> {
    behind.control.hold_watch(0);
    let request = request(create(&mut ahead.client().await, topic).await.topics[0].topic_id);
    let mut client = behind.client().await;
    let sent = client.send(version, &request).await;
    delay(Duration::from_millis(20)).await;
    behind.control.release_watch(0);
    let mut codes = Vec::new();
    client.receive::<Q>(version, sent).await.for_each_code(&mut |code| codes.push(code));
    codes
}

/// Tools create a topic and change it at once, each time at another broker.
#[tokio::test(start_paused = true)]
async fn a_topic_that_another_broker_created_is_configured_grown_and_deleted() {
    let _network = TestNetwork::default().enter();
    let behind = World::start().await;
    let ahead = behind.join(2).await;
    let worlds = (&behind, &ahead);
    let config = || incremental::AlterableConfig::default().with_name(text("retention.ms"));
    let resource = incremental::AlterConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(text("a"))
        .with_configs(vec![config().with_value(Some(text("1")))]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    assert_eq!(asked_too_early(worlds, "a", request).await, [0]);

    let config = alter::AlterableConfig::default().with_name(text("retention.ms"));
    let resource = alter::AlterConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(text("b"))
        .with_configs(vec![config.with_value(Some(text("1")))]);
    let request = AlterConfigsRequest::default().with_resources(vec![resource]);
    assert_eq!(asked_too_early(worlds, "b", request).await, [0]);

    let resource = DescribeConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(text("c"))
        .with_configuration_keys(None);
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    assert_eq!(asked_too_early(worlds, "c", request).await, [0]);

    let grown = CreatePartitionsTopic::default().with_name(name("d")).with_count(3);
    let request = CreatePartitionsRequest::default()
        .with_topics(vec![grown.with_assignments(None)])
        .with_timeout_ms(5_000);
    assert_eq!(asked_too_early(worlds, "d", request).await, [0]);

    let deleted = DeleteTopicState::default().with_name(Some(name("e")));
    let request = DeleteTopicsRequest::default().with_topics(vec![deleted]).with_timeout_ms(5_000);
    assert_eq!(asked_too_early(worlds, "e", request).await, [0]);
}

/// Clients fail for good after "unknown topic" to any of these.
#[tokio::test(start_paused = true)]
async fn the_offsets_of_a_topic_that_another_broker_created_are_found_and_committed() {
    let _network = TestNetwork::default().enter();
    let behind = World::start().await;
    let ahead = behind.join(2).await;
    let worlds = (&behind, &ahead);
    let partition = ListOffsetsPartition::default().with_timestamp(-1);
    let topic = ListOffsetsTopic::default().with_name(name("a")).with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default().with_topics(vec![topic]);
    assert_eq!(asked_too_early(worlds, "a", request).await, [0]);

    let coordinators = behind.broker.service().context().groups.coordinators();
    let is_here = |group: &String| {
        coordinators.of(&group.as_str().into()).is_ok_and(|broker| broker.author.broker.0 == 1)
    };
    let group = (0..).map(|at| format!("g{at}")).find(is_here).unwrap();
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(0);
    let topic =
        OffsetCommitRequestTopic::default().with_name(name("b")).with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(text(&group)))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic]);
    assert_eq!(asked_too_early_in(worlds, "b", 9, |_| request.clone()).await, [0]);
    let by_id = |id: uuid::Uuid| {
        let mut request = request;
        request.topics[0].unknown_tagged_fields.extend([TOPIC_ID.with(id.as_u128().cast_signed())]);
        request
    };
    assert_eq!(asked_too_early_in(worlds, "by-id", 10, by_id).await, [0]);

    let partition = DeleteRecordsPartition::default().with_offset(0);
    let topic = DeleteRecordsTopic::default().with_name(name("c")).with_partitions(vec![partition]);
    let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(5_000);
    assert_eq!(asked_too_early(worlds, "c", request).await, [0]);

    let topic = TopicPartitions::default().with_topic(name("d")).with_partitions(vec![0]);
    let request = ElectLeadersRequest::default().with_topic_partitions(Some(vec![topic]));
    let not_needed = Kafka::ElectionNotNeeded.code();
    assert_eq!(asked_too_early(worlds, "d", request).await, [0, not_needed]);
}

/// Each of two brokers changes one word of a list. The second one does not know of the first change yet.
#[tokio::test(start_paused = true)]
async fn two_changes_of_a_list_at_different_brokers_both_count() {
    let _network = TestNetwork::default().enter();
    const APPEND: i8 = 2;
    const SUBTRACT: i8 = 3;
    let (behind, ahead) = behind_and_ahead().await;
    let change = |operation, word: &str| {
        let config = incremental::AlterableConfig::default()
            .with_name(text("cleanup.policy"))
            .with_config_operation(operation)
            .with_value(Some(text(word)));
        let resource = incremental::AlterConfigsResource::default()
            .with_resource_type(2)
            .with_resource_name(text("t"))
            .with_configs(vec![config]);
        IncrementalAlterConfigsRequest::default().with_resources(vec![resource])
    };
    let appended = ahead.client().await.call(1, &change(APPEND, "compact")).await;
    assert_eq!(appended.responses[0].error_code, 0);
    let mut client = behind.client().await;
    let sent = client.send(1, &change(SUBTRACT, "delete")).await;
    delay(Duration::from_millis(20)).await;
    behind.control.release_watch(0);
    let subtracted = client.receive::<IncrementalAlterConfigsRequest>(1, sent).await;
    assert_eq!(subtracted.responses[0].error_code, 0);
    let topic = behind.broker.service().context().view.topics().remove(0);
    assert_eq!(topic.configs["cleanup.policy"], "compact");
}

//! The requests of consumer groups (KIP-848), in every version.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
    GroupId, ListGroupsRequest, OffsetFetchRequest, TopicName as KafkaName,
};
use ottla_control_api::view::TopicInfo;
use ottla_groups::GroupCoordinator;
use ottla_model::{TopicId, TopicName};
use ottla_service::{GroupService, TopicLookup};
use ottla_test_kit::MemoryControl;
use ottla_test_kit::values::topic;
use uuid::Uuid;

use super::{CALLER, group, over_the_wire, service, text};
use crate::api::{consumer_group_describe, consumer_group_heartbeat, list_groups, offset_fetch};
use crate::testing::{coordinator_over, coordinator_with};

/// The topic of the coordinator's tests.
struct OneTopic;

impl TopicLookup for OneTopic {
    fn by_name(&self, name: &TopicName) -> Option<Arc<TopicInfo>> {
        (name.as_str() == "t").then(|| topic(1, "t", 4))
    }

    fn by_id(&self, id: TopicId) -> Option<Arc<TopicInfo>> {
        (id.0 == 1).then(|| topic(1, "t", 4))
    }

    fn all(&self) -> Vec<Arc<TopicInfo>> {
        vec![topic(1, "t", 4)]
    }

    fn catch_up(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

fn joining(member_id: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest::default()
        .with_group_id(group())
        .with_member_id(text(member_id))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![KafkaName(text("t"))]))
        .with_topic_partitions(Some(Vec::new()))
}

async fn call(
    groups: &GroupCoordinator,
    version: i16,
    request: ConsumerGroupHeartbeatRequest,
) -> ConsumerGroupHeartbeatResponse {
    let (response, _memory) =
        consumer_group_heartbeat::respond(service(groups), version, request).await;
    over_the_wire(version, &response)
}

#[tokio::test(start_paused = true)]
async fn a_consumer_joins_and_leaves_in_every_version() {
    for version in 0..=1 {
        let groups = coordinator_over(&MemoryControl::default());
        let joined = call(&groups, version, joining(if version == 0 { "" } else { "a" })).await;
        assert_eq!((joined.error_code, joined.member_epoch), (0, 1), "{joined:?}");
        assert_eq!(joined.heartbeat_interval_ms, 5_000);
        let id = joined.member_id.unwrap();
        assert_eq!(id.len(), if version == 0 { 36 } else { 1 });
        let assignment = joined.assignment.unwrap();
        let [topic] = assignment.topic_partitions.as_slice() else { panic!("{assignment:?}") };
        assert_eq!((topic.topic_id, &*topic.partitions), (Uuid::from_u128(1), &[0, 1, 2, 3][..]));

        let alive = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(group())
            .with_member_id(id)
            .with_rebalance_timeout_ms(-1);
        let owned = TopicPartitions::default()
            .with_topic_id(Uuid::from_u128(1))
            .with_partitions(vec![0, 1, 2, 3]);
        let reporting = alive.clone().with_member_epoch(1).with_topic_partitions(Some(vec![owned]));
        let told = call(&groups, version, reporting).await;
        assert_eq!((told.error_code, told.member_epoch, told.assignment), (0, 1, None));
        let left = call(&groups, version, alive.clone().with_member_epoch(-1)).await;
        assert_eq!((left.error_code, left.member_epoch), (0, -1));
        let unknown = call(&groups, version, alive.with_member_epoch(1)).await;
        assert_eq!(unknown.error_code, Kafka::UnknownMemberId.code());
        assert!(unknown.error_message.is_some());
    }
}

/// A response waits until it can be encoded, and a client may ask for the same one by many connections.
#[tokio::test(start_paused = true)]
async fn a_large_assignment_has_memory_until_it_is_encoded() {
    let groups = coordinator_with(&MemoryControl::default(), 10_000);
    let respond =
        async || consumer_group_heartbeat::respond(service(&groups), 1, joining("a")).await;
    let mut waiting = Vec::new();
    let refused = loop {
        let (response, memory) = respond().await;
        let Some(memory) = memory else { break response };
        assert_eq!(response.error_code, 0);
        waiting.push((response, memory));
    };
    assert_eq!(refused.error_code, Kafka::CoordinatorNotAvailable.code(), "{}", waiting.len());
    drop(waiting);
    assert_eq!(respond().await.0.error_code, 0);
}

#[tokio::test(start_paused = true)]
async fn invalid_heartbeats_are_refused_as_by_kafka() {
    let groups = coordinator_over(&MemoryControl::default());
    let invalid = Kafka::InvalidRequest;
    let cases = [
        (invalid, joining("")),
        (invalid, joining("a").with_group_id(GroupId(text("")))),
        (invalid, joining("a").with_instance_id(Some(text("")))),
        (invalid, joining("a").with_rack_id(Some(text("")))),
        (invalid, joining("a").with_rebalance_timeout_ms(-1)),
        (invalid, joining("a").with_topic_partitions(None)),
        (invalid, joining("a").with_subscribed_topic_names(None)),
        (invalid, joining("a").with_member_epoch(-2)),
        (invalid, joining("a").with_member_epoch(-3)),
        (invalid, joining("a").with_instance_id(Some(text(&"x".repeat(250))))),
        (Kafka::UnsupportedAssignor, joining("a").with_server_assignor(Some(text("sticky")))),
        (
            Kafka::InvalidRegularExpression,
            joining("a").with_subscribed_topic_regex(Some(text("("))),
        ),
        (Kafka::UnknownMemberId, joining("a").with_member_epoch(1)),
    ];
    for (error, request) in cases {
        let refused = call(&groups, 1, request.clone()).await;
        assert_eq!(refused.error_code, error.code(), "{request:?}: {refused:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn consumer_groups_are_described_and_listed() {
    let groups = coordinator_over(&MemoryControl::default());
    let request = joining("a").with_subscribed_topic_regex(Some(text("u.*")));
    assert_eq!(call(&groups, 1, request).await.error_code, 0);
    for version in 0..=1 {
        let request = ConsumerGroupDescribeRequest::default()
            .with_group_ids(vec![group(), GroupId(text("nobody"))]);
        let (response, _memory) = consumer_group_describe::respond(
            GroupService::new(&groups, &OneTopic, &CALLER),
            version,
            request,
        )
        .await;
        let response = over_the_wire(version, &response);
        let [known, unknown] = response.groups.as_slice() else { panic!("{response:?}") };
        assert_eq!((known.error_code, &*known.group_state), (0, "Stable"));
        assert_eq!((known.group_epoch, &*known.assignor_name), (1, "uniform"));
        let [member] = known.members.as_slice() else { panic!("{known:?}") };
        assert_eq!((&*member.member_id, &*member.client_id, member.member_epoch), ("a", "app", 1));
        assert_eq!(member.subscribed_topic_regex.as_deref(), Some("u.*"));
        let [topic] = member.assignment.topic_partitions.as_slice() else { panic!("{member:?}") };
        assert_eq!((&**topic.topic_name, topic.partitions.len()), ("t", 4));
        assert_eq!(member.assignment, member.target_assignment);
        assert_eq!(unknown.error_code, Kafka::GroupIdNotFound.code());
    }
    let list = async |request| {
        let (response, _memory) = list_groups::respond(service(&groups), 5, request).await;
        response.groups
    };
    let by_type = |name| ListGroupsRequest::default().with_types_filter(vec![text(name)]);
    assert!(list(by_type("classic")).await.is_empty());
    let listed = list(by_type("consumer")).await;
    let [only] = listed.as_slice() else { panic!("{listed:?}") };
    assert_eq!((&*only.group_state, &*only.group_type), ("Stable", "consumer"));
}

#[tokio::test(start_paused = true)]
async fn a_member_reads_offsets_under_its_epoch() {
    let groups = coordinator_over(&MemoryControl::default());
    call(&groups, 1, joining("a")).await;
    for (member_id, epoch, error) in [
        (None, -1, 0),
        (Some("a"), 1, 0),
        (Some("a"), 2, Kafka::StaleMemberEpoch.code()),
        (Some("b"), 1, Kafka::UnknownMemberId.code()),
    ] {
        let wanted = OffsetFetchRequestGroup::default()
            .with_group_id(group())
            .with_member_id(member_id.map(text))
            .with_member_epoch(epoch)
            .with_topics(None);
        let request = OffsetFetchRequest::default().with_groups(vec![wanted]);
        let (response, _memory) =
            offset_fetch::respond(GroupService::new(&groups, &OneTopic, &CALLER), 9, request).await;
        assert_eq!(response.groups[0].error_code, error, "{member_id:?} {epoch}");
    }
}

/// An upgraded cluster whose feature level has not been raised yet.
#[tokio::test(start_paused = true)]
async fn a_cluster_that_cannot_store_consumer_groups_says_so() {
    let control = MemoryControl::at_feature_level(1);
    let groups = coordinator_over(&control);
    let refused = call(&groups, 1, joining("a")).await;
    assert_eq!(refused.error_code, Kafka::UnsupportedVersion.code(), "{refused:?}");
}

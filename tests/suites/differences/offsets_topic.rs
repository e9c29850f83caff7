//! Questions of clients that treat `__consumer_offsets` like any topic.

use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, GroupId, OffsetCommitRequest, OffsetFetchRequest,
};
use ottla_tests::raw::topic_name;

use super::case::{Case, OFFSETS, case, fetch, text};
use super::groups::with_id;
use super::records::list;

/// The questions before any group has a record.
pub fn of_empty_topic() -> Vec<Case> {
    vec![
        case("the first of the offsets topic", list(OFFSETS, 49, -2)),
        case("the last of the offsets topic", list(OFFSETS, 49, -1)),
        case("the offsets topic", fetch(OFFSETS, 49, 0).with_max_wait_ms(0)),
    ]
}

/// The questions of groups that read the topic.
pub fn of_readers() -> Vec<Case> {
    let group = || GroupId(text("watchers"));
    let partition = OffsetCommitRequestPartition::default().with_partition_index(49);
    let topic = OffsetCommitRequestTopic::default()
        .with_name(topic_name(OFFSETS))
        .with_unknown_tagged_fields(with_id(OFFSETS))
        .with_partitions(vec![partition]);
    let commit = OffsetCommitRequest::default().with_group_id(group()).with_topics(vec![topic]);
    let committed = OffsetFetchRequest::default().with_group_id(group()).with_topics(None);
    let join = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text("patterns")))
        .with_member_id(text("m"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_regex(Some(text(".*_offsets")))
        .with_topic_partitions(Some(Vec::new()));
    vec![
        case("in the offsets topic", commit),
        case("in the offsets topic", committed).since(2),
        // Kafka resolves a pattern in the background.
        case("a pattern for the offsets topic", join).after_change(),
    ]
}

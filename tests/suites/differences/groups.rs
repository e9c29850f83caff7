//! Questions about groups and their offsets.

use bytes::Bytes;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::{
    DeleteGroupsRequest, DescribeGroupsRequest, FindCoordinatorRequest, GroupId, HeartbeatRequest,
    JoinGroupRequest, LeaveGroupRequest, ListGroupsRequest, OffsetCommitRequest,
    OffsetDeleteRequest, OffsetFetchRequest, SyncGroupRequest,
};
use ottla_tests::raw::topic_name;
use ottla_wire::codec::{TOPIC_ID, TaggedFields};

use super::case::{Case, TOPIC, by_version, case, id_of, own_name, text};

fn group(name: &str) -> GroupId {
    GroupId(text(name))
}

/// The field that names a topic from version 10 on. Earlier versions ignore it.
pub fn with_id(topic: &str) -> TaggedFields {
    [TOPIC_ID.with(id_of(topic).as_u128().cast_signed())].into()
}

/// All questions of this file.
pub fn cases() -> Vec<Case> {
    [coordinators(), members(), offsets(), lists()].into_iter().flatten().collect()
}

fn coordinators() -> Vec<Case> {
    let one =
        |key: &str, kind| FindCoordinatorRequest::default().with_key(text(key)).with_key_type(kind);
    let several = |keys: &[&str], kind| {
        let keys = keys.iter().map(|key| text(key)).collect();
        FindCoordinatorRequest::default().with_coordinator_keys(keys).with_key_type(kind)
    };
    vec![
        case("of a group", one("readers", 0)).varied(),
        case("of an unknown type", one("readers", 9)),
        case("of groups", several(&["readers", "writers"], 0)).varied(),
        case("of groups of an unknown type", several(&["readers"], 9)),
    ]
}

fn members() -> Vec<Case> {
    let join = |name: &str, session_ms, protocols: &[&str]| {
        let protocol = |name: &&str| {
            JoinGroupRequestProtocol::default().with_name(text(name)).with_metadata(Bytes::new())
        };
        JoinGroupRequest::default()
            .with_group_id(group(name))
            .with_session_timeout_ms(session_ms)
            .with_rebalance_timeout_ms(session_ms)
            .with_protocol_type(text("consumer"))
            .with_protocols(protocols.iter().map(protocol).collect())
    };
    let sync = |name: &str| {
        SyncGroupRequest::default()
            .with_group_id(group(name))
            .with_member_id(text("nobody"))
            .with_generation_id(3)
    };
    let beat = |name: &str| {
        HeartbeatRequest::default()
            .with_group_id(group(name))
            .with_member_id(text("nobody"))
            .with_generation_id(3)
    };
    let nobody = || vec![MemberIdentity::default().with_member_id(text("nobody"))];
    vec![
        case("without a group", join("", 10_000, &["range"])),
        case("with a short session", join("hasty", 1, &["range"])),
        case("with a long session", join("patient", i32::MAX, &["range"])),
        case("without a protocol", join("silent", 10_000, &[])),
        // A variation joins as a new member. It does not meet that of another version, and outlives the test.
        by_version("an unknown member", move |version| {
            let group = own_name("strangers", version);
            join(&group, 300_000, &["range"]).with_member_id(text("nobody"))
        })
        .varied(),
        case("an unknown group", sync("none")),
        case("without a group", sync("")),
        case("an unknown group", beat("none")),
        case("without a group", beat("")),
        case(
            "an unknown group",
            LeaveGroupRequest::default()
                .with_group_id(group("none"))
                .with_member_id(text("nobody")),
        )
        .varied(),
        case(
            "members of an unknown group",
            LeaveGroupRequest::default().with_group_id(group("none")).with_members(nobody()),
        )
        .varied(),
    ]
}

fn offsets() -> Vec<Case> {
    let commit = |name: &str, topic: &str, partition, metadata: &str| {
        let partition = OffsetCommitRequestPartition::default()
            .with_partition_index(partition)
            .with_committed_offset(2)
            .with_committed_metadata(Some(text(metadata)));
        let topic = OffsetCommitRequestTopic::default()
            .with_unknown_tagged_fields(with_id(topic))
            .with_name(topic_name(topic))
            .with_partitions(vec![partition]);
        OffsetCommitRequest::default()
            .with_group_id(group(name))
            .with_generation_id_or_member_epoch(-1)
            .with_topics(vec![topic])
    };
    let fetch = |name: &str, topic: &str| {
        let topic = OffsetFetchRequestTopic::default()
            .with_name(topic_name(topic))
            .with_partition_indexes(vec![0, 1]);
        OffsetFetchRequest::default().with_group_id(group(name)).with_topics(Some(vec![topic]))
    };
    let fetch_groups = |names: &[&str], topic: Option<&str>| {
        let topics = topic.map(|topic| {
            let topic = OffsetFetchRequestTopics::default()
                .with_unknown_tagged_fields(with_id(topic))
                .with_name(topic_name(topic));
            vec![topic.with_partition_indexes(vec![0, 1])]
        });
        let of_group = |name: &&str| {
            OffsetFetchRequestGroup::default()
                .with_group_id(group(name))
                .with_topics(topics.clone())
        };
        OffsetFetchRequest::default().with_groups(names.iter().map(of_group).collect())
    };
    let delete = |name: &str, partition| {
        let partition = OffsetDeleteRequestPartition::default().with_partition_index(partition);
        let topic = OffsetDeleteRequestTopic::default()
            .with_name(topic_name(TOPIC))
            .with_partitions(vec![partition]);
        OffsetDeleteRequest::default().with_group_id(group(name)).with_topics(vec![topic])
    };
    vec![
        case("without members", commit("readers", TOPIC, 0, "mine")).varied(),
        case("of a missing partition", commit("readers", TOPIC, 9, "")),
        case("of a missing topic", commit("readers", "missing", 0, "")),
        case("with long metadata", commit("readers", TOPIC, 1, &"m".repeat(5_000))),
        case("without a group", commit("", TOPIC, 0, "")),
        case(
            "of a generation that never was",
            commit("readers", TOPIC, 0, "")
                .with_generation_id_or_member_epoch(3)
                .with_member_id(text("nobody")),
        ),
        case("of a topic", fetch("readers", TOPIC)).varied(),
        case("of a missing topic", fetch("readers", "missing")),
        case("of an unknown group", fetch("none", TOPIC)),
        case("of groups", fetch_groups(&["readers", "none"], Some(TOPIC))).varied(),
        case("all of groups", fetch_groups(&["readers", "none"], None)),
        case("of a missing partition", delete("readers", 9)),
        case("of an unknown group", delete("none", 0)),
        case("of a partition", delete("readers", 0)).varied(),
    ]
}

fn lists() -> Vec<Case> {
    let describe = |names: &[&str]| {
        DescribeGroupsRequest::default().with_groups(names.iter().map(|name| group(name)).collect())
    };
    let delete = |names: &[&str]| {
        DeleteGroupsRequest::default()
            .with_groups_names(names.iter().map(|name| group(name)).collect())
    };
    vec![
        case("an empty and an unknown group", describe(&["readers", "none"])).varied(),
        case("a group without a name", describe(&[""])),
        case("all", ListGroupsRequest::default()).varied(),
        case("by state", ListGroupsRequest::default().with_states_filter(vec![text("Stable")])),
        case(
            "by an unknown state",
            ListGroupsRequest::default().with_states_filter(vec![text("Odd")]),
        ),
        case("by type", ListGroupsRequest::default().with_types_filter(vec![text("classic")]))
            .varied(),
        case("an unknown group", delete(&["none"])).varied(),
        case("a group without a name", delete(&[""])),
    ]
}

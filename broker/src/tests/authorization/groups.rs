//! The groups that a client sees, and the topics that it sees in them.

use kafka_protocol::messages::*;
use ottla_format::command::CommittedOffset;
use ottla_model::AclOperation::{Describe, Read};
use ottla_model::{NamespaceName, Offset};
use ottla_service::{CommitAuthor, PartitionsOf};

use super::{
    GuardedWorld, OFFSETS_TOPIC, TOPIC_DENIED, add, bits, on_cluster, on_group, on_topic, text,
};

/// Commits an offset in the first partition of a topic.
pub(super) async fn commit_as_admin(guarded: &GuardedWorld, group: &str, topic: &str) {
    let author = CommitAuthor {
        member_id: "".into(),
        instance_id: None,
        generation: -1,
        supports_group_id_not_found: true,
        transaction: None,
    };
    let offset = CommittedOffset { offset: Offset(5), leader_epoch: -1, metadata: "".into() };
    let offsets = vec![PartitionsOf::new(topic.to_owned(), [(0, offset)])];
    let (service, admin) = (guarded.world.broker.service(), guarded.admin());
    let committed = service.groups(&admin).commit_offsets(group.into(), author, offsets).await;
    assert_eq!(committed[0].partitions, [(0, Ok(()))]);
}

#[tokio::test]
async fn lists_of_groups_and_of_offsets_have_only_described_names() {
    let mut guarded = GuardedWorld::start().await;
    for (group, topic) in [("own", "shown"), ("own", "hidden"), ("other", "shown")] {
        guarded.topic(topic).await;
        commit_as_admin(&guarded, group, topic).await;
    }
    for (right, wanted) in
        [(on_cluster(Describe), &["other", "own"][..]), (on_group("own", Read), &["own"])]
    {
        guarded.set(&[right, on_topic("shown", Describe)]);
        let listed = guarded.client.call(4, &ListGroupsRequest::default()).await.groups;
        assert_eq!(listed.iter().map(|one| one.group_id.as_str()).collect::<Vec<_>>(), wanted);
    }
    let all = OffsetFetchRequest::default().with_group_id(text("own")).with_topics(None);
    let topics = guarded.client.call(7, &all).await.topics;
    assert_eq!(topics.iter().map(|one| one.name.as_str()).collect::<Vec<_>>(), ["shown"]);

    let mut named = all;
    for name in ["hidden", "shown"] {
        let topic = add(named.topics.get_or_insert_default());
        (topic.name, topic.partition_indexes) = (text(name), vec![0]);
    }
    let topics = guarded.client.call(7, &named).await.topics;
    let offsets = topics.iter().map(|one| &one.partitions[0]);
    let offsets: Vec<_> = offsets.map(|one| (one.error_code, one.committed_offset)).collect();
    assert_eq!(offsets, [(TOPIC_DENIED, -1), (0, 5)]);

    let describe = DescribeGroupsRequest::default()
        .with_groups(vec![text("own")])
        .with_include_authorized_operations(true);
    let described = guarded.client.call(5, &describe).await.groups.remove(0);
    assert_eq!(described.authorized_operations, bits(&[Read, Describe]));
}

#[tokio::test]
async fn a_consumer_group_shows_neither_its_member_nor_an_operator_a_hidden_topic() {
    let mut guarded = GuardedWorld::start().await;
    let shown = guarded.topic("shown").await;
    guarded.topic("hidden").await;
    guarded.set(&[on_group("g", Read), on_topic("shown", Read)]);
    let join = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(text("g"))
        .with_member_id(text("m"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_regex(Some(text(".*")))
        .with_topic_partitions(Some(Vec::new()));
    let assigned = guarded.client.call(1, &join).await.assignment.unwrap().topic_partitions;
    assert_eq!(assigned.iter().map(|one| one.topic_id).collect::<Vec<_>>(), [shown]);

    let describe = ConsumerGroupDescribeRequest::default().with_group_ids(vec![text("g")]);
    let described = guarded.client.call(1, &describe).await.groups.remove(0);
    assert_eq!((described.error_code, described.members.len()), (0, 1));
    guarded.set(&[on_group("g", Describe)]);
    let described = guarded.client.call(1, &describe).await.groups.remove(0);
    assert_eq!((described.error_code, described.members.len()), (TOPIC_DENIED, 0));
}

#[tokio::test]
async fn a_pattern_matches_the_offsets_topic_by_the_rights_in_its_namespace() {
    for namespace in [NamespaceName::default(), NamespaceName::new("red").unwrap()] {
        let mut guarded = GuardedWorld::within(namespace).await;
        guarded.topic("t").await;
        for (readable, partitions) in [("t", 1), (OFFSETS_TOPIC, 50)] {
            guarded.set(&[on_group(readable, Read), on_topic(readable, Read)]);
            let join = ConsumerGroupHeartbeatRequest::default()
                .with_group_id(text(readable))
                .with_member_id(text("m"))
                .with_rebalance_timeout_ms(60_000)
                .with_subscribed_topic_regex(Some(text(".*")))
                .with_topic_partitions(Some(Vec::new()));
            let assigned = guarded.client.call(1, &join).await.assignment.unwrap().topic_partitions;
            let counts: Vec<_> = assigned.iter().map(|topic| topic.partitions.len()).collect();
            assert_eq!(counts, [partitions], "{readable}");
        }
    }
}

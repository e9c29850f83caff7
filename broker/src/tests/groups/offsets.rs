//! OffsetCommit and OffsetFetch as clients send them, in every version.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::{
    OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse,
    TopicName as KafkaName,
};
use ottla_control_api::view::TopicInfo;
use ottla_groups::GroupCoordinator;
use ottla_model::{TopicId, TopicName};
use ottla_service::{GroupService, TopicLookup};
use ottla_test_kit::MemoryControl;

use super::{CALLER, group, over_the_wire, service, text};
use crate::api::{offset_commit, offset_fetch};
use crate::testing::coordinator_over;

/// The topics `orders` and `late`, with 3 partitions each; the broker may not know `late` yet.
pub struct KnownTopics {
    late: bool,
}

impl KnownTopics {
    fn known(&self) -> Vec<TopicInfo> {
        let topic = |id, name: &str| {
            TopicInfo::new(TopicId(id), TopicName::new(name).unwrap(), 3, 1, BTreeMap::new())
        };
        let mut all = vec![topic(1, "orders")];
        all.extend(self.late.then(|| topic(2, "late")));
        all
    }
}

impl TopicLookup for KnownTopics {
    fn by_name(&self, name: &TopicName) -> Option<Arc<TopicInfo>> {
        self.known().into_iter().find(|topic| topic.name == *name).map(Arc::new)
    }

    fn by_id(&self, id: TopicId) -> Option<Arc<TopicInfo>> {
        self.known().into_iter().find(|topic| topic.id == id).map(Arc::new)
    }

    fn all(&self) -> Vec<Arc<TopicInfo>> {
        self.known().into_iter().rev().map(Arc::new).collect()
    }

    fn catch_up(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

pub const ALL_TOPICS: KnownTopics = KnownTopics { late: true };

pub fn committed(partition: i32, offset: i64, metadata: &str) -> OffsetCommitRequestPartition {
    OffsetCommitRequestPartition::default()
        .with_partition_index(partition)
        .with_committed_offset(offset)
        .with_committed_metadata(Some(text(metadata)))
}

pub async fn commit(
    groups: &GroupCoordinator,
    version: i16,
    topics: Vec<(&str, Vec<OffsetCommitRequestPartition>)>,
) -> OffsetCommitResponse {
    let topics = topics.into_iter().map(|(name, partitions)| {
        OffsetCommitRequestTopic::default()
            .with_name(KafkaName(text(name)))
            .with_partitions(partitions)
    });
    let request = OffsetCommitRequest::default()
        .with_group_id(group())
        .with_generation_id_or_member_epoch(-1)
        .with_topics(topics.collect());
    let response = offset_commit::respond(service(groups), version, request).await;
    over_the_wire(version, &response)
}

fn codes(response: &OffsetCommitResponse) -> Vec<i16> {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|partition| partition.error_code).collect()
}

/// Asks for partitions of a topic, or for everything, in the way of the version.
async fn fetch(
    groups: &GroupCoordinator,
    known: &KnownTopics,
    version: i16,
    asked: Option<(&str, Vec<i32>)>,
) -> OffsetFetchResponse {
    let request = if version < 8 {
        let topics = asked.map(|(name, partitions)| {
            vec![
                OffsetFetchRequestTopic::default()
                    .with_name(KafkaName(text(name)))
                    .with_partition_indexes(partitions),
            ]
        });
        OffsetFetchRequest::default().with_group_id(group()).with_topics(topics)
    } else {
        let topics = asked.map(|(name, partitions)| {
            vec![
                OffsetFetchRequestTopics::default()
                    .with_name(KafkaName(text(name)))
                    .with_partition_indexes(partitions),
            ]
        });
        let named = OffsetFetchRequestGroup::default().with_group_id(group()).with_topics(topics);
        OffsetFetchRequest::default().with_groups(vec![named])
    };
    let (response, _) =
        offset_fetch::respond(GroupService::new(groups, known, &CALLER), version, request).await;
    over_the_wire(version, &response)
}

/// (topic, partition, offset, leader epoch, metadata) of all partitions in a response of any
/// version.
fn offsets(version: i16, response: &OffsetFetchResponse) -> Vec<(String, i32, i64, i32, String)> {
    let mut offsets = Vec::new();
    for topic in &response.topics {
        assert!(version < 8);
        for p in &topic.partitions {
            let metadata = p.metadata.as_deref().unwrap_or_default().to_owned();
            let (offset, epoch) = (p.committed_offset, p.committed_leader_epoch);
            offsets.push((topic.name.0.to_string(), p.partition_index, offset, epoch, metadata));
        }
    }
    for topic in response.groups.iter().flat_map(|group| &group.topics) {
        for p in &topic.partitions {
            let metadata = p.metadata.as_deref().unwrap_or_default().to_owned();
            let (offset, epoch) = (p.committed_offset, p.committed_leader_epoch);
            offsets.push((topic.name.0.to_string(), p.partition_index, offset, epoch, metadata));
        }
    }
    offsets
}

#[tokio::test(start_paused = true)]
async fn offsets_are_stored_and_returned_in_every_version() {
    for version in 2..=9 {
        let groups = coordinator_over(&MemoryControl::default());
        let leader_epoch = if version >= 6 { 1 } else { -1 };
        let first = committed(0, 42, "näh").with_committed_leader_epoch(leader_epoch);
        // No record has this epoch.
        let second =
            committed(2, 7, "").with_committed_leader_epoch(if version >= 6 { 4 } else { -1 });
        let done = commit(&groups, version, vec![("orders", vec![first, second])]).await;
        assert_eq!(codes(&done), [0, 0]);

        let asked = Some(("orders", vec![0, 1, 2]));
        let fetched = fetch(&groups, &ALL_TOPICS, version, asked).await;
        let epoch = if version >= 6 { 1 } else { -1 };
        let expected = [
            ("orders".to_owned(), 0, 42, epoch, "näh".to_owned()),
            ("orders".to_owned(), 1, -1, -1, String::new()),
            ("orders".to_owned(), 2, 7, -1, String::new()),
        ];
        assert_eq!(offsets(version, &fetched), expected, "version {version}");
        let all = fetch(&groups, &ALL_TOPICS, version, None).await;
        let expected = [expected[0].clone(), expected[2].clone()];
        assert_eq!(offsets(version, &all), expected, "version {version}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_partition_that_cannot_be_committed_fails_alone() {
    let control = MemoryControl::default();
    let groups = coordinator_over(&control);
    let long = "x".repeat(4_097);
    let topics = vec![
        (
            "orders",
            vec![
                committed(0, 1, ""),
                committed(3, 1, ""),
                committed(-1, 1, ""),
                committed(1, 1, &long),
            ],
        ),
        ("nowhere", vec![committed(0, 1, "")]),
        ("not a name", vec![committed(0, 1, "")]),
    ];
    let done = commit(&groups, 8, topics).await;
    let unknown = Kafka::UnknownTopicOrPartition.code();
    let too_large = Kafka::OffsetMetadataTooLarge.code();
    assert_eq!(codes(&done), [0, unknown, unknown, too_large, unknown, unknown]);
    assert_eq!(control.stored_group("g").offsets.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_commit_that_names_too_many_partitions_is_refused_for_each() {
    let control = MemoryControl::default();
    let groups = coordinator_over(&control);
    // The same one again and again: it is what is named that costs memory.
    let done = commit(&groups, 8, vec![("orders", vec![committed(0, 1, ""); 100_000])]).await;
    let codes = codes(&done);
    assert_eq!(codes.len(), 100_000);
    assert!(codes.iter().all(|code| *code == Kafka::InvalidCommitOffsetSize.code()));
    assert!(control.stored_group("g").offsets.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_commit_that_is_refused_is_refused_for_every_partition_that_exists() {
    let groups = coordinator_over(&MemoryControl::default());
    for (version, code) in [(8, Kafka::IllegalGeneration), (9, Kafka::GroupIdNotFound)] {
        let topic = OffsetCommitRequestTopic::default()
            .with_name(KafkaName(text("orders")))
            .with_partitions(vec![committed(0, 1, ""), committed(9, 1, "")]);
        let request = OffsetCommitRequest::default()
            .with_group_id(group())
            .with_generation_id_or_member_epoch(5)
            .with_member_id(text("m"))
            .with_topics(vec![topic]);
        let refused = offset_commit::respond(service(&groups), version, request).await;
        assert_eq!(codes(&refused), [code.code(), Kafka::UnknownTopicOrPartition.code()]);
    }
}

#[tokio::test(start_paused = true)]
async fn offsets_of_a_topic_that_the_view_lacks_are_not_answered_none() {
    let groups = coordinator_over(&MemoryControl::default());
    commit(
        &groups,
        8,
        vec![("late", vec![committed(0, 9, "")]), ("orders", vec![committed(0, 1, "")])],
    )
    .await;
    let behind = KnownTopics { late: false };
    let loading = Kafka::CoordinatorLoadInProgress.code();
    for asked in [Some(("late", vec![0])), None] {
        let fetched = fetch(&groups, &behind, 9, asked.clone()).await;
        assert_eq!(fetched.groups[0].error_code, loading);
        let fetched = fetch(&groups, &behind, 7, asked).await;
        assert_eq!(fetched.error_code, loading);
    }
    let known = fetch(&groups, &behind, 9, Some(("orders", vec![0]))).await;
    assert_eq!((known.groups[0].error_code, offsets(9, &known)[0].2), (0, 1));
    let first = fetch(&groups, &behind, 1, Some(("late", vec![0, 1]))).await;
    assert!(first.topics[0].partitions.iter().all(|p| p.error_code == loading));
}

#[tokio::test(start_paused = true)]
async fn an_unknown_topic_or_group_has_no_offsets() {
    let groups = coordinator_over(&MemoryControl::default());
    let fetched = fetch(&groups, &ALL_TOPICS, 9, Some(("nowhere", vec![0]))).await;
    assert_eq!(fetched.groups[0].error_code, 0);
    assert_eq!(offsets(9, &fetched)[0].2, -1);
}

#[tokio::test(start_paused = true)]
async fn offsets_that_cannot_be_read_receive_a_retriable_error() {
    let control = MemoryControl::default();
    let groups = coordinator_over(&control);
    control.set_unavailable(true);
    let begun = tokio::time::Instant::now();
    let fetched = fetch(&groups, &ALL_TOPICS, 9, Some(("orders", vec![0]))).await;
    assert_eq!(fetched.groups[0].error_code, Kafka::CoordinatorLoadInProgress.code());
    assert!(begun.elapsed() <= Duration::from_secs(5));
}

/// The metadata of a group with a thousand members has megabytes, and each member fetches offsets.
#[tokio::test(start_paused = true)]
async fn a_fetch_reads_the_offsets_without_the_members() {
    let control = MemoryControl::default();
    let groups = coordinator_over(&control);
    commit(&groups, 8, vec![("orders", vec![committed(0, 7, "")])]).await;
    let reads = control.group_reads();
    let asked = Some(("orders", vec![0]));
    let found = fetch(&groups, &ALL_TOPICS, 7, asked).await;
    assert_eq!(found.topics[0].partitions[0].committed_offset, 7);
    assert_eq!(control.group_reads(), reads);
}

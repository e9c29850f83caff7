//! Questions about share groups.

use std::collections::BTreeMap;

use kafka_protocol::messages::DescribeShareGroupOffsetsRequest;
use kafka_protocol::messages::describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
};
use kafka_protocol::messages::share_group_describe_response::DescribedGroup;
use ottla_wire::codec::{DELIVERY_COUNTS, LAG, WANTS_COUNTS};
use serde::Serialize;

use crate::cluster::ClusterClient;
use crate::failure::Failure;
use crate::groups::{DescribedMember, GroupRow, GroupWithMembers, attempt, group_id, serves};
use crate::kafka::topic_name;
use crate::topics::NamedPartition;

/// The type and the protocol of share groups.
pub const SHARE: &str = "share";

/// The first version of DescribeShareGroupOffsets with the lag.
const OFFSETS_VERSION: i16 = 1;

/// The progress of a share group in a partition. Kafka reports only its start and its lag.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DeliveryFigures {
    /// The start offset.
    #[serde(skip)]
    pub start: i64,
    /// The records that are not finished.
    #[serde(skip)]
    pub lag: i64,
    /// The records that members hold.
    pub in_flight: Option<u64>,
    /// The records that wait for their dead letters.
    pub pending_dead_letters: Option<u64>,
    /// The deliveries that were not a record's first.
    pub redelivered: Option<u64>,
    /// The records that were rejected, or have reached the delivery limit.
    pub failed: Option<u64>,
}

/// Whether the cluster has share groups.
pub async fn has_share_groups(client: &mut ClusterClient) -> Result<bool, Failure> {
    serves::<DescribeShareGroupOffsetsRequest>(client, OFFSETS_VERSION).await
}

/// The partitions with a start offset. A group of another kind has none.
pub async fn deliveries(
    client: &mut ClusterClient,
    group: &str,
) -> Result<BTreeMap<NamedPartition, DeliveryFigures>, Failure> {
    describe_offsets(client, group, None).await
}

/// The same among partitions of one topic, under any of its names.
pub(crate) async fn deliveries_in(
    client: &mut ClusterClient,
    group: &str,
    topic: &str,
    partitions: Vec<i32>,
) -> Result<BTreeMap<NamedPartition, DeliveryFigures>, Failure> {
    let wanted = DescribeShareGroupOffsetsRequestTopic::default()
        .with_topic_name(topic_name(topic))
        .with_partitions(partitions);
    describe_offsets(client, group, Some(vec![wanted])).await
}

async fn describe_offsets(
    client: &mut ClusterClient,
    group: &str,
    topics: Option<Vec<DescribeShareGroupOffsetsRequestTopic>>,
) -> Result<BTreeMap<NamedPartition, DeliveryFigures>, Failure> {
    let wanted = DescribeShareGroupOffsetsRequestGroup::default()
        .with_group_id(group_id(group))
        .with_topics(topics);
    let request = DescribeShareGroupOffsetsRequest::default()
        .with_groups(vec![wanted])
        .with_unknown_tagged_fields([WANTS_COUNTS.with(1)].into());
    let mut retries = client.retries();
    let topics = loop {
        let described =
            client.read(OFFSETS_VERSION, &request).await?.groups.pop().unwrap_or_default();
        match attempt(group, described.error_code)? {
            Ok(()) => break described.topics,
            Err(failure) => retries.pause(failure).await?,
        }
    };
    let mut found = BTreeMap::new();
    for topic in topics {
        for one in topic.partitions.iter().filter(|one| one.start_offset >= 0) {
            let fields = &one.unknown_tagged_fields;
            let [in_flight, pending_dead_letters, redelivered, failed] =
                DELIVERY_COUNTS.map(|count| count.get(fields).try_into().ok());
            let (start, lag) = (one.start_offset, LAG.get(fields).max(0) as i64);
            let figures = DeliveryFigures {
                start,
                lag,
                in_flight,
                pending_dead_letters,
                redelivered,
                failed,
            };
            found.insert((topic.topic_name.to_string(), one.partition_index), figures);
        }
    }
    Ok(found)
}

pub(super) fn shared(coordinator: i32, group: DescribedGroup) -> GroupWithMembers {
    let members = group.members.into_iter().map(|member| DescribedMember {
        member: member.member_id.to_string(),
        client: member.client_id.to_string(),
        host: member.client_host.to_string(),
        instance: None,
        partitions: member
            .assignment
            .topic_partitions
            .into_iter()
            .map(|one| (one.topic_name.to_string(), one.partitions))
            .collect(),
        tasks: None,
    });
    let row = GroupRow {
        group: group.group_id.to_string(),
        state: group.group_state.to_string(),
        protocol_type: SHARE.to_owned(),
        coordinator,
        group_protocol: SHARE.to_owned(),
    };
    GroupWithMembers { row, members: members.collect(), topology: None, not_ready_reason: None }
}

//! The requests of share groups, about one topic.

use std::ops::Range;

use kafka_protocol::messages::{
    AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequest, IncrementalAlterConfigsRequest, ShareAcknowledgeRequest,
    ShareFetchRequest, ShareGroupHeartbeatRequest,
};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

/// The type of an acknowledgement for a processed record.
pub const ACCEPT: i8 = 1;
/// That for a record that should be delivered again.
pub const RELEASE: i8 = 2;
/// That for a record that cannot be processed.
pub const REJECT: i8 = 3;
/// That for a lock that should start again.
pub const RENEW: i8 = 4;

/// A partition, offsets in it, and the type of their acknowledgement.
pub type TypedOffsets = (i32, Range<i64>, i8);

fn text<T: From<StrBytes>>(text: &str) -> T {
    StrBytes::from_string(text.to_owned()).into()
}

fn add<T: Default>(list: &mut Vec<T>) -> &mut T {
    list.push(T::default());
    list.last_mut().expect("it has an element")
}

/// Sets configs of a group, or of all brokers.
pub fn configure(group: Option<&str>, configs: &[(&str, &str)]) -> IncrementalAlterConfigsRequest {
    const BROKER: i8 = 4;
    const GROUP: i8 = 32;
    let mut request = IncrementalAlterConfigsRequest::default();
    let resource = add(&mut request.resources);
    (resource.resource_type, resource.resource_name) =
        (group.map_or(BROKER, |_| GROUP), text(group.unwrap_or_default()));
    for (name, value) in configs {
        let config = add(&mut resource.configs);
        (config.name, config.value) = (text(name), Some(text(value)));
    }
    request
}

/// Joins a group.
pub fn join(group: &str, member: &str, topic: &str) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest::default()
        .with_group_id(text(group))
        .with_member_id(text(member))
        .with_subscribed_topic_names(Some(vec![text(topic)]))
}

/// Sets start offsets.
pub fn reset(
    group: &str,
    topic: &str,
    partitions: Range<i32>,
    start: i64,
) -> AlterShareGroupOffsetsRequest {
    let mut request = AlterShareGroupOffsetsRequest::default().with_group_id(text(group));
    let named = add(&mut request.topics);
    named.topic_name = text(topic);
    for index in partitions {
        let partition = add(&mut named.partitions);
        (partition.partition_index, partition.start_offset) = (index, start);
    }
    request
}

/// Describes start offsets.
pub fn describe(
    group: &str,
    topic: &str,
    partitions: Range<i32>,
) -> DescribeShareGroupOffsetsRequest {
    let mut request = DescribeShareGroupOffsetsRequest::default();
    let described = add(&mut request.groups);
    described.group_id = text(group);
    let named = add(described.topics.insert(Vec::new()));
    (named.topic_name, named.partitions) = (text(topic), partitions.collect());
    request
}

/// Deletes start offsets.
pub fn delete(group: &str, topic: &str) -> DeleteShareGroupOffsetsRequest {
    let mut request = DeleteShareGroupOffsetsRequest::default().with_group_id(text(group));
    add(&mut request.topics).topic_name = text(topic);
    request
}

/// A client's side of a share session. Each request takes the next epoch.
#[derive(Clone, Debug)]
pub struct SessionRequests {
    /// The group.
    pub group: String,
    /// The member's id.
    pub member: String,
    /// The topic's id.
    pub topic: Uuid,
    /// The partitions that each fetch names.
    pub partitions: Vec<i32>,
    /// The epoch of the next request.
    pub epoch: i32,
}

impl SessionRequests {
    /// A session for partition 0.
    pub fn new(group: &str, member: &str, topic: Uuid) -> Self {
        Self {
            group: group.to_owned(),
            member: member.to_owned(),
            topic,
            partitions: vec![0],
            epoch: 0,
        }
    }

    /// A ShareFetch without a wait.
    pub fn fetch(&mut self, records_max: i32, acknowledged: &[TypedOffsets]) -> ShareFetchRequest {
        let mut request = ShareFetchRequest::default()
            .with_group_id(Some(text(&self.group)))
            .with_member_id(Some(text(&self.member)))
            .with_share_session_epoch(self.epoch)
            .with_min_bytes(1)
            .with_max_bytes(1 << 20)
            .with_max_records(records_max)
            .with_batch_size(500);
        self.epoch += 1;
        let topic = add(&mut request.topics);
        topic.topic_id = self.topic;
        for index in &self.partitions {
            let partition = add(&mut topic.partitions);
            partition.partition_index = *index;
            for (_, offsets, kind) in acknowledged.iter().filter(|one| one.0 == *index) {
                let batch = add(&mut partition.acknowledgement_batches);
                (batch.first_offset, batch.last_offset) = (offsets.start, offsets.end - 1);
                batch.acknowledge_types.push(*kind);
            }
        }
        request
    }

    /// A ShareAcknowledge in partition 0, with one type for all offsets or one for each.
    pub fn acknowledge(&mut self, offsets: Range<i64>, types: &[i8]) -> ShareAcknowledgeRequest {
        let mut request = ShareAcknowledgeRequest::default()
            .with_group_id(Some(text(&self.group)))
            .with_member_id(Some(text(&self.member)))
            .with_share_session_epoch(self.epoch);
        self.epoch += 1;
        let topic = add(&mut request.topics);
        topic.topic_id = self.topic;
        let batch = add(&mut add(&mut topic.partitions).acknowledgement_batches);
        (batch.first_offset, batch.last_offset) = (offsets.start, offsets.end - 1);
        batch.acknowledge_types.extend(types);
        request
    }
}

//! OffsetDelete (key 47), version 0: deletes committed offsets of a group.
//!
//! Offsets of topics that a member subscribes to stay, and their partitions get
//! GROUP_SUBSCRIBED_TO_TOPIC. A group with members of another protocol type than `consumer` keeps all:
//! NON_EMPTY_GROUP. A partition without an offset is no error.
//!
//! Source: `OffsetDeleteRequest.json`, `KafkaApis.handleOffsetDeleteRequest`,
//! `OffsetMetadataManager.deleteOffsets`.

use std::collections::BTreeMap;
use std::sync::Arc;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::offset_delete_request::OffsetDeleteRequestTopic;
use kafka_protocol::messages::offset_delete_response::{
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use kafka_protocol::messages::{ApiKey, OffsetDeleteRequest, OffsetDeleteResponse};
use ottla_control_api::view::TopicInfo;
use ottla_model::{GroupId, PartitionId, TopicName};

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::errors::{self, NamedBy};
use crate::group::{GroupCoordinator, GroupDeletion};
use crate::request::ErrorCodes;
use crate::request::text::text;
use crate::topics;

pub(super) const HANDLER: Handler =
    Handler { key: ApiKey::OffsetDelete, start: |request| Box::pin(request.respond(handle)) };

/// Handles a request. Waits until the deletion is stored.
async fn handle(
    context: &Context,
    _connection: &ConnectionInfo,
    _version: i16,
    request: OffsetDeleteRequest,
) -> OffsetDeleteResponse {
    let is_missing = request.topics.iter().any(|topic| {
        let partitions = topic.partitions.iter().map(|partition| partition.partition_index);
        topics::lacks(&context.view, &topic.name, partitions)
    });
    topics::catch_up(context, is_missing).await;
    let topic = |name: &TopicName| context.view.topic_by_name(name);
    respond(&context.groups, topic, request).await
}

impl ErrorCodes for OffsetDeleteResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

pub(crate) async fn respond(
    groups: &GroupCoordinator,
    topic: impl Fn(&TopicName) -> Option<Arc<TopicInfo>>,
    request: OffsetDeleteRequest,
) -> OffsetDeleteResponse {
    let mut existing: BTreeMap<TopicName, ExistingPartitions> = BTreeMap::new();
    for named in &request.topics {
        let Some(topic) = TopicName::new(&named.name).ok().and_then(|name| topic(&name)) else {
            continue;
        };
        let partitions = named.partitions.iter().map(|partition| partition.partition_index);
        let partitions =
            partitions.filter_map(|index| Some((index, topics::partition(&topic, index).ok()?)));
        existing.entry(topic.name.clone()).or_default().extend(partitions);
    }
    let deleted = existing.iter().map(|(topic, partitions)| {
        let partitions = partitions.values().copied().collect();
        (topic.clone(), partitions)
    });
    let deletion = GroupDeletion::Offsets(deleted.collect());
    let kept = match groups.delete(&GroupId(text(&request.group_id.0)), deletion).await {
        Ok(kept) => kept,
        Err(error) => {
            let code = errors::group(error).code();
            return OffsetDeleteResponse::default().with_error_code(code);
        }
    };
    let topics = request.topics.into_iter().map(|named| {
        let name = TopicName::new(&named.name).ok();
        let found = name.as_ref().and_then(|name| existing.get(name));
        let is_kept = name.as_ref().is_some_and(|name| kept.contains(name));
        topic_response(named, found, is_kept)
    });
    OffsetDeleteResponse::default().with_topics(topics.collect())
}

/// The partitions of a topic that a request names and that exist, by index.
type ExistingPartitions = BTreeMap<i32, PartitionId>;

fn topic_response(
    named: OffsetDeleteRequestTopic,
    existing: Option<&ExistingPartitions>,
    is_kept: bool,
) -> OffsetDeleteResponseTopic {
    let partitions = named.partitions.iter().map(|partition| {
        let index = partition.partition_index;
        let code = match existing.is_some_and(|existing| existing.contains_key(&index)) {
            true if is_kept => Kafka::GroupSubscribedToTopic.code(),
            true => 0,
            false => errors::unknown_topic(NamedBy::Name).code(),
        };
        OffsetDeleteResponsePartition::default().with_partition_index(index).with_error_code(code)
    });
    let partitions = partitions.collect();
    OffsetDeleteResponseTopic::default().with_name(named.name).with_partitions(partitions)
}

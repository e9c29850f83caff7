//! DescribeTopicPartitions (key 75), version 0: topics with their partitions, a page at a time.
//!
//! The partitions are those of Metadata. Topics are in the order of their names; a request without names
//! is for all of them. The response names the partition with which the next page begins. A topic is
//! never created.
//!
//! Sources: KIP-966, Kafka's `DescribeTopicPartitionsRequest.json`,
//! `DescribeTopicPartitionsRequestHandler`, `KRaftMetadataCache.describeTopicResponse`.

use std::collections::BTreeSet;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use kafka_protocol::messages::{
    ApiKey, BrokerId, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
    TopicName as WireName,
};
use ottla_control_api::view::TopicInfo;
use ottla_model::{LEADER_EPOCH, TopicName};
use uuid::Uuid;

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::request::ErrorCodes;
use crate::request::text::kafka_text;
use crate::routing::client_zone;
use crate::routing::placement::Placement;
use crate::security::authorized_operations::ON_TOPIC;
use crate::{errors, limits, topics};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DescribeTopicPartitions,
    start: |request| Box::pin(request.respond(handle)),
};

/// Answers a request.
async fn handle(
    context: &Context,
    connection: &ConnectionInfo,
    _version: i16,
    request: DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    let start = request.cursor.map(|cursor| (cursor.topic_name, cursor.partition_index));
    let is_for_all = request.topics.is_empty();
    let named: BTreeSet<WireName> = request.topics.into_iter().map(|topic| topic.name).collect();
    if let Some((topic, index)) = &start
        && (*index < 0 || !(is_for_all || named.contains(topic)))
    {
        let refused = named.into_iter().map(|name| error(name, Kafka::InvalidRequest));
        return DescribeTopicPartitionsResponse::default().with_topics(refused.collect());
    }
    let is_missing = named.iter().any(|name| topics::lacks(&context.view, name, []));
    topics::catch_up(context, is_missing).await;
    let names = if is_for_all {
        let topics = topics::all(&context.view);
        topics.iter().map(|topic| WireName(kafka_text(topic.name.as_str()))).collect()
    } else {
        named
    };
    let placement = context.placement(&connection.listener);
    let page = Page {
        context,
        placement: &placement,
        zone: client_zone::serving_zone(&context.options, connection, &placement),
        left: request.response_partition_limit.clamp(1, limits::DESCRIBED_PARTITIONS_MAX),
    };
    page.response(names, start, is_for_all)
}

impl ErrorCodes for DescribeTopicPartitionsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.topics.iter().for_each(|topic| count(topic.error_code));
    }
}

/// A response that is being filled.
struct Page<'a> {
    context: &'a Context,
    placement: &'a Placement,
    /// The client's.
    zone: &'a str,
    /// The number of partitions that it still has room for.
    left: i32,
}

impl Page<'_> {
    /// `start` is the first partition. Without names in the request, a topic that was deleted meanwhile is
    /// left out.
    fn response(
        mut self,
        names: BTreeSet<WireName>,
        start: Option<(WireName, i32)>,
        is_for_all: bool,
    ) -> DescribeTopicPartitionsResponse {
        let (first_topic, first_partition) = start.unwrap_or_default();
        let mut described = Vec::new();
        for name in names.into_iter().skip_while(|name| *name < first_topic) {
            let first = if name == first_topic { first_partition } else { 0 };
            let next = |name, index| {
                let cursor = Cursor::default().with_topic_name(name).with_partition_index(index);
                Some(cursor)
            };
            if self.left == 0 {
                return response(described, next(name, 0));
            }
            let topic = match topics::by_name(&self.context.view, &name) {
                Ok(topic) => topic,
                Err(_) if is_for_all => continue,
                Err(unknown) => {
                    let invalid =
                        TopicName::new(&name).err().map(|error| errors::name(&error).kafka);
                    let missing = error(name, invalid.unwrap_or(unknown));
                    described.push(missing.with_topic_authorized_operations(ON_TOPIC));
                    continue;
                }
            };
            let end = topic.partitions.min(first.saturating_add(self.left));
            described.push(self.topic(&topic, first..end));
            if end < topic.partitions {
                return response(described, next(name, end));
            }
            self.left -= (end - first).max(0);
        }
        response(described, None)
    }

    fn topic(
        &self,
        topic: &TopicInfo,
        partitions: std::ops::Range<i32>,
    ) -> DescribeTopicPartitionsResponseTopic {
        let ranked = self.placement.topic(topic);
        let partitions = partitions.map(|index| {
            let nodes: Vec<_> =
                ranked.replicas(index, self.zone).map(|id| BrokerId(id.0)).collect();
            let leader = ranked.leader(index, self.zone).map_or(nodes[0], |id| BrokerId(id.0));
            DescribeTopicPartitionsResponsePartition::default()
                .with_partition_index(index)
                .with_leader_id(leader)
                .with_leader_epoch(LEADER_EPOCH.0)
                .with_isr_nodes(nodes.clone())
                .with_replica_nodes(nodes)
                .with_eligible_leader_replicas(Some(Vec::new()))
                .with_last_known_elr(Some(Vec::new()))
        });
        DescribeTopicPartitionsResponseTopic::default()
            .with_name(Some(WireName(kafka_text(topic.name.as_str()))))
            .with_topic_id(Uuid::from_u128(topic.id.0))
            .with_is_internal(topics::is_internal(topic))
            .with_partitions(partitions.collect())
            .with_topic_authorized_operations(ON_TOPIC)
    }
}

fn response(
    topics: Vec<DescribeTopicPartitionsResponseTopic>,
    next: Option<Cursor>,
) -> DescribeTopicPartitionsResponse {
    DescribeTopicPartitionsResponse::default().with_topics(topics).with_next_cursor(next)
}

fn error(name: WireName, error: Kafka) -> DescribeTopicPartitionsResponseTopic {
    DescribeTopicPartitionsResponseTopic::default()
        .with_error_code(error.code())
        .with_name(Some(name))
}

//! DescribeTopicPartitions (key 75), version 0: topics with their partitions, a page at a time.
//!
//! The partitions are those of Metadata. Topics are in the order of their names; a request without names
//! is for all of them. The response names the partition with which the next page begins. A topic is
//! never created. Denied topics follow the page, as in Kafka.
//!
//! Sources: KIP-966, Kafka's `DescribeTopicPartitionsRequest.json`,
//! `DescribeTopicPartitionsRequestHandler`, `KRaftMetadataCache.describeTopicResponse`.

use std::collections::BTreeSet;

use kafka_protocol::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use kafka_protocol::messages::{
    BrokerId, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
    TopicName as WireName,
};
use ottla_model::ResourceType;
use ottla_service::routing::route::ClientRoute;
use ottla_service::{
    Access, Caller, ClientTopic, Service, ServiceError, ServiceErrorKind, TopicKey, is_internal,
};
use ottla_wire::apis::ApiKey;
use uuid::Uuid;

use super::Handler;
use super::metadata::nodes;
use crate::errors::KafkaError as _;
use crate::limits;
use crate::request::text::kafka_text;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DescribeTopicPartitions,
    start: |request| request.respond(handle),
    refuse: request::refuse::<DescribeTopicPartitionsResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    let start = request.cursor.map(|cursor| (cursor.topic_name, cursor.partition_index));
    let is_for_all = request.topics.is_empty();
    let named: BTreeSet<WireName> = request.topics.into_iter().map(|topic| topic.name).collect();
    if let Some((topic, index)) = &start
        && (*index < 0 || !(is_for_all || named.contains(topic)))
    {
        let refused = named.into_iter().map(|name| error(name, ServiceErrorKind::InvalidRequest));
        return DescribeTopicPartitionsResponse::default().with_topics(refused.collect());
    }
    let topics: Vec<_> = if is_for_all {
        let all = service.list_topics(caller).await.into_iter();
        all.map(|topic| (WireName(kafka_text(topic.name.as_str())), Ok(topic))).collect()
    } else {
        let keys = named.iter().map(|name| TopicKey::Name(name)).collect();
        let found = service.describe_topics(caller, keys, false).await;
        named.into_iter().zip(found).collect()
    };
    let (denied, topics): (Vec<_>, Vec<_>) = topics
        .into_iter()
        .filter(|(name, _)| start.as_ref().is_none_or(|(first, _)| name >= first))
        .partition(|(_, topic)| matches!(topic, Err(ServiceErrorKind::TopicDenied)));
    let page = Page {
        access: service.access(caller),
        route: service.route(caller),
        left: request.response_partition_limit.clamp(1, limits::DESCRIBED_PARTITIONS_MAX),
    };
    let mut response = page.response(topics, start);
    let denied = denied.into_iter().map(|(name, _)| error(name, ServiceErrorKind::TopicDenied));
    response.topics.extend(denied);
    response
}

impl ApiResponse for DescribeTopicPartitionsResponse {
    type Request = DescribeTopicPartitionsRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        let mut names: Vec<WireName> = request.topics.into_iter().map(|topic| topic.name).collect();
        if names.is_empty() {
            // Only a topic has room for an error, and an empty list would say that there are no topics.
            names.push(WireName::default());
        }
        response(names.into_iter().map(|name| self::error(name, error.kind)).collect(), None)
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for DescribeTopicPartitionsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.topics.iter().for_each(|topic| count(topic.error_code));
    }
}

/// A response that is being filled.
struct Page<'a> {
    access: Access<'a>,
    route: ClientRoute,
    /// The number of partitions that it still has room for.
    left: i32,
}

impl Page<'_> {
    /// `start` is the first partition.
    fn response(
        mut self,
        topics: Vec<(WireName, Result<ClientTopic, ServiceErrorKind>)>,
        start: Option<(WireName, i32)>,
    ) -> DescribeTopicPartitionsResponse {
        let (first_topic, first_partition) = start.unwrap_or_default();
        let mut described = Vec::new();
        for (name, topic) in topics {
            let first = if name == first_topic { first_partition } else { 0 };
            let next = |name, index| {
                let cursor = Cursor::default().with_topic_name(name).with_partition_index(index);
                Some(cursor)
            };
            if self.left == 0 {
                return response(described, next(name, 0));
            }
            let topic = match topic {
                Ok(topic) => topic,
                Err(kind) => {
                    let allowed = self.access.operations(true, ResourceType::Topic, &name);
                    described.push(error(name, kind).with_topic_authorized_operations(allowed));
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
        topic: &ClientTopic,
        partitions: std::ops::Range<i32>,
    ) -> DescribeTopicPartitionsResponseTopic {
        let ranked = self.route.placement.topic(topic);
        let partitions = partitions.map(|index| {
            let state = ranked.state(index, &self.route.zone);
            DescribeTopicPartitionsResponsePartition::default()
                .with_partition_index(index)
                .with_leader_id(BrokerId(state.leader.0))
                .with_leader_epoch(self.route.epoch.0)
                .with_isr_nodes(nodes(state.in_sync))
                .with_replica_nodes(nodes(state.replicas))
                .with_offline_replicas(nodes(state.offline))
                .with_eligible_leader_replicas(Some(Vec::new()))
                .with_last_known_elr(Some(Vec::new()))
        });
        let allowed = self.access.operations(true, ResourceType::Topic, topic.name.as_str());
        DescribeTopicPartitionsResponseTopic::default()
            .with_name(Some(WireName(kafka_text(topic.name.as_str()))))
            .with_topic_id(Uuid::from_u128(topic.client_id().0))
            .with_is_internal(is_internal(topic))
            .with_partitions(partitions.collect())
            .with_topic_authorized_operations(allowed)
    }
}

fn response(
    topics: Vec<DescribeTopicPartitionsResponseTopic>,
    next: Option<Cursor>,
) -> DescribeTopicPartitionsResponse {
    DescribeTopicPartitionsResponse::default().with_topics(topics).with_next_cursor(next)
}

fn error(name: WireName, error: ServiceErrorKind) -> DescribeTopicPartitionsResponseTopic {
    DescribeTopicPartitionsResponseTopic::default()
        .with_error_code(error.code())
        .with_name(Some(name))
}

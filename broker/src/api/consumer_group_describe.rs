//! ConsumerGroupDescribe (key 69), versions 0–1: the state and the members of consumer groups (KIP-848).
//!
//! Only a group's coordinator answers. A classic group is GROUP_ID_NOT_FOUND: tools then ask with
//! DescribeGroups. A group with an assigned topic that the client may not describe is TOPIC_AUTHORIZATION_FAILED.
//!
//! - 1: the protocol that a member speaks (KIP-1099)
//!
//! Source: `ConsumerGroupDescribeRequest.json`, `ConsumerGroup.asDescribedGroup`.

use std::collections::BTreeSet;

use kafka_protocol::messages::consumer_group_describe_response::{
    Assignment, DescribedGroup, Member, TopicPartitions,
};
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, TopicName as KafkaName,
};
use kafka_protocol::protocol::StrBytes;
use ottla_format::command::GroupKind;
use ottla_groups::{ConsumerGroupDescription, DescribedConsumer, GroupError};
use ottla_model::{PartitionId, ResourceType};
use ottla_service::{Caller, ClientName, GroupService, Service, ServiceError, TopicKey};
use ottla_storage::budget::Reservation;
use ottla_wire::apis::ApiKey;
use tokio::time::Instant;
use uuid::Uuid;

use super::Handler;
use super::consumer_group_heartbeat::by_topic;
use crate::errors::{self, KafkaError as _};
use crate::limits::VIEW_REFRESH_MAX;
use crate::request::text::{kafka_text, optional_kafka_text, text};
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::ConsumerGroupDescribe,
    start: |request| request.respond_with_memory(handle),
    refuse: request::refuse::<ConsumerGroupDescribeResponse>,
};

/// From this version on members have a type.
const TYPES: i16 = 1;
/// Kafka's numbers for the protocol that a member speaks.
const CLASSIC: i8 = 0;
const CONSUMER: i8 = 1;

/// Handles a request. The reservation is the memory of the response.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: ConsumerGroupDescribeRequest,
) -> (ConsumerGroupDescribeResponse, Option<Reservation>) {
    respond(service.groups(caller), version, request).await
}

impl ApiResponse for ConsumerGroupDescribeResponse {
    type Request = ConsumerGroupDescribeRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        let results = request.group_ids.into_iter().map(|id| {
            DescribedGroup::default()
                .with_group_id(id)
                .with_error_code(error.code())
                .with_error_message(error.text())
        });
        Self::default().with_groups(results.collect())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for ConsumerGroupDescribeResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.groups.iter().for_each(|group| count(group.error_code));
    }
}

pub(crate) async fn respond(
    groups: GroupService<'_>,
    version: i16,
    request: ConsumerGroupDescribeRequest,
) -> (ConsumerGroupDescribeResponse, Option<Reservation>) {
    let asks = request.include_authorized_operations;
    let names = request.group_ids.iter().map(|id| ClientName(text(&id.0))).collect();
    let (results, memory) = groups.describe_consumers(names, GroupKind::Consumer).await;
    let texts = DescribeErrors::new(groups, GroupKind::Consumer);
    let mut described = Vec::with_capacity(results.len());
    for (id, result) in request.group_ids.into_iter().zip(results) {
        let response = match result {
            Ok(description) => describe(groups, version, description),
            Err(error) => DescribedGroup::default()
                .with_error_code(errors::group(error).code())
                .with_error_message(texts.message(&id, error).await),
        };
        // An error has none.
        let operations =
            groups.access().operations(asks && response.error_code == 0, ResourceType::Group, &id);
        described.push(response.with_group_id(id).with_authorized_operations(operations));
    }
    (ConsumerGroupDescribeResponse::default().with_groups(described), memory)
}

/// The texts for the errors of one request that describes groups of a kind.
pub(super) struct DescribeErrors<'a> {
    groups: GroupService<'a>,
    kind: GroupKind,
    deadline: Instant,
}

impl<'a> DescribeErrors<'a> {
    pub fn new(groups: GroupService<'a>, kind: GroupKind) -> Self {
        Self { groups, kind, deadline: Instant::now() + VIEW_REFRESH_MAX }
    }

    pub async fn message(&self, group: &str, error: GroupError) -> Option<StrBytes> {
        match error {
            GroupError::Denied => None,
            GroupError::TopicDenied => Some(StrBytes::from_static_str(
                "The group has described topic(s) that the client is not authorized to describe.",
            )),
            GroupError::GroupNotFound => Some(kafka_text(
                &self.groups.explain_missing(group, self.kind, self.deadline).await,
            )),
            _ => Some(kafka_text(&format!("Group {group}: {error}."))),
        }
    }
}

fn describe(
    groups: GroupService<'_>,
    version: i16,
    description: ConsumerGroupDescription,
) -> DescribedGroup {
    let ConsumerGroupDescription { state, epoch, assignor, members } = description;
    let members = members.into_iter().map(|member| describe_member(groups, version, member));
    DescribedGroup::default()
        .with_group_state(kafka_text(state.name()))
        .with_group_epoch(epoch)
        .with_assignment_epoch(epoch)
        .with_assignor_name(kafka_text(assignor.name()))
        .with_members(members.collect())
}

fn describe_member(groups: GroupService<'_>, version: i16, member: DescribedConsumer) -> Member {
    let subscription = member.subscription;
    let member_type = if member.is_classic { CLASSIC } else { CONSUMER };
    let names = subscription.topics.iter().map(|name| KafkaName(kafka_text(name)));
    Member::default()
        .with_member_id(kafka_text(&member.member_id))
        .with_instance_id(optional_kafka_text(&member.instance_id))
        .with_rack_id(optional_kafka_text(&subscription.rack))
        .with_member_epoch(member.assignment.epoch)
        .with_client_id(kafka_text(&member.client_id))
        .with_client_host(kafka_text(&member.client_host))
        .with_subscribed_topic_names(names.collect())
        .with_subscribed_topic_regex(optional_kafka_text(&subscription.regex))
        .with_assignment(assignment(groups, &member.assignment.assigned))
        .with_target_assignment(assignment(groups, &member.target))
        .with_member_type(if version >= TYPES { member_type } else { -1 })
}

/// Partitions with the names of their topics. A deleted topic has none, as in Kafka.
fn assignment(groups: GroupService<'_>, partitions: &BTreeSet<PartitionId>) -> Assignment {
    let named = by_topic(partitions).into_iter().filter_map(|(id, partitions)| {
        let topic = groups.described_topic(TopicKey::Id(id))?;
        let of_topic = TopicPartitions::default()
            .with_topic_id(Uuid::from_u128(id.0))
            .with_topic_name(KafkaName(kafka_text(topic.name.as_str())))
            .with_partitions(partitions);
        Some(of_topic)
    });
    Assignment::default().with_topic_partitions(named.collect())
}

//! ShareGroupDescribe (key 77), version 1: the state and the members of share groups. Only a group's coordinator answers.
//!
//! Source: `ShareGroupDescribeRequest.json`, `ShareGroup.asDescribedGroup`.

use kafka_protocol::messages::share_group_describe_response::{
    Assignment, DescribedGroup, Member, TopicPartitions,
};
use kafka_protocol::messages::{ShareGroupDescribeRequest, ShareGroupDescribeResponse};
use ottla_format::command::GroupKind;
use ottla_groups::DescribedConsumer;
use ottla_model::ResourceType;
use ottla_service::{Caller, ClientName, GroupService, Service, ServiceError, TopicKey};
use ottla_storage::budget::Reservation;
use ottla_wire::apis::ApiKey;
use uuid::Uuid;

use super::Handler;
use super::consumer_group_describe::DescribeErrors;
use super::consumer_group_heartbeat::by_topic;
use crate::errors::{self, KafkaError as _};
use crate::request::text::{kafka_text, optional_kafka_text, text};
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::ShareGroupDescribe,
    start: |request| request.respond_with_memory(handle),
    refuse: request::refuse::<ShareGroupDescribeResponse>,
};

async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: ShareGroupDescribeRequest,
) -> (ShareGroupDescribeResponse, Option<Reservation>) {
    let groups = service.groups(caller);
    let names = request.group_ids.iter().map(|id| ClientName(text(&id.0))).collect();
    let (results, memory) = groups.describe_consumers(names, GroupKind::Share).await;
    let texts = DescribeErrors::new(groups, GroupKind::Share);
    let mut described = Vec::with_capacity(results.len());
    for (id, result) in request.group_ids.into_iter().zip(results) {
        let asks = request.include_authorized_operations && result.is_ok();
        let response = match result {
            Ok(group) => DescribedGroup::default()
                .with_group_state(kafka_text(group.state.name()))
                .with_group_epoch(group.epoch)
                .with_assignment_epoch(group.epoch)
                .with_assignor_name(kafka_text(group.assignor.name()))
                .with_members(
                    group.members.iter().map(|member| describe_member(groups, member)).collect(),
                ),
            Err(error) => DescribedGroup::default()
                .with_error_code(errors::group(error).code())
                .with_error_message(texts.message(&id, error).await),
        };
        let operations = groups.access().operations(asks, ResourceType::Group, &id);
        described.push(response.with_group_id(id).with_authorized_operations(operations));
    }
    (ShareGroupDescribeResponse::default().with_groups(described), memory)
}

fn describe_member(groups: GroupService<'_>, member: &DescribedConsumer) -> Member {
    let topics =
        by_topic(&member.assignment.assigned).into_iter().filter_map(|(id, partitions)| {
            let name = kafka_text(groups.described_topic(TopicKey::Id(id))?.name.as_str());
            Some(
                TopicPartitions::default()
                    .with_topic_id(Uuid::from_u128(id.0))
                    .with_topic_name(name.into())
                    .with_partitions(partitions),
            )
        });
    Member::default()
        .with_member_id(kafka_text(&member.member_id))
        .with_rack_id(optional_kafka_text(&member.subscription.rack))
        .with_member_epoch(member.assignment.epoch)
        .with_client_id(kafka_text(&member.client_id))
        .with_client_host(kafka_text(&member.client_host))
        .with_subscribed_topic_names(
            member.subscription.topics.iter().map(|name| kafka_text(name).into()).collect(),
        )
        .with_assignment(Assignment::default().with_topic_partitions(topics.collect()))
}

impl ApiResponse for ShareGroupDescribeResponse {
    type Request = ShareGroupDescribeRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        let refused = DescribedGroup::default()
            .with_error_code(error.code())
            .with_error_message(error.text());
        Self::default().with_groups(
            request.group_ids.into_iter().map(|id| refused.clone().with_group_id(id)).collect(),
        )
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for ShareGroupDescribeResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.groups.iter().for_each(|group| count(group.error_code));
    }
}

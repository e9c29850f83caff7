//! ShareGroupHeartbeat (key 76), version 1: a member of a share group (KIP-932) joins, learns its partitions, or leaves.
//!
//! Source: `ShareGroupHeartbeatRequest.json`, `GroupMetadataManager.shareGroupHeartbeat`.

use std::collections::BTreeSet;

use kafka_protocol::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use kafka_protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use ottla_groups::{ConsumerEpoch, ConsumerHeartbeat};
use ottla_service::{Caller, ClientName, Service, ServiceError, ServiceErrorKind};
use ottla_storage::budget::Reservation;
use ottla_wire::apis::ApiKey;
use uuid::Uuid;

use super::Handler;
use super::consumer_group_heartbeat::{by_topic, reserve};
use crate::errors::KafkaError as _;
use crate::request::text::{optional_text, text};
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::ShareGroupHeartbeat,
    start: |request| request.respond_with_memory(handle),
    refuse: request::refuse::<ShareGroupHeartbeatResponse>,
};

async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: ShareGroupHeartbeatRequest,
) -> (ShareGroupHeartbeatResponse, Option<Reservation>) {
    let heartbeat = ConsumerHeartbeat {
        member: ConsumerEpoch { member_id: text(&request.member_id), epoch: request.member_epoch },
        instance_id: None,
        client_id: caller.client_id.clone(),
        client_host: caller.client_host().into(),
        client: caller.key(),
        rack: optional_text(&request.rack_id),
        rebalance_timeout_ms: None,
        topics: request
            .subscribed_topic_names
            .as_ref()
            .map(|names| names.iter().map(|name| text(&name.0)).collect()),
        regex: None,
        assignor: None,
        owned: Some(BTreeSet::new()),
        classic: None,
        viewer: None,
    };
    let result =
        service.share_heartbeat(caller, ClientName(text(&request.group_id.0)), heartbeat).await;
    let reserved = result.and_then(|(progress, interval)| {
        Ok((
            reserve(service.groups(caller), &progress).map_err(ServiceErrorKind::Group)?,
            progress,
            interval,
        ))
    });
    let (memory, progress, interval) = match reserved {
        Ok(reserved) => reserved,
        Err(error) => return (ApiResponse::refusal(request, version, &error), None),
    };
    let assignment = progress.assigned.map(|assigned| {
        let topics = by_topic(&assigned).into_iter().map(|(topic, partitions)| {
            TopicPartitions::default()
                .with_topic_id(Uuid::from_u128(topic.0))
                .with_partitions(partitions)
        });
        Assignment::default().with_topic_partitions(topics.collect())
    });
    let response = ShareGroupHeartbeatResponse::default()
        .with_member_id(Some(request.member_id))
        .with_member_epoch(progress.epoch)
        .with_heartbeat_interval_ms(if progress.epoch < 0 {
            0
        } else {
            interval.as_millis() as i32
        })
        .with_assignment(assignment);
    (response, memory)
}

impl ApiResponse for ShareGroupHeartbeatResponse {
    type Request = ShareGroupHeartbeatRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code()).with_error_message(error.text())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for ShareGroupHeartbeatResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

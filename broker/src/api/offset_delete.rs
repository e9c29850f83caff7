//! OffsetDelete (key 47), version 0: deletes committed offsets of a group.
//!
//! Offsets of topics that a member subscribes to stay, and their partitions get
//! GROUP_SUBSCRIBED_TO_TOPIC. A group with members of another protocol type than `consumer` keeps all:
//! NON_EMPTY_GROUP. A partition without an offset is no error.
//!
//! Source: `OffsetDeleteRequest.json`, `KafkaApis.handleOffsetDeleteRequest`,
//! `OffsetMetadataManager.deleteOffsets`.

use kafka_protocol::messages::offset_delete_response::{
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use kafka_protocol::messages::{OffsetDeleteRequest, OffsetDeleteResponse};
use ottla_service::{Caller, ClientName, GroupService, PartitionsOf, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::{self, KafkaError as _};
use crate::request::text::text;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::OffsetDelete,
    start: |request| request.respond(handle),
    refuse: request::refuse::<OffsetDeleteResponse>,
};

/// Handles a request. Waits until the deletion is stored.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: OffsetDeleteRequest,
) -> OffsetDeleteResponse {
    respond(service.groups(caller), request).await
}

impl ApiResponse for OffsetDeleteResponse {
    type Request = OffsetDeleteRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for OffsetDeleteResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.for_each(|partition| count(partition.error_code));
    }
}

pub(crate) async fn respond(
    groups: GroupService<'_>,
    request: OffsetDeleteRequest,
) -> OffsetDeleteResponse {
    let requested = request.topics.iter().map(|named| {
        PartitionsOf::indexed(
            named.name.as_str(),
            named.partitions.iter().map(|partition| partition.partition_index),
        )
    });
    let results = match groups
        .delete_offsets(ClientName(text(&request.group_id.0)), requested.collect())
        .await
    {
        Ok(results) => results,
        Err(error) => {
            return OffsetDeleteResponse::default().with_error_code(errors::group(error).code());
        }
    };
    let topics = request.topics.into_iter().zip(results).map(|(named, results)| {
        let partitions = named.partitions.iter().zip(results).map(|(partition, result)| {
            OffsetDeleteResponsePartition::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(result.err().map_or(0, |kind| kind.code()))
        });
        OffsetDeleteResponseTopic::default()
            .with_partitions(partitions.collect())
            .with_name(named.name)
    });
    OffsetDeleteResponse::default().with_topics(topics.collect())
}

//! AlterShareGroupOffsets (key 91), version 0: sets start offsets of a share group without members. Any broker answers.
//!
//! An offset outside of its partition becomes the nearest end, and a negative one deletes the start offset.
//!
//! Source: `AlterShareGroupOffsetsRequest.json`.

use kafka_protocol::messages::alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponsePartition as PartitionResult,
    AlterShareGroupOffsetsResponseTopic as TopicResult,
};
use kafka_protocol::messages::{AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse};
use ottla_service::{Caller, ClientName, PartitionsOf, Service, ServiceError};
use ottla_wire::apis::ApiKey;
use uuid::Uuid;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::text::text;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::AlterShareGroupOffsets,
    start: |request| request.respond(handle),
    refuse: request::refuse::<AlterShareGroupOffsetsResponse>,
};

async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: AlterShareGroupOffsetsRequest,
) -> AlterShareGroupOffsetsResponse {
    let requested: Vec<_> = request
        .topics
        .iter()
        .map(|topic| {
            PartitionsOf::new(
                topic.topic_name.as_str(),
                topic.partitions.iter().map(|one| (one.partition_index, one.start_offset)),
            )
        })
        .collect();
    let results = match service
        .alter_share_offsets(caller, ClientName(text(&request.group_id.0)), &requested)
        .await
    {
        Ok(results) => results,
        Err(error) => return ApiResponse::refusal(request, version, &error),
    };
    let topics = request.topics.into_iter().zip(results).map(|(topic, (id, results))| {
        let partitions = topic.partitions.iter().zip(results).map(|(one, result)| {
            PartitionResult::default()
                .with_partition_index(one.partition_index)
                .with_error_code(result.err().map_or(0, |kind| kind.code()))
        });
        TopicResult::default()
            .with_partitions(partitions.collect())
            .with_topic_name(topic.topic_name)
            .with_topic_id(Uuid::from_u128(id.0))
    });
    AlterShareGroupOffsetsResponse::default().with_responses(topics.collect())
}

impl ApiResponse for AlterShareGroupOffsetsResponse {
    type Request = AlterShareGroupOffsetsRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code()).with_error_message(error.text())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for AlterShareGroupOffsetsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        self.responses
            .iter()
            .flat_map(|topic| &topic.partitions)
            .for_each(|one| count(one.error_code));
    }
}

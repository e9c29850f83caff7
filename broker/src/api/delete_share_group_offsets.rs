//! DeleteShareGroupOffsets (key 92), version 0: a share group without members forgets topics. Any broker answers.
//!
//! Source: `DeleteShareGroupOffsetsRequest.json`.

use kafka_protocol::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic as TopicResult;
use kafka_protocol::messages::{DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse};
use ottla_service::{Caller, ClientName, PartitionsOf, Service, ServiceError};
use ottla_wire::apis::ApiKey;
use uuid::Uuid;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::text::text;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DeleteShareGroupOffsets,
    start: |request| request.respond(handle),
    refuse: request::refuse::<DeleteShareGroupOffsetsResponse>,
};

async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: DeleteShareGroupOffsetsRequest,
) -> DeleteShareGroupOffsetsResponse {
    let requested: Vec<_> = request
        .topics
        .iter()
        .map(|topic| PartitionsOf::indexed(topic.topic_name.as_str(), []))
        .collect();
    let results = match service
        .delete_share_offsets(caller, ClientName(text(&request.group_id.0)), &requested)
        .await
    {
        Ok(results) => results,
        Err(error) => return ApiResponse::refusal(request, version, &error),
    };
    let topics = request.topics.into_iter().zip(results).map(|(topic, (id, result))| {
        let (code, message) = result.err().map_or((0, None), |error| (error.code(), error.text()));
        TopicResult::default()
            .with_topic_name(topic.topic_name)
            .with_topic_id(Uuid::from_u128(id.0))
            .with_error_code(code)
            .with_error_message(message)
    });
    DeleteShareGroupOffsetsResponse::default().with_responses(topics.collect())
}

impl ApiResponse for DeleteShareGroupOffsetsResponse {
    type Request = DeleteShareGroupOffsetsRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code()).with_error_message(error.text())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for DeleteShareGroupOffsetsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        self.responses.iter().for_each(|topic| count(topic.error_code));
    }
}

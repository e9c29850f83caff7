//! ListPartitionReassignments (key 46), version 0: none, at all times. See
//! [`super::alter_partition_reassignments`].
//!
//! Sources: KIP-455, Kafka's `ListPartitionReassignmentsRequest.json`.

use kafka_protocol::messages::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};
use ottla_service::{Caller, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::ListPartitionReassignments,
    start: |request| request.respond(handle),
    refuse: request::refuse::<ListPartitionReassignmentsResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    match service.list_reassignments(caller) {
        Ok(()) => ListPartitionReassignmentsResponse::default().with_error_message(None),
        Err(kind) => ApiResponse::refusal(request, version, &ServiceError::explained(kind)),
    }
}

impl ApiResponse for ListPartitionReassignmentsResponse {
    type Request = ListPartitionReassignmentsRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code()).with_error_message(error.text())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for ListPartitionReassignmentsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

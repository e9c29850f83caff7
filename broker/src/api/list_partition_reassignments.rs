//! ListPartitionReassignments (key 46), version 0: none, at all times. See
//! [`super::alter_partition_reassignments`].
//!
//! Sources: KIP-455, Kafka's `ListPartitionReassignmentsRequest.json`.

use kafka_protocol::messages::{
    ApiKey, ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};

use super::Handler;
use crate::caller::ConnectionInfo;
use crate::context::Context;
use crate::request::ErrorCodes;

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::ListPartitionReassignments,
    start: |request| Box::pin(request.respond(handle)),
};

/// Answers a request.
async fn handle(
    _context: &Context,
    _connection: &ConnectionInfo,
    _version: i16,
    _request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    ListPartitionReassignmentsResponse::default().with_error_message(None)
}

impl ErrorCodes for ListPartitionReassignmentsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

//! AddOffsetsToTxn (key 25), versions 0–4: lets a transaction commit offsets of a group, and begins it.
//!
//! - 1: throttled clients are answered at once
//! - 2: PRODUCER_FENCED (KIP-588)
//! - 3: flexible
//! - 4: TRANSACTION_ABORTABLE (KIP-890), never sent
//!
//! Sources: `AddOffsetsToTxnRequest.json`, `KafkaApis.handleAddOffsetsToTxnRequest`.

use kafka_protocol::messages::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use ottla_service::{Caller, ClientName, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use super::transaction_fields::{fenced_as, sender};
use crate::errors::KafkaError as _;
use crate::request::text::text;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::AddOffsetsToTxn,
    start: |request| request.respond(handle),
    refuse: request::refuse::<AddOffsetsToTxnResponse>,
};

/// From this version on clients know PRODUCER_FENCED.
const FENCED_FROM: i16 = 2;

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: AddOffsetsToTxnRequest,
) -> AddOffsetsToTxnResponse {
    let sender = sender(&request.transactional_id, request.producer_id, request.producer_epoch);
    let added = service.add_offsets(caller, sender, ClientName(text(&request.group_id.0))).await;
    let code = added.err().map_or(0, |kind| fenced_as(kind, version >= FENCED_FROM).code());
    AddOffsetsToTxnResponse::default().with_error_code(code)
}

impl ApiResponse for AddOffsetsToTxnResponse {
    type Request = AddOffsetsToTxnRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for AddOffsetsToTxnResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

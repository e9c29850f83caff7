//! EndTxn (key 26), versions 0–5: commits or aborts a transaction.
//!
//! The response follows when all markers are appended and the offsets apply. A repeated request succeeds, and the
//! opposite one gets INVALID_TXN_STATE.
//!
//! - 1: throttled clients are answered at once
//! - 2: PRODUCER_FENCED (KIP-588)
//! - 3: flexible
//! - 4: TRANSACTION_ABORTABLE (KIP-890), never sent
//! - 5: the response has a new epoch for the next transaction (KIP-890)
//!
//! Sources: `EndTxnRequest.json`, `TransactionCoordinator.endTransaction`.

use kafka_protocol::messages::{EndTxnRequest, EndTxnResponse, ProducerId};
use ottla_service::{Caller, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use super::transaction_fields::{fenced_as, sender};
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::EndTxn,
    start: |request| request.respond(handle),
    refuse: request::refuse::<EndTxnResponse>,
};

/// From this version on clients know PRODUCER_FENCED.
const FENCED_FROM: i16 = 2;
/// From this version on each transaction has an epoch of its own.
const NEW_EPOCH_FROM: i16 = 5;

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: EndTxnRequest,
) -> EndTxnResponse {
    let sender = sender(&request.transactional_id, request.producer_id, request.producer_epoch);
    let bumps_epoch = version >= NEW_EPOCH_FROM;
    let response = EndTxnResponse::default();
    match service.end_transaction(caller, sender, (request.committed, bumps_epoch)).await {
        Ok(next) if bumps_epoch => {
            response.with_producer_id(ProducerId(next.id.0)).with_producer_epoch(next.epoch.0)
        }
        Ok(_) => response,
        Err(kind) => response.with_error_code(fenced_as(kind, version >= FENCED_FROM).code()),
    }
}

impl ApiResponse for EndTxnResponse {
    type Request = EndTxnRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for EndTxnResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

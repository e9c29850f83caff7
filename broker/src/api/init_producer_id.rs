//! InitProducerId (key 22), versions 0–5.
//!
//! Assigns an id to an idempotent producer, with epoch 0. A producer that asks for a higher epoch
//! (v3+, after an error that broke its sequences) gets a new id instead: the old id has no state
//! worth keeping. Kafka does the same without a transactional id.
//!
//! Transactions are not served yet. The response to a transactional id is
//! TRANSACTIONAL_ID_AUTHORIZATION_FAILED, which is fatal in every client: `initTransactions()`
//! fails before a record is lost. Kafka has no code for "not supported" that clients of this API
//! treat as final, and they would repeat the request for ever on any coordinator error.
//!
//! - v1: throttled clients are answered at once. v2: flexible versions.
//! - v3: producer id and epoch in the request (KIP-360). v4: PRODUCER_FENCED.
//! - v5: transactions (KIP-890).
//!
//! Sources: Kafka's `InitProducerIdRequest.json`, `TransactionCoordinator.handleInitProducerId`.

use kafka_protocol::messages::{ApiKey, InitProducerIdRequest, InitProducerIdResponse, ProducerId};

use super::Handler;
use crate::request::{self, ApiResponse, ErrorCodes};
use crate::service::{Caller, Service, ServiceError, ServiceErrorKind};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::InitProducerId,
    start: |request| Box::pin(request.respond(handle)),
    refuse: request::refuse::<InitProducerIdResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: InitProducerIdRequest,
) -> InitProducerIdResponse {
    let (id, epoch) = (request.producer_id.0, request.producer_epoch);
    let names_both_or_none = (id == -1) == (epoch == -1);
    let transactional_id = request.transactional_id.as_ref().map(|id| id.as_str());
    let refusal = match transactional_id {
        Some("") => Some(ServiceErrorKind::InvalidRequest),
        Some(_) => Some(ServiceErrorKind::TransactionalIdDenied),
        None if version >= 3 && !names_both_or_none => Some(ServiceErrorKind::InvalidRequest),
        None => None,
    };
    let result = match refusal {
        // A denial comes first.
        Some(kind) => service.authorize_producer(caller, transactional_id).and(Err(kind)),
        None => service.new_producer_id(caller).await,
    };
    match result {
        Ok(id) => InitProducerIdResponse::default()
            .with_producer_id(ProducerId(id.0))
            .with_producer_epoch(0),
        Err(error) => InitProducerIdResponse::default()
            .with_error_code(error.code())
            .with_producer_id(ProducerId(-1))
            .with_producer_epoch(-1),
    }
}

impl ApiResponse for InitProducerIdResponse {
    type Request = InitProducerIdRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default()
            .with_error_code(error.code())
            .with_producer_id(ProducerId(-1))
            .with_producer_epoch(-1)
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for InitProducerIdResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

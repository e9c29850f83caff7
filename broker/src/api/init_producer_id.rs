//! InitProducerId (key 22), versions 0–5.
//!
//! Assigns an id to an idempotent producer, with epoch 0. A producer that asks for a higher epoch
//! (v3+, after an error that broke its sequences) gets a new id instead: the old id has no state
//! worth keeping. Kafka does the same without a transactional id.
//!
//! A transactional id keeps its producer id and gets the next epoch. That fences its earlier producers, and aborts
//! their open transaction before the response: CONCURRENT_TRANSACTIONS is never sent.
//!
//! - v1: throttled clients are answered at once. v2: flexible versions.
//! - v3: producer id and epoch in the request (KIP-360). v4: PRODUCER_FENCED.
//! - v5: TRANSACTION_ABORTABLE (KIP-890), never sent.
//!
//! Sources: Kafka's `InitProducerIdRequest.json`, `TransactionCoordinator.handleInitProducerId`.

use kafka_protocol::messages::{InitProducerIdRequest, InitProducerIdResponse, ProducerId};
use ottla_service::{Caller, Service, ServiceError, ServiceErrorKind};
use ottla_wire::apis::ApiKey;

use super::Handler;
use super::transaction_fields::{fenced_as, producer};
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::InitProducerId,
    start: |request| request.respond(handle),
    refuse: request::refuse::<InitProducerIdResponse>,
};

/// From this version on clients know PRODUCER_FENCED.
const FENCED_FROM: i16 = 4;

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
    let result = match transactional_id {
        // A denial comes first.
        _ if !names_both_or_none => service
            .authorize_producer(caller, transactional_id)
            .and(Err(ServiceErrorKind::InvalidRequest)),
        Some(name) => {
            let expected = (id != -1).then(|| producer(request.producer_id, epoch));
            service.init_transactions(caller, name, request.transaction_timeout_ms, expected).await
        }
        None => service.new_producer_id(caller).await.map(|id| producer(ProducerId(id.0), 0)),
    };
    match result {
        Ok(assigned) => InitProducerIdResponse::default()
            .with_producer_id(ProducerId(assigned.id.0))
            .with_producer_epoch(assigned.epoch.0),
        Err(kind) => {
            ApiResponse::refusal(request, version, &fenced_as(kind, version >= FENCED_FROM).into())
        }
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

//! UnregisterBroker (key 64), version 0.
//!
//! Ends the registration of a broker that died without a word, before its session does. A broker that
//! lives registers again at once. An absent broker is forgotten, and leaves the lists of replicas.
//!
//! Sources: Kafka's `UnregisterBrokerRequest.json`, `ReplicationControlManager.unregisterBroker`.

use kafka_protocol::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use ottla_model::BrokerId;
use ottla_service::{Caller, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::UnregisterBroker,
    start: |request| request.respond(handle),
    refuse: request::refuse::<UnregisterBrokerResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: UnregisterBrokerRequest,
) -> UnregisterBrokerResponse {
    match service.unregister_broker(caller, BrokerId(request.broker_id.0)).await {
        Ok(()) => UnregisterBrokerResponse::default().with_error_message(None),
        Err(error) => UnregisterBrokerResponse::default()
            .with_error_code(error.code())
            .with_error_message(error.text()),
    }
}

impl ApiResponse for UnregisterBrokerResponse {
    type Request = UnregisterBrokerRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code()).with_error_message(error.text())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for UnregisterBrokerResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

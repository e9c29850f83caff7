//! SaslAuthenticate (key 36), versions 0–2.
//!
//! `connection::sasl` answers the requests of a login. This handler gets those outside one: see
//! [`super::sasl_handshake`]. The bytes of the request may be a password, and are not read.
//!
//! - v1: lifetime of the session (KIP-368). v2: flexible versions.
//!
//! Sources: Kafka's `SaslAuthenticateRequest.json`, `KafkaApis.handleSaslAuthenticateRequest`.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use kafka_protocol::protocol::StrBytes;
use ottla_service::{Caller, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::SaslAuthenticate,
    start: |request| request.respond(handle),
    refuse: request::refuse::<SaslAuthenticateResponse>,
};

/// Answers a request.
async fn handle(
    _service: &Service,
    _caller: &Caller,
    _version: i16,
    _request: SaslAuthenticateRequest,
) -> SaslAuthenticateResponse {
    let reason = StrBytes::from_static_str("no authentication is in progress on this connection");
    SaslAuthenticateResponse::default()
        .with_error_code(Kafka::IllegalSaslState.code())
        .with_error_message(Some(reason))
}

impl ApiResponse for SaslAuthenticateResponse {
    type Request = SaslAuthenticateRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code()).with_error_message(error.text())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        None
    }
}

impl ErrorCodes for SaslAuthenticateResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

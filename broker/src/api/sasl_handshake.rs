//! SaslHandshake (key 17), versions 0 and 1.
//!
//! `connection::sasl` answers the handshake of a login. This handler gets the others: on a listener without SASL,
//! and in a session that never expires. The response is ILLEGAL_SASL_STATE without mechanisms, which the client
//! reports at once, as with Kafka. The connection stays open.
//!
//! - v1: the exchange continues with SaslAuthenticate (KIP-152).
//!
//! Sources: Kafka's `SaslHandshakeRequest.json`, `KafkaApis.handleSaslHandshakeRequest`.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::{SaslHandshakeRequest, SaslHandshakeResponse};
use ottla_service::{Caller, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::SaslHandshake,
    start: |request| request.respond(handle),
    refuse: request::refuse::<SaslHandshakeResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: SaslHandshakeRequest,
) -> SaslHandshakeResponse {
    let mut listeners = service.options().listeners.iter();
    if !listeners.any(|one| *one.name == *caller.listener && one.protocol.has_sasl()) {
        tracing::warn!(
            client = %caller.address, client_id = &*caller.client_id,
            mechanism = request.mechanism.as_str(),
            "a client wants to authenticate, and this listener has no authentication by SASL: \
             remove SASL from the client's settings (security.protocol=PLAINTEXT or SSL)"
        );
    }
    SaslHandshakeResponse::default().with_error_code(Kafka::IllegalSaslState.code())
}

impl ApiResponse for SaslHandshakeResponse {
    type Request = SaslHandshakeRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        None
    }
}

impl ErrorCodes for SaslHandshakeResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

//! ExpireDelegationToken (key 40), versions 1 and 2: sets a token's expiry. A negative period deletes the token, and
//! the response repeats it.
//!
//! - v2: flexible versions.
//!
//! Sources: KIP-48, Kafka's `ExpireDelegationTokenRequest.json`, `DelegationTokenControlManager`.

use kafka_protocol::messages::{ExpireDelegationTokenRequest, ExpireDelegationTokenResponse};
use ottla_service::{Caller, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use super::token_fields::period;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::ExpireDelegationToken,
    start: |request| request.respond(handle),
    refuse: request::refuse::<ExpireDelegationTokenResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: ExpireDelegationTokenRequest,
) -> ExpireDelegationTokenResponse {
    let period_ms = request.expiry_time_period_ms;
    match service.expire_token(caller, &request.hmac, period(period_ms)).await {
        Ok(expires) => ExpireDelegationTokenResponse::default()
            .with_expiry_timestamp_ms(expires.map_or(period_ms, |expires| expires.0)),
        Err(error) => refused(error.code()),
    }
}

fn refused(code: i16) -> ExpireDelegationTokenResponse {
    ExpireDelegationTokenResponse::default().with_error_code(code).with_expiry_timestamp_ms(-1)
}

impl ApiResponse for ExpireDelegationTokenResponse {
    type Request = ExpireDelegationTokenRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        refused(error.code())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for ExpireDelegationTokenResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

//! RenewDelegationToken (key 39), versions 1 and 2: moves a token's expiry, up to the end of its lifetime.
//!
//! - v2: flexible versions.
//!
//! Sources: KIP-48, Kafka's `RenewDelegationTokenRequest.json`, `DelegationTokenControlManager`.

use kafka_protocol::messages::{RenewDelegationTokenRequest, RenewDelegationTokenResponse};
use ottla_service::{Caller, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use super::token_fields::period;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::RenewDelegationToken,
    start: |request| request.respond(handle),
    refuse: request::refuse::<RenewDelegationTokenResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: RenewDelegationTokenRequest,
) -> RenewDelegationTokenResponse {
    match service.renew_token(caller, &request.hmac, period(request.renew_period_ms)).await {
        Ok(expires) => RenewDelegationTokenResponse::default().with_expiry_timestamp_ms(expires.0),
        Err(error) => refused(error.code()),
    }
}

fn refused(code: i16) -> RenewDelegationTokenResponse {
    RenewDelegationTokenResponse::default().with_error_code(code).with_expiry_timestamp_ms(-1)
}

impl ApiResponse for RenewDelegationTokenResponse {
    type Request = RenewDelegationTokenRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        refused(error.code())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for RenewDelegationTokenResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

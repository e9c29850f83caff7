//! CreateDelegationToken (key 38), versions 1–3: a token with which others log in as its owner.
//!
//! - v2: flexible versions. v3: another owner than the caller (KIP-373).
//!
//! Sources: KIP-48, Kafka's `CreateDelegationTokenRequest.json`, `KafkaApis.handleCreateTokenRequest`.

use kafka_protocol::messages::{CreateDelegationTokenRequest, CreateDelegationTokenResponse};
use ottla_service::{Caller, IssuedToken, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use super::token_fields::{kind_and_name, period, principal};
use crate::errors::KafkaError as _;
use crate::request::text::kafka_text;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::CreateDelegationToken,
    start: |request| request.respond(handle),
    refuse: request::refuse::<CreateDelegationTokenResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: CreateDelegationTokenRequest,
) -> CreateDelegationTokenResponse {
    let owner = match request.owner_principal_name.filter(|name| !name.is_empty()) {
        Some(name) => principal(&request.owner_principal_type.unwrap_or_default(), &name),
        None => caller.principal.local(),
    };
    let renewers = request.renewers.iter();
    let renewers =
        renewers.map(|one| principal(&one.principal_type, &one.principal_name)).collect();
    let lifetime = period(request.max_lifetime_ms);
    let mut response = match service.create_token(caller, owner.clone(), renewers, lifetime).await {
        Ok(IssuedToken { token, hmac }) => CreateDelegationTokenResponse::default()
            .with_issue_timestamp_ms(token.issued.0)
            .with_expiry_timestamp_ms(token.expires.0)
            .with_max_timestamp_ms(token.expires_max.0)
            .with_token_id(kafka_text(&token.id))
            .with_hmac(hmac.into()),
        Err(error) => refused(error.code()),
    };
    (response.principal_type, response.principal_name) = kind_and_name(&owner);
    if version >= 3 {
        (response.token_requester_principal_type, response.token_requester_principal_name) =
            kind_and_name(&caller.principal.local());
    }
    response
}

fn refused(code: i16) -> CreateDelegationTokenResponse {
    CreateDelegationTokenResponse::default()
        .with_error_code(code)
        .with_issue_timestamp_ms(-1)
        .with_expiry_timestamp_ms(-1)
        .with_max_timestamp_ms(-1)
}

impl ApiResponse for CreateDelegationTokenResponse {
    type Request = CreateDelegationTokenRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        refused(error.code())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for CreateDelegationTokenResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

//! DescribeDelegationToken (key 41), versions 1–3: the tokens that the caller may see, with their HMACs.
//!
//! - v2: flexible versions. v3: the requester of each token (KIP-373).
//!
//! Sources: KIP-48, Kafka's `DescribeDelegationTokenRequest.json`, `KafkaApis.handleDescribeTokensRequest`.

use kafka_protocol::messages::describe_delegation_token_response::{
    DescribedDelegationToken, DescribedDelegationTokenRenewer,
};
use kafka_protocol::messages::{DescribeDelegationTokenRequest, DescribeDelegationTokenResponse};
use ottla_service::{Caller, IssuedToken, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use super::token_fields::{kind_and_name, principal};
use crate::errors::KafkaError as _;
use crate::request::text::kafka_text;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DescribeDelegationToken,
    start: |request| request.respond(handle),
    refuse: request::refuse::<DescribeDelegationTokenResponse>,
};

/// Answers a request; without a list of owners, for all.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: DescribeDelegationTokenRequest,
) -> DescribeDelegationTokenResponse {
    let users = request.owners.map(|owners| {
        owners.iter().map(|one| principal(&one.principal_type, &one.principal_name)).collect()
    });
    let response = DescribeDelegationTokenResponse::default();
    match service.describe_tokens(caller, users).await {
        Ok(tokens) => {
            response.with_tokens(tokens.into_iter().map(|token| describe(token, version)).collect())
        }
        Err(error) => response.with_error_code(error.code()),
    }
}

fn describe(issued: IssuedToken, version: i16) -> DescribedDelegationToken {
    let IssuedToken { token, hmac } = issued;
    let renewers = token.renewers.iter().map(kind_and_name).map(|(kind, name)| {
        DescribedDelegationTokenRenewer::default()
            .with_principal_type(kind)
            .with_principal_name(name)
    });
    let mut described = DescribedDelegationToken::default()
        .with_issue_timestamp(token.issued.0)
        .with_expiry_timestamp(token.expires.0)
        .with_max_timestamp(token.expires_max.0)
        .with_token_id(kafka_text(&token.id))
        .with_hmac(hmac.into())
        .with_renewers(renewers.collect());
    (described.principal_type, described.principal_name) = kind_and_name(&token.owner);
    if version >= 3 {
        (described.token_requester_principal_type, described.token_requester_principal_name) =
            kind_and_name(&token.requester);
    }
    described
}

impl ApiResponse for DescribeDelegationTokenResponse {
    type Request = DescribeDelegationTokenRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for DescribeDelegationTokenResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

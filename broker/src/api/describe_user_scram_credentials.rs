//! DescribeUserScramCredentials (key 50), version 0: the mechanisms and iterations of users, and nothing else of their
//! credentials.
//!
//! Sources: KIP-554, Kafka's `DescribeUserScramCredentialsRequest.json`, `ScramImage.describe`.

use std::collections::BTreeMap;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use kafka_protocol::messages::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};
use kafka_protocol::protocol::StrBytes;
use ottla_control_api::security::SecuritySnapshot;
use ottla_service::{Caller, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::text::kafka_text;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DescribeUserScramCredentials,
    start: |request| request.respond(handle),
    refuse: request::refuse::<DescribeUserScramCredentialsResponse>,
};

/// Answers a request; without users, for all that have a credential.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let tables = match service.describe_users(caller).await {
        Ok(tables) => tables,
        Err(error) => {
            return DescribeUserScramCredentialsResponse::refusal(request, version, &error);
        }
    };
    // How often the request has each user.
    let mut asked: BTreeMap<StrBytes, usize> = BTreeMap::new();
    for user in request.users.into_iter().flatten() {
        *asked.entry(user.name).or_default() += 1;
    }
    if asked.is_empty() {
        asked.extend(tables.users().map(|user| (kafka_text(user), 1)));
    }
    let results = asked.into_iter().map(|(user, times)| describe(&tables, user, times));
    DescribeUserScramCredentialsResponse::default().with_results(results.collect())
}

impl ApiResponse for DescribeUserScramCredentialsResponse {
    type Request = DescribeUserScramCredentialsRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        let results = request.users.into_iter().flatten().map(|user| {
            DescribeUserScramCredentialsResult::default()
                .with_user(user.name)
                .with_error_code(error.code())
                .with_error_message(error.text())
        });
        let response = Self::default().with_results(results.collect());
        response.with_error_code(error.code()).with_error_message(error.text())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for DescribeUserScramCredentialsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
        self.results.iter().for_each(|result| count(result.error_code));
    }
}

fn describe(
    tables: &SecuritySnapshot,
    user: StrBytes,
    times: usize,
) -> DescribeUserScramCredentialsResult {
    let found = tables.credentials_of(&user).map(|(mechanism, credential)| {
        let iterations = i32::try_from(credential.iterations).unwrap_or(i32::MAX);
        CredentialInfo::default().with_mechanism(mechanism.code()).with_iterations(iterations)
    });
    let found: Vec<_> = found.collect();
    let refusal = if times > 1 {
        let message =
            "Cannot describe SCRAM credentials for the same user twice in a single request";
        Some((Kafka::DuplicateResource, message))
    } else if found.is_empty() {
        let message = "Attempt to describe a user credential that does not exist";
        Some((Kafka::ResourceNotFound, message))
    } else {
        None
    };
    let message = refusal.map(|(_, message)| StrBytes::from(format!("{message}: {}", &*user)));
    let result = DescribeUserScramCredentialsResult::default().with_user(user);
    match refusal {
        None => result.with_credential_infos(found),
        Some((error, _)) => result.with_error_code(error.code()).with_error_message(message),
    }
}

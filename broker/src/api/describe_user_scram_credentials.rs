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
    ApiKey, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};
use kafka_protocol::protocol::StrBytes;
use ottla_format::command::{EntityConfigs, EntityKind};

use super::Handler;
use crate::request::text::kafka_text;
use crate::request::{self, ApiResponse, ErrorCodes};
use crate::security::scram;
use crate::service::{Caller, Service, ServiceError};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DescribeUserScramCredentials,
    start: |request| Box::pin(request.respond(handle)),
    refuse: request::refuse::<DescribeUserScramCredentialsResponse>,
};

/// Answers a request; without users, for all that have a credential.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let set = match service.entity_configs(caller).await {
        Ok(set) => set,
        Err(error) => {
            return DescribeUserScramCredentialsResponse::default().with_error_code(error.code());
        }
    };
    // How often the request has each user.
    let mut asked: BTreeMap<StrBytes, usize> = BTreeMap::new();
    for user in request.users.into_iter().flatten() {
        *asked.entry(user.name).or_default() += 1;
    }
    if asked.is_empty() {
        asked.extend(users(&set).map(|user| (kafka_text(user), 1)));
    }
    let results = asked.into_iter().map(|(user, times)| describe(&set, user, times));
    DescribeUserScramCredentialsResponse::default().with_results(results.collect())
}

impl ApiResponse for DescribeUserScramCredentialsResponse {
    type Request = DescribeUserScramCredentialsRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code()).with_error_message(error.text())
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

/// The users with a credential.
fn users(set: &EntityConfigs) -> impl Iterator<Item = &str> {
    let has_one = |name: &&str| !credentials(set, name).is_empty();
    let names = set.keys().filter(|entity| entity.len() == 1);
    names.filter_map(|entity| entity.get(&EntityKind::User)?.as_deref()).filter(has_one)
}

fn credentials(set: &EntityConfigs, user: &str) -> Vec<CredentialInfo> {
    let configs = set.get(&scram::entity(user));
    let found = scram::MECHANISMS.iter().filter_map(|(number, name)| {
        let iterations = scram::iterations(configs?.get(*name)?)?;
        Some(CredentialInfo::default().with_mechanism(*number).with_iterations(iterations))
    });
    found.collect()
}

fn describe(
    set: &EntityConfigs,
    user: StrBytes,
    times: usize,
) -> DescribeUserScramCredentialsResult {
    let found = credentials(set, &user);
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

//! AlterUserScramCredentials (key 51), version 0: stores and deletes credentials, one in a request for each user.
//!
//! Sources: KIP-554, Kafka's `AlterUserScramCredentialsRequest.json`, `ScramControlManager`.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
};
use kafka_protocol::protocol::StrBytes;
use ottla_service::security::scram;
use ottla_service::{Caller, CredentialChange, Service, ServiceError, ServiceErrorKind as Kind};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::AlterUserScramCredentials,
    start: |request| request.respond(handle),
    refuse: request::refuse::<AlterUserScramCredentialsResponse>,
};

/// The change of a user, or the reason for none.
type CheckedChange = Result<CredentialChange, ServiceError>;

/// Answers a request: each user once.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let mut changes: BTreeMap<StrBytes, CheckedChange> = BTreeMap::new();
    let deletions = request.deletions.iter().map(|one| (one.name.clone(), delete(one)));
    let upsertions = request.upsertions.iter().map(|one| (one.name.clone(), upsert(one)));
    for (user, change) in deletions.chain(upsertions) {
        changes.entry(user).and_modify(refuse_second).or_insert(change);
        // Each upsertion takes three hashes.
        tokio::task::coop::consume_budget().await;
    }
    let (users, changes): (Vec<_>, Vec<_>) = changes.into_iter().unzip();
    let outcomes = match service.alter_users(caller, changes).await {
        Ok(outcomes) => outcomes,
        Err(error) => return AlterUserScramCredentialsResponse::refusal(request, version, &error),
    };
    let results = users.into_iter().zip(outcomes).map(|(user, outcome)| {
        let result = AlterUserScramCredentialsResult::default().with_user(user);
        match outcome {
            Ok(()) => result.with_error_message(None),
            Err(error) => result.with_error_code(error.code()).with_error_message(error.text()),
        }
    });
    AlterUserScramCredentialsResponse::default().with_results(results.collect())
}

impl ApiResponse for AlterUserScramCredentialsResponse {
    type Request = AlterUserScramCredentialsRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        let deleted = request.deletions.into_iter().map(|deletion| deletion.name);
        let users: BTreeSet<StrBytes> =
            deleted.chain(request.upsertions.into_iter().map(|upsertion| upsertion.name)).collect();
        let results = users.into_iter().map(|user| {
            AlterUserScramCredentialsResult::default()
                .with_user(user)
                .with_error_code(error.code())
                .with_error_message(error.text())
        });
        Self::default().with_results(results.collect())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for AlterUserScramCredentialsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.results.iter().for_each(|result| count(result.error_code));
    }
}

/// An earlier refusal of the user stays.
fn refuse_second(first: &mut CheckedChange) {
    if first.is_ok() {
        let message = "A user credential cannot be altered twice in the same request";
        *first = Err(ServiceError::new(Kind::DuplicateResource, message));
    }
}

fn delete(deletion: &ScramCredentialDeletion) -> CheckedChange {
    let mechanism = scram::mechanism(&deletion.name, deletion.mechanism)?;
    Ok(CredentialChange { user: deletion.name.as_str().into(), mechanism, credential: None })
}

fn upsert(upsertion: &ScramCredentialUpsertion) -> CheckedChange {
    let mechanism = scram::mechanism(&upsertion.name, upsertion.mechanism)?;
    let (salt, password) = (&upsertion.salt, &upsertion.salted_password);
    let credential = Some(scram::credential(mechanism, upsertion.iterations, salt, password)?);
    Ok(CredentialChange { user: upsertion.name.as_str().into(), mechanism, credential })
}

//! AlterUserScramCredentials (key 51), version 0: stores and deletes credentials, one in a request for each user.
//!
//! Sources: KIP-554, Kafka's `AlterUserScramCredentialsRequest.json`, `ScramControlManager`.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, ApiKey,
};
use kafka_protocol::protocol::StrBytes;
use ottla_format::command::{ChangeEntityConfigs, EntityConfigs};

use super::Handler;
use crate::configs::values::ConfigChanges;
use crate::request::{self, ApiResponse, ErrorCodes};
use crate::security::scram;
use crate::service::change_turns::ChangeTurns;
use crate::service::{Caller, Service, ServiceError, ServiceErrorKind as Kind};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::AlterUserScramCredentials,
    start: |request| Box::pin(request.respond(handle)),
    refuse: request::refuse::<AlterUserScramCredentialsResponse>,
};

/// The changed config of a user, or the reason for none.
type CredentialChange = Result<ConfigChanges, ServiceError>;

/// Answers a request: each user once.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let set = service.entity_configs(caller).await;
    let mut changes: BTreeMap<StrBytes, CredentialChange> = BTreeMap::new();
    let deletions = request.deletions.into_iter().map(|deletion| {
        let change = set.as_ref().map_err(|error| ServiceError::from(*error));
        let change = change.and_then(|set| delete(set, &deletion));
        (deletion.name, change)
    });
    let upsertions = request.upsertions.into_iter().map(|upsertion| {
        let change = upsert(&upsertion);
        (upsertion.name, change)
    });
    for (user, change) in deletions.chain(upsertions) {
        changes.entry(user).and_modify(refuse_second).or_insert(change);
    }
    let mut results = Vec::with_capacity(changes.len());
    let mut turns = ChangeTurns::new();
    for (user, change) in changes {
        let changed = match turns.next().await.and(change) {
            Ok(changes) => {
                let change = ChangeEntityConfigs { entity: scram::entity(&user), changes };
                service.change_entity(caller, change).await
            }
            Err(refused) => Err(refused),
        };
        let result = AlterUserScramCredentialsResult::default().with_user(user);
        results.push(match changed {
            Ok(()) => result.with_error_message(None),
            Err(error) => result.with_error_code(error.code()).with_error_message(error.text()),
        });
    }
    AlterUserScramCredentialsResponse::default().with_results(results)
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
fn refuse_second(first: &mut CredentialChange) {
    if first.is_ok() {
        let message = "A user credential cannot be altered twice in the same request";
        *first = Err(ServiceError::new(Kind::DuplicateResource, message));
    }
}

fn delete(set: &EntityConfigs, deletion: &ScramCredentialDeletion) -> CredentialChange {
    let mechanism = scram::mechanism(&deletion.name, deletion.mechanism)?;
    let configs = set.get(&scram::entity(&deletion.name));
    if !configs.is_some_and(|configs| configs.contains_key(mechanism)) {
        let message = "Attempt to delete a user credential that does not exist";
        return Err(ServiceError::new(Kind::ResourceNotFound, message));
    }
    Ok([(mechanism.to_owned(), None)].into())
}

fn upsert(upsertion: &ScramCredentialUpsertion) -> CredentialChange {
    let mechanism = scram::mechanism(&upsertion.name, upsertion.mechanism)?;
    let (salt, password) = (&upsertion.salt, &upsertion.salted_password);
    let credential = scram::credential(mechanism, upsertion.iterations, salt, password)?;
    Ok([(mechanism.to_owned(), Some(credential))].into())
}

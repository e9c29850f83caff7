//! AlterUserScramCredentials (key 51), version 0: stores and deletes credentials, one in a request for each user.
//!
//! Sources: KIP-554, Kafka's `AlterUserScramCredentialsRequest.json`, `ScramControlManager`.

use std::collections::BTreeMap;

use kafka_protocol::ResponseError as Kafka;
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
use crate::caller::ConnectionInfo;
use crate::configs::entity;
use crate::configs::values::ConfigChanges;
use crate::context::Context;
use crate::errors::ApiError;
use crate::request::ErrorCodes;
use crate::security::scram;
use crate::service::change_turns::ChangeTurns;

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::AlterUserScramCredentials,
    start: |request| Box::pin(request.respond(handle)),
};

/// The changed config of a user, or the reason for none.
type CredentialChange = Result<ConfigChanges, ApiError>;

/// Answers a request: each user once.
async fn handle(
    context: &Context,
    _connection: &ConnectionInfo,
    _version: i16,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let set = entity::set_configs(context).await;
    let mut changes: BTreeMap<StrBytes, CredentialChange> = BTreeMap::new();
    let deletions = request.deletions.into_iter().map(|deletion| {
        let change = set.as_ref().map_err(|error| ApiError::from(*error));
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
                entity::change_entity(context, change).await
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

impl ErrorCodes for AlterUserScramCredentialsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.results.iter().for_each(|result| count(result.error_code));
    }
}

/// An earlier refusal of the user stays.
fn refuse_second(first: &mut CredentialChange) {
    if first.is_ok() {
        let message = "A user credential cannot be altered twice in the same request";
        *first = Err(ApiError::new(Kafka::DuplicateResource, message));
    }
}

fn delete(set: &EntityConfigs, deletion: &ScramCredentialDeletion) -> CredentialChange {
    let mechanism = scram::mechanism(&deletion.name, deletion.mechanism)?;
    let configs = set.get(&scram::entity(&deletion.name));
    if !configs.is_some_and(|configs| configs.contains_key(mechanism)) {
        let message = "Attempt to delete a user credential that does not exist";
        return Err(ApiError::new(Kafka::ResourceNotFound, message));
    }
    Ok([(mechanism.to_owned(), None)].into())
}

fn upsert(upsertion: &ScramCredentialUpsertion) -> CredentialChange {
    let mechanism = scram::mechanism(&upsertion.name, upsertion.mechanism)?;
    let (salt, password) = (&upsertion.salt, &upsertion.salted_password);
    let credential = scram::credential(mechanism, upsertion.iterations, salt, password)?;
    Ok([(mechanism.to_owned(), Some(credential))].into())
}

//! The requests about users. A password never leaves this process: brokers get it salted and hashed.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest,
};
use ottla_model::ScramMechanism;
use ottla_sasl::{new_salt, salted_password};
use serde::Serialize;

use crate::cluster::{ClusterClient, check_code, is_applied};
use crate::failure::{Failure, FailureKind};
use crate::kafka::text;

const VERSION: i16 = 0;

const NO_SUCH_USER: i16 = ResponseError::ResourceNotFound.code();

/// The command that shows the users.
pub const LIST: &str = "ottla user list";

/// A stored user.
#[derive(Clone, Debug, Serialize)]
pub struct UserRow {
    /// Its name.
    pub name: String,
    /// One for each mechanism.
    pub credentials: Vec<CredentialRow>,
}

/// A user's password for one mechanism.
#[derive(Clone, Debug, Serialize)]
pub struct CredentialRow {
    /// The name of its mechanism.
    pub mechanism: &'static str,
    /// Those of its hash.
    pub iterations: i32,
    /// Its mechanism.
    #[serde(skip)]
    pub hash: ScramMechanism,
}

/// The user with this name, or all.
pub async fn users(
    client: &mut ClusterClient,
    name: Option<&str>,
) -> Result<Vec<UserRow>, Failure> {
    let asked = name.map(|name| vec![UserName::default().with_name(text(name))]);
    let request = DescribeUserScramCredentialsRequest::default().with_users(asked);
    let response = client.read(VERSION, &request).await?;
    check_code("cannot read the users", response.error_code, &response.error_message)?;
    let mut users = Vec::new();
    for one in response.results.iter().filter(|one| one.error_code != NO_SUCH_USER) {
        check_code(format_args!("user {}", one.user), one.error_code, &one.error_message)?;
        let credentials = one.credential_infos.iter().filter_map(|info| {
            let hash = ScramMechanism::of_code(info.mechanism)?;
            Some(CredentialRow { mechanism: hash.name(), iterations: info.iterations, hash })
        });
        users.push(UserRow { name: one.user.to_string(), credentials: credentials.collect() });
    }
    users.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(users)
}

/// Stores a password for these mechanisms and iterations, and then deletes the `old` credentials of other mechanisms.
pub async fn set_password(
    client: &mut ClusterClient,
    name: &str,
    password: &str,
    wanted: &[(ScramMechanism, u32)],
    old: &[CredentialRow],
) -> Result<(), Failure> {
    let upsertions = wanted.iter().map(|&(hash, iterations)| {
        let salt = new_salt();
        let upsertion = ScramCredentialUpsertion::default()
            .with_name(text(name))
            .with_mechanism(hash.code())
            .with_iterations(iterations.cast_signed())
            .with_salted_password(salted_password(hash, password, &salt, iterations).into())
            .with_salt(salt.into());
        AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion])
    });
    let unwanted = old.iter().filter(|one| wanted.iter().all(|(hash, _)| *hash != one.hash));
    change(client, name, upsertions.chain(unwanted.map(|one| deletion(name, one))).collect()).await
}

/// Deletes all credentials of a user.
pub async fn delete_user(client: &mut ClusterClient, user: &UserRow) -> Result<(), Failure> {
    let deletions = user.credentials.iter().map(|one| deletion(&user.name, one));
    change(client, &user.name, deletions.collect()).await
}

fn deletion(name: &str, credential: &CredentialRow) -> AlterUserScramCredentialsRequest {
    let deletion = ScramCredentialDeletion::default().with_name(text(name));
    let deletion = deletion.with_mechanism(credential.hash.code());
    AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion])
}

/// Sends the requests in order. Kafka's protocol changes one credential of a user at a time.
async fn change(
    client: &mut ClusterClient,
    name: &str,
    requests: Vec<AlterUserScramCredentialsRequest>,
) -> Result<(), Failure> {
    let mut confirmed = Ok(());
    for (done, request) in requests.iter().enumerate() {
        let result = client.change(VERSION, request, LIST).await.and_then(|response| {
            let result = response.results.first();
            let result = result.ok_or_else(|| Failure::new("the broker reports no result"))?;
            let checked =
                check_code(format_args!("user {name}"), result.error_code, &result.error_message);
            if checked.is_ok() || is_applied(result.error_message.as_deref()) {
                // The old password must end for every mechanism. The last confirmation covers the earlier changes.
                confirmed = checked;
                return Ok(());
            }
            checked
        });
        result.map_err(|failure| match done {
            0 => failure,
            _ => failure
                .with_advice("one mechanism is already changed")
                .with_kind(FailureKind::Partial),
        })?;
    }
    confirmed
}

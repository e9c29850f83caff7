//! Logins of the users of the test, and unusual ones that both servers must treat alike.

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use hmac::{Hmac, KeyInit as _, Mac as _};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use ottla_model::ScramMechanism;
use ottla_tests::raw::RawClient;
use ottla_tests::wait::{SOON, Wait};
use sha2::{Digest as _, Sha256};

use super::case::text;

const SCRAM: &str = "SCRAM-SHA-256";
const SALT: &[u8] = b"the salt of all users";
const ITERATIONS: u32 = 4_096;
/// Kafka's SASL_AUTHENTICATION_FAILED.
const FAILED: i16 = 58;

/// Kafka's settings for a listener named SASL_PLAINTEXT.
pub const KAFKA_SETTINGS: &str = "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256\n\
    listener.security.protocol.map=\
    PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT\n\
    listener.name.sasl_plaintext.plain.sasl.jaas.config=\
    org.apache.kafka.common.security.plain.PlainLoginModule required;\n\
    listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config=\
    org.apache.kafka.common.security.scram.ScramLoginModule required;\n";

fn salted_password() -> Vec<u8> {
    ottla_sasl::salted_password(ScramMechanism::Sha256, "password", SALT, ITERATIONS)
}

/// The request that creates users.
pub fn create(users: &[String]) -> AlterUserScramCredentialsRequest {
    let upsertion = ScramCredentialUpsertion::default()
        .with_mechanism(ScramMechanism::Sha256.code())
        .with_iterations(ITERATIONS as i32)
        .with_salt(SALT.into())
        .with_salted_password(salted_password().into());
    let upsertions = users.iter().map(|user| upsertion.clone().with_name(text(user)));
    AlterUserScramCredentialsRequest::default().with_upsertions(upsertions.collect())
}

/// A connection of a user. A server may learn of a new user a moment late.
pub async fn log_in(address: &str, user: &str) -> Result<RawClient> {
    let wait = Wait::new("a login", SOON);
    loop {
        let mut client = begin(address, SCRAM).await?;
        if scram(&mut client, user, "", str::to_owned).await? == 0 {
            return Ok(client);
        }
        wait.pause().await?;
    }
}

/// Checks the outcome of unusual logins of an existing user. Each must be answered.
pub async fn check_unusual(address: &str, user: &str) -> Result<()> {
    type Nonce = fn(&str) -> String;
    let cases: [(&str, &str, &str, Nonce, i16); 6] = [
        ("an extension", user, ",color=green", str::to_owned, 0),
        ("a password as a token", user, ",tokenauth=true", str::to_owned, FAILED),
        ("an empty user name", "", "", str::to_owned, FAILED),
        ("an unknown user", "unknown", "", str::to_owned, FAILED),
        ("the client's nonce alone", user, "", |_| "nonce".to_owned(), FAILED),
        ("a longer nonce", user, "", |nonce| format!("{nonce}x"), FAILED),
    ];
    for (name, user, extensions, nonce, expected) in cases {
        let code = scram(&mut begin(address, SCRAM).await?, user, extensions, nonce).await;
        ensure!(code.context(name)? == expected, "{name}: expected error code {expected}");
    }
    for message in ["\0\0password", "\0user\0", ""] {
        let (code, _) = send(&mut begin(address, "PLAIN").await?, message).await?;
        ensure!(code == FAILED, "PLAIN {message:?}: {code}");
    }
    Ok(())
}

async fn begin(address: &str, mechanism: &str) -> Result<RawClient> {
    let mut client = RawClient::connect(address).await?;
    let handshake = SaslHandshakeRequest::default().with_mechanism(text(mechanism));
    ensure!(client.call(1, &handshake).await?.error_code == 0, "{mechanism} is not enabled");
    Ok(client)
}

async fn send(client: &mut RawClient, message: &str) -> Result<(i16, String)> {
    let request = SaslAuthenticateRequest::default().with_auth_bytes(message.to_owned().into());
    let response = client.call(2, &request).await?;
    Ok((response.error_code, String::from_utf8(response.auth_bytes.to_vec())?))
}

/// The error code of an exchange (RFC 5802) whose proof is right for the messages that it sends.
async fn scram(
    client: &mut RawClient,
    user: &str,
    extensions: &str,
    final_nonce: fn(&str) -> String,
) -> Result<i16> {
    let first = format!("n={user},r=nonce{extensions}");
    let (code, challenge) = send(client, &format!("n,,{first}")).await?;
    if code != 0 {
        return Ok(code);
    }
    let nonce =
        challenge.split(',').find_map(|part| part.strip_prefix("r=")).context("no nonce")?;
    let last = format!("c=biws,r={}", final_nonce(nonce));
    let key = hmac(&salted_password(), "Client Key")?;
    let signature = hmac(&Sha256::digest(&key), &format!("{first},{challenge},{last}"))?;
    let proof: Vec<u8> =
        key.iter().zip(signature).map(|(key, signature)| key ^ signature).collect();
    Ok(send(client, &format!("{last},p={}", BASE64.encode(proof))).await?.0)
}

fn hmac(key: &[u8], message: &str) -> Result<Vec<u8>> {
    Ok(Hmac::<Sha256>::new_from_slice(key)?.chain_update(message).finalize().into_bytes().to_vec())
}

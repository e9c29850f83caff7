//! The SASL login of a Kafka connection, and its renewal (KIP-368).

use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use kafka_protocol::protocol::StrBytes;
use ottla_model::{HostPort, SaslMechanism, is_loopback, printable};
use ottla_sasl::{ClientCredentials, ClientExchange};
use tokio::time::Instant;

use crate::context::ClientContext;
use crate::credentials::LOGIN_FLAGS;
use crate::failure::{Failure, FailureKind};
use crate::kafka::{KafkaClient, error_text};
use crate::limits::{SASL_MESSAGES_MAX, SESSION_USED_PERCENT};
use crate::users::UserRow;

const HANDSHAKE_VERSION: i16 = 1;
const AUTHENTICATE_VERSION: i16 = 2;

const NOT_OFFERED: i16 = Kafka::UnsupportedSaslMechanism.code();
const WITHOUT_SASL: i16 = Kafka::IllegalSaslState.code();
const REFUSED: i16 = Kafka::SaslAuthenticationFailed.code();

/// A login that has succeeded.
#[derive(Clone, Copy)]
pub struct ClientSaslSession {
    mechanism: SaslMechanism,
    renew_at: Option<Instant>,
}

impl ClientSaslSession {
    /// Whether the next request needs a new login.
    pub fn is_due(&self) -> bool {
        self.renew_at.is_some_and(|at| at <= Instant::now())
    }
}

/// The end of one attempt. After a refusal, the broker closes the connection.
enum SaslOutcome {
    Accepted(ClientSaslSession),
    /// The broker offers these mechanisms instead.
    NotOffered(Vec<String>),
    Refused(Failure),
}

/// Logs in on a new connection. Without a given mechanism, it tries those that suit the credentials.
pub async fn log_in(client: &mut KafkaClient) -> Result<ClientSaslSession, Failure> {
    let context = Arc::clone(client.context());
    let (broker, credentials) = (client.address().clone(), credentials_for(client).await?);
    let security = &context.security;
    let is_private = security.kafka_tls.is_some() || is_loopback(&broker);
    let mut untried = match security.mechanism {
        Some(given) => vec![given],
        None => mechanisms_for(&credentials, is_private),
    };
    untried.sort_by_key(|mechanism| Some(mechanism) != context.accepted.get());
    let (mut refused, mut offered) = (None, Vec::new());
    while !untried.is_empty() {
        let mechanism = untried.remove(0);
        match attempt(client, mechanism, &credentials).await? {
            SaslOutcome::Accepted(session) => {
                context.accepted.get_or_init(|| mechanism);
                return Ok(session);
            }
            SaslOutcome::NotOffered(names) => {
                untried.retain(|one| names.iter().any(|name| name == one.name()));
                offered = names;
            }
            // The user may have a password for the other hash. PLAIN could only disclose a wrong one.
            SaslOutcome::Refused(failure) => {
                untried.retain(|one| one.scram().is_some());
                refused = Some(failure);
            }
        }
        if !untried.is_empty() {
            *client = KafkaClient::open(&context, &broker).await?;
        }
    }
    Err(refused.unwrap_or_else(|| not_offered(&broker, &offered)))
}

/// Logs in again on the same connection, with a new token if there is one.
pub async fn renew(
    client: &mut KafkaClient,
    old: ClientSaslSession,
) -> Result<ClientSaslSession, Failure> {
    let credentials = credentials_for(client).await?;
    match attempt(client, old.mechanism, &credentials).await? {
        SaslOutcome::Accepted(session) => Ok(session),
        SaslOutcome::NotOffered(names) => Err(not_offered(client.address(), &names)),
        SaslOutcome::Refused(failure) => Err(failure),
    }
}

/// Whether a user logs in with a password, by each of its mechanisms that the listener offers. `None`: it offers none.
pub async fn has_password(
    context: &Arc<ClientContext>,
    broker: &HostPort,
    user: &UserRow,
    password: &str,
) -> Result<Option<bool>, Failure> {
    if !context.security.has_sasl {
        return Ok(None);
    }
    let login =
        ClientCredentials::Password { user: user.name.clone(), password: password.to_owned() };
    let is_stored = |hash| user.credentials.iter().any(|one| one.hash == hash);
    let mut verdict = None;
    for mechanism in mechanisms_for(&login, context.security.kafka_tls.is_some()) {
        // PLAIN is checked against any of the credentials.
        if !mechanism.scram().map_or(verdict.is_none(), is_stored) {
            continue;
        }
        match attempt(&mut KafkaClient::open(context, broker).await?, mechanism, &login).await? {
            SaslOutcome::Accepted(_) => verdict = Some(true),
            SaslOutcome::NotOffered(_) => {}
            SaslOutcome::Refused(_) => return Ok(Some(false)),
        }
    }
    Ok(verdict)
}

/// The error, if a broker that has closed a connection demands a login.
pub async fn demanded_login(context: &Arc<ClientContext>, broker: &HostPort) -> Option<Failure> {
    let mut client = KafkaClient::open(context, broker).await.ok()?;
    let request = handshake(SaslMechanism::ScramSha256);
    let response = client.exchange(HANDSHAKE_VERSION, &request).await.ok()?;
    let offered: Vec<&str> = response.mechanisms.iter().map(StrBytes::as_str).collect();
    let reason = format!("{broker} requires a SASL login ({}); {LOGIN_FLAGS}", offered.join(", "));
    matches!(response.error_code, 0 | NOT_OFFERED).then(|| denial(&reason))
}

/// The mechanisms that can carry credentials, the preferred first. A password travels in clear text only where
/// nobody can read it, so that a forged list of mechanisms gains nothing.
fn mechanisms_for(credentials: &ClientCredentials, is_private: bool) -> Vec<SaslMechanism> {
    use SaslMechanism::{OauthBearer, Plain, ScramSha256, ScramSha512};
    match credentials {
        ClientCredentials::Bearer { .. } => vec![OauthBearer],
        ClientCredentials::Password { .. } if is_private => vec![ScramSha256, ScramSha512, Plain],
        _ => vec![ScramSha256, ScramSha512],
    }
}

async fn credentials_for(client: &KafkaClient) -> Result<ClientCredentials, Failure> {
    let context = client.context();
    let Some(login) = &context.security.login else {
        let broker = client.address();
        return Err(denial(&format!("{broker} requires a SASL login; {LOGIN_FLAGS}")));
    };
    login.credentials(&context.deadline).await
}

fn handshake(mechanism: SaslMechanism) -> SaslHandshakeRequest {
    SaslHandshakeRequest::default().with_mechanism(StrBytes::from_static_str(mechanism.name()))
}

async fn attempt(
    client: &mut KafkaClient,
    mechanism: SaslMechanism,
    credentials: &ClientCredentials,
) -> Result<SaslOutcome, Failure> {
    let context = Arc::clone(client.context());
    let (broker, began) = (client.address().clone(), Instant::now());
    let failed = |code, message: Option<&str>| {
        Failure::new(format!("{broker}: {}", error_text(code, message).unwrap_or_default()))
    };
    let security = &context.security;
    let is_readable = mechanism.scram().is_none() && security.kafka_tls.is_none();
    if is_readable && security.is_remote && is_loopback(&broker) {
        return Err(denial(&format!(
            "the remote cluster advertises {broker}, which is on this machine and gets no \
             secret; check the brokers' kafka.advertise, or pass --bootstrap"
        )));
    }
    let response = client.send(HANDSHAKE_VERSION, &handshake(mechanism)).await?;
    match response.error_code {
        0 => {}
        NOT_OFFERED => {
            let names = response.mechanisms.iter().map(StrBytes::to_string);
            return Ok(SaslOutcome::NotOffered(names.collect()));
        }
        WITHOUT_SASL => return Err(without_sasl(&context, &broker)),
        code => return Err(failed(code, None)),
    }
    let refused = |reason: &str| refusal(&broker, mechanism, credentials, reason);
    let started = ClientExchange::start(mechanism, credentials);
    let (mut exchange, mut message) = started.map_err(|error| refused(&error.to_string()))?;
    for _ in 0..SASL_MESSAGES_MAX {
        let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
        let response = client.send(AUTHENTICATE_VERSION, &request).await?;
        let reason = response.error_message.as_deref();
        match response.error_code {
            0 => {}
            REFUSED => return Ok(SaslOutcome::Refused(refused(reason.unwrap_or("refused")))),
            code => return Err(failed(code, reason)),
        }
        match exchange.step(&response.auth_bytes).map_err(|error| refused(&error.to_string()))? {
            Some(next) => message = next,
            None => {
                let lifetime =
                    u64::try_from(response.session_lifetime_ms).ok().filter(|ms| *ms > 0);
                let used =
                    lifetime.map(|ms| Duration::from_millis(ms) / 100 * SESSION_USED_PERCENT);
                let renew_at = used.and_then(|used| began.checked_add(used));
                return Ok(SaslOutcome::Accepted(ClientSaslSession { mechanism, renew_at }));
            }
        }
    }
    Err(refused("the exchange does not end"))
}

fn denial(reason: &str) -> Failure {
    Failure::new(printable(reason)).with_kind(FailureKind::Denied)
}

fn refusal(
    broker: &HostPort,
    mechanism: SaslMechanism,
    credentials: &ClientCredentials,
    reason: &str,
) -> Failure {
    let (who, advice) = match credentials {
        ClientCredentials::Password { user, .. } => {
            (format!("user {user}"), "check the user name and the password")
        }
        ClientCredentials::DelegationToken { .. } => {
            ("the delegation token".to_owned(), "check its id, its HMAC and its expiry")
        }
        ClientCredentials::Bearer { .. } => {
            ("the token".to_owned(), "check its expiry, issuer and audience")
        }
    };
    denial(&format!("{broker}: authentication of {who} by {mechanism} failed ({reason}); {advice}"))
}

fn not_offered(broker: &HostPort, offered: &[String]) -> Failure {
    let offered = offered.join(", ");
    denial(&format!("{broker} offers only {offered}; name one of them with --sasl-mechanism"))
}

fn without_sasl(context: &ClientContext, broker: &HostPort) -> Failure {
    let protocol = if context.security.kafka_tls.is_some() { "SSL" } else { "PLAINTEXT" };
    Failure::of_wrong_port(printable(&format!(
        "{broker} is a listener without SASL; pass --security-protocol {protocol}, or the port of \
         a SASL listener"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_is_never_chosen_where_others_could_read_it() {
        let password = ClientCredentials::Password { user: "a".into(), password: "b".into() };
        assert_eq!(mechanisms_for(&password, true).last(), Some(&SaslMechanism::Plain));
        assert!(!mechanisms_for(&password, false).contains(&SaslMechanism::Plain));
    }
}

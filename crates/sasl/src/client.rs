//! The client's side of a login, without I/O.

use std::fmt;

use base64::prelude::{BASE64_STANDARD, Engine};
use ottla_model::{SaslMechanism, ScramMechanism};

use crate::scram::{client_proof, escaped, new_nonce};
use crate::{ScramKeys, ScramServerFirst, are_equal, limits, salted_password};

/// The secret with which a client logs in.
#[derive(Clone, PartialEq, Eq)]
pub enum ClientCredentials {
    /// For PLAIN and SCRAM.
    Password {
        /// The user's name.
        user: String,
        /// The password.
        password: String,
    },
    /// For SCRAM (KIP-48).
    DelegationToken {
        /// The token's id.
        id: String,
        /// Its HMAC in base 64.
        hmac: String,
    },
    /// For OAUTHBEARER.
    Bearer {
        /// The token of the issuer.
        token: String,
        /// SASL extensions (KIP-342), as names and values.
        extensions: Vec<(String, String)>,
    },
}

impl fmt::Debug for ClientCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Password { user, .. } => write!(f, "the password of {user:?}"),
            Self::DelegationToken { id, .. } => write!(f, "the delegation token {id:?}"),
            Self::Bearer { .. } => f.write_str("a bearer token"),
        }
    }
}

/// Why a client cannot continue a login.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExchangeError {
    /// The credentials are of another mechanism.
    #[error("{0} cannot log in with these credentials")]
    WrongCredentials(SaslMechanism),
    /// The server's message is invalid, or does not prove that it knows the credential.
    #[error("invalid SASL response from the server: {0}")]
    InvalidResponse(&'static str),
    /// The server continues after it has refused a bearer token.
    #[error("the server refused the token")]
    Refused,
}

enum ClientStage {
    /// PLAIN expects no more than success.
    Sent,
    BearerSent,
    BearerRefused,
    ScramFirst {
        mechanism: ScramMechanism,
        password: String,
        nonce: String,
        bare: String,
    },
    ScramFinal {
        server_signature: Vec<u8>,
    },
    Ended,
}

/// One login of a client.
pub struct ClientExchange(ClientStage);

impl ClientExchange {
    /// Begins a login. Returns the first message with it.
    ///
    /// # Errors
    /// [`ExchangeError::WrongCredentials`].
    pub fn start(
        mechanism: SaslMechanism,
        credentials: &ClientCredentials,
    ) -> Result<(Self, Vec<u8>), ExchangeError> {
        let scram = |mechanism, user: &str, password: &str, extension| {
            let nonce = new_nonce();
            let bare = format!("n={},r={nonce}{extension}", escaped(user));
            let (message, password) = (format!("n,,{bare}"), password.to_owned());
            (ClientStage::ScramFirst { mechanism, password, nonce, bare }, message)
        };
        let (stage, message) = match (credentials, mechanism, mechanism.scram()) {
            (ClientCredentials::Password { user, password }, SaslMechanism::Plain, _) => {
                (ClientStage::Sent, format!("\0{user}\0{password}"))
            }
            (ClientCredentials::Password { user, password }, _, Some(hash)) => {
                scram(hash, user, password, "")
            }
            (ClientCredentials::DelegationToken { id, hmac }, _, Some(hash)) => {
                scram(hash, id, hmac, ",tokenauth=true")
            }
            (ClientCredentials::Bearer { token, extensions }, SaslMechanism::OauthBearer, _) => {
                let pairs = extensions.iter().map(|(name, value)| format!("{name}={value}\x01"));
                let pairs: String = pairs.collect();
                (ClientStage::BearerSent, format!("n,,\x01auth=Bearer {token}\x01{pairs}\x01"))
            }
            _ => return Err(ExchangeError::WrongCredentials(mechanism)),
        };
        Ok((Self(stage), message.into_bytes()))
    }

    /// Reads a message of the server that came without an error code. Returns the next message, or `None` when the
    /// client is logged in. SCRAM hashes the password here, for some milliseconds.
    ///
    /// # Errors
    /// When the server does not follow the mechanism.
    pub fn step(&mut self, from_server: &[u8]) -> Result<Option<Vec<u8>>, ExchangeError> {
        let invalid = ExchangeError::InvalidResponse;
        let text = str::from_utf8(from_server).map_err(|_| invalid("not UTF-8"))?;
        match std::mem::replace(&mut self.0, ClientStage::Ended) {
            ClientStage::Sent | ClientStage::BearerSent if text.is_empty() => Ok(None),
            ClientStage::BearerSent => {
                self.0 = ClientStage::BearerRefused;
                Ok(Some(vec![1]))
            }
            ClientStage::BearerRefused => Err(ExchangeError::Refused),
            ClientStage::Sent | ClientStage::Ended => Err(invalid("a message after the last")),
            ClientStage::ScramFirst { mechanism, password, nonce, bare } => {
                let first = ScramServerFirst::parse(text).ok_or(invalid("no SCRAM challenge"))?;
                if first.nonce.strip_prefix(&nonce).is_none_or(str::is_empty) {
                    return Err(invalid("a wrong nonce"));
                }
                let iterations = limits::ITERATIONS_MIN..=limits::CLIENT_ITERATIONS_MAX;
                if !iterations.contains(&first.iterations) {
                    return Err(invalid("too few or too many iterations"));
                }
                let salted = salted_password(mechanism, &password, &first.salt, first.iterations);
                let without_proof = format!("c=biws,r={}", first.nonce);
                let signed = format!("{bare},{text},{without_proof}");
                let proof = BASE64_STANDARD.encode(client_proof(mechanism, &salted, &signed));
                let keys = ScramKeys::of_salted_password(mechanism, &salted);
                let server_signature = keys.server_signature(mechanism, &signed);
                self.0 = ClientStage::ScramFinal { server_signature };
                Ok(Some(format!("{without_proof},p={proof}").into_bytes()))
            }
            ClientStage::ScramFinal { server_signature } => {
                let sent = text.split(',').next().and_then(|part| part.strip_prefix("v="));
                let sent = sent.and_then(|sent| BASE64_STANDARD.decode(sent).ok());
                match sent.is_some_and(|sent| are_equal(&sent, &server_signature)) {
                    true => Ok(None),
                    false => Err(invalid("it does not prove that it knows the password")),
                }
            }
        }
    }
}

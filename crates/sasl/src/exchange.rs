//! The server's side of one login, whatever its mechanism.

use std::net::IpAddr;
use std::sync::Arc;

use ottla_env::compiled_once;
use ottla_model::{NamespaceName, SaslMechanism};

use crate::plain::check_authzid;
use crate::scram::ScramChallenge;
use crate::{Authenticator, BearerMessage, Login, LoginError, PlainMessage};

/// The challenge after a wrong bearer token (RFC 7628, section 3.2.2).
const INVALID_TOKEN: &str = r#"{"status":"invalid_token"}"#;

/// The server's answer to a message of the client.
#[derive(Debug, PartialEq, Eq)]
pub enum ServerStep {
    /// Send these bytes, and wait for the next message.
    Continue(Vec<u8>),
    /// Send these bytes: the client is logged in.
    Done(Vec<u8>, Login),
}

enum ExchangeStage {
    First,
    ScramFinal(Box<ScramChallenge>),
    /// The bearer token is refused, and the client has to acknowledge that.
    Refusing(LoginError),
    Ended,
}

/// One login. It ends after at most two messages, and with the first error.
pub struct ServerExchange {
    authenticator: Arc<Authenticator>,
    mechanism: SaslMechanism,
    client: IpAddr,
    cluster: Vec<u8>,
    /// That of the listener, if it has one.
    namespace: Option<NamespaceName>,
    stage: ExchangeStage,
}

impl ServerExchange {
    /// A login of the client at this address. `cluster` is the cluster's id. The salts of unknown users follow from it,
    /// and from the secret of delegation tokens if that is set.
    pub fn new(
        authenticator: Arc<Authenticator>,
        mechanism: SaslMechanism,
        client: IpAddr,
        cluster: Vec<u8>,
    ) -> Self {
        Self {
            authenticator,
            mechanism,
            client,
            cluster,
            namespace: None,
            stage: ExchangeStage::First,
        }
    }

    /// The same on a listener that admits only the users of one namespace.
    #[must_use]
    pub fn within(self, namespace: Option<NamespaceName>) -> Self {
        Self { namespace, ..self }
    }

    /// Answers the client's next message.
    ///
    /// # Errors
    /// See [`LoginError`], and [`Self::failure_text`].
    #[compiled_once]
    pub async fn step(&mut self, message: &[u8]) -> Result<ServerStep, LoginError> {
        let step = match std::mem::replace(&mut self.stage, ExchangeStage::Ended) {
            ExchangeStage::First => self.first(message).await,
            ExchangeStage::ScramFinal(challenge) => {
                let finished = challenge
                    .finish(&self.authenticator, self.client, &self.cluster, message)
                    .await;
                finished.map(|(response, login)| ServerStep::Done(response, login))
            }
            // Counted with the challenge: many clients leave without an answer.
            ExchangeStage::Refusing(error) => return Err(error),
            ExchangeStage::Ended => return Err(LoginError::Malformed("the exchange has ended")),
        };
        if matches!(step, Ok(ServerStep::Continue(_))) {
            return step;
        }
        let step = step.and_then(|step| self.check_namespace(step));
        match self.authenticator.counted(self.mechanism, step) {
            Err(error @ LoginError::Refused(_)) if self.mechanism == SaslMechanism::OauthBearer => {
                self.stage = ExchangeStage::Refusing(error);
                Ok(ServerStep::Continue(INVALID_TOKEN.into()))
            }
            step => step,
        }
    }

    /// The error with which the next step ends, after the challenge for a wrong bearer token.
    pub fn refusal(&self) -> Option<&LoginError> {
        match &self.stage {
            ExchangeStage::Refusing(error) => Some(error),
            _ => None,
        }
    }

    /// The text of an error for the client, in Kafka's words.
    pub fn failure_text(&self, error: &LoginError) -> String {
        match (error, self.mechanism) {
            (LoginError::Malformed(why) | LoginError::Unavailable(why), _) => {
                format!("Authentication failed: {why}")
            }
            (LoginError::Refused(_), SaslMechanism::Plain) => {
                "Authentication failed: Invalid username or password".to_owned()
            }
            (LoginError::Refused(_), SaslMechanism::OauthBearer) => INVALID_TOKEN.to_owned(),
            (LoginError::Refused(_), mechanism) => format!(
                "Authentication failed during authentication due to invalid credentials with SASL \
                 mechanism {mechanism}"
            ),
        }
    }

    fn check_namespace(&self, step: ServerStep) -> Result<ServerStep, LoginError> {
        match (&step, &self.namespace) {
            (ServerStep::Done(_, login), Some(namespace))
                if NamespaceName::of_principal(&login.principal) != *namespace =>
            {
                let user = login.principal.as_str();
                Err(LoginError::Refused(format!(
                    "{user:?} is not of the listener's namespace {namespace}"
                )))
            }
            _ => Ok(step),
        }
    }

    async fn first(&mut self, message: &[u8]) -> Result<ServerStep, LoginError> {
        let authenticator = &self.authenticator;
        if let Some(mechanism) = self.mechanism.scram() {
            let decoy_key = authenticator.decoy_key(&self.cluster).await?;
            let (challenge, response) =
                ScramChallenge::new(authenticator, mechanism, &decoy_key, message)?;
            self.stage = ExchangeStage::ScramFinal(Box::new(challenge));
            return Ok(ServerStep::Continue(response));
        }
        let login = if self.mechanism == SaslMechanism::Plain {
            let PlainMessage { user, password } = PlainMessage::parse(message)?;
            authenticator.verify_password(user, password, self.client).await?
        } else {
            let BearerMessage { authzid, token } = BearerMessage::parse(message)?;
            let login =
                authenticator.verify_bearer(token, self.client, self.namespace.as_ref()).await?;
            check_authzid(&authzid, login.principal.local().name())?;
            login
        };
        Ok(ServerStep::Done(Vec::new(), login))
    }
}

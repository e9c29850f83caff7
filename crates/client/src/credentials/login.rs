//! The login of a command: a password or a bearer token, for SASL and for admin listeners.

use std::path::{Path, PathBuf};

use ottla_model::SaslMechanism;
use ottla_sasl::ClientCredentials;

use super::keys::ClientProperty;
use super::options::ClientOptions;
use super::secrets::read_secret_file;
use super::token::TokenEndpoint;
use crate::deadline::Deadline;
use crate::failure::Failure;

/// The source of credentials.
pub enum ClientLogin {
    /// Credentials that stay the same.
    Fixed(ClientCredentials),
    /// A file that is read for each login, because its token is renewed.
    TokenFile(PathBuf),
    /// An endpoint that issues tokens.
    TokenEndpoint(Box<TokenEndpoint>),
}

/// The secrets that only a person or a pipe can give.
pub trait SecretPrompts {
    /// The secret in a file, which may stand for standard input.
    fn read(&self, path: &Path, prompt: &str) -> Result<String, Failure>;

    /// Asks a person; `None` when there is none.
    fn ask(&self, prompt: &str) -> Option<Result<String, Failure>>;
}

impl ClientLogin {
    /// The login of the options. A person is asked for a missing password.
    pub(super) fn of(
        options: &ClientOptions,
        prompts: &dyn SecretPrompts,
    ) -> Result<Option<Self>, Failure> {
        let mechanism = options.named(ClientProperty::Mechanism, SaslMechanism::ALL)?;
        let is_oauth = mechanism == Some(SaslMechanism::OauthBearer);
        if let Some(user) = options.get(ClientProperty::User).filter(|_| !is_oauth) {
            let password = password_of(user, options, prompts)?;
            let user = user.to_owned();
            return Ok(Some(Self::Fixed(
                match options.switch(ClientProperty::IsDelegationToken)? {
                    Some(true) => ClientCredentials::DelegationToken { id: user, hmac: password },
                    _ => ClientCredentials::Password { user, password },
                },
            )));
        }
        let login =
            match (options.get(ClientProperty::Token), options.path(ClientProperty::TokenFile)) {
                (_, Some(path)) if path.is_file() => Self::TokenFile(path),
                // A pipe has its token once.
                (_, Some(path)) => Self::Fixed(bearer(&prompts.read(&path, "Token")?)),
                (Some(token), None) => Self::Fixed(bearer(token)),
                (None, None) => match TokenEndpoint::of(options)? {
                    Some(endpoint) => Self::TokenEndpoint(Box::new(endpoint)),
                    None if is_oauth => {
                        return Err(Failure::of_usage(
                            "OAUTHBEARER needs a token: pass --token-file, or set OTTLA_TOKEN or \
                         sasl.oauthbearer.token.endpoint.url",
                        ));
                    }
                    None => return Ok(None),
                },
            };
        match mechanism {
            Some(other) if !is_oauth => {
                Err(Failure::of_usage(&format!("{other} needs --user; a token needs OAUTHBEARER")))
            }
            _ => Ok(Some(login)),
        }
    }

    /// The credentials for one login.
    ///
    /// # Errors
    /// When no token can be had.
    pub async fn credentials(&self, deadline: &Deadline) -> Result<ClientCredentials, Failure> {
        match self {
            Self::Fixed(credentials) => Ok(credentials.clone()),
            Self::TokenFile(path) => Ok(bearer(&read_secret_file(path)?)),
            Self::TokenEndpoint(endpoint) => Ok(bearer(&Box::pin(endpoint.token(deadline)).await?)),
        }
    }
}

fn bearer(token: &str) -> ClientCredentials {
    ClientCredentials::Bearer { token: token.trim().to_owned(), extensions: Vec::new() }
}

pub(super) fn password_of(
    user: &str,
    options: &ClientOptions,
    prompts: &dyn SecretPrompts,
) -> Result<String, Failure> {
    let prompt = format!("Password of {user}");
    match (options.path(ClientProperty::PasswordFile), options.get(ClientProperty::Password)) {
        (Some(path), _) => prompts.read(&path, &prompt),
        (None, Some(password)) => Ok(password.to_owned()),
        (None, None) => prompts.ask(&prompt).unwrap_or_else(|| {
            Err(Failure::of_usage(&format!(
                "user {user} has no password: pass --password-file (- for standard input), or set \
             OTTLA_PASSWORD"
            )))
        }),
    }
}

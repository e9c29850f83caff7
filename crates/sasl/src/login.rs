//! The outcomes of an authentication.

use ottla_model::{Principal, TimestampMs};

/// An authenticated identity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    /// The identity.
    pub principal: Principal,
    /// The time when its credential expires.
    pub expires: Option<TimestampMs>,
    /// The credential that proved it.
    pub source: LoginSource,
}

impl Login {
    pub(crate) fn by_password(user: &str, source: LoginSource) -> Self {
        Self { principal: Principal::user(user), expires: None, source }
    }
}

/// The kind of credential behind a login.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoginSource {
    /// The password in the settings.
    Bootstrap,
    /// A stored SCRAM credential.
    User,
    /// The delegation token with this id.
    DelegationToken(String),
    /// A token of the issuer.
    Bearer,
}

/// Why a client is not logged in. No text has a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoginError {
    /// The credential is wrong. The text is for the log: the client must not see it.
    #[error("{0}")]
    Refused(String),
    /// The message breaks the rules of its mechanism. The client may see the text.
    #[error("{0}")]
    Malformed(&'static str),
    /// The credential cannot be checked at present. A retry can succeed.
    #[error("{0}")]
    Unavailable(&'static str),
}

impl LoginError {
    pub(crate) fn refused(reason: &str) -> Self {
        Self::Refused(reason.to_owned())
    }
}

//! The error of an operation on links.

use ottla_client::failure::Failure;
use ottla_jobs::JobError;
use ottla_service::{ServiceError, ServiceErrorKind};

pub type LinkResult<T> = Result<T, LinkError>;

/// The reason why a group, an ACL or a quota of the source is not copied: it would be that of a namespace here.
pub const RESERVED_NAME: &str = "names that begin with ~ottla~NAME~ are reserved for namespaces";

/// The reaction that an error asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkErrorKind {
    /// The request is invalid.
    Invalid,
    /// The link or the topic does not exist.
    NotFound,
    /// A link of this name has another definition.
    Exists,
    /// The source does not answer, or refuses.
    Source,
    /// An operation of this cluster has failed.
    Service(ServiceErrorKind),
}

/// A failure: what, where, and what to do. It has no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct LinkError {
    /// Its kind.
    pub kind: LinkErrorKind,
    /// One line for people.
    pub message: String,
}

impl LinkError {
    pub(crate) fn new(kind: LinkErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }

    pub(crate) fn invalid(message: impl ToString) -> Self {
        Self::new(LinkErrorKind::Invalid, message.to_string())
    }

    pub(crate) fn of_source(reason: impl std::fmt::Display) -> Self {
        Self::new(LinkErrorKind::Source, format!("source: {reason}"))
    }
}

impl From<Failure> for LinkError {
    /// The client's advice is about the flags of a command and the health of an Ottla.
    fn from(failure: Failure) -> Self {
        let text = failure.to_string();
        let reason = text.split_once("; see `ottla").map_or(&*text, |(reason, _)| reason);
        let reason = reason.split_once(", or use --admin").map_or(reason, |(reason, _)| reason);
        let advice = match reason.ends_with("the connection was closed") {
            true => "; if it needs a login, pass --source-config",
            false => "",
        };
        Self::of_source(reason.replace("--bootstrap", "--source") + advice)
    }
}

impl From<ServiceError> for LinkError {
    fn from(error: ServiceError) -> Self {
        Self::new(LinkErrorKind::Service(error.kind), error.to_string())
    }
}

impl From<LinkError> for JobError {
    fn from(error: LinkError) -> Self {
        Self::Failed(error.message)
    }
}

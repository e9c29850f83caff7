//! The errors of the registry, with the codes of Confluent's API.

use ottla_control_api::DeletedSchema;
use ottla_http_server::HttpError;
use ottla_schemas::SchemaError;
use ottla_service::{ServiceError, ServiceErrorKind};
use thiserror::Error;

use crate::subject::SubjectName;

/// The result of an operation of the registry.
pub type RegistryResult<T> = Result<T, RegistryError>;

/// The reason of a failure. Its number is the `error_code`, which begins with the HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegistryErrorKind {
    /// The caller lacks a right.
    Denied = 40301,
    /// The subject has no version.
    UnknownSubject = 40401,
    /// The subject lacks the version.
    UnknownVersion = 40402,
    /// No such schema is registered.
    UnknownSchema = 40403,
    /// The subject is soft-deleted already.
    SubjectDeleted = 40404,
    /// A permanent deletion needs a soft one first.
    SubjectNotDeleted = 40405,
    /// The version is soft-deleted already.
    VersionDeleted = 40406,
    /// A permanent deletion needs a soft one first.
    VersionNotDeleted = 40407,
    /// The subject has no config of its own.
    NoConfig = 40408,
    /// The subject has no mode of its own.
    NoMode = 40409,
    /// The compatibility level refuses the schema.
    Incompatible = 40901,
    /// The schema is malformed, or beyond a limit.
    InvalidSchema = 42201,
    /// The version is neither a positive number nor `latest`.
    InvalidVersion = 42202,
    /// The config has an invalid value.
    InvalidConfig = 42203,
    /// The mode is unknown.
    InvalidMode = 42204,
    /// The mode or a bound forbids the change.
    NotPermitted = 42205,
    /// Another schema refers to the version.
    Referenced = 42206,
    /// The name of the subject or its context is malformed.
    InvalidSubject = 42208,
    /// The rule set is malformed.
    InvalidRuleSet = 42210,
    /// The context still has subjects.
    ContextNotEmpty = 42211,
    /// A stored value is unreadable, or the control plane has failed.
    Internal = 50001,
    /// The control plane or the archive is late. A change may still apply, and can be repeated.
    Unavailable = 50301,
}

/// A failure, with a text for the caller.
#[derive(Clone, Debug, Error)]
#[error("{message}")]
pub struct RegistryError {
    /// The reason.
    pub kind: RegistryErrorKind,
    /// What is wrong, and what to do.
    pub message: String,
}

impl RegistryErrorKind {
    pub(crate) fn saying(self, message: impl Into<String>) -> RegistryError {
        RegistryError { kind: self, message: message.into() }
    }
}

impl RegistryError {
    /// Whether the same call may succeed later.
    pub fn is_retriable(&self) -> bool {
        self.kind == RegistryErrorKind::Unavailable
    }

    /// Whether the subject, the version or the schema does not exist.
    pub fn is_not_found(&self) -> bool {
        use RegistryErrorKind::{UnknownSchema, UnknownSubject, UnknownVersion};
        matches!(self.kind, UnknownSubject | UnknownVersion | UnknownSchema)
    }

    pub(crate) fn unknown_subject(subject: &SubjectName) -> Self {
        RegistryErrorKind::UnknownSubject.saying(format!("Subject '{subject}' not found."))
    }

    pub(crate) fn invalid_schema(reason: impl std::fmt::Display) -> Self {
        RegistryErrorKind::InvalidSchema.saying(format!("Invalid schema: {reason}"))
    }
}

/// The sentence that ends the error for something that a soft deletion hides.
pub(crate) fn soft_deleted(version: i32) -> String {
    format!("Version {version} {}.", DeletedSchema::SOFT)
}

impl From<SchemaError> for RegistryError {
    fn from(error: SchemaError) -> Self {
        Self::invalid_schema(error)
    }
}

impl From<ServiceError> for RegistryError {
    fn from(error: ServiceError) -> Self {
        let kind = match error.kind {
            ServiceErrorKind::Unsupported => RegistryErrorKind::NotPermitted,
            ServiceErrorKind::Internal => RegistryErrorKind::Internal,
            _ => RegistryErrorKind::Unavailable,
        };
        kind.saying(error.to_string())
    }
}

impl From<RegistryError> for HttpError {
    fn from(error: RegistryError) -> Self {
        // Tools ask every subject for settings that few have.
        let is_ordinary =
            matches!(error.kind, RegistryErrorKind::NoConfig | RegistryErrorKind::NoMode);
        Self { is_ordinary, ..Self::of_code(error.kind as u32, error.message) }
    }
}

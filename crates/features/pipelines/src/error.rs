//! The error of an operation on pipelines.

use ottla_service::{ServiceError, ServiceErrorKind};

pub(crate) type PipelineResult<T> = Result<T, PipelineError>;

/// The reaction that an error asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PipelineErrorKind {
    /// The request is invalid.
    Invalid,
    /// The pipeline, the instance or a topic does not exist.
    NotFound,
    /// The present state forbids the request, or another writer has interfered.
    Conflict,
    /// An operation of the cluster has failed, or is denied.
    Service(ServiceErrorKind),
}

/// A failure: what, where, and what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct PipelineError {
    /// Its kind.
    pub kind: PipelineErrorKind,
    /// One line for people.
    pub message: String,
}

impl PipelineError {
    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self { kind: PipelineErrorKind::Invalid, message: message.into() }
    }

    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        Self { kind: PipelineErrorKind::NotFound, message: message.into() }
    }

    pub(crate) fn conflict(message: impl Into<String>) -> Self {
        Self { kind: PipelineErrorKind::Conflict, message: message.into() }
    }

    /// An error of the cluster, after the action that it has ended.
    pub(crate) fn during(action: &str, error: impl Into<ServiceError>) -> Self {
        let error = error.into();
        let reason = match error.message() {
            "" => ServiceError::explained(error.kind).to_string(),
            message => message.to_owned(),
        };
        Self {
            kind: PipelineErrorKind::Service(error.kind),
            message: format!("cannot {action}: {reason}"),
        }
    }

    /// Whether another writer has taken the pipeline's transactional id over.
    pub(crate) fn is_fenced(&self) -> bool {
        matches!(
            self.kind,
            PipelineErrorKind::Service(
                ServiceErrorKind::StaleProducerEpoch
                    | ServiceErrorKind::Transaction(_)
                    | ServiceErrorKind::OutsideTransaction
            )
        )
    }

    /// The error of a writer whose documents have changed.
    pub(crate) fn fenced() -> Self {
        Self {
            kind: PipelineErrorKind::Service(ServiceErrorKind::StaleProducerEpoch),
            message: "another writer has changed the pipeline: try again".to_owned(),
        }
    }
}

impl From<ServiceError> for PipelineError {
    fn from(error: ServiceError) -> Self {
        Self { kind: PipelineErrorKind::Service(error.kind), message: error.to_string() }
    }
}

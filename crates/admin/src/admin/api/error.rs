//! The errors of the API.

use std::time::Duration;

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use ottla_groups::GroupError;
use ottla_registry::{RegistryError, RegistryErrorKind};
use ottla_service::{ServiceError, ServiceErrorKind as Kind};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::HttpRefusal;

/// The result of an operation.
pub type ApiResult<T> = Result<T, ApiError>;

/// The body of a response without success.
#[derive(Debug, Serialize, JsonSchema)]
pub struct ApiError {
    /// The status of the response.
    #[serde(skip)]
    pub status: StatusCode,
    /// The problem and the next step, for people.
    pub message: String,
    /// The seconds after which the request can succeed.
    #[serde(skip)]
    retry_after: Option<u64>,
}

impl ApiError {
    /// An error with this status.
    pub fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self { status, message: message.into(), retry_after: None }
    }

    /// The refusal of a user that has to pause for a quota.
    pub fn throttled(pause: Duration) -> Self {
        let seconds = pause.as_secs() + 1;
        let message = format!(
            "this user has exceeded its quota; retry in {seconds} s, or see `ottla quota list`"
        );
        Self { retry_after: Some(seconds), ..Self::new(StatusCode::TOO_MANY_REQUESTS, message) }
    }

    /// The refusal of an input.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }
}

/// The reason why another node or the leader has not answered.
impl From<String> for ApiError {
    fn from(reason: String) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, reason)
    }
}

impl From<HttpRefusal> for ApiError {
    fn from((status, reason): HttpRefusal) -> Self {
        Self::new(status, reason.trim_end())
    }
}

impl From<Kind> for ApiError {
    fn from(kind: Kind) -> Self {
        ServiceError::from(kind).into()
    }
}

impl From<ServiceError> for ApiError {
    fn from(error: ServiceError) -> Self {
        let denied = |resource| {
            Self::new(
                StatusCode::FORBIDDEN,
                format!("the ACLs deny this on the {resource}; see `ottla acl check`"),
            )
        };
        let missing = |message| Self::new(StatusCode::NOT_FOUND, message);
        let conflict = |message| Self::new(StatusCode::CONFLICT, message);
        match error.kind {
            Kind::TopicDenied => denied("topic"),
            Kind::Group(GroupError::Denied) => denied("group"),
            Kind::TransactionalIdDenied => denied("transactional id"),
            Kind::ClusterDenied => denied("cluster"),
            Kind::UnknownTopic | Kind::UnknownTopicId | Kind::InvalidTopic => {
                missing("no such topic or partition; see `ottla topic list`")
            }
            Kind::Group(GroupError::GroupNotFound | GroupError::InvalidGroupId) => {
                missing("no such group; see `ottla group list`")
            }
            Kind::Group(GroupError::NotEmpty) => {
                conflict("the group has members; stop its consumers first")
            }
            Kind::SecurityDisabled => conflict("authorization is off; set security.authorization"),
            Kind::InvalidPartitions
            | Kind::InvalidReplicationFactor
            | Kind::InvalidAssignment
            | Kind::InvalidConfig
            | Kind::InvalidRequest
            | Kind::InvalidRecord
            | Kind::InvalidTimestamp
            | Kind::BatchTooLarge
            | Kind::UnacceptableCredential => Self::invalid(error.to_string()),
            Kind::ResourceNotFound => Self::new(StatusCode::NOT_FOUND, error.to_string()),
            Kind::QuotaExceeded => Self::throttled(Duration::ZERO),
            Kind::Unsupported
            | Kind::PolicyViolation
            | Kind::TopicExists
            | Kind::DuplicateResource => Self::new(StatusCode::CONFLICT, error.to_string()),
            Kind::Storage => {
                "the object store did not return the records; see `ottla doctor`".to_owned().into()
            }
            _ => {
                format!("the cluster cannot answer ({error}); see `ottla doctor`, and retry").into()
            }
        }
    }
}

impl From<RegistryError> for ApiError {
    fn from(error: RegistryError) -> Self {
        let status = match error.kind {
            RegistryErrorKind::Denied => StatusCode::FORBIDDEN,
            RegistryErrorKind::InvalidSubject => StatusCode::NOT_FOUND,
            RegistryErrorKind::InvalidSchema
            | RegistryErrorKind::InvalidVersion
            | RegistryErrorKind::InvalidRuleSet => StatusCode::BAD_REQUEST,
            RegistryErrorKind::NotPermitted
            | RegistryErrorKind::Incompatible
            | RegistryErrorKind::Referenced
            | RegistryErrorKind::SubjectDeleted
            | RegistryErrorKind::SubjectNotDeleted
            | RegistryErrorKind::VersionDeleted
            | RegistryErrorKind::VersionNotDeleted => StatusCode::CONFLICT,
            _ if error.is_not_found() => StatusCode::NOT_FOUND,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, error.message)
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        // `Basic` would open the browser's own dialog.
        let challenge = (self.status == StatusCode::UNAUTHORIZED)
            .then_some([(header::WWW_AUTHENTICATE, "Bearer")]);
        let body = serde_json::to_string(&self).expect("a struct of strings is valid JSON");
        let retry = self.retry_after.map(|seconds| [(header::RETRY_AFTER, seconds.to_string())]);
        (self.status, challenge, retry, [(header::CONTENT_TYPE, "application/json")], body)
            .into_response()
    }
}

//! The positions and the errors of sources, in JSON.

use ottla_appends::{SourceCause, SourceError, SourcePosition, SourceRefusal, SourceSummary};
use ottla_http_server::{HttpError, HttpRequest, HttpResponse, HttpResult};
use ottla_service::{ServiceError, ServiceErrorKind as Kind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::errors::{
    APPEND_TOO_LARGE, ILLEGAL_STATE, NAME_TAKEN, POSITION_OUT_OF_ORDER, RECORD_REFUSED,
    RECORD_TOO_LARGE, SOURCE_FENCED, UNEXPECTED_POSITION, UNKNOWN_PARTITION, UNKNOWN_SOURCE,
    UNPROCESSABLE, failure, of_service, of_topic, quoted, unavailable,
};

/// A position in a source: a number, or a text such as "7", "7:2" for a pair, or "0xab" for bytes.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(untagged, expecting = "a position is a whole number from 0 to 2^64 - 1, or a string")]
pub enum JsonPosition {
    Number(u64),
    Text(String),
}

impl JsonPosition {
    pub fn parse(self) -> HttpResult<SourcePosition> {
        match self {
            Self::Number(number) => Ok(number.into()),
            Self::Text(text) => text
                .parse()
                .map_err(|reason| failure(UNPROCESSABLE, format!("{}: {reason}", quoted(&text)))),
        }
    }
}

/// The position of a source.
#[derive(Serialize, JsonSchema)]
pub struct ShownPosition {
    /// Null before the first append.
    position: Option<JsonPosition>,
    /// The same as a string, for parsers that round numbers above 2^53.
    position_text: Option<String>,
}

impl ShownPosition {
    pub fn of(position: Option<&SourcePosition>) -> Self {
        let json_of = |position: &SourcePosition| match position.as_number() {
            Some(number) => JsonPosition::Number(number),
            None => JsonPosition::Text(position.to_string()),
        };
        Self { position: position.map(json_of), position_text: position.map(ToString::to_string) }
    }
}

/// A source.
#[derive(Serialize, JsonSchema)]
pub struct DescribedSource {
    pub name: String,
    /// That of its writer; 0 if it was never opened.
    pub epoch: u64,
    #[serde(flatten)]
    pub position: ShownPosition,
}

impl From<SourceSummary> for DescribedSource {
    fn from(source: SourceSummary) -> Self {
        let position = ShownPosition::of(source.position.as_ref());
        Self { name: source.name, epoch: source.epoch, position }
    }
}

/// The error of an append.
#[derive(Serialize, JsonSchema)]
pub struct SourceFailure {
    #[serde(flatten)]
    error: HttpError,
    /// The index of the record that cannot be stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    record: Option<usize>,
    #[serde(flatten)]
    position: Option<ShownPosition>,
}

impl From<HttpError> for SourceFailure {
    fn from(error: HttpError) -> Self {
        Self { error, record: None, position: None }
    }
}

impl SourceFailure {
    /// The failure of a whole append for one of its records.
    pub fn of_record(index: usize, mut error: HttpError) -> Self {
        error.message = format!("record {index}: {}; nothing is stored", error.message);
        Self { error, record: Some(index), position: None }
    }

    /// The failure of a writer. `topic` is that of the record at fault.
    pub fn of_writer(name: &str, topic: Option<&str>, failed: SourceError<ServiceError>) -> Self {
        let position = match &failed.cause {
            SourceCause::Rule(
                SourceRefusal::Unexpected(at)
                | SourceRefusal::MovedBack(at)
                | SourceRefusal::UnknownEpoch(at),
            ) => Some(ShownPosition::of(at.as_ref())),
            _ => None,
        };
        let error = match (failed.cause, topic) {
            (SourceCause::Cluster(error), Some(topic)) => of_topic(topic, error),
            (cause, _) => of_cause(name, cause),
        };
        match failed.record {
            Some(index) => Self::of_record(index, error),
            None => Self { error, record: None, position },
        }
    }

    pub fn respond(self, request: &HttpRequest) -> HttpResult<HttpResponse> {
        match self.record.is_some() || self.position.is_some() {
            true => Ok(request.json_with(self.error.status, &self)),
            false => Err(self.error),
        }
    }
}

pub fn of_cause(name: &str, cause: SourceCause<ServiceError>) -> HttpError {
    match cause {
        SourceCause::Cluster(error) => of_source_service(name, error),
        SourceCause::TimedOut(error) => {
            unavailable(format!("the outcome is unknown ({error}); repeat the request"))
        }
        SourceCause::Rule(refusal) => of_refusal(name, &refusal),
    }
}

pub fn of_source_service(name: &str, error: ServiceError) -> HttpError {
    match error.kind {
        Kind::ResourceNotFound => of_refusal(name, &SourceRefusal::Missing),
        Kind::InvalidRequest if error.message().is_empty() => failure(
            UNPROCESSABLE,
            format!("{} is too long a name, or a reserved one", quoted(name)),
        ),
        _ => of_service(error),
    }
}

pub fn of_refusal(name: &str, refusal: &SourceRefusal) -> HttpError {
    let message = format!("source {}: {refusal}", quoted(name));
    match refusal {
        SourceRefusal::Fenced => {
            failure(SOURCE_FENCED, format!("{message}, or send the epoch of the last opening"))
        }
        SourceRefusal::Missing => failure(UNKNOWN_SOURCE, message),
        SourceRefusal::MovedBack(_)
        | SourceRefusal::UnknownEpoch(_)
        | SourceRefusal::Unexpected(_) => failure(UNEXPECTED_POSITION, message),
        SourceRefusal::Undecided | SourceRefusal::Unreadable => failure(ILLEGAL_STATE, message),
        SourceRefusal::OtherKind(_) => failure(NAME_TAKEN, message),
        SourceRefusal::Contended => unavailable(message),
        SourceRefusal::Throttled(_) => failure(APPEND_TOO_LARGE, message),
        SourceRefusal::OutOfOrder(_) | SourceRefusal::MixedPositions { .. } => {
            failure(POSITION_OUT_OF_ORDER, refusal.to_string())
        }
        SourceRefusal::UnknownPartition(_) => failure(UNKNOWN_PARTITION, refusal.to_string()),
        SourceRefusal::NegativeTimestamp => failure(RECORD_REFUSED, refusal.to_string()),
        SourceRefusal::TooLarge => failure(RECORD_TOO_LARGE, refusal.to_string()),
    }
}

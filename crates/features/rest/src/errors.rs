//! The error codes of this API. Each begins with its HTTP status. Those that Confluent's proxy has are the same.

use ottla_http_server::HttpError;
use ottla_service::records::is_transient;
use ottla_service::{ServiceError, ServiceErrorKind as Kind};

pub const BAD_REQUEST: u32 = 400;
pub const DENIED: u32 = 40301;
pub const NOT_FOUND: u32 = 404;
pub const UNKNOWN_TOPIC: u32 = 40401;
pub const UNKNOWN_PARTITION: u32 = 40402;
pub const UNKNOWN_INSTANCE: u32 = 40403;
pub const UNKNOWN_RECORD: u32 = 40405;
pub const UNKNOWN_SOURCE: u32 = 40406;
pub const WRONG_FORMAT: u32 = 40601;
pub const NAME_TAKEN: u32 = 40902;
pub const ILLEGAL_STATE: u32 = 40903;
pub const LOCK_LOST: u32 = 40904;
pub const SOURCE_FENCED: u32 = 40905;
pub const UNEXPECTED_POSITION: u32 = 40906;
pub const RECORD_TOO_LARGE: u32 = 41301;
pub const APPEND_TOO_LARGE: u32 = 41302;
pub const OFFSET_OUT_OF_RANGE: u32 = 41601;
pub const UNPROCESSABLE: u32 = 422;
pub const KEY_SCHEMA_MISSING: u32 = 42201;
pub const VALUE_SCHEMA_MISSING: u32 = 42202;
pub const CONVERSION_FAILED: u32 = 42203;
pub const INVALID_SETTING: u32 = 42204;
pub const INVALID_SCHEMA: u32 = 42205;
pub const UNREADABLE_RECORD: u32 = 42206;
pub const RECORD_REFUSED: u32 = 42207;
pub const INVALID_EVENT: u32 = 42208;
pub const INVALID_BATCH: u32 = 42208;
pub const POSITION_OUT_OF_ORDER: u32 = 42209;
pub const TOO_MANY: u32 = 42901;
pub const KAFKA_ERROR: u32 = 50002;
pub const RETRIABLE: u32 = 50003;

/// An error after which the client repeats its request.
pub fn unavailable(message: impl Into<String>) -> HttpError {
    HttpError::new(axum::http::StatusCode::SERVICE_UNAVAILABLE, RETRIABLE, message.into())
}

/// An error with the status that its code begins with.
pub fn failure(code: u32, message: impl Into<String>) -> HttpError {
    HttpError::of_code(code, message.into())
}

/// The error of an operation on a topic.
pub fn of_topic(topic: &str, error: impl Into<ServiceError>) -> HttpError {
    let error = error.into();
    match error.kind {
        Kind::UnknownTopic | Kind::UnknownTopicId => {
            failure(UNKNOWN_TOPIC, format!("the topic {} does not exist", quoted(topic)))
        }
        Kind::TopicDenied => {
            failure(DENIED, format!("not authorized for the topic {}", quoted(topic)))
        }
        Kind::InvalidTopic => {
            let text =
                format!("{} is an illegal name, or that of a read-only topic", quoted(topic));
            match error.message() {
                "" => failure(UNPROCESSABLE, text),
                reason => failure(UNPROCESSABLE, format!("{text}: {reason}")),
            }
        }
        Kind::BatchTooLarge => failure(RECORD_TOO_LARGE, error.to_string()),
        Kind::InvalidRecord | Kind::InvalidTimestamp => failure(RECORD_REFUSED, error.to_string()),
        _ => of_service(error),
    }
}

/// The error of any other operation.
pub fn of_service(error: impl Into<ServiceError>) -> HttpError {
    let error = error.into();
    match is_transient(error.kind) {
        true => unavailable(format!("the cluster has not completed the request ({error}); retry")),
        false => error.into(),
    }
}

/// The error for a partition that a topic lacks.
pub fn unknown_partition(topic: &str, index: i32) -> HttpError {
    failure(UNKNOWN_PARTITION, format!("the topic {} has no partition {index}", quoted(topic)))
}

/// The beginning of a client's text, in quotes. One request may have very many errors.
pub fn quoted(text: &str) -> String {
    let shown = &text[..text.floor_char_boundary(256)];
    format!("'{shown}{}'", if shown.len() < text.len() { "…" } else { "" })
}

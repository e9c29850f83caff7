//! The response to a list of records.

use axum::http::StatusCode;
use ottla_http_server::{HttpError, HttpRequest, HttpResponse, HttpResult};
use ottla_service::records::NewRecord;
use schemars::JsonSchema;
use serde::Serialize;

use super::appender::DurableRecord;
use crate::RestState;
use crate::errors::{KAFKA_ERROR, RECORD_REFUSED, RECORD_TOO_LARGE};

/// The outcome of each record, in the order of the request. If none is stored, the status is that of the first error.
#[derive(Serialize, JsonSchema)]
pub struct ProduceResponseV2 {
    offsets: Vec<RecordOutcomeV2>,
    key_schema_id: Option<i32>,
    value_schema_id: Option<i32>,
    /// The first error, if no record is stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    error_code: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<String>,
}

/// The place of a durable record, or its error.
#[derive(Serialize, JsonSchema)]
struct RecordOutcomeV2 {
    partition: Option<i32>,
    offset: Option<i64>,
    /// After 50003, send the record again.
    error_code: Option<u32>,
    error: Option<String>,
}

/// The schemas by which the records were encoded.
#[derive(Clone, Copy, Default)]
pub struct SchemaIds {
    pub key: Option<i32>,
    pub value: Option<i32>,
}

/// Refuses a list with a record that could not be converted, if the settings say so.
pub fn check_conversions(state: &RestState, records: &[HttpResult<NewRecord>]) -> HttpResult<()> {
    let mut numbered = records.iter().enumerate();
    let failure = numbered.find_map(|(place, record)| Some((place, record.as_ref().err()?)));
    let Some((place, error)) = failure.filter(|_| state.rejects_whole_batch) else { return Ok(()) };
    let message = format!("the record at index {place}: {error}; no record is stored");
    Err(HttpError { message, ..error.clone() })
}

/// Responds with the outcomes of records.
pub fn respond_with_receipts(
    request: &HttpRequest,
    outcomes: Vec<HttpResult<DurableRecord>>,
    ids: SchemaIds,
) -> HttpResponse {
    let has_failed = outcomes.iter().all(Result::is_err);
    let failure = outcomes.first().filter(|_| has_failed).and_then(|first| first.clone().err());
    let status = failure.as_ref().map_or(StatusCode::OK, |error| error.status);
    let response = ProduceResponseV2 {
        offsets: outcomes.into_iter().map(RecordOutcomeV2::of).collect(),
        key_schema_id: ids.key,
        value_schema_id: ids.value,
        error_code: failure.as_ref().map(|error| error.code),
        message: failure.map(|error| error.message),
    };
    request.json_with(status, &response)
}

impl RecordOutcomeV2 {
    fn of(outcome: HttpResult<DurableRecord>) -> Self {
        match outcome {
            Ok(DurableRecord { partition, offset, .. }) => Self {
                partition: Some(partition),
                offset: Some(offset),
                error_code: None,
                error: None,
            },
            Err(HttpError { code, message, .. }) => {
                // Clients of Confluent's proxy know one code for all refusals of a broker.
                let is_refusal = matches!(code, RECORD_REFUSED | RECORD_TOO_LARGE);
                let error_code = Some(if is_refusal { KAFKA_ERROR } else { code });
                Self { partition: None, offset: None, error_code, error: Some(message) }
            }
        }
    }
}

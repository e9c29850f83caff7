//! The batch of v3: one list of records, each with an id under which the response has its outcome.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use bytes::BytesMut;
use ottla_http_server::{HttpRequest, HttpResponse, HttpResult};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::TopicAppender;
use super::fields::{SentHeaders, malformed};
use super::streamed_record::{ParsedRecord, StoredRecordV3, StreamedData, StreamedRecord};
use super::v3_append::{AppendedV3, check_cluster, code_in_v3};
use crate::RestState;
use crate::errors::{INVALID_BATCH, failure, quoted};
use crate::json_text::BoundedList;
use crate::limits::{BATCH_ENTRIES_MAX, BATCH_ENTRY_ID_BYTES_MAX, PRODUCE_BYTES_MAX};
use crate::time::SentTimestamp;

/// At least one record.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ProduceBatchV3<'a> {
    #[serde(borrow)]
    entries: BoundedList<BatchEntryV3<'a>, BATCH_ENTRIES_MAX>,
}

/// A record with its id.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct BatchEntryV3<'a> {
    /// It differs from the other ids of the request.
    #[schemars(length(min = 1, max = 80))]
    id: String,
    /// By default, the key chooses it as in the Java client.
    #[serde(default, deserialize_with = "crate::scalars::optional_integer")]
    partition_id: Option<i32>,
    #[serde(borrow, default)]
    #[schemars(with = "Option<SentHeaders<'static>>")]
    headers: Option<&'a RawValue>,
    #[serde(borrow)]
    key: Option<StreamedData<'a>>,
    #[serde(borrow)]
    value: Option<StreamedData<'a>>,
    /// By default, the broker's time.
    timestamp: Option<SentTimestamp>,
}

/// The outcome of each record. Both lists have the order of the request.
#[derive(Default, Serialize, JsonSchema)]
pub struct BatchOutcomesV3 {
    successes: Vec<BatchSuccessV3>,
    failures: Vec<BatchFailureV3>,
}

/// A durable record.
#[derive(Serialize, JsonSchema)]
struct BatchSuccessV3 {
    id: String,
    #[serde(flatten)]
    record: StoredRecordV3,
}

/// A failed record. After 50003, send it again.
#[derive(Serialize, JsonSchema)]
struct BatchFailureV3 {
    id: String,
    error_code: u32,
    message: String,
}

/// A request without its body.
struct ParsedBatch {
    ids: Vec<String>,
    records: Vec<HttpResult<ParsedRecord>>,
}

pub async fn produce(state: RestState, mut request: HttpRequest) -> HttpResult<HttpResponse> {
    check_cluster(&state, &request)?;
    let body = request.read_text(PRODUCE_BYTES_MAX).await?;
    let caller = request.caller();
    let parsing = state.backend.convert(caller, Some(body.len()), move || parse(&body));
    let ParsedBatch { ids, records } = parsing.await?;
    let topic = request.parameter("topic_name");
    let outcomes: Vec<_> = match TopicAppender::open(&state, caller, topic).await {
        Ok(appender) => {
            let appending = AppendedV3::append(&state, caller, &appender, topic, records);
            Box::pin(appending).await.outcomes().await.collect()
        }
        Err(error) => ids.iter().map(|_| Err(error.clone())).collect(),
    };
    let mut response = BatchOutcomesV3::default();
    for (outcome, id) in outcomes.into_iter().zip(ids) {
        match outcome {
            Ok(record) => response.successes.push(BatchSuccessV3 { id, record }),
            Err(error) => {
                let error_code = code_in_v3(&error);
                response.failures.push(BatchFailureV3 { id, error_code, message: error.message });
            }
        }
    }
    Ok(request.json_with(StatusCode::MULTI_STATUS, &response))
}

fn parse(body: &[u8]) -> HttpResult<ParsedBatch> {
    let no_entries =
        || failure(INVALID_BATCH, r#"send {"entries": [...]} with at least one record"#);
    if matches!(body.trim_ascii(), b"" | b"null" | [b'[', ..]) {
        return Err(no_entries());
    }
    let sent: ProduceBatchV3<'_> =
        serde_json::from_slice(body).map_err(|error| malformed(&error))?;
    if sent.entries.0.is_empty() {
        return Err(no_entries());
    }
    let mut seen = BTreeSet::new();
    for BatchEntryV3 { id, .. } in &sent.entries.0 {
        if !(1..=BATCH_ENTRY_ID_BYTES_MAX).contains(&id.len()) {
            let message = format!("the id of an entry has 1 to {BATCH_ENTRY_ID_BYTES_MAX} bytes");
            return Err(failure(INVALID_BATCH, message));
        }
        if !seen.insert(id) {
            return Err(failure(INVALID_BATCH, format!("two entries have the id {}", quoted(id))));
        }
    }
    let arena = &mut BytesMut::new();
    let convert = |BatchEntryV3 { id, partition_id, headers, key, value, timestamp }| {
        let record = StreamedRecord { partition_id, headers, key, value, timestamp };
        (id, ParsedRecord::of(record, arena))
    };
    let (ids, records) = sent.entries.0.into_iter().map(convert).unzip();
    Ok(ParsedBatch { ids, records })
}

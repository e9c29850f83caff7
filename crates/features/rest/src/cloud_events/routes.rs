//! Writes and reads of events.

use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use bytes::Bytes;
use ottla_http_server::{HttpError, HttpRequest, HttpResponse, HttpResult, HttpRoute, RouteTable};
use ottla_model::Offset;
use ottla_service::QuotaUse;
use ottla_service::records::NewRecord;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::event::{CloudEvent, EventMode};
use super::http_binding::{from_http, to_http};
use crate::RestState;
use crate::errors::{BAD_REQUEST, INVALID_EVENT, UNKNOWN_RECORD, UNREADABLE_RECORD, failure};
use crate::formats::{EVENT_BATCH_JSON, EVENT_JSON, PLAIN_JSON};
use crate::json_text::BoundedList;
use crate::limits::{PRODUCE_BYTES_MAX, RECORDS_PER_PRODUCE_MAX};
use crate::metadata::{find_partition, with_partition};
use crate::reading::{CollectedRecord, OffsetRead, counted_bytes, read_from, with_read_parameters};
use crate::writing::{
    ProduceResponseV2, SchemaIds, TopicAppender, check_conversions, respond_with_receipts,
};

/// The header of a read's response with the offset of the next read.
const NEXT_OFFSET: &str = "ottla-next-offset";

/// The terms of a write of events.
#[derive(Deserialize, JsonSchema)]
struct EventQuery {
    /// The form of the events in their records; binary by default.
    mode: Option<EventMode>,
    /// By default, the extension `partitionkey` chooses it.
    partition: Option<i32>,
}

pub fn add_routes(table: &mut RouteTable<RestState>) {
    let summary = "Writes CloudEvents: one in binary or structured mode, or a batch.";
    let write = HttpRoute::post("/topics/{topic}/events", "produceEvents", summary)
        .query::<EventQuery>()
        .header(
            "ce-specversion",
            "In binary mode: 1.0. Each other attribute has such a header, too.",
        )
        .optional_body::<serde_json::Value>()
        .consumes(&[EVENT_JSON, EVENT_BATCH_JSON, "*/*"])
        .produces(&[PLAIN_JSON])
        .returns::<ProduceResponseV2>();
    table.add(write.quota(QuotaUse::Write), write_events);
    let path = "/topics/{topic}/partitions/{partition}/events";
    let summary = "Reads a batch of CloudEvents. The header Ottla-Next-Offset has the next offset.";
    let batch = with_read_parameters(HttpRoute::get(path, "readEvents", summary));
    let batch = batch.produces(&[EVENT_BATCH_JSON, PLAIN_JSON]);
    table.add(batch.returns::<Vec<serde_json::Value>>(), read_batch);
    let path = "/topics/{topic}/partitions/{partition}/events/{offset}";
    let summary = "Reads one CloudEvent: in binary mode, unless Accept asks for structured mode.";
    let single = with_partition(HttpRoute::get(path, "readEvent", summary))
        .parameter::<i64>("offset", "The offset of its record.")
        .produces(&["application/octet-stream", EVENT_JSON, PLAIN_JSON, "text/plain"])
        .returns_text("The event, or its data.");
    table.add(single.quota(QuotaUse::Read), read_event);
}

async fn write_events(state: RestState, mut request: HttpRequest) -> HttpResult<HttpResponse> {
    let query: EventQuery = request.query()?;
    let body = match request.content_type() {
        Some(EVENT_JSON | EVENT_BATCH_JSON) => request.read_text(PRODUCE_BYTES_MAX).await?,
        // The data of an event keeps all its bytes.
        _ => request.read_body(PRODUCE_BYTES_MAX).await?,
    };
    let caller = request.caller();
    let bytes = Some(body.len());
    let record_of = move |event: Result<CloudEvent, String>| {
        let event =
            event.map_err(|reason| failure(INVALID_EVENT, format!("invalid event: {reason}")))?;
        Ok(NewRecord {
            partition: query.partition,
            ..event.into_record(query.mode.unwrap_or_default())
        })
    };
    let records: Vec<HttpResult<NewRecord>> = match request.content_type() {
        Some(EVENT_BATCH_JSON) => {
            state.backend.convert(caller, bytes, move || parse_batch(&body, record_of)).await?
        }
        Some(EVENT_JSON) => {
            let parse = move || record_of(CloudEvent::from_json(&body));
            vec![Ok(state.backend.convert(caller, bytes, parse).await?)]
        }
        Some(other) if other.starts_with("application/cloudevents") => {
            return Err(failure(
                415,
                format!("of the event formats, only {EVENT_JSON} is supported"),
            ));
        }
        _ => {
            let event = from_http(request.headers(), body);
            vec![Ok(state.backend.convert(caller, bytes, move || record_of(event)).await?)]
        }
    };
    let appender = TopicAppender::open(&state, caller, request.parameter("topic")).await?;
    query.partition.map(|index| find_partition(&appender.topic, index)).transpose()?;
    check_conversions(&state, &records)?;
    let outcomes = appender.append(records).await.outcomes().await;
    Ok(respond_with_receipts(&request, outcomes, SchemaIds::default()))
}

fn parse_batch(
    body: &Bytes,
    record_of: impl Fn(Result<CloudEvent, String>) -> HttpResult<NewRecord>,
) -> HttpResult<Vec<HttpResult<NewRecord>>> {
    let events: BoundedList<&RawValue, RECORDS_PER_PRODUCE_MAX> = serde_json::from_slice(body)
        .map_err(|error| {
            let place = format!("line {}, column {}", error.line(), error.column());
            let expected = format!("a JSON array of at most {RECORDS_PER_PRODUCE_MAX} events");
            failure(BAD_REQUEST, format!("a batch is {expected}: see {place}"))
        })?;
    let convert = |json: &RawValue| record_of(CloudEvent::from_json(json.get().as_bytes()));
    Ok(events.0.into_iter().map(convert).collect())
}

fn event_of(record: CollectedRecord) -> HttpResult<CloudEvent> {
    let event = record.content.and_then(|content| CloudEvent::from_record(&content));
    event.map_err(|reason| no_event(record.offset, &reason))
}

fn no_event(offset: Offset, reason: &str) -> HttpError {
    failure(
        UNREADABLE_RECORD,
        format!("the record at offset {} cannot be sent as an event: {reason}", offset.0),
    )
}

async fn read_batch(state: RestState, request: HttpRequest) -> HttpResult<HttpResponse> {
    let OffsetRead { page, mut next, .. } = read_from(&state, &request, None).await?;
    let bytes_max = page.memory.bytes();
    let records = page.records;
    // The batch ends before a record that is no event. The next read reports that one.
    let render = move || {
        let mut text = vec![b'['];
        for (place, record) in records.into_iter().enumerate() {
            let offset = record.offset;
            match event_of(record) {
                Ok(event) if place == 0 || text.len() < bytes_max => {
                    text.extend((place > 0).then_some(b','));
                    event.put_structured(&mut text);
                }
                Err(error) if place == 0 => return Err(error),
                _ => {
                    next = offset;
                    break;
                }
            }
        }
        text.push(b']');
        text.shrink_to_fit();
        Ok((text, next))
    };
    let (text, next) = state.backend.convert(request.caller(), Some(bytes_max), render).await?;
    let mut response = request.respond(StatusCode::OK, counted_bytes(text, page.memory));
    response.headers_mut().insert(NEXT_OFFSET, next.0.into());
    Ok(response)
}

async fn read_event(state: RestState, request: HttpRequest) -> HttpResult<HttpResponse> {
    let offset = Offset(request.parsed_parameter("offset")?);
    let OffsetRead { mut page, next, .. } = read_from(&state, &request, Some(offset)).await?;
    let record = page.records.pop().filter(|record| record.offset == offset);
    let missing = || failure(UNKNOWN_RECORD, format!("no record has the offset {}", offset.0));
    let record = record.ok_or_else(missing)?;
    let is_structured = request.accepted() == EVENT_JSON;
    let render = move || {
        let event = event_of(record)?;
        if is_structured || !event.has_binary_mode() {
            let mut text = Vec::new();
            event.put_structured(&mut text);
            let media_type = (header::CONTENT_TYPE, HeaderValue::from_static(EVENT_JSON));
            return Ok((HeaderMap::from_iter([media_type]), Bytes::from(text)));
        }
        let headers = to_http(&event).map_err(|reason| no_event(offset, &reason))?;
        HttpResult::Ok((headers, event.data.unwrap_or_default()))
    };
    let (headers, body) = state.backend.convert(request.caller(), None, render).await?;
    let mut response = request.respond(StatusCode::OK, counted_bytes(body, page.memory));
    *response.headers_mut() = headers;
    // The data and its media type are a producer's. A browser must not run them as a page of this origin.
    let policy = HeaderValue::from_static("sandbox; default-src 'none'");
    response.headers_mut().insert(header::CONTENT_SECURITY_POLICY, policy);
    response.headers_mut().insert(NEXT_OFFSET, next.0.into());
    Ok(response)
}

//! The produce of v2: one list of records, whose format the media type names.

use bytes::{Bytes, BytesMut};
use ottla_http_server::{HttpRequest, HttpResponse, HttpResult};
use ottla_schemas::framing::RecordPart;
use ottla_service::records::NewRecord;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::fields::{
    RecordEncoder, SentHeaders, data_bytes, header_bytes, malformed, timestamp_of, unconvertible,
};
use super::{SchemaIds, TopicAppender, check_conversions, respond_with_receipts};
use crate::RestState;
use crate::errors::{KEY_SCHEMA_MISSING, UNPROCESSABLE, VALUE_SCHEMA_MISSING, failure};
use crate::formats::EmbeddedFormat;
use crate::json_text::BoundedList;
use crate::limits::{PRODUCE_BYTES_MAX, RECORDS_PER_PRODUCE_MAX};
use crate::metadata::named_partition;
use crate::schemas::{SchemaSource, WriterSchema, WriterSchemas};
use crate::time::SentTimestamp;

/// Records, with the schemas of their keys and values if their format has any.
#[derive(Deserialize, JsonSchema)]
pub struct ProduceRequestV2<'a> {
    #[serde(borrow)]
    records: BoundedList<SentRecordV2<'a>, RECORDS_PER_PRODUCE_MAX>,
    /// It is registered under the subject TOPIC-key.
    key_schema: Option<String>,
    #[serde(default, deserialize_with = "crate::scalars::optional_integer")]
    key_schema_id: Option<i32>,
    /// It is registered under the subject TOPIC-value.
    value_schema: Option<String>,
    #[serde(default, deserialize_with = "crate::scalars::optional_integer")]
    value_schema_id: Option<i32>,
}

/// A record.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SentRecordV2<'a> {
    #[serde(borrow, default)]
    #[schemars(with = "serde_json::Value")]
    pub key: Option<&'a RawValue>,
    /// Null is a tombstone.
    #[serde(borrow, default)]
    #[schemars(with = "serde_json::Value")]
    pub value: Option<&'a RawValue>,
    /// By default, the key chooses it as in the Java client.
    #[serde(default, deserialize_with = "crate::scalars::optional_integer")]
    pub partition: Option<i32>,
    #[serde(borrow, default)]
    #[schemars(with = "Option<SentHeaders<'static>>")]
    pub headers: Option<&'a RawValue>,
    /// By default, the broker's time.
    pub timestamp: Option<SentTimestamp>,
}

/// A request without its body.
struct ParsedProduce {
    /// In a format with schemas, their keys and values are still JSON.
    records: Vec<HttpResult<NewRecord>>,
    key_schema: Option<SchemaSource>,
    value_schema: Option<SchemaSource>,
}

pub async fn produce(state: RestState, mut request: HttpRequest) -> HttpResult<HttpResponse> {
    let format = request.content_type().and_then(EmbeddedFormat::of_media_type);
    let format = format.unwrap_or(EmbeddedFormat::Binary);
    let body = request.read_text(PRODUCE_BYTES_MAX).await?;
    let caller = request.caller();
    let parsing = state.backend.convert(caller, Some(body.len()), move || parse(&body, format));
    let mut parsed = parsing.await?;
    let appender = TopicAppender::open(&state, caller, request.parameter("topic")).await?;
    if request.optional_parameter("partition").is_some() {
        let index = named_partition(&request, &appender.topic)?.index.0;
        parsed.records.iter_mut().flatten().for_each(|record| record.partition = Some(index));
    }
    let (records, ids) = match format.schema_format() {
        None => (parsed.records, SchemaIds::default()),
        Some(_) => Box::pin(encode(&state, &request, parsed, format)).await?,
    };
    check_conversions(&state, &records)?;
    let outcomes = appender.append(records).await.outcomes().await;
    Ok(respond_with_receipts(&request, outcomes, ids))
}

fn parse(body: &Bytes, format: EmbeddedFormat) -> HttpResult<ParsedProduce> {
    let no_records =
        || failure(UNPROCESSABLE, r#"send {"records": [...]} with at least one record"#);
    if matches!(body.trim_ascii_start().first(), None | Some(b'[')) {
        return Err(no_records());
    }
    // One check of the whole text is faster than one for each value.
    let sent: ProduceRequestV2<'_> = match str::from_utf8(body) {
        Ok(text) => serde_json::from_str(text),
        Err(_) => serde_json::from_slice(body),
    }
    .map_err(|error| malformed(&error))?;
    if sent.records.0.is_empty() {
        return Err(no_records());
    }
    let decoded_bytes = if format == EmbeddedFormat::Binary { body.len() / 4 * 3 } else { 0 };
    let arena = &mut BytesMut::with_capacity(decoded_bytes);
    let source = |id: Option<i32>, text: Option<String>| {
        let registered = text.zip(format.schema_format());
        id.map(SchemaSource::Id)
            .or(registered.map(|(text, format)| SchemaSource::Text(format, text)))
    };
    Ok(ParsedProduce {
        records: sent.records.0.into_iter().map(|record| record.convert(format, arena)).collect(),
        key_schema: source(sent.key_schema_id, sent.key_schema),
        value_schema: source(sent.value_schema_id, sent.value_schema),
    })
}

impl SentRecordV2<'_> {
    /// The record as it is stored. In a format with schemas, its key and its value are still JSON.
    pub fn convert(self, format: EmbeddedFormat, arena: &mut BytesMut) -> HttpResult<NewRecord> {
        let mut bytes_of = |part: &str, json: Option<&RawValue>| {
            let bytes = json.map(|json| data_bytes(format, json, arena)).transpose();
            bytes.map_err(|reason| unconvertible(part, reason))
        };
        Ok(NewRecord {
            key: bytes_of("key", self.key)?,
            value: bytes_of("value", self.value)?,
            headers: header_bytes(self.headers, arena)?,
            timestamp: timestamp_of(self.timestamp)?,
            partition: self.partition,
        })
    }
}

/// Finds or registers the schemas, and encodes keys and values by them.
async fn encode(
    state: &RestState,
    request: &HttpRequest,
    parsed: ParsedProduce,
    format: EmbeddedFormat,
) -> HttpResult<(Vec<HttpResult<NewRecord>>, SchemaIds)> {
    let ParsedProduce { records, key_schema, value_schema } = parsed;
    if key_schema.is_none() && records.iter().flatten().any(|record| record.key.is_some()) {
        return Err(failure(
            KEY_SCHEMA_MISSING,
            "a record has a key: send key_schema or key_schema_id",
        ));
    }
    if value_schema.is_none() && records.iter().flatten().any(|record| record.value.is_some()) {
        let message = "a record has a value: send value_schema or value_schema_id";
        return Err(failure(VALUE_SCHEMA_MISSING, message));
    }
    let schemas = WriterSchemas::new(&state.backend, request.caller(), request.parameter("topic"));
    let key = schemas.of_batch(RecordPart::Key, key_schema, format).await?;
    let value = schemas.of_batch(RecordPart::Value, value_schema, format).await?;
    let id_of = |schema: &Option<WriterSchema>| schema.as_ref().map(|schema| schema.id);
    let ids = SchemaIds { key: id_of(&key), value: id_of(&value) };
    let mut encoder = RecordEncoder::default();
    let encode =
        move |record: HttpResult<NewRecord>| encoder.encode(record?, key.as_ref(), value.as_ref());
    let encode_all = move || records.into_iter().map(encode).collect();
    Ok((state.backend.convert(request.caller(), None, encode_all).await, ids))
}

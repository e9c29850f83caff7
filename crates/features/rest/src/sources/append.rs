//! The append: a list of records with positions, whose format the media type names.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Bytes, BytesMut};
use ottla_appends::{
    AppendCondition, OrderedAppend, PositionedRecord, SourcePosition, SourceWriter,
};
use ottla_http_server::{HttpRequest, HttpResponse, HttpResult};
use ottla_schemas::framing::RecordPart;
use ottla_service::records::NewRecord;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use super::replies::{JsonPosition, ShownPosition, SourceFailure};
use super::writing_port;
use crate::RestState;
use crate::errors::{KEY_SCHEMA_MISSING, UNPROCESSABLE, VALUE_SCHEMA_MISSING, failure};
use crate::formats::EmbeddedFormat;
use crate::json_text::BoundedList;
use crate::limits::{PRODUCE_BYTES_MAX, RECORDS_PER_PRODUCE_MAX, TOPICS_MAX};
use crate::schemas::{SchemaSource, WriterSchema, WriterSchemas};
use crate::time::SentTimestamp;
use crate::writing::{RecordEncoder, SentHeaders, SentRecordV2, malformed};

/// Records with their positions, and the schemas of their keys and values if their format has any.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SourceAppend<'a> {
    /// In the order of their positions.
    #[serde(borrow, default)]
    records: BoundedList<SentSourceRecord<'a>, RECORDS_PER_PRODUCE_MAX>,
    /// The topic of the records that name none.
    topic: Option<String>,
    /// The result of the last opening. A source that was never opened needs none.
    #[serde(default, deserialize_with = "crate::scalars::optional_integer")]
    epoch: Option<u64>,
    /// The append fails unless the source is at this position. Null: unless it has none.
    #[serde(default, deserialize_with = "present")]
    #[schemars(with = "Option<JsonPosition>")]
    expected_position: Option<ExpectedPosition>,
    /// The source reaches at least this position, with or without records.
    advance_to: Option<JsonPosition>,
    /// It is registered under the subject TOPIC-key.
    key_schema: Option<String>,
    #[serde(default, deserialize_with = "crate::scalars::optional_integer")]
    key_schema_id: Option<i32>,
    /// It is registered under the subject TOPIC-value.
    value_schema: Option<String>,
    #[serde(default, deserialize_with = "crate::scalars::optional_integer")]
    value_schema_id: Option<i32>,
}

/// A condition. Its null differs from its absence.
#[derive(Deserialize, Serialize)]
struct ExpectedPosition(Option<JsonPosition>);

fn present<'de, D: Deserializer<'de>>(sent: D) -> Result<Option<ExpectedPosition>, D::Error> {
    ExpectedPosition::deserialize(sent).map(Some)
}

/// A record with its position.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct SentSourceRecord<'a> {
    position: JsonPosition,
    /// By default, that of the request.
    topic: Option<String>,
    #[serde(borrow, default)]
    #[schemars(with = "serde_json::Value")]
    key: Option<&'a RawValue>,
    /// Null is a tombstone.
    #[serde(borrow, default)]
    #[schemars(with = "serde_json::Value")]
    value: Option<&'a RawValue>,
    /// By default, the key chooses it as in the Java client.
    #[serde(default, deserialize_with = "crate::scalars::optional_integer")]
    partition: Option<i32>,
    #[serde(borrow, default)]
    #[schemars(with = "Option<SentHeaders<'static>>")]
    headers: Option<&'a RawValue>,
    /// By default, the broker's time.
    timestamp: Option<SentTimestamp>,
}

/// The outcome of an append.
#[derive(Serialize, JsonSchema)]
pub struct SourceAppended {
    /// The number of records that it has stored.
    appended: usize,
    /// The number of records whose positions the source already had.
    skipped: usize,
    #[serde(flatten)]
    position: ShownPosition,
}

/// A request without its body.
struct ParsedAppend {
    records: Vec<ParsedSourceRecord>,
    /// The topic of the records that name none.
    topic: String,
    epoch: u64,
    is_conditional: bool,
    expected: Option<SourcePosition>,
    advance_to: Option<SourcePosition>,
    key_schema: Option<SchemaSource>,
    value_schema: Option<SchemaSource>,
}

struct ParsedSourceRecord {
    position: SourcePosition,
    topic: Option<String>,
    /// In a format with schemas, its key and its value are JSON at first.
    content: NewRecord,
}

/// The schemas of one topic's records.
struct TopicWriterSchemas {
    key: Option<WriterSchema>,
    value: Option<WriterSchema>,
}

pub async fn append(state: RestState, mut request: HttpRequest) -> HttpResult<HttpResponse> {
    let body = request.read_text(PRODUCE_BYTES_MAX).await?;
    match Box::pin(store(&state, &request, body)).await {
        Ok(appended) => Ok(request.json(&appended)),
        Err(failed) => failed.respond(&request),
    }
}

async fn store(
    state: &RestState,
    request: &HttpRequest,
    body: Bytes,
) -> Result<SourceAppended, SourceFailure> {
    let port = writing_port(state, request)?;
    let name = port.name;
    let format = request.content_type().and_then(EmbeddedFormat::of_media_type);
    let format = format.unwrap_or(EmbeddedFormat::Json);
    let parsing =
        state.backend.convert(port.caller, Some(body.len()), move || parse(&body, format));
    let mut parsed = parsing.await?;
    let _turn = state.source_turns.wait(&port).await?;
    if format.schema_format().is_some() {
        parsed = Box::pin(encode(state, request, parsed, format)).await?;
    }
    let records: Vec<_> =
        parsed.records.iter().map(|record| record.borrowed(&parsed.topic)).collect();
    let condition = match parsed.is_conditional {
        true => AppendCondition::At(parsed.expected.as_ref()),
        false => AppendCondition::Always,
    };
    let append =
        OrderedAppend { records: &records, advance_to: parsed.advance_to.as_ref(), condition };
    let surroundings = port.surroundings();
    let outcome = SourceWriter::resume(port, surroundings, parsed.epoch).append(append).await;
    let receipt = outcome.map_err(|failed| {
        SourceFailure::of_writer(name, failed.record.map(|index| records[index].topic), failed)
    })?;
    let position = ShownPosition::of(receipt.position.as_ref());
    Ok(SourceAppended { appended: receipt.appended, skipped: receipt.skipped, position })
}

fn parse(body: &Bytes, format: EmbeddedFormat) -> Result<ParsedAppend, SourceFailure> {
    // serde also reads a struct from an array.
    if matches!(body.trim_ascii_start().first(), None | Some(b'[')) {
        let message = r#"send {"topic": ..., "records": [{"position": ..., "value": ...}]}"#;
        return Err(failure(UNPROCESSABLE, message).into());
    }
    let sent: SourceAppend<'_> = serde_json::from_slice(body).map_err(|error| malformed(&error))?;
    let arena = &mut BytesMut::new();
    let mut records = Vec::with_capacity(sent.records.0.len());
    for (index, record) in sent.records.0.into_iter().enumerate() {
        let converted = match record.topic.is_some() || sent.topic.is_some() {
            true => record.convert(format, arena),
            false => Err(failure(UNPROCESSABLE, "it has no topic, and the request has none")),
        };
        records.push(converted.map_err(|error| SourceFailure::of_record(index, error))?);
    }
    let schema_source = |id: Option<i32>, text: Option<String>| {
        let registered = text.zip(format.schema_format());
        id.map(SchemaSource::Id)
            .or(registered.map(|(text, format)| SchemaSource::Text(format, text)))
    };
    let is_conditional = sent.expected_position.is_some();
    let expected = sent.expected_position.and_then(|expected| expected.0);
    let parsed = ParsedAppend {
        records,
        topic: sent.topic.unwrap_or_default(),
        epoch: sent.epoch.unwrap_or(0),
        is_conditional,
        expected: expected.map(JsonPosition::parse).transpose()?,
        advance_to: sent.advance_to.map(JsonPosition::parse).transpose()?,
        key_schema: schema_source(sent.key_schema_id, sent.key_schema),
        value_schema: schema_source(sent.value_schema_id, sent.value_schema),
    };
    let topics: BTreeSet<&str> =
        parsed.records.iter().map(|record| record.topic(&parsed.topic)).collect();
    if topics.len() > TOPICS_MAX {
        let message = format!("an append has at most {TOPICS_MAX} topics; divide it");
        return Err(failure(UNPROCESSABLE, message).into());
    }
    Ok(parsed)
}

impl SentSourceRecord<'_> {
    fn convert(
        self,
        format: EmbeddedFormat,
        arena: &mut BytesMut,
    ) -> HttpResult<ParsedSourceRecord> {
        let Self { position, topic, key, value, partition, headers, timestamp } = self;
        let content = SentRecordV2 { key, value, partition, headers, timestamp };
        Ok(ParsedSourceRecord {
            position: position.parse()?,
            topic,
            content: content.convert(format, arena)?,
        })
    }
}

impl ParsedSourceRecord {
    fn topic<'a>(&'a self, default: &'a str) -> &'a str {
        self.topic.as_deref().unwrap_or(default)
    }

    fn borrowed<'a>(&'a self, default_topic: &'a str) -> PositionedRecord<'a> {
        PositionedRecord {
            position: &self.position,
            topic: self.topic(default_topic),
            key: self.content.key.as_deref(),
            value: self.content.value.as_deref(),
            headers: &self.content.headers,
            timestamp: self.content.timestamp.map(|time| time.0),
            partition: self.content.partition,
        }
    }
}

/// Finds or registers the schemas of each topic, and encodes keys and values by them.
async fn encode(
    state: &RestState,
    request: &HttpRequest,
    mut parsed: ParsedAppend,
    format: EmbeddedFormat,
) -> Result<ParsedAppend, SourceFailure> {
    let mut by_topic: BTreeMap<String, TopicWriterSchemas> = BTreeMap::new();
    for (index, record) in parsed.records.iter().enumerate() {
        check_schemas(&parsed, &record.content)
            .map_err(|error| SourceFailure::of_record(index, error))?;
        let topic = record.topic(&parsed.topic);
        if !by_topic.contains_key(topic) {
            let schemas = WriterSchemas::new(&state.backend, request.caller(), topic);
            let key = schemas.of_batch(RecordPart::Key, parsed.key_schema.clone(), format).await?;
            let value =
                schemas.of_batch(RecordPart::Value, parsed.value_schema.clone(), format).await?;
            by_topic.insert(topic.to_owned(), TopicWriterSchemas { key, value });
        }
    }
    let encode_all = move || -> Result<ParsedAppend, SourceFailure> {
        let mut encoder = RecordEncoder::default();
        for (index, record) in parsed.records.iter_mut().enumerate() {
            let TopicWriterSchemas { key, value } = &by_topic[record.topic(&parsed.topic)];
            let encoded =
                encoder.encode(std::mem::take(&mut record.content), key.as_ref(), value.as_ref());
            record.content = encoded.map_err(|error| SourceFailure::of_record(index, error))?;
        }
        Ok(parsed)
    };
    state.backend.convert(request.caller(), None, encode_all).await
}

fn check_schemas(parsed: &ParsedAppend, record: &NewRecord) -> HttpResult<()> {
    if record.key.is_some() && parsed.key_schema.is_none() {
        return Err(failure(KEY_SCHEMA_MISSING, "it has a key: send key_schema or key_schema_id"));
    }
    if record.value.is_some() && parsed.value_schema.is_none() {
        let message = "it has a value: send value_schema or value_schema_id";
        return Err(failure(VALUE_SCHEMA_MISSING, message));
    }
    Ok(())
}

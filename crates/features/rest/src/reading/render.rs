//! The records of a page as JSON.

use std::ops::Range;

use bytes::Bytes;
use ottla_http_server::HttpResult;
use ottla_model::Offset;
use ottla_schemas::framing::{self, RecordPart};
use ottla_service::Caller;
use ottla_service::records::NewRecord;
use schemars::JsonSchema;

use super::collector::CollectedRecord;
use super::fetcher::ReadPosition;
use crate::cloud_events::CloudEvent;
use crate::formats::{EmbeddedFormat, RecordFormats};
use crate::json_text::{checked_json, put_base64, put_compact, put_json};
use crate::limits::{RECORD_JSON_BYTES_MAX, SCHEMAS_PER_PAGE_MAX};
use crate::schemas::{ReaderSchemas, SchemaOfPart};
use crate::state::RestBackend;

/// A record.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "it describes the JSON, which is written without a copy in this form")]
pub struct RecordInJson {
    topic: String,
    #[schemars(default)]
    key: serde_json::Value,
    #[schemars(default)]
    value: serde_json::Value,
    partition: i32,
    offset: i64,
    /// In milliseconds since 1970. A consumer instance has it on request.
    #[schemars(skip_serializing_if = "Option::is_none")]
    timestamp: Option<i64>,
    /// A consumer instance has them on request.
    #[schemars(skip_serializing_if = "Option::is_none")]
    headers: Option<Vec<HeaderInJson>>,
    /// The reason why the record has no key, value and headers here.
    #[schemars(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

/// A header of a record.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "it describes the JSON, which is written without a copy in this form")]
struct HeaderInJson {
    name: String,
    /// In base64.
    value: Option<String>,
}

/// The fields of a record in JSON.
#[derive(Clone, Copy, Debug)]
pub struct RecordStyle {
    pub formats: RecordFormats,
    pub has_timestamp: bool,
    pub has_headers: bool,
}

impl RecordStyle {
    /// All fields.
    pub fn complete(formats: RecordFormats) -> Self {
        Self { formats, has_timestamp: true, has_headers: true }
    }
}

/// The records of a page, in its order.
pub struct RenderedRecords {
    text: Vec<u8>,
    pub records: Vec<RenderedRecord>,
}

/// One of them.
pub struct RenderedRecord {
    /// The place of its partition in the list of its reader.
    pub source: usize,
    pub offset: Offset,
    pub state: RenderState,
}

/// The result of rendering a record.
pub enum RenderState {
    /// The members of its object are in this part of the text.
    Rendered(Range<usize>),
    /// The formats cannot express it, for this reason.
    Unreadable(String),
    /// The page has ended before it.
    Unreached,
}

impl RenderedRecords {
    /// The length of all members, for the capacity of a response.
    pub fn bytes(&self) -> usize {
        self.text.len()
    }

    /// Frees the memory of discarded JSON, and returns the bytes that remain.
    pub fn shrink_to_fit(&mut self) -> usize {
        self.text.shrink_to_fit();
        self.text.len() + self.records.capacity() * size_of::<RenderedRecord>()
    }

    /// Appends the members of a reached record's object. One without content has its place and an `error`.
    pub fn put_members(&self, record: &RenderedRecord, position: &ReadPosition, out: &mut Vec<u8>) {
        let reason = match &record.state {
            RenderState::Rendered(members) => {
                return out.extend_from_slice(&self.text[members.clone()]);
            }
            RenderState::Unreadable(reason) => reason,
            RenderState::Unreached => unreachable!("a response ends before an unreached record"),
        };
        out.extend_from_slice(br#""topic":"#);
        put_json(position.topic.as_str(), out);
        put_place(position, record.offset, out);
        out.extend_from_slice(br#","error":"#);
        put_json(reason, out);
    }
}

/// Appends the members `partition` and `offset`, after a comma.
fn put_place(position: &ReadPosition, offset: Offset, out: &mut Vec<u8>) {
    out.extend_from_slice(br#","partition":"#);
    put_json(&position.partition.index.0, out);
    out.extend_from_slice(br#","offset":"#);
    put_json(&offset.0, out);
}

/// Renders records until their JSON has `bytes_max`. The first one is always reached.
pub async fn render(
    backend: &RestBackend,
    caller: &Caller,
    positions: &[ReadPosition],
    records: Vec<CollectedRecord>,
    style: RecordStyle,
    bytes_max: usize,
) -> HttpResult<RenderedRecords> {
    let mut renderer = RecordRenderer {
        style,
        schemas: ReaderSchemas::default(),
        bytes_max,
        records_max: records.len(),
    };
    let mut input_bytes = Some(records.iter().map(content_bytes).sum());
    if style.formats.have_schemas() && !records.is_empty() {
        input_bytes = None;
        Box::pin(renderer.find_schemas(backend, caller, positions, &records)).await?;
    }
    let positions = if records.is_empty() { Vec::new() } else { positions.to_vec() };
    Ok(backend.convert(caller, input_bytes, move || renderer.render_all(&positions, records)).await)
}

fn content_bytes(record: &CollectedRecord) -> usize {
    let Ok(NewRecord { key, value, headers, .. }) = &record.content else { return 0 };
    let of_headers = headers.iter().flat_map(|(name, value)| [Some(name), value.as_ref()]);
    let parts = [key.as_ref(), value.as_ref()].into_iter().chain(of_headers);
    size_of::<CollectedRecord>() + parts.flatten().map(Bytes::len).sum::<usize>()
}

struct RecordRenderer {
    style: RecordStyle,
    schemas: ReaderSchemas,
    bytes_max: usize,
    /// The number of the first records, whose schemas were looked up.
    records_max: usize,
}

/// A key or a value, with its format.
struct StoredPart<'a> {
    part: RecordPart,
    format: EmbeddedFormat,
    record: &'a NewRecord,
}

impl<'a> StoredPart<'a> {
    fn both(record: &'a NewRecord, formats: RecordFormats) -> [Self; 2] {
        [
            Self { part: RecordPart::Key, format: formats.key, record },
            Self { part: RecordPart::Value, format: formats.value, record },
        ]
    }

    fn data(&self) -> Option<&'a [u8]> {
        match self.part {
            RecordPart::Key => self.record.key.as_deref(),
            RecordPart::Value => self.record.value.as_deref(),
        }
    }

    fn schema_header(&self) -> Option<&'a [u8]> {
        let headers = &self.record.headers;
        headers.iter().rfind(|(name, _)| name == self.part.schema_header())?.1.as_deref()
    }

    fn named_schema<'t>(&self, topic: &'t str, data: &[u8]) -> Result<SchemaOfPart<'t>, String> {
        let key = framing::key_of(data, self.schema_header()).map_err(|error| error.to_string())?;
        Ok(SchemaOfPart { topic, part: self.part, key })
    }
}

impl RecordRenderer {
    async fn find_schemas(
        &mut self,
        backend: &RestBackend,
        caller: &Caller,
        positions: &[ReadPosition],
        records: &[CollectedRecord],
    ) -> HttpResult<()> {
        let mut look_ups = 0;
        for (place, record) in records.iter().enumerate() {
            if look_ups >= SCHEMAS_PER_PAGE_MAX {
                self.records_max = place;
                break;
            }
            let Ok(content) = &record.content else { continue };
            let topic = positions[record.source].topic.as_str();
            for part in StoredPart::both(content, self.style.formats) {
                let data = part.data().filter(|_| part.format.schema_format().is_some());
                if let Some(Ok(named)) = data.map(|data| part.named_schema(topic, data))
                    && self.schemas.get(named).is_none()
                {
                    self.schemas.add(backend, caller, named).await?;
                    look_ups += 1;
                }
            }
        }
        Ok(())
    }

    fn render_all(
        &self,
        positions: &[ReadPosition],
        records: Vec<CollectedRecord>,
    ) -> RenderedRecords {
        let mut text = Vec::new();
        let mut rendered = Vec::with_capacity(records.len());
        let mut has_ended = false;
        // Reasons and discarded JSON count too: a page may have nothing else.
        let mut reason_bytes = 0;
        for (place, record) in records.into_iter().enumerate() {
            let start = text.len();
            has_ended |= place >= self.records_max;
            let mut state = match has_ended {
                true => RenderState::Unreached,
                false => match self.put_record(&positions[record.source], &record, &mut text) {
                    Ok(()) => RenderState::Rendered(start..text.len()),
                    Err(reason) => {
                        reason_bytes +=
                            size_of::<RecordInJson>() + reason.len() + text.len() - start;
                        text.truncate(start);
                        RenderState::Unreadable(reason)
                    }
                },
            };
            if place > 0 && text.len() + reason_bytes > self.bytes_max {
                has_ended = true;
                text.truncate(start);
                state = RenderState::Unreached;
            }
            rendered.push(RenderedRecord { source: record.source, offset: record.offset, state });
        }
        RenderedRecords { text, records: rendered }
    }

    fn put_record(
        &self,
        position: &ReadPosition,
        record: &CollectedRecord,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        let content = record.content.as_ref().map_err(String::clone)?;
        let start = out.len();
        out.extend_from_slice(br#""topic":"#);
        put_json(position.topic.as_str(), out);
        for part in StoredPart::both(content, self.style.formats) {
            let name = part.part.name();
            out.extend_from_slice(b",\"");
            out.extend_from_slice(name.as_bytes());
            out.extend_from_slice(b"\":");
            self.put_part(position.topic.as_str(), &part, out).map_err(|reason| {
                format!(
                    "the {name} cannot be read as {}: {reason}",
                    part.format.name().to_lowercase()
                )
            })?;
        }
        put_place(position, record.offset, out);
        if self.style.has_timestamp {
            out.extend_from_slice(br#","timestamp":"#);
            put_json(&record.timestamp, out);
        }
        if self.style.has_headers {
            put_headers(content, out);
        }
        match out.len() - start > RECORD_JSON_BYTES_MAX {
            true => Err(format!("the JSON of the record exceeds {RECORD_JSON_BYTES_MAX} bytes")),
            false => Ok(()),
        }
    }

    fn put_part(
        &self,
        topic: &str,
        part: &StoredPart<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        match (part.format, part.data()) {
            (EmbeddedFormat::CloudEvents, _) => {
                CloudEvent::from_record(part.record)?.put_structured(out)
            }
            (_, None) => out.extend_from_slice(b"null"),
            (EmbeddedFormat::Binary, Some(data)) => put_base64(data, out),
            (EmbeddedFormat::String, Some(data)) => {
                put_json(str::from_utf8(data).map_err(|error| error.to_string())?, out);
            }
            (EmbeddedFormat::Json, Some(data)) => {
                put_compact(checked_json(data).map_err(|error| error.to_string())?, out);
            }
            (format, Some(data)) => {
                let found = self.schemas.get(part.named_schema(topic, data)?);
                let schema =
                    found.expect("its schema was looked up").as_ref().map_err(String::clone)?;
                if Some(schema.format()) != format.schema_format() {
                    return Err(format!("its schema is {}", schema.format().name()));
                }
                let json = framing::decode(schema, data, part.schema_header());
                put_compact(&json.map_err(|error| error.to_string())?, out);
            }
        }
        Ok(())
    }
}

fn put_headers(record: &NewRecord, out: &mut Vec<u8>) {
    out.extend_from_slice(br#","headers":["#);
    for (place, (name, value)) in record.headers.iter().enumerate() {
        out.extend_from_slice(if place == 0 { br#"{"name":"# } else { br#",{"name":"# });
        put_json(&String::from_utf8_lossy(name), out);
        out.extend_from_slice(br#","value":"#);
        match value {
            Some(value) => put_base64(value, out),
            None => out.extend_from_slice(b"null"),
        }
        out.push(b'}');
    }
    out.push(b']');
}

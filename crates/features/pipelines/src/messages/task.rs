//! Tasks, and the source records in them.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::{LogRecord, TaskToken};
use crate::definition::{PipelineDefinition, PipelineFormat};
use crate::stored::KeptOutput;

/// The headers with an event's type: that of CloudEvents, and that of the outbox.
const TYPE_HEADERS: [&str; 2] = ["ce_type", "type"];

/// Whether a record passes a filter on the event type.
pub(crate) fn is_of_type(record: &LogRecord, types: &[String]) -> bool {
    #[derive(Deserialize)]
    struct StructuredEvent {
        #[serde(rename = "specversion")]
        _version: String,
        #[serde(rename = "type")]
        event_type: String,
    }
    let is_wanted = |found: &[u8]| types.iter().any(|wanted| wanted.as_bytes() == found);
    let header = |name: &&str| record.headers.iter().rfind(|header| header.0 == name.as_bytes());
    if types.is_empty() {
        return true;
    }
    if let Some((_, value)) = TYPE_HEADERS.iter().find_map(header) {
        return value.as_deref().is_some_and(is_wanted);
    }
    let event =
        serde_json::from_slice::<StructuredEvent>(record.value.as_deref().unwrap_or_default());
    event.is_ok_and(|event| is_wanted(event.event_type.as_bytes()))
}

/// The field `source` of a task.
pub(crate) fn source_json(
    definition: &PipelineDefinition,
    partition: i32,
    record: &LogRecord,
) -> Vec<u8> {
    let mut json = Vec::with_capacity(256 + record.value.as_ref().map_or(0, |value| value.len()));
    put_field(&mut json, "{\"topic\":", &definition.source);
    put_field(&mut json, ",\"partition\":", &partition);
    put_field(&mut json, ",\"offset\":", &record.offset);
    put_field(&mut json, ",\"timestamp\":", &record.timestamp);
    match record.key.as_deref().map(|key| str::from_utf8(key).map_err(|_| key)).transpose() {
        Ok(key) => put_field(&mut json, ",\"key\":", &key),
        Err(key) => put_field(&mut json, ",\"keyBase64\":", &STANDARD.encode(key)),
    }
    put_value(&mut json, definition.format, record.value.as_deref());
    let mut texts = BTreeMap::new();
    let mut others = BTreeMap::new();
    for (name, value) in &record.headers {
        let name = String::from_utf8_lossy(name);
        texts.remove(&name);
        others.remove(&name);
        match value.as_deref().map(|value| str::from_utf8(value).map_err(|_| value)).transpose() {
            Ok(text) => drop(texts.insert(name, text)),
            Err(bytes) => drop(others.insert(name, STANDARD.encode(bytes))),
        }
    }
    put_field(&mut json, ",\"headers\":", &texts);
    if !others.is_empty() {
        put_field(&mut json, ",\"headersBase64\":", &others);
    }
    json.push(b'}');
    json
}

fn put_value(json: &mut Vec<u8>, format: PipelineFormat, value: Option<&[u8]>) {
    const NAME: &str = ",\"value\":";
    let Some(value) = value else { return put_field(json, NAME, &()) };
    match (format, str::from_utf8(value)) {
        (PipelineFormat::String, Ok(text)) => return put_field(json, NAME, &text),
        (PipelineFormat::Json, Ok(text)) => {
            if let Ok(raw) = serde_json::from_str::<&RawValue>(text) {
                return put_field(json, NAME, &raw);
            }
        }
        _ => {}
    }
    put_field(json, ",\"valueBase64\":", &STANDARD.encode(value));
}

fn put_field(json: &mut Vec<u8>, prefix: &str, value: &impl Serialize) {
    json.extend_from_slice(prefix.as_bytes());
    serde_json::to_writer(json, value).expect("texts, numbers and maps with text keys are JSON");
}

/// An output of an earlier stage.
pub(crate) struct TaskInput<'a> {
    pub stage: &'a str,
    pub name: &'a str,
    pub output: KeptOutput<'a>,
}

/// One attempt at one stage of an instance.
pub(crate) struct TaskMessage<'a> {
    pub token: TaskToken<'a>,
    pub pipeline: &'a str,
    pub version: u32,
    pub run: u32,
    pub last_error: Option<&'a str>,
    /// From [`source_json`].
    pub source: &'a [u8],
    /// Those of one stage are neighbours.
    pub inputs: &'a [TaskInput<'a>],
}

impl TaskMessage<'_> {
    /// The token as a JSON string, so that a reader in any format can copy it.
    pub fn key(&self) -> String {
        let mut key = String::with_capacity(128);
        write!(key, "\"{}\"", self.token).expect("a text takes every write");
        key
    }

    pub fn value(&self, key: &str) -> Vec<u8> {
        let inputs: usize = self.inputs.iter().map(|input| input.output.value.len() + 32).sum();
        let mut json = Vec::with_capacity(384 + self.source.len() + inputs);
        json.extend_from_slice(b"{\"task\":");
        json.extend_from_slice(key.as_bytes());
        put_field(&mut json, ",\"pipeline\":", &self.pipeline);
        put_field(&mut json, ",\"version\":", &self.version);
        put_field(&mut json, ",\"stage\":", &self.token.stage);
        // The token ends with the id.
        json.extend_from_slice(b",\"instance\":\"");
        json.extend_from_slice(key.rsplit_once('.').map_or(key, |(_, id)| id).as_bytes());
        put_field(&mut json, ",\"run\":", &self.run);
        put_field(&mut json, ",\"attempt\":", &self.token.attempt);
        if let Some(error) = self.last_error {
            put_field(&mut json, ",\"lastError\":", &error);
        }
        json.extend_from_slice(b",\"source\":");
        json.extend_from_slice(self.source);
        json.extend_from_slice(b",\"inputs\":");
        self.put_inputs(&mut json, true);
        if self.inputs.iter().any(|input| !input.output.is_json) {
            json.extend_from_slice(b",\"inputsBase64\":");
            self.put_inputs(&mut json, false);
        }
        json.push(b'}');
        // Tools read a record as a line. In JSON, these bytes occur only between values.
        for byte in &mut json {
            *byte = if matches!(*byte, b'\n' | b'\r') { b' ' } else { *byte };
        }
        json
    }

    /// An object of stages, each an object of its outputs of one kind.
    fn put_inputs(&self, json: &mut Vec<u8>, is_json: bool) {
        json.push(b'{');
        let mut open_stage = None;
        for input in self.inputs.iter().filter(|input| input.output.is_json == is_json) {
            if open_stage == Some(input.stage) {
                put_field(json, ",", &input.name);
            } else {
                put_field(json, if open_stage.is_some() { "}," } else { "" }, &input.stage);
                put_field(json, ":{", &input.name);
                open_stage = Some(input.stage);
            }
            if is_json {
                json.push(b':');
                json.extend_from_slice(input.output.value);
            } else {
                put_field(json, ":", &STANDARD.encode(input.output.value));
            }
        }
        json.extend_from_slice(if open_stage.is_some() { b"}}" } else { b"}" });
    }
}

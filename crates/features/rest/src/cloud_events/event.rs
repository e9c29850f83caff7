//! An event, its JSON format, and its forms in a record.
//!
//! In binary mode, the attributes are headers that begin with `ce_`, `datacontenttype` is the header `content-type`, and the
//! value is the data. In structured mode, the value is the event in JSON. The extension `partitionkey` is also the key.
//!
//! Sources: CloudEvents 1.0.2, with its JSON event format, its Kafka protocol binding and its partitioning extension.

use std::collections::BTreeMap;
use std::fmt;

use bytes::{Bytes, BytesMut};
use ottla_service::records::NewRecord;
use schemars::JsonSchema;
use serde::de::{Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::errors::quoted;
use crate::formats::{EVENT_JSON, PLAIN_JSON};
use crate::json_text::{
    checked_json, compact, decode_base64, put_base64, put_compact, put_json, text_of,
};
use crate::limits::WRITTEN_HEADERS_MAX;
use crate::time::from_rfc3339;

/// The attribute with the media type of the data.
pub const CONTENT_TYPE: &str = "datacontenttype";

const PARTITION_KEY: &str = "partitionkey";
const HEADER_PREFIX: &str = "ce_";
const CONTENT_TYPE_HEADER: &str = "content-type";

/// The form of an event in a record.
#[derive(Clone, Copy, Debug, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum EventMode {
    /// The attributes are headers, and the value is the data.
    #[default]
    Binary,
    /// The value is the event in JSON.
    Structured,
}

/// A valid event.
#[derive(Debug)]
pub struct CloudEvent {
    /// Each in its canonical string form.
    pub attributes: BTreeMap<String, String>,
    pub data: Option<Bytes>,
    /// The compact JSON that it was read from, which keeps the types of extensions.
    json: Option<Bytes>,
}

/// The members of an event in JSON, without those that are null. A null in `data` is a value, and stays.
struct EventMembers<'a>(BTreeMap<String, &'a RawValue>);

impl<'de> Deserialize<'de> for EventMembers<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(EventMembers(BTreeMap::new()))
    }
}

impl<'de> Visitor<'de> for EventMembers<'de> {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut members: A) -> Result<Self, A::Error> {
        while let Some((name, value)) = members.next_entry::<String, &RawValue>()? {
            if value.get() != "null" || name == "data" {
                self.0.insert(name, value);
            }
            if self.0.len() > WRITTEN_HEADERS_MAX {
                return Err(A::Error::custom(format!(
                    "more than {WRITTEN_HEADERS_MAX} attributes"
                )));
            }
        }
        Ok(self)
    }
}

/// A media type in lower case and without parameters.
fn essence(media_type: &str) -> String {
    media_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}

/// Whether data of this media type is JSON. Without one, it is.
fn is_json(media_type: Option<&String>) -> bool {
    media_type
        .map(|name| essence(name))
        .is_none_or(|name| name.ends_with("/json") || name.ends_with("+json"))
}

impl CloudEvent {
    /// An event in binary mode.
    pub fn new(attributes: BTreeMap<String, String>, data: Option<Bytes>) -> Result<Self, String> {
        let is_legal = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
        let is_illegal =
            |name: &&String| name.is_empty() || *name == "data" || !name.bytes().all(is_legal);
        if let Some(name) = attributes.keys().find(is_illegal) {
            return Err(format!("{} is no name of an attribute: use a-z and 0-9", quoted(name)));
        }
        for name in ["specversion", "id", "source", "type"] {
            if attributes.get(name).is_none_or(String::is_empty) {
                return Err(format!("the attribute {name} is missing"));
            }
        }
        if attributes.get("specversion").is_some_and(|version| version != "1.0") {
            return Err("specversion must be 1.0".to_owned());
        }
        if attributes.get("time").is_some_and(|time| from_rfc3339(time).is_none()) {
            return Err("time must be in RFC 3339, such as 2027-01-31T12:00:00Z".to_owned());
        }
        Ok(Self { attributes, data, json: None })
    }

    /// Reads an event in JSON.
    pub fn from_json(json: &[u8]) -> Result<Self, String> {
        let json = checked_json(json).map_err(|error| format!("the event is no JSON: {error}"))?;
        if !json.starts_with('{') {
            return Err("an event in JSON is an object".to_owned());
        }
        let EventMembers(mut members) =
            serde_json::from_str(json).map_err(|error| error.to_string())?;
        let plain_data = members.remove("data").map(RawValue::get);
        let base64_data = members.remove("data_base64").map(RawValue::get);
        let mut attributes = BTreeMap::new();
        for (name, value) in members {
            let value = value.get();
            let is_core =
                ["specversion", "id", "source", "type", "subject"].contains(&name.as_str());
            let is_scalar = value.parse::<i64>().is_ok() || value.parse::<bool>().is_ok();
            let text = text_of(value).or((is_scalar && !is_core).then_some(value.into()));
            let expected = if is_core { "a string" } else { "a string, an integer or a boolean" };
            let text =
                text.ok_or_else(|| format!("the attribute {} must be {expected}", quoted(&name)))?;
            attributes.insert(name, text.into_owned());
        }
        let data = match (plain_data, base64_data) {
            (None, None) => None,
            (None | Some("null"), Some(json)) => {
                let decoded = decode_base64(json, &mut BytesMut::new());
                Some(decoded.map_err(|reason| format!("data_base64: {reason}"))?)
            }
            (Some(_), Some(_)) => {
                return Err("an event has data or data_base64, not both".to_owned());
            }
            // Only JSON has a null. A record without a value would delete its key.
            (Some("null"), None) if !is_json(attributes.get(CONTENT_TYPE)) => Some(Bytes::new()),
            (Some(json), None) => {
                // The format implies this type. Binary mode has to say it.
                attributes.entry(CONTENT_TYPE.to_owned()).or_insert_with(|| PLAIN_JSON.to_owned());
                let text = text_of(json).filter(|_| !is_json(attributes.get(CONTENT_TYPE)));
                Some(text.map_or_else(|| compact(json), |text| text.into_owned().into()))
            }
        };
        Ok(Self { json: Some(compact(json)), ..Self::new(attributes, data)? })
    }

    /// Reads a record in either mode.
    pub fn from_record(record: &NewRecord) -> Result<Self, String> {
        let mut attributes = BTreeMap::new();
        for (name, value) in &record.headers {
            let name = String::from_utf8_lossy(name).to_ascii_lowercase();
            let attribute = (name == CONTENT_TYPE_HEADER).then_some(CONTENT_TYPE);
            let attribute = attribute.or_else(|| name.strip_prefix(HEADER_PREFIX));
            let Some((attribute, value)) = attribute.zip(value.as_ref()) else { continue };
            let text = str::from_utf8(value)
                .map_err(|_| format!("the header {} is no text", quoted(&name)))?;
            attributes.insert(attribute.to_owned(), text.to_owned());
        }
        let is_structured =
            attributes.get(CONTENT_TYPE).is_some_and(|name| essence(name) == EVENT_JSON);
        if is_structured {
            let event = Self::from_json(record.value.as_deref().unwrap_or_default())?;
            return Ok(event.with_key(record.key.as_deref()));
        }
        if !attributes.contains_key("specversion") {
            return Err(format!(
                "it has neither the header ce_specversion nor the content-type {EVENT_JSON}"
            ));
        }
        Ok(Self::new(attributes, record.value.clone().filter(|data| !data.is_empty()))?
            .with_key(record.key.as_deref()))
    }

    /// Some SDKs move `partitionkey` into the key, and keep no attribute.
    fn with_key(mut self, key: Option<&[u8]>) -> Self {
        let text = key.and_then(|key| str::from_utf8(key).ok());
        let Some(text) = text.filter(|_| !self.attributes.contains_key(PARTITION_KEY)) else {
            return self;
        };
        self.attributes.insert(PARTITION_KEY.to_owned(), text.to_owned());
        if let Some(json) = &mut self.json {
            // Before the closing brace of an object that has members.
            let mut extended = json[..json.len() - 1].to_vec();
            extended.extend_from_slice(br#","partitionkey":"#);
            put_json(text, &mut extended);
            extended.push(b'}');
            *json = extended.into();
        }
        self
    }

    /// Whether it has a binary mode. If its data has the media type of an event, readers would take the data for the event.
    pub fn has_binary_mode(&self) -> bool {
        let media_type = self.attributes.get(CONTENT_TYPE);
        !media_type.is_some_and(|name| essence(name).starts_with("application/cloudevents"))
    }

    /// The record of the event: in this mode, if it has it.
    pub fn into_record(self, mode: EventMode) -> NewRecord {
        let mode = if self.has_binary_mode() { mode } else { EventMode::Structured };
        let key = self.attributes.get(PARTITION_KEY).cloned().map(Bytes::from);
        match mode {
            EventMode::Binary => {
                let header = |(name, value): (String, String)| {
                    let name = match name.as_str() {
                        CONTENT_TYPE => CONTENT_TYPE_HEADER.to_owned(),
                        _ => format!("{HEADER_PREFIX}{name}"),
                    };
                    (name.into(), Some(value.into()))
                };
                let headers = self.attributes.into_iter().map(header).collect();
                NewRecord { key, value: self.data, headers, ..NewRecord::default() }
            }
            EventMode::Structured => {
                let mut json = Vec::new();
                self.put_structured(&mut json);
                let headers = vec![(CONTENT_TYPE_HEADER.into(), Some(EVENT_JSON.into()))];
                NewRecord { key, value: Some(json.into()), headers, ..NewRecord::default() }
            }
        }
    }

    /// Appends the event in JSON.
    pub fn put_structured(&self, out: &mut Vec<u8>) {
        if let Some(json) = &self.json {
            return out.extend_from_slice(json);
        }
        put_json(&self.attributes, out);
        let Some(data) = &self.data else { return };
        // The closing brace.
        out.pop();
        let media_type = self.attributes.get(CONTENT_TYPE);
        let is_text = media_type.map(|name| essence(name)).is_some_and(|name| {
            name.starts_with("text/") || name.ends_with("/xml") || name.ends_with("+xml")
        });
        let json = is_json(media_type).then(|| checked_json(data).ok());
        match (json, str::from_utf8(data).ok().filter(|_| is_text)) {
            (Some(Some(json)), _) => {
                out.extend_from_slice(br#","data":"#);
                put_compact(json, out);
            }
            (None, Some(text)) => {
                out.extend_from_slice(br#","data":"#);
                put_json(text, out);
            }
            _ => {
                out.extend_from_slice(br#","data_base64":"#);
                put_base64(data, out);
            }
        }
        out.push(b'}');
    }
}

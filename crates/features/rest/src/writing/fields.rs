//! Keys, values, headers and timestamps from JSON.

use bytes::{Bytes, BytesMut};
use ottla_http_server::{HttpError, json_fault};
use ottla_model::TimestampMs;
use ottla_schemas::framing::RecordPart;
use ottla_service::records::{NewRecord, RecordHeader};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::errors::{
    BAD_REQUEST, CONVERSION_FAILED, RECORD_TOO_LARGE, UNPROCESSABLE, failure, quoted,
};
use crate::formats::EmbeddedFormat;
use crate::json_text::{BoundedList, compact, decode_base64, text_of};
use crate::limits::{ENCODED_BYTES_MAX, WRITTEN_HEADERS_MAX};
use crate::schemas::WriterSchema;
use crate::time::SentTimestamp;

/// A header of a record. Names may repeat.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SentHeader<'a> {
    #[serde(alias = "key")]
    name: String,
    /// In base64.
    #[serde(borrow, default)]
    #[schemars(with = "Option<String>")]
    value: Option<&'a RawValue>,
}

/// The headers of a record.
pub type SentHeaders<'a> = BoundedList<SentHeader<'a>, WRITTEN_HEADERS_MAX>;

/// The error of a record whose part cannot be converted.
pub fn unconvertible(part: &str, reason: impl std::fmt::Display) -> HttpError {
    failure(CONVERSION_FAILED, format!("cannot convert the {part}: {reason}"))
}

/// The error of a body that is no JSON, or not the expected one.
pub fn malformed(error: &serde_json::Error) -> HttpError {
    let code = if error.is_data() { UNPROCESSABLE } else { BAD_REQUEST };
    failure(code, format!("cannot read the JSON: {}", json_fault(error)))
}

/// The bytes of a key or a value. For a format with a schema, they are its JSON, which is still to be encoded.
pub fn data_bytes(
    format: EmbeddedFormat,
    json: &RawValue,
    arena: &mut BytesMut,
) -> Result<Bytes, String> {
    match format {
        EmbeddedFormat::Binary => decode_base64(json.get(), arena),
        EmbeddedFormat::String => {
            let text = text_of(json.get()).ok_or("expected a string")?;
            Ok(text.into_owned().into())
        }
        _ => Ok(compact(json.get())),
    }
}

/// Encodes the keys and values of one produce by their schemas.
#[derive(Default)]
pub struct RecordEncoder {
    encoded_bytes: usize,
}

impl RecordEncoder {
    /// Replaces the JSON of each part that has a schema by its encoding.
    pub fn encode(
        &mut self,
        mut record: NewRecord,
        key_schema: Option<&WriterSchema>,
        value_schema: Option<&WriterSchema>,
    ) -> Result<NewRecord, HttpError> {
        self.encode_part(RecordPart::Key, &mut record.key, key_schema)?;
        self.encode_part(RecordPart::Value, &mut record.value, value_schema)?;
        Ok(record)
    }

    fn encode_part(
        &mut self,
        part: RecordPart,
        data: &mut Option<Bytes>,
        schema: Option<&WriterSchema>,
    ) -> Result<(), HttpError> {
        let Some((data, schema)) = data.as_mut().zip(schema) else { return Ok(()) };
        if self.encoded_bytes > ENCODED_BYTES_MAX {
            let message =
                format!("the encoded records exceed {ENCODED_BYTES_MAX} bytes; send fewer at once");
            return Err(failure(RECORD_TOO_LARGE, message));
        }
        *data = schema.encode(data).map_err(|reason| unconvertible(part.name(), reason))?;
        self.encoded_bytes += data.len();
        Ok(())
    }
}

/// The headers as they are stored. They are parsed only here, so that a fault in them costs one record.
pub fn header_bytes(
    json: Option<&RawValue>,
    arena: &mut BytesMut,
) -> Result<Vec<RecordHeader>, HttpError> {
    let Some(json) = json else { return Ok(Vec::new()) };
    let headers: SentHeaders<'_> = serde_json::from_str(json.get())
        .map_err(|error| unconvertible("headers", json_fault(&error)))?;
    let convert = |SentHeader { name, value }| {
        let value = value.map(|json| decode_base64(json.get(), arena)).transpose();
        let value =
            value.map_err(|reason| unconvertible(&format!("header {}", quoted(&name)), reason))?;
        Ok((Bytes::from(name), value))
    };
    headers.0.into_iter().map(convert).collect()
}

/// The timestamp as it is stored.
pub fn timestamp_of(sent: Option<SentTimestamp>) -> Result<Option<TimestampMs>, HttpError> {
    let ms = sent.map(|sent| sent.milliseconds()).transpose();
    Ok(ms.map_err(|reason| unconvertible("timestamp", reason))?.map(TimestampMs))
}

//! One object of a streamed produce, and its answer.

use bytes::{Bytes, BytesMut};
use ottla_http_server::HttpResult;
use ottla_schemas::framing::RecordPart;
use ottla_service::records::NewRecord;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::fields::{
    SentHeaders, data_bytes, header_bytes, malformed, timestamp_of, unconvertible,
};
use super::splitter::{SplitFault, SplitObject};
use crate::errors::{BAD_REQUEST, RECORD_TOO_LARGE, failure};
use crate::formats::EmbeddedFormat;
use crate::limits::PRODUCE_BYTES_MAX;
use crate::schemas::{SchemaSource, WantedSchema, WriteSubjectStrategy, WriterSchema};
use crate::time::SentTimestamp;

/// A record. A request has any number of these objects, one after the other.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StreamedRecord<'a> {
    /// By default, the key chooses it as in the Java client.
    #[serde(default, deserialize_with = "crate::scalars::optional_integer")]
    pub partition_id: Option<i32>,
    #[serde(borrow, default)]
    #[schemars(with = "Option<SentHeaders<'static>>")]
    pub headers: Option<&'a RawValue>,
    #[serde(borrow)]
    pub key: Option<StreamedData<'a>>,
    #[serde(borrow)]
    pub value: Option<StreamedData<'a>>,
    /// By default, the broker's time.
    pub timestamp: Option<SentTimestamp>,
}

/// A key or a value. Without a type, an id, a version or a schema, the latest schema of the subject encodes it.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StreamedData<'a> {
    /// BINARY, JSON or STRING; with a schema, AVRO, PROTOBUF or JSONSCHEMA.
    #[serde(rename = "type")]
    format: Option<String>,
    subject: Option<String>,
    subject_name_strategy: Option<WriteSubjectStrategy>,
    #[serde(default, deserialize_with = "crate::scalars::optional_integer")]
    schema_id: Option<i32>,
    #[serde(default, deserialize_with = "crate::scalars::optional_integer")]
    schema_version: Option<i32>,
    /// It is registered if it is new.
    schema: Option<String>,
    #[serde(borrow, default)]
    #[schemars(with = "serde_json::Value")]
    data: Option<&'a RawValue>,
}

/// The answer to one record. That to a failed one has only `error_code` and `message`.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
pub enum StreamedReceipt {
    Stored {
        /// 200.
        error_code: u32,
        #[serde(flatten)]
        record: StoredRecordV3,
    },
    Failed {
        error_code: u32,
        message: String,
    },
}

/// A durable record.
#[derive(Serialize, JsonSchema)]
pub struct StoredRecordV3 {
    pub cluster_id: String,
    pub topic_name: String,
    pub partition_id: i32,
    pub offset: i64,
    pub timestamp: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<Box<StoredData>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Box<StoredData>>,
}

/// A key or a value as it was stored.
#[derive(Serialize, JsonSchema)]
pub struct StoredData {
    #[serde(rename = "type")]
    format: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_id: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_version: Option<i32>,
    /// In bytes.
    size: usize,
}

/// The way in which a key or a value becomes bytes.
pub enum DataEncoding {
    /// The record has its bytes.
    Plain(EmbeddedFormat),
    /// The record has its JSON, and the schema is still to be found.
    Wanted(Box<WantedSchema>),
    /// The record has its JSON, or the bytes that this schema has made of it.
    Found(WriterSchema),
}

/// A record with the encodings of the parts that it names.
pub struct ParsedRecord {
    pub record: NewRecord,
    pub key: Option<DataEncoding>,
    pub value: Option<DataEncoding>,
}

impl ParsedRecord {
    /// Reads one object of a stream.
    pub fn parse(object: SplitObject, arena: &mut BytesMut) -> HttpResult<Self> {
        let object = object.map_err(|fault| match fault {
            SplitFault::NoObject => failure(BAD_REQUEST, "expected a JSON object for each record"),
            SplitFault::Unfinished => failure(
                BAD_REQUEST,
                "the request ends within an object; nothing from its opening brace on is stored",
            ),
            SplitFault::TooLong => {
                failure(RECORD_TOO_LARGE, format!("the object exceeds {PRODUCE_BYTES_MAX} bytes"))
            }
        })?;
        Self::of(serde_json::from_slice(&object).map_err(|error| malformed(&error))?, arena)
    }

    /// Converts the parts of a record that need no schema.
    pub fn of(sent: StreamedRecord<'_>, arena: &mut BytesMut) -> HttpResult<Self> {
        let mut parse = |part, data: Option<StreamedData<'_>>| {
            data.map(|data| data.parse(part, arena)).transpose().map(Option::unzip)
        };
        let (key_bytes, key) = parse(RecordPart::Key, sent.key)?;
        let (value_bytes, value) = parse(RecordPart::Value, sent.value)?;
        let record = NewRecord {
            key: key_bytes.flatten(),
            value: value_bytes.flatten(),
            headers: header_bytes(sent.headers, arena)?,
            timestamp: timestamp_of(sent.timestamp)?,
            partition: sent.partition_id,
        };
        Ok(Self { record, key, value })
    }
}

impl StreamedData<'_> {
    fn parse(
        self,
        part: RecordPart,
        arena: &mut BytesMut,
    ) -> HttpResult<(Option<Bytes>, DataEncoding)> {
        let data = self.data;
        let invalid =
            |reason| failure(BAD_REQUEST, format!("the {} is invalid: {reason}", part.name()));
        let encoding = self.encoding().map_err(invalid)?;
        let format = match encoding {
            DataEncoding::Plain(format) => format,
            _ => EmbeddedFormat::Json,
        };
        let bytes = data.map(|json| data_bytes(format, json, arena)).transpose();
        Ok((bytes.map_err(|reason| unconvertible(part.name(), reason))?, encoding))
    }

    fn encoding(self) -> Result<DataEncoding, &'static str> {
        let named = |name: String| {
            EmbeddedFormat::from_name(&name)
                .filter(|format| *format != EmbeddedFormat::CloudEvents)
                .ok_or("type is BINARY, JSON, STRING, AVRO, PROTOBUF or JSONSCHEMA")
        };
        let format = self.format.map(named).transpose()?;
        let schema_format = format.and_then(EmbeddedFormat::schema_format);
        let source = match (self.schema_id, self.schema_version, self.schema) {
            (None, None, None) => SchemaSource::Latest,
            (Some(id), None, None) => SchemaSource::Id(id),
            (None, Some(version), None) => SchemaSource::Version(version),
            (None, None, Some(text)) => {
                let format =
                    schema_format.ok_or("a schema needs the type AVRO, PROTOBUF or JSONSCHEMA")?;
                SchemaSource::Text(format, text)
            }
            _ => return Err("send only one of schema_id, schema_version and schema"),
        };
        let has_subject = self.subject.is_some() || self.subject_name_strategy.is_some();
        if let Some(plain) = format.filter(|_| schema_format.is_none()) {
            return match has_subject || source != SchemaSource::Latest {
                true => Err("the types BINARY, JSON and STRING have no subject and no schema"),
                false => Ok(DataEncoding::Plain(plain)),
            };
        }
        if self.subject.is_some() && self.subject_name_strategy.is_some() {
            return Err("send only one of subject and subject_name_strategy");
        }
        let strategy = self.subject_name_strategy.unwrap_or_default();
        let choice =
            WantedSchema { source, subject: self.subject, strategy, format: schema_format };
        Ok(DataEncoding::Wanted(Box::new(choice)))
    }
}

impl DataEncoding {
    /// Its schema, once that is found.
    pub fn schema(&self) -> Option<&WriterSchema> {
        match self {
            Self::Found(schema) => Some(schema),
            Self::Plain(_) | Self::Wanted(_) => None,
        }
    }

    /// The description of the stored bytes.
    pub fn describe(&self, bytes: Option<&Bytes>) -> Box<StoredData> {
        let schema = self.schema();
        let format = match self {
            Self::Plain(format) => *format,
            Self::Found(schema) => schema.format(),
            Self::Wanted(_) => EmbeddedFormat::Json,
        };
        Box::new(StoredData {
            format: format.name(),
            subject: schema.map(|schema| schema.subject.to_string()),
            schema_id: schema.map(|schema| schema.id),
            schema_version: schema.and_then(|schema| schema.version),
            size: bytes.map_or(0, Bytes::len),
        })
    }
}

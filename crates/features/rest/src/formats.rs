//! The formats of keys and values in JSON, and the media types that name them.

use ottla_schemas::SchemaFormat;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const PLAIN_V2: &str = "application/vnd.kafka.v2+json";
pub const BINARY_V2: &str = "application/vnd.kafka.binary.v2+json";
pub const JSON_V2: &str = "application/vnd.kafka.json.v2+json";
pub const AVRO_V2: &str = "application/vnd.kafka.avro.v2+json";
pub const PROTOBUF_V2: &str = "application/vnd.kafka.protobuf.v2+json";
pub const JSON_SCHEMA_V2: &str = "application/vnd.kafka.jsonschema.v2+json";
pub const PLAIN_JSON: &str = "application/json";
pub const EVENT_JSON: &str = "application/cloudevents+json";
pub const EVENT_BATCH_JSON: &str = "application/cloudevents-batch+json";

/// The media types of a produce in v2.
pub const RECORD_TYPES: &[&str] = &[BINARY_V2, JSON_V2, AVRO_V2, PROTOBUF_V2, JSON_SCHEMA_V2];

/// The media types of all other bodies in v2.
pub const V2_TYPES: &[&str] = &[
    PLAIN_V2,
    BINARY_V2,
    JSON_V2,
    AVRO_V2,
    PROTOBUF_V2,
    JSON_SCHEMA_V2,
    "application/vnd.kafka+json",
    PLAIN_JSON,
];

/// The same for the routes that Confluent's proxy lacks, which prefer plain JSON.
pub const OWN_TYPES: &[&str] =
    &[PLAIN_JSON, PLAIN_V2, BINARY_V2, JSON_V2, AVRO_V2, PROTOBUF_V2, JSON_SCHEMA_V2];

/// The form of a key or a value in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum EmbeddedFormat {
    /// Any bytes, in base64.
    #[serde(alias = "BINARY")]
    Binary,
    /// JSON without a schema.
    #[serde(alias = "JSON")]
    Json,
    /// UTF-8 text.
    #[serde(alias = "STRING")]
    String,
    /// Avro's JSON encoding, by a schema of the registry.
    #[serde(alias = "AVRO")]
    Avro,
    /// Protobuf's JSON mapping, by a schema of the registry.
    #[serde(alias = "PROTOBUF")]
    Protobuf,
    /// JSON, by a schema of the registry.
    #[serde(alias = "JSONSCHEMA")]
    JsonSchema,
    /// For reads: the record as a CloudEvent in JSON.
    #[serde(alias = "CLOUDEVENTS")]
    CloudEvents,
}

impl EmbeddedFormat {
    const ALL: [Self; 7] = [
        Self::Binary,
        Self::Json,
        Self::String,
        Self::Avro,
        Self::Protobuf,
        Self::JsonSchema,
        Self::CloudEvents,
    ];

    /// Its name in v3.
    pub fn name(self) -> &'static str {
        match self {
            Self::Binary => "BINARY",
            Self::Json => "JSON",
            Self::String => "STRING",
            Self::Avro => "AVRO",
            Self::Protobuf => "PROTOBUF",
            Self::JsonSchema => "JSONSCHEMA",
            Self::CloudEvents => "CLOUDEVENTS",
        }
    }

    /// The format with a name, in any case.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|format| format.name().eq_ignore_ascii_case(name))
    }

    /// The format that a media type names.
    pub fn of_media_type(media_type: &str) -> Option<Self> {
        match media_type {
            BINARY_V2 => Some(Self::Binary),
            JSON_V2 => Some(Self::Json),
            AVRO_V2 => Some(Self::Avro),
            PROTOBUF_V2 => Some(Self::Protobuf),
            JSON_SCHEMA_V2 => Some(Self::JsonSchema),
            _ => None,
        }
    }

    /// The format of data with such a schema.
    pub fn of_schema(format: SchemaFormat) -> Self {
        match format {
            SchemaFormat::Avro => Self::Avro,
            SchemaFormat::Protobuf => Self::Protobuf,
            SchemaFormat::Json => Self::JsonSchema,
        }
    }

    /// The format of its schemas; `None` if it has none.
    pub fn schema_format(self) -> Option<SchemaFormat> {
        match self {
            Self::Avro => Some(SchemaFormat::Avro),
            Self::Protobuf => Some(SchemaFormat::Protobuf),
            Self::JsonSchema => Some(SchemaFormat::Json),
            Self::Binary | Self::Json | Self::String | Self::CloudEvents => None,
        }
    }
}

/// The formats of a record's key and value.
#[derive(Clone, Copy, Debug)]
pub struct RecordFormats {
    pub key: EmbeddedFormat,
    pub value: EmbeddedFormat,
}

impl RecordFormats {
    /// The value is binary by default. The key is as the value, but binary beside an event.
    pub fn new(key: Option<EmbeddedFormat>, value: Option<EmbeddedFormat>) -> Self {
        let value = value.unwrap_or(EmbeddedFormat::Binary);
        let key = match key.unwrap_or(value) {
            EmbeddedFormat::CloudEvents => EmbeddedFormat::Binary,
            key => key,
        };
        Self { key, value }
    }

    /// Whether one of them needs the registry.
    pub fn have_schemas(self) -> bool {
        self.key.schema_format().or(self.value.schema_format()).is_some()
    }
}

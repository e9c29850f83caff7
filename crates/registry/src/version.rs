//! Schemas as callers send and receive them.

use std::str::FromStr;
use std::sync::Arc;

use bytes::Bytes;
use ottla_schemas::SchemaFormat;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::content::{SchemaContent, SchemaMetadata, SchemaReference, or_default};
use crate::error::{RegistryError, RegistryErrorKind, RegistryResult};
use crate::rule_set::RuleSet;
use crate::subject::SubjectName;

/// A schema to register, to look up or to check.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NewSchema {
    /// The text; for Protobuf also a descriptor in base64. A registration without it changes only the annotations.
    pub schema: Option<String>,
    /// `AVRO`, which is the default, `PROTOBUF` or `JSON`.
    pub schema_type: Option<String>,
    /// The schemas that it imports.
    #[serde(default, deserialize_with = "or_default")]
    pub references: Vec<SchemaReference>,
    /// By default that of the latest version.
    pub metadata: Option<SchemaMetadata>,
    /// By default that of the latest version.
    pub rule_set: Option<RuleSet>,
    /// The version that it must get, or -1 if it must be the latest. A new version then has it in `confluent:version`.
    pub version: Option<i32>,
    /// Its id, in the mode IMPORT.
    pub id: Option<i32>,
    /// Its GUID, in the mode IMPORT.
    pub guid: Option<String>,
    /// The time of its registration in milliseconds, in the mode IMPORT.
    pub ts: Option<i64>,
    /// Must be empty: the registry does not edit the tags in a schema.
    #[serde(default, deserialize_with = "or_default")]
    pub schema_tags_to_add: Vec<serde_json::Value>,
    /// Must be empty too.
    #[serde(default, deserialize_with = "or_default")]
    pub schema_tags_to_remove: Vec<serde_json::Value>,
    /// Refused if the latest version has tags in its text, for the same reason.
    #[serde(default, deserialize_with = "or_default")]
    pub propagate_schema_tags: bool,
}

impl NewSchema {
    /// A schema without references and annotations.
    pub fn new(format: SchemaFormat, text: impl Into<String>) -> Self {
        let schema_type = Some(format.name().to_owned());
        Self { schema: Some(text.into()), schema_type, ..Self::default() }
    }

    pub(crate) fn format(&self) -> RegistryResult<SchemaFormat> {
        match self.schema_type.as_deref() {
            None | Some("") => Ok(SchemaFormat::Avro),
            Some(name) => SchemaFormat::from_name(name).ok_or_else(|| {
                RegistryError::invalid_schema("schemaType must be AVRO, PROTOBUF or JSON")
            }),
        }
    }

    /// Clients send -1 for no id.
    pub(crate) fn wanted_id(&self) -> Option<i32> {
        self.id.filter(|id| *id >= 0)
    }

    /// Whether only the latest version may answer a registration.
    pub(crate) fn must_be_latest(&self) -> bool {
        self.version == Some(-1)
    }

    pub(crate) fn names_version(&self) -> bool {
        self.must_be_latest() || self.wanted_version().is_some()
    }

    /// Clients send 0 for any version.
    pub(crate) fn wanted_version(&self) -> Option<i32> {
        self.version.filter(|version| *version > 0)
    }
}

/// A version of a subject.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct SubjectVersion {
    /// The subject.
    #[schemars(with = "String")]
    pub subject: SubjectName,
    /// From 1 on.
    pub version: i32,
    /// Unique in the context.
    pub id: i32,
    /// Unique in all contexts.
    pub guid: String,
    /// The schema.
    #[serde(flatten)]
    pub schema: SchemaContent,
    /// The time of its registration, in milliseconds since 1970.
    pub ts: i64,
    /// Whether it is soft-deleted.
    pub deleted: bool,
    /// The aliases of its subject, in a list that has asked for them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aliases: Option<Vec<String>>,
}

/// A schema that was found by its id or its GUID.
#[derive(Clone, Debug)]
pub struct FoundSchema {
    /// Its context.
    pub context: SubjectName,
    /// Unique in the context.
    pub id: i32,
    /// Unique in all contexts.
    pub guid: Uuid,
    /// The schema.
    pub schema: SchemaContent,
    /// The versions that have it. The caller may lack the right to see some of them.
    pub uses: Vec<SchemaUse>,
    /// The key of its document, and so of its cache entries.
    pub(crate) key: Arc<str>,
    /// The JSON of `schema` and `guid`, for the responses to look-ups by id.
    pub(crate) json: Bytes,
}

impl FoundSchema {
    /// Whether a version of a subject has it, a soft-deleted one too.
    pub fn is_under(&self, subject: &SubjectName) -> bool {
        self.uses.iter().any(|used| used.subject == *subject)
    }
}

/// A version that has a schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaUse {
    /// The subject.
    pub subject: SubjectName,
    /// Its version.
    pub version: i32,
    /// The time of its registration, in milliseconds since 1970.
    pub ts: i64,
    /// Whether it is soft-deleted.
    pub is_deleted: bool,
}

/// One version of a subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VersionSelector {
    /// The highest.
    Latest,
    /// This one.
    Number(i32),
}

impl FromStr for VersionSelector {
    type Err = RegistryError;

    fn from_str(text: &str) -> RegistryResult<Self> {
        match text.trim().parse::<i32>() {
            Ok(-1) => Ok(Self::Latest),
            Ok(number) if number > 0 => Ok(Self::Number(number)),
            _ if text.trim().eq_ignore_ascii_case("latest") => Ok(Self::Latest),
            _ => Err(RegistryErrorKind::InvalidVersion.saying(format!(
                "The specified version '{text}' is not a valid version id: use a positive number, or latest"
            ))),
        }
    }
}

/// The versions that a read sees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Visibility {
    /// Those that are not deleted.
    #[default]
    Live,
    /// The soft-deleted ones too.
    All,
    /// Only the soft-deleted ones.
    Deleted,
}

impl Visibility {
    pub(crate) fn shows(self, is_deleted: bool) -> bool {
        match self {
            Self::Live => !is_deleted,
            Self::All => true,
            Self::Deleted => is_deleted,
        }
    }
}

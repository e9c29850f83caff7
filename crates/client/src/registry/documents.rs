//! The JSON of a registry's API.

use std::fmt;
use std::str::FromStr;

use ottla_schemas::SchemaFormat;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// A schema with all that belongs to its identity.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RemoteSchema {
    /// `AVRO`, `PROTOBUF` or `JSON`.
    #[serde(default = "default_type", deserialize_with = "type_or_default")]
    pub schema_type: String,
    /// Its text.
    pub schema: String,
    /// The schemas that it imports.
    #[serde(default, deserialize_with = "list_or_empty")]
    pub references: Vec<RemoteReference>,
    /// Its tags and properties.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Value>,
    /// Its rules, which serializers execute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule_set: Option<Value>,
}

fn default_type() -> String {
    SchemaFormat::Avro.name().to_owned()
}

fn type_or_default<'de, D: Deserializer<'de>>(input: D) -> Result<String, D::Error> {
    Ok(Option::deserialize(input)?.unwrap_or_else(default_type))
}

fn list_or_empty<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<RemoteReference>, D::Error> {
    Ok(Option::deserialize(input)?.unwrap_or_default())
}

/// A version that a schema imports.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub struct RemoteReference {
    /// The name by which the schema's text refers to it.
    pub name: String,
    /// Without a context, it is in the context of the referring schema.
    pub subject: String,
    /// -1 is the latest.
    pub version: i32,
}

/// One version of a subject.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct RemoteVersion {
    /// The subject, with its context. A request has it in its path.
    #[serde(skip_serializing)]
    pub subject: String,
    /// Its number.
    pub version: i32,
    /// The schema's id in that context.
    pub id: i32,
    /// Older registries have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guid: Option<String>,
    /// The time of its registration, in milliseconds since 1970. Older registries have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ts: Option<i64>,
    /// The schema.
    #[serde(flatten)]
    pub content: RemoteSchema,
}

/// The answer of a compatibility check.
#[derive(Clone, Debug, Deserialize)]
pub struct RemoteVerdict {
    /// Whether a registration would succeed.
    pub is_compatible: bool,
    /// The reasons against it.
    #[serde(default)]
    pub messages: Vec<String>,
}

/// The version that a request means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VersionChoice {
    /// The highest one.
    Latest,
    /// The one with this number.
    Number(i32),
}

impl FromStr for VersionChoice {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.parse() {
            Ok(-1) => Ok(Self::Latest),
            Ok(number @ 1..) => Ok(Self::Number(number)),
            _ if text.eq_ignore_ascii_case("latest") => Ok(Self::Latest),
            _ => Err("expected a number from 1, or latest"),
        }
    }
}

impl fmt::Display for VersionChoice {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Latest => formatter.write_str("latest"),
            Self::Number(number) => number.fmt(formatter),
        }
    }
}

impl RemoteReference {
    /// Its subject with the context, for a schema of the subject `referrer`.
    pub fn subject_from(&self, referrer: &str) -> String {
        qualified_subject(&self.subject, referrer)
    }

    /// Its version, for a request.
    pub fn choice(&self) -> VersionChoice {
        if self.version < 0 { VersionChoice::Latest } else { VersionChoice::Number(self.version) }
    }
}

/// The context of a subject as its prefix, such as `:.test:`. The default context's is empty.
pub fn context_prefix(subject: &str) -> &str {
    let length = subject.strip_prefix(":.").and_then(|rest| rest.find(':')).filter(|end| *end > 0);
    length.map_or("", |length| &subject[..length + 3])
}

/// The name by which a registry lists `subject`, when a schema of the subject `referrer` names it.
pub fn qualified_subject(subject: &str, referrer: &str) -> String {
    match subject.strip_prefix(":.:") {
        Some(in_default_context) => in_default_context.to_owned(),
        None if context_prefix(subject).is_empty() => {
            format!("{}{subject}", context_prefix(referrer))
        }
        None => subject.to_owned(),
    }
}

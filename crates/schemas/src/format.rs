//! The schema languages, and the input that they share.

use std::fmt;

/// The language of a schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SchemaFormat {
    /// Apache Avro.
    Avro,
    /// Protocol Buffers, version 2 or 3.
    Protobuf,
    /// JSON Schema.
    Json,
}

impl SchemaFormat {
    /// All formats.
    pub const ALL: [Self; 3] = [Self::Avro, Self::Protobuf, Self::Json];

    /// The value of `schemaType` in the registry's API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Avro => "AVRO",
            Self::Protobuf => "PROTOBUF",
            Self::Json => "JSON",
        }
    }

    /// The format whose [`name`](Self::name) is exactly `name`.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|format| format.name() == name)
    }
}

impl fmt::Display for SchemaFormat {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// A schema that another one refers to. A list holds the transitive closure, dependencies first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReferencedSchema {
    /// Avro's full name, Protobuf's import path, or the URL of a `$ref`.
    pub name: String,
    /// The stored text.
    pub text: String,
}

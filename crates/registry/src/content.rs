//! The content of a schema, which is its identity, and its GUID.

use std::collections::{BTreeMap, BTreeSet};

use md5::{Digest, Md5};
use ottla_schemas::SchemaFormat;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use uuid::Uuid;

use crate::rule_set::RuleSet;

/// Two schemas of a context share an id if their contents are equal.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SchemaContent {
    /// `AVRO`, `PROTOBUF` or `JSON`.
    #[serde(
        rename = "schemaType",
        serialize_with = "write_format",
        deserialize_with = "read_format"
    )]
    #[schemars(with = "String")]
    pub format: SchemaFormat,
    /// The schemas that it imports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<SchemaReference>,
    /// Tags and properties.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<SchemaMetadata>,
    /// Rules that serializers execute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule_set: Option<RuleSet>,
    /// The schema.
    #[serde(rename = "schema")]
    pub text: String,
}

/// An import of another schema.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SchemaReference {
    /// The name in the importing schema: a type, a file or a URL.
    pub name: String,
    /// In the context of the importing schema, unless it names its own.
    pub subject: String,
    /// In a request, -1 stands for the latest.
    pub version: i32,
}

/// Annotations that the registry stores and does not interpret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SchemaMetadata {
    /// The tags of each path of fields.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, BTreeSet<String>>,
    /// Names and values.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "BTreeMap::is_empty")]
    pub properties: BTreeMap<String, String>,
    /// The properties that clients should not show.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "BTreeSet::is_empty")]
    pub sensitive: BTreeSet<String>,
}

impl SchemaMetadata {
    /// Later layers win. `None` if the result is empty.
    pub(crate) fn merged(layers: [Option<&Self>; 3]) -> Option<Self> {
        let mut merged = Self::default();
        for layer in layers.into_iter().flatten() {
            merged.tags.extend(layer.tags.clone());
            merged.properties.extend(layer.properties.clone());
            merged.sensitive.extend(layer.sensitive.clone());
        }
        (merged != Self::default()).then_some(merged)
    }
}

impl SchemaContent {
    /// The GUID, unless an import has brought another. Without a rule set it is the one that Confluent computes.
    pub(crate) fn digest(&self) -> Uuid {
        let mut md5 = Md5::new();
        md5.update(&self.text);
        for reference in &self.references {
            md5.update(&reference.name);
            md5.update(&reference.subject);
            md5.update(reference.version.to_be_bytes());
        }
        if let Some(metadata) = &self.metadata {
            for (path, tags) in &metadata.tags {
                md5.update(path);
                tags.iter().for_each(|tag| md5.update(tag));
            }
            for (name, value) in &metadata.properties {
                md5.update(name);
                md5.update(value);
            }
            metadata.sensitive.iter().for_each(|name| md5.update(name));
        }
        if let Some(rule_set) = &self.rule_set {
            md5.update(json_of(rule_set));
        }
        Uuid::from_bytes(md5.finalize().into())
    }

    /// A property of the metadata.
    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        self.metadata.as_ref()?.properties.get(name).map(String::as_str)
    }
}

/// The JSON of a value whose maps have texts as keys.
pub(crate) fn json_of(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("the keys of all maps are texts")
}

/// Reads `null` as the default: clients send it for fields that they do not set.
pub(crate) fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

fn write_format<S: Serializer>(format: &SchemaFormat, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(format.name())
}

fn read_format<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SchemaFormat, D::Error> {
    let name = String::deserialize(deserializer)?;
    SchemaFormat::from_name(&name).ok_or_else(|| serde::de::Error::custom("unknown schema type"))
}

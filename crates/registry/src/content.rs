//! The content of a schema, which is its identity, and its GUID.

use std::collections::{BTreeMap, BTreeSet};

use md5::{Digest, Md5};
use ottla_schemas::SchemaFormat;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use uuid::Uuid;

use crate::rule_set::RuleSet;

/// The property of the metadata from which Confluent's deserializers take the version of a record.
pub(crate) const VERSION_PROPERTY: &str = "confluent:version";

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

/// Annotations. The registry interprets only the properties `confluent:version` and `confluent:reserved`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SchemaMetadata {
    /// The tags of each path of fields.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, BTreeSet<String>>,
    /// Names and values.
    #[serde(
        default,
        deserialize_with = "read_properties",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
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

    /// Compares all but the [`VERSION_PROPERTY`]. No metadata equals empty metadata.
    pub(crate) fn are_equal_but_for_version(left: Option<&Self>, right: Option<&Self>) -> bool {
        let empty = Self::default();
        let [left, right] = [left, right].map(|metadata| metadata.unwrap_or(&empty));
        let [left_properties, right_properties] = [left, right].map(|metadata| {
            metadata.properties.iter().filter(|(name, _)| *name != VERSION_PROPERTY)
        });
        left.tags == right.tags
            && left.sensitive == right.sensitive
            && left_properties.eq(right_properties)
    }
}

impl SchemaContent {
    /// The GUID, unless an import has brought another. Without a rule set it is the one that Confluent computes.
    pub(crate) fn digest(&self) -> Uuid {
        let mut md5 = self.hash_of_text_and_references();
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

    /// The digest of the parts that decide on compatibility.
    pub(crate) fn digest_without_annotations(&self) -> Uuid {
        Uuid::from_bytes(self.hash_of_text_and_references().finalize().into())
    }

    fn hash_of_text_and_references(&self) -> Md5 {
        let mut md5 = Md5::new();
        md5.update(&self.text);
        for reference in &self.references {
            md5.update(&reference.name);
            md5.update(&reference.subject);
            md5.update(reference.version.to_be_bytes());
        }
        md5
    }

    pub(crate) fn set_version_property(&mut self, number: i32) {
        let properties = &mut self.metadata.get_or_insert_default().properties;
        properties.insert(VERSION_PROPERTY.to_owned(), number.to_string());
    }

    /// Whether the text tags its fields or types, as `confluent:tags` or in the options of `confluent/meta.proto`.
    pub(crate) fn has_inline_tags(&self) -> bool {
        match self.format {
            SchemaFormat::Avro | SchemaFormat::Json => self.text.contains("\"confluent:tags\""),
            SchemaFormat::Protobuf => {
                self.text.contains("_meta)")
                    && (self.text.contains("tags: ") || self.text.contains("_meta).tags"))
            }
        }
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

/// Reads numbers and booleans as their texts, as Confluent's registry does. A `null` is no property.
fn read_properties<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, String>, D::Error> {
    let properties: BTreeMap<String, Value> = or_default(deserializer)?;
    let text_of = |(name, value): (String, Value)| match value {
        Value::Null => None,
        Value::String(text) => Some(Ok((name, text))),
        Value::Bool(_) | Value::Number(_) => Some(Ok((name, value.to_string()))),
        _ => Some(Err(serde::de::Error::custom("the value of a property is a string"))),
    };
    properties.into_iter().filter_map(text_of).collect()
}

fn write_format<S: Serializer>(format: &SchemaFormat, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(format.name())
}

fn read_format<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SchemaFormat, D::Error> {
    let name = String::deserialize(deserializer)?;
    SchemaFormat::from_name(&name).ok_or_else(|| serde::de::Error::custom("unknown schema type"))
}

//! The names of a schema's outermost fields, which the registry compares with the reserved ones.

use crate::Schema;
use crate::json::{self, JsonValue};
use crate::schema::ParsedSchema;

impl Schema {
    /// The fields of an Avro record, those of all top-level Protobuf messages, or the `properties` of a JSON Schema.
    pub fn top_level_fields(&self) -> Vec<String> {
        match self.parsed() {
            ParsedSchema::Avro(schema) => schema.field_names(),
            ParsedSchema::Protobuf(schema) => schema.field_names(),
            ParsedSchema::Json(schema) => property_names(schema.text()).unwrap_or_default(),
        }
    }
}

fn property_names(text: &str) -> Option<Vec<String>> {
    let root = json::parse(text).ok()?;
    let properties = root.get("properties").and_then(JsonValue::as_object)?;
    Some(properties.keys().map(str::to_owned).collect())
}

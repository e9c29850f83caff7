//! Schemas as people keep them in files.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use ottla_client::credentials::secrets::{STANDARD_INPUT, file_failure};
use ottla_client::failure::Failure;
use ottla_client::registry::RemoteSchema;
use ottla_model::decode_text;
use ottla_schemas::SchemaFormat;
use ottla_schemas::json::{self, JsonValue};
use ottla_schemas::limits::SCHEMA_BYTES_MAX;

/// The levels of compatibility, by their names in the API.
pub const COMPATIBILITY_LEVELS: [&str; 7] = [
    "NONE",
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
];

/// The keywords that mark a JSON Schema. Avro has none of them.
const JSON_SCHEMA_KEYWORDS: [&str; 8] =
    ["$schema", "$id", "$ref", "properties", "enum", "allOf", "anyOf", "oneOf"];

/// The types that mark a JSON Schema.
const JSON_SCHEMA_TYPES: [&str; 3] = ["object", "integer", "number"];

/// The level with this name, in any case.
///
/// # Errors
/// The valid names.
pub fn compatibility_level(name: &str) -> Result<&'static str, String> {
    let name = name.replace('-', "_");
    let found = COMPATIBILITY_LEVELS.into_iter().find(|level| level.eq_ignore_ascii_case(&name));
    found.ok_or_else(|| format!("expected one of {}", COMPATIBILITY_LEVELS.join(", ")))
}

/// The format with this name, in any case.
///
/// # Errors
/// The valid names.
pub fn schema_type(name: &str) -> Result<SchemaFormat, String> {
    SchemaFormat::from_name(&name.to_ascii_uppercase())
        .ok_or_else(|| "expected AVRO, PROTOBUF or JSON".to_owned())
}

/// Reads the text of a schema, from standard input for `-`.
///
/// # Errors
/// For a file that is unreadable, empty, too large or no text.
pub fn read_schema_file(path: &Path) -> Result<String, Failure> {
    let limit = SCHEMA_BYTES_MAX as u64 + 1;
    let mut bytes = Vec::new();
    let read = match path == Path::new(STANDARD_INPUT) {
        true => io::stdin().take(limit).read_to_end(&mut bytes),
        false => File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes)),
    };
    read.map_err(|error| file_failure(path, format!("cannot read the file: {error}")))?;
    if bytes.len() > SCHEMA_BYTES_MAX {
        let reason =
            format!("a schema has at most {SCHEMA_BYTES_MAX} bytes; split it by references");
        return Err(file_failure(path, reason));
    }
    let text = decode_text(&bytes).map_err(|error| file_failure(path, error))?;
    if text.trim().is_empty() { Err(file_failure(path, "the schema is empty")) } else { Ok(text) }
}

/// A schema without references. Without a `format`, the text decides.
pub fn schema_of_text(text: String, format: Option<SchemaFormat>) -> RemoteSchema {
    let format = format.unwrap_or_else(|| format_of(&text));
    RemoteSchema { schema_type: format.name().to_owned(), schema: text, ..RemoteSchema::default() }
}

/// A text that is valid in both JSON formats, such as `{"type":"string"}`, is Avro.
fn format_of(text: &str) -> SchemaFormat {
    let Ok(root) = json::parse_with_comments(text) else {
        return match text.trim_start().starts_with(['{', '[', '"']) {
            true if text.contains("\"$schema\"") => SchemaFormat::Json,
            true => SchemaFormat::Avro,
            false => SchemaFormat::Protobuf,
        };
    };
    let type_name = root.get("type").and_then(JsonValue::as_str).unwrap_or_default();
    let has_keyword = JSON_SCHEMA_KEYWORDS.iter().any(|keyword| root.get(keyword).is_some());
    let is_json_schema =
        type_name != "record" && (has_keyword || JSON_SCHEMA_TYPES.contains(&type_name));
    if is_json_schema { SchemaFormat::Json } else { SchemaFormat::Avro }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_decides_the_format() {
        for (text, format) in [
            ("\"string\"", SchemaFormat::Avro),
            ("/* licence */ {\"type\":\"record\",\"properties\":{}}", SchemaFormat::Avro),
            ("{\"type\":\"record\",", SchemaFormat::Avro),
            ("{\"type\":\"object\"}", SchemaFormat::Json),
            ("{\"$schema\":\"\",\"type\":\"string\"}", SchemaFormat::Json),
            ("// licence\nmessage Order {}", SchemaFormat::Protobuf),
        ] {
            assert_eq!(format_of(text), format, "{text}");
        }
    }
}

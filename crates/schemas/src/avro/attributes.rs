//! The attributes of a JSON object that declares a type or a field.

use std::collections::BTreeSet;

use super::types::AvroPrimitive;
use crate::SchemaError;
use crate::json::{self, JsonObject, JsonValue, excerpt, java_double_text};

/// The attributes of a type that are no properties. Those without a meaning for it are dropped.
pub const TYPE_ATTRIBUTES: &[&str] = ENUM_ATTRIBUTES.split_at(1).1;

/// The same for an enum, which also has a default.
pub const ENUM_ATTRIBUTES: &[&str] = &[
    "default",
    "type",
    "name",
    "namespace",
    "doc",
    "aliases",
    "fields",
    "symbols",
    "items",
    "values",
    "size",
];

/// The same for a field.
pub const FIELD_ATTRIBUTES: &[&str] = &["name", "type", "doc", "default", "order", "aliases"];

/// The spellings of the floating-point values that JSON has no number for.
pub const NON_FINITE_NAMES: [&str; 3] = ["NaN", "Infinity", "-Infinity"];

#[derive(Clone, Copy)]
pub struct AvroAttributes<'a>(&'a JsonObject);

impl<'a> AvroAttributes<'a> {
    pub fn new(object: &'a JsonObject) -> Self {
        Self(object)
    }

    pub fn required(self, key: &str) -> Result<&'a JsonValue, SchemaError> {
        (self.0.get(key))
            .ok_or_else(|| SchemaError::invalid(format!("the attribute \"{key}\" is missing")))
    }

    /// The string at `key`. Like Java, this ignores a value of another type.
    pub fn optional_text(self, key: &str) -> Option<&'a str> {
        self.0.get(key)?.as_str()
    }

    pub fn text(self, key: &str) -> Result<&'a str, SchemaError> {
        let value = self.required(key)?;
        value.as_str().ok_or_else(|| wrong_value(key, "a string", value))
    }

    pub fn array(self, key: &str) -> Result<&'a [JsonValue], SchemaError> {
        let value = self.required(key)?;
        value.as_array().ok_or_else(|| wrong_value(key, "an array", value))
    }

    pub fn texts(self, key: &str) -> Result<Vec<&'a str>, SchemaError> {
        (self.array(key)?.iter())
            .map(|item| item.as_str().ok_or_else(|| wrong_value(key, "made of strings", item)))
            .collect()
    }

    pub fn doc(self) -> Option<String> {
        self.optional_text("doc").map(str::to_owned)
    }

    /// The aliases in their order, each once.
    pub fn aliases(self) -> Result<Vec<&'a str>, SchemaError> {
        if !self.0.contains_key("aliases") {
            return Ok(Vec::new());
        }
        let mut aliases = self.texts("aliases")?;
        let mut seen = BTreeSet::new();
        aliases.retain(|alias| seen.insert(*alias));
        Ok(aliases)
    }

    pub fn size(self) -> Result<usize, SchemaError> {
        let value = self.required("size")?;
        (as_int(value).and_then(|size| usize::try_from(size).ok()))
            .ok_or_else(|| wrong_value("size", "a number of bytes", value))
    }

    /// A field's sort order, unless it is ascending.
    pub fn order(self) -> Result<Option<&'static str>, SchemaError> {
        let Some(value) = self.0.get("order") else { return Ok(None) };
        match value.as_str().map(str::to_ascii_lowercase).as_deref() {
            Some("ascending") => Ok(None),
            Some("descending") => Ok(Some("descending")),
            Some("ignore") => Ok(Some("ignore")),
            _ => Err(wrong_value("order", "ascending, descending or ignore", value)),
        }
    }

    /// A field's default. For a float or double, a number in a string becomes a number.
    pub fn default(
        self,
        primitive: Option<AvroPrimitive>,
    ) -> Result<Option<JsonValue>, SchemaError> {
        let Some(value) = self.0.get("default") else { return Ok(None) };
        let is_floating = matches!(primitive, Some(AvroPrimitive::Float | AvroPrimitive::Double));
        match value.as_str() {
            Some(text) if is_floating && !NON_FINITE_NAMES.contains(&text) => {
                let number = text.trim().parse::<f64>().ok().map(java_double_text);
                let number = number.and_then(|number| json::parse(&number).ok());
                number.map(Some).ok_or_else(|| wrong_value("default", "a number", value))
            }
            _ => Ok(Some(value.clone())),
        }
    }

    /// All attributes but those in `reserved`.
    pub fn properties(self, reserved: &[&str]) -> JsonObject {
        (self.0.iter())
            .filter(|(key, _)| !reserved.contains(key))
            .map(|(key, value)| (key.to_owned(), value.clone()))
            .collect()
    }
}

/// The value of an integer literal that fits 32 bits.
pub fn as_int(value: &JsonValue) -> Option<i32> {
    i32::try_from(value.as_number()?.as_i64()?).ok()
}

fn wrong_value(key: &str, expected: &str, found: &JsonValue) -> SchemaError {
    let found = excerpt(&found.to_string());
    SchemaError::invalid(format!("the attribute \"{key}\" must be {expected}, not {found}"))
}

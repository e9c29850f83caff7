//! The keywords of one schema object, checked for their form.

use std::cell::OnceCell;
use std::collections::BTreeSet;

use super::resources::JsonSchemaDraft;
use crate::SchemaError;
use crate::json::{self, JsonObject, JsonValue};
use crate::json_schema::decimal::ExactDecimal;
use crate::json_schema::node::{JsonCountRange, JsonResourceId};

/// A schema object and its place. Each getter returns `None` for an absent keyword.
pub struct JsonKeywords<'a> {
    pub object: &'a JsonObject,
    pub resource: JsonResourceId,
    pub draft: JsonSchemaDraft,
    /// The path for messages, such as `#/properties/id`.
    pub path: String,
    /// The first malformed keyword that the rule does without.
    pub tolerated_flaw: OnceCell<SchemaError>,
}

/// The error for a value at `path` that is not `expected`.
pub fn malformed(path: &str, expected: &str, found: &JsonValue) -> SchemaError {
    let found = json::excerpt(&found.to_string());
    SchemaError::invalid(format!("{path}: expected {expected}, found {found}"))
}

impl<'a> JsonKeywords<'a> {
    /// The value of a keyword that this schema's draft knows.
    pub fn get(&self, keyword: &str) -> Option<&'a JsonValue> {
        let since = match keyword {
            "const" | "contains" | "propertyNames" => JsonSchemaDraft::Draft6,
            "if" | "then" | "else" => JsonSchemaDraft::Draft7,
            "dependentRequired"
            | "dependentSchemas"
            | "minContains"
            | "maxContains"
            | "unevaluatedItems"
            | "unevaluatedProperties"
            | "$recursiveRef"
            | "$anchor" => JsonSchemaDraft::Draft2019,
            "prefixItems" | "$dynamicRef" => JsonSchemaDraft::Draft2020,
            _ => JsonSchemaDraft::Draft4,
        };
        self.object.get(keyword).filter(|_| self.draft >= since)
    }

    pub fn has_any(&self, keywords: &[&str]) -> bool {
        keywords.iter().any(|keyword| self.get(keyword).is_some())
    }

    pub fn path_of(&self, suffix: &str) -> String {
        format!("{}/{suffix}", self.path)
    }

    /// The value as `convert` reads it. `expected` describes the values that it accepts.
    pub fn read<T>(
        &self,
        keyword: &str,
        expected: &str,
        convert: impl FnOnce(&'a JsonValue) -> Option<T>,
    ) -> Result<Option<T>, SchemaError> {
        let Some(value) = self.get(keyword) else { return Ok(None) };
        convert(value).map(Some).ok_or_else(|| malformed(&self.path_of(keyword), expected, value))
    }

    /// The result of a getter. A malformed keyword is a flaw, and counts as absent.
    pub fn tolerate<T>(&self, read: Result<Option<T>, SchemaError>) -> Option<T> {
        read.unwrap_or_else(|flaw| {
            self.tolerated_flaw.get_or_init(|| flaw);
            None
        })
    }

    pub fn text(&self, keyword: &str) -> Result<Option<&'a str>, SchemaError> {
        self.read(keyword, "a string", JsonValue::as_str)
    }

    pub fn number(&self, keyword: &str) -> Result<Option<ExactDecimal>, SchemaError> {
        self.read(keyword, "a number", decimal_of)
    }

    pub fn array(&self, keyword: &str) -> Result<Option<&'a [JsonValue]>, SchemaError> {
        self.read(keyword, "an array", JsonValue::as_array)
    }

    /// The members of a keyword whose value is an object.
    pub fn members(
        &self,
        keyword: &str,
    ) -> Result<impl Iterator<Item = (&'a str, &'a JsonValue)> + use<'a>, SchemaError> {
        let object = self.read(keyword, "an object", JsonValue::as_object)?;
        Ok(object.into_iter().flat_map(JsonObject::iter))
    }

    pub fn counts(&self, min: &str, max: &str) -> JsonCountRange {
        let count = |keyword| {
            self.read(keyword, "an integer of 0 or more", |value| decimal_of(value)?.to_count())
        };
        JsonCountRange { min: self.tolerate(count(min)), max: self.tolerate(count(max)) }
    }
}

pub fn decimal_of(value: &JsonValue) -> Option<ExactDecimal> {
    value.as_number().map(ExactDecimal::new)
}

/// The strings of an array that has nothing else.
pub fn names_of(value: &JsonValue) -> Option<BTreeSet<String>> {
    value.as_array()?.iter().map(|name| name.as_str().map(str::to_owned)).collect()
}

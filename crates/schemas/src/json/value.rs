//! The nodes of a JSON tree.

use super::{JsonNumber, JsonObject};

/// A JSON value. `Display` prints it without white space. `==` compares the printed form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JsonValue {
    /// `null`.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A number, as it was written.
    Number(JsonNumber),
    /// A string, without its escapes.
    String(String),
    /// An array.
    Array(Vec<JsonValue>),
    /// An object.
    Object(JsonObject),
}

impl JsonValue {
    /// The member `key`, if this is an object that has it.
    pub fn get(&self, key: &str) -> Option<&JsonValue> {
        self.as_object()?.get(key)
    }

    /// True for `null`.
    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// The boolean, if this is one.
    pub fn as_bool(&self) -> Option<bool> {
        if let Self::Bool(value) = self { Some(*value) } else { None }
    }

    /// The number, if this is one.
    pub fn as_number(&self) -> Option<&JsonNumber> {
        if let Self::Number(number) = self { Some(number) } else { None }
    }

    /// The string, if this is one.
    pub fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self { Some(text) } else { None }
    }

    /// The items, if this is an array.
    pub fn as_array(&self) -> Option<&[JsonValue]> {
        if let Self::Array(items) = self { Some(items) } else { None }
    }

    /// The object, if this is one.
    pub fn as_object(&self) -> Option<&JsonObject> {
        if let Self::Object(object) = self { Some(object) } else { None }
    }

    /// The name of the value's JSON type, such as `object`.
    pub fn type_name(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(_) => "boolean",
            Self::Number(_) => "number",
            Self::String(_) => "string",
            Self::Array(_) => "array",
            Self::Object(_) => "object",
        }
    }

    /// Sorts the keys of every object in the tree.
    pub fn sort_keys(&mut self) {
        match self {
            Self::Array(items) => items.iter_mut().for_each(Self::sort_keys),
            Self::Object(object) => {
                object.sort_keys();
                object.values_mut().for_each(Self::sort_keys);
            }
            _ => {}
        }
    }

    /// Replaces every number in the tree, for example by [`JsonNumber::to_java_big_decimal`].
    pub fn map_numbers(&mut self, convert: fn(&JsonNumber) -> JsonNumber) {
        match self {
            Self::Number(number) => *number = convert(number),
            Self::Array(items) => items.iter_mut().for_each(|item| item.map_numbers(convert)),
            Self::Object(object) => {
                object.values_mut().for_each(|value| value.map_numbers(convert))
            }
            _ => {}
        }
    }

    /// An estimate of the tree's memory.
    pub fn memory_bytes(&self) -> usize {
        let heap_bytes = match self {
            Self::Null | Self::Bool(_) => 0,
            Self::Number(number) => number.text().len(),
            Self::String(text) => text.len(),
            Self::Array(items) => items.iter().map(Self::memory_bytes).sum(),
            Self::Object(object) => object
                .iter()
                .map(|(key, value)| size_of::<String>() + key.len() + value.memory_bytes())
                .sum(),
        };
        size_of::<Self>() + heap_bytes
    }
}

impl From<&str> for JsonValue {
    fn from(text: &str) -> Self {
        Self::String(text.to_owned())
    }
}

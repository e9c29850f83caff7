//! Names and namespaces.

use super::limits::{LISTED_NAMES_MAX, NAME_BYTES_MAX};
use crate::SchemaError;
use crate::json::excerpt;

/// A type with one of these names is always referred to by its full name.
const TYPE_KEYWORDS: [&str; 14] = [
    "null", "boolean", "int", "long", "float", "double", "bytes", "string", "record", "enum",
    "array", "map", "union", "fixed",
];

/// The full name of a record, enum or fixed: a namespace, a dot and a simple name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AvroName(Box<str>);

impl AvroName {
    /// Qualifies `name` by `namespace`, unless it has a dot. An empty namespace is none.
    pub fn new(name: &str, namespace: &str) -> Result<Self, SchemaError> {
        check_identifier(name.rsplit_once('.').map_or(name, |(_, simple)| simple))?;
        Self::of_alias(name, namespace)
    }

    /// The same for an alias, which may be an invalid name: that is how such a name is corrected.
    pub fn of_alias(name: &str, namespace: &str) -> Result<Self, SchemaError> {
        let (namespace, simple) = name.rsplit_once('.').unwrap_or((namespace, name));
        check_length(name, namespace.len() + simple.len())?;
        let dot = if namespace.is_empty() { "" } else { "." };
        Ok(Self([namespace, dot, simple].concat().into()))
    }

    pub fn full(&self) -> &str {
        &self.0
    }

    pub fn simple(&self) -> &str {
        self.0.rsplit_once('.').map_or(&self.0, |(_, simple)| simple)
    }

    /// The namespace, which is empty if there is none.
    pub fn namespace(&self) -> &str {
        self.0.rsplit_once('.').map_or("", |(namespace, _)| namespace)
    }

    /// The spelling of this name inside `namespace`.
    pub fn relative_to(&self, namespace: &str) -> &str {
        let is_local = self.namespace() == namespace && !TYPE_KEYWORDS.contains(&self.simple());
        if is_local { self.simple() } else { self.full() }
    }
}

/// Checks a simple name, a field's name or a symbol. Like Java, it accepts letters beyond ASCII.
pub fn check_identifier(name: &str) -> Result<(), SchemaError> {
    check_length(name, name.len())?;
    let mut characters = name.chars();
    let starts_well = characters.next().is_some_and(|first| first == '_' || first.is_alphabetic());
    if starts_well && characters.all(|later| later == '_' || later.is_alphanumeric()) {
        return Ok(());
    }
    Err(SchemaError::invalid(format!(
        "{:?} is not a valid name: begin with a letter or _, and use only letters, digits and _",
        excerpt(name)
    )))
}

fn check_length(name: &str, bytes: usize) -> Result<(), SchemaError> {
    if bytes <= NAME_BYTES_MAX {
        return Ok(());
    }
    let name = excerpt(name);
    Err(SchemaError::limit(format!("the full name of {name:?} has over {NAME_BYTES_MAX} bytes")))
}

/// The first few of `names`, for a message.
pub fn list_names<'a>(mut names: impl Iterator<Item = &'a str>) -> String {
    let mut listed: Vec<&str> = names.by_ref().take(LISTED_NAMES_MAX).collect();
    listed.extend(names.next().map(|_| "..."));
    listed.join(", ")
}

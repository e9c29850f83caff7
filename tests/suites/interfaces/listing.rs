//! Names in groups, each with its properties, such as its types or labels.
//!
//! As text, a group is a line without indentation, and its names follow:
//!
//! ```text
//! ottla topic list -o json
//!   items[].name: string
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use anyhow::{Context, Result};
use serde_json::{Value, json};

/// The keys of an output whose values are part of the interface.
const CONSTANT_KEYS: [&str; 2] = ["kind", "apiVersion"];

/// The properties of each name of a group.
type Names = BTreeMap<String, BTreeSet<String>>;

/// The names of each group.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Listing(BTreeMap<String, Names>);

impl Listing {
    /// Reads the text that `Display` writes.
    pub fn parse(text: &str) -> Result<Self> {
        let mut listing = Self::default();
        let mut group = None;
        for line in text.lines() {
            let Some(entry) = line.strip_prefix("  ") else {
                listing.add_group(line);
                group = Some(line);
                continue;
            };
            let (name, properties) = entry.split_once(": ").unwrap_or((entry, ""));
            listing.add(
                group.context("a name before the first group")?,
                name,
                properties.split(", "),
            );
        }
        Ok(listing)
    }

    /// Adds a group, which may stay empty.
    pub fn add_group(&mut self, group: &str) {
        self.0.entry(group.to_owned()).or_default();
    }

    /// Adds a name, or further properties of one. Empty properties are left out.
    pub fn add(
        &mut self,
        group: &str,
        name: &str,
        properties: impl IntoIterator<Item = impl ToString>,
    ) {
        let properties = properties.into_iter().map(|property| property.to_string());
        let known = self.0.entry(group.to_owned()).or_default().entry(name.to_owned()).or_default();
        known.extend(properties.filter(|property| !property.is_empty()));
    }

    /// Adds a value with its type, and all values within it by their paths. A null tells no type.
    pub fn add_json(&mut self, group: &str, path: &str, value: &Value) {
        match value {
            Value::String(_) if CONSTANT_KEYS.contains(&path) => self.add(group, path, [value]),
            Value::Null => self.add(group, path, [""]),
            _ if path.is_empty() => self.add_group(group),
            _ => self.add(group, path, [type_of(value)]),
        }
        for item in value.as_array().into_iter().flatten() {
            self.add_json(group, &format!("{path}[]"), item);
        }
        for (key, member) in value.as_object().into_iter().flatten() {
            self.add_json(group, &below(path, key), member);
        }
    }

    /// The groups, each with its names and their properties.
    pub fn groups(&self) -> impl Iterator<Item = (&String, &Names)> {
        self.0.iter()
    }

    /// A line for each group, name and property of this listing that `present` lacks.
    pub fn missing_in(&self, present: &Self) -> Vec<String> {
        let mut missing = Vec::new();
        for (group, names) in &self.0 {
            let Some(present) = present.0.get(group) else {
                missing.push(format!("{group} is missing"));
                continue;
            };
            for (name, properties) in names {
                match present.get(name) {
                    None => missing.push(format!("{group}: {name} is missing")),
                    Some(present) if properties.is_subset(present) => {}
                    Some(present) => {
                        let lost = joined(properties.difference(present));
                        let gained = joined(present.difference(properties));
                        let instead = if gained.is_empty() { "" } else { ", and has gained " };
                        missing.push(format!("{group}: {name} has lost {lost}{instead}{gained}"));
                    }
                }
            }
        }
        missing
    }

    /// Compares this listing with the one that each release has in `file`.
    pub fn check(&self, file: &str) -> Result<()> {
        super::check(file, &self.to_string(), |released, present| {
            Ok(Self::parse(released)?.missing_in(&Self::parse(present)?))
        })
    }
}

impl fmt::Display for Listing {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (group, names) in &self.0 {
            writeln!(out, "{group}")?;
            for (name, properties) in names {
                let colon = if properties.is_empty() { "" } else { ": " };
                writeln!(out, "  {name}{colon}{}", joined(properties.iter()))?;
            }
        }
        Ok(())
    }
}

fn joined<'a>(properties: impl Iterator<Item = &'a String>) -> String {
    properties.map(String::as_str).collect::<Vec<_>>().join(", ")
}

/// The path of a key in the object at `path`.
pub fn below(path: &str, key: &str) -> String {
    if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") }
}

/// The type of a value, as JSON Schema names it.
pub fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_f64() => "number",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

fn listed(output: &Value) -> Listing {
    let mut listing = Listing::default();
    listing.add_json("list", "", output);
    listing
}

#[test]
fn a_listing_is_read_as_it_was_written() -> Result<()> {
    let mut listing = listed(&json!({"kind": "Topic", "items": [{"id": 1, "zone": null}, 0.5]}));
    listing.add_group("empty");
    assert_eq!(Listing::parse(&listing.to_string())?, listing);
    Ok(())
}

#[test]
fn a_removed_key_and_a_changed_type_are_named_and_additions_pass() {
    let released = listed(&json!({"kind": "Topic", "items": [{"id": 1, "zone": null}]}));
    let missing = |present: Value| released.missing_in(&listed(&present));
    let extended = json!({"kind": "Topic", "items": [{"id": 2, "zone": "a", "new": []}]});
    assert_eq!(missing(extended), [""; 0]);
    assert_eq!(
        missing(json!({"kind": "Topics", "items": [{"id": "1"}]})),
        [
            "list: items[].id has lost integer, and has gained string",
            "list: items[].zone is missing",
            r#"list: kind has lost "Topic", and has gained "Topics""#,
        ]
    );
    assert_eq!(released.missing_in(&Listing::default()), ["list is missing"]);
}

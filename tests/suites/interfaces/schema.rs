//! The incompatible changes between two JSON schemas.
//!
//! Keys, types, the values of enumerations and `required` are compared. Bounds, patterns, formats and defaults are not.
//! References are followed, so a definition may get another name.

use anyhow::{Context, Result};
use serde_json::{Map, Value, json};

use super::listing::{below, type_of};

/// The keywords whose texts are for people.
const PROSE: [&str; 5] = ["description", "summary", "title", "example", "$comment"];

/// The levels of a saved document that have a line for each key. Deeper values stay on one line.
const LEVELS_WITH_LINES: usize = 3;

/// The party that writes the values of a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    /// The schema may accept more, and must require no more.
    User,
    /// The schema may have more keys and more values of an enumeration.
    /// It must allow no further type, and keep its required keys.
    Ottla,
}

impl Writer {
    /// Whether `new` can take the place of `old`, by their types and values alone.
    fn allows(self, old: &Alternative, new: &Alternative) -> bool {
        let keeps_value = new.get("const").is_none_or(|value| old.get("const") == Some(value));
        match self {
            Self::User => includes(new, old) && keeps_value,
            Self::Ottla => includes(old, new) && (keeps_value || !old.contains_key("const")),
        }
    }
}

/// A schema with at most one type and one value, and without references or combinations at its top.
type Alternative = Map<String, Value>;

/// Compares the schemas of two documents.
pub struct SchemaComparison<'a> {
    released_document: &'a Value,
    present_document: &'a Value,
    writer: Writer,
    /// The pairs of schemas above the one in hand. A recursive schema meets its own pair again.
    ancestors: Vec<[Value; 2]>,
}

impl<'a> SchemaComparison<'a> {
    /// The documents hold the targets of references.
    pub fn new(released_document: &'a Value, present_document: &'a Value, writer: Writer) -> Self {
        Self { released_document, present_document, writer, ancestors: Vec::new() }
    }

    /// A line for each incompatible change of the value at `path`.
    pub fn breaks(&mut self, path: &str, released: &Value, present: &Value) -> Result<Vec<String>> {
        let pair = [released.clone(), present.clone()];
        if self.ancestors.contains(&pair) {
            return Ok(Vec::new());
        }
        self.ancestors.push(pair);
        let released = alternatives(self.released_document, released)?;
        let present = alternatives(self.present_document, present)?;
        let writer = self.writer;
        let mut found = Vec::new();
        for old in &released {
            let mut attempts = Vec::new();
            for new in present.iter().filter(|new| writer.allows(old, new)) {
                attempts.push(self.breaks_within(path, old, new)?);
            }
            match attempts.into_iter().min_by_key(Vec::len) {
                Some(nearest) => found.extend(nearest),
                // A reader does not miss a null.
                None if writer == Writer::Ottla && kind(old) == "null" => {}
                None => found.push(format!("{path} can no longer be {}", shown(old))),
            }
        }
        if writer == Writer::Ottla {
            let is_new = |new: &&Alternative| !released.iter().any(|old| includes(old, new));
            let added = present.iter().filter(is_new);
            found.extend(added.map(|new| format!("{path} can now be {}", shown(new))));
        }
        self.ancestors.pop();
        found.dedup();
        Ok(found)
    }

    /// The changes of the keys of an object, of the values of a map, and of the items of an array.
    fn breaks_within(
        &mut self,
        path: &str,
        old: &Alternative,
        new: &Alternative,
    ) -> Result<Vec<String>> {
        let mut found = Vec::new();
        for (key, released) in
            old.get("properties").and_then(Value::as_object).into_iter().flatten()
        {
            let path = below(path, key);
            match new.get("properties").and_then(|properties| properties.get(key)) {
                None => found.push(format!("{path} is missing")),
                Some(present) => {
                    found.extend(self.breaks(&path, released, present)?);
                    let is_optional_now = required(old).contains(&key.as_str())
                        && !required(new).contains(&key.as_str());
                    if self.writer == Writer::Ottla && is_optional_now {
                        found.push(format!("{path} can now be absent"));
                    }
                }
            }
        }
        if self.writer == Writer::User {
            let added = required(new).into_iter().filter(|key| !required(old).contains(key));
            found.extend(added.map(|key| format!("{} is now required", below(path, key))));
        }
        for (keyword, path) in
            [("items", format!("{path}[]")), ("additionalProperties", below(path, "*"))]
        {
            if let Some(released) = old.get(keyword).filter(|schema| **schema != false) {
                let present = new.get(keyword).unwrap_or(&Value::Bool(true));
                found.extend(self.breaks(&path, released, present)?);
            }
        }
        Ok(found)
    }
}

fn kind(schema: &Alternative) -> &str {
    schema.get("type").and_then(Value::as_str).unwrap_or("anything")
}

fn shown(schema: &Alternative) -> String {
    schema.get("const").map_or_else(|| kind(schema).to_owned(), Value::to_string)
}

/// Whether the type of `wide` has all values of the type of `narrow`.
fn includes(wide: &Alternative, narrow: &Alternative) -> bool {
    matches!((kind(wide), kind(narrow)), ("anything", _) | ("number", "integer"))
        || kind(wide) == kind(narrow)
}

fn required(schema: &Alternative) -> Vec<&str> {
    let keys = schema.get("required").and_then(Value::as_array);
    keys.into_iter().flatten().filter_map(Value::as_str).collect()
}

/// The target of a value with `$ref`, or else the value itself.
pub fn resolved<'a>(document: &'a Value, value: &'a Value) -> Result<&'a Value> {
    let Some(reference) = value["$ref"].as_str() else { return Ok(value) };
    let target = document.pointer(reference.trim_start_matches('#'));
    target.with_context(|| format!("{reference} leads nowhere"))
}

/// Multiplies a schema out: a value is valid if it matches one of the results.
fn alternatives(document: &Value, schema: &Value) -> Result<Vec<Alternative>> {
    if *schema == false {
        return Ok(Vec::new());
    }
    let mut own = schema.as_object().cloned().unwrap_or_default();
    // A value matches one schema of each factor.
    let mut factors: Vec<Vec<Value>> = Vec::new();
    if own.remove("$ref").is_some() {
        factors.push(vec![resolved(document, schema)?.clone()]);
    }
    for keyword in ["allOf", "anyOf", "oneOf", "type", "enum"] {
        let Some(entries) = schema[keyword].as_array() else { continue };
        own.remove(keyword);
        match keyword {
            "allOf" => factors.extend(entries.iter().map(|part| vec![part.clone()])),
            "type" => factors.push(entries.iter().map(|name| json!({"type": name})).collect()),
            "enum" => factors.push(entries.iter().map(|value| json!({"const": value})).collect()),
            _ => factors.push(entries.clone()),
        }
    }
    if let Some(value) = schema.get("const") {
        own.insert("type".to_owned(), type_of(value).into());
    }
    let mut all = vec![own];
    for factor in factors {
        let mut product = Vec::new();
        for choice in &factor {
            for second in alternatives(document, choice)? {
                product.extend(all.iter().filter_map(|first| both(first, &second)));
            }
        }
        all = product;
    }
    Ok(all)
}

/// The schema of the values that match both. `None` if their types exclude each other.
fn both(first: &Alternative, second: &Alternative) -> Option<Alternative> {
    if !includes(first, second) {
        return if includes(second, first) { both(second, first) } else { None };
    }
    let mut merged = first.clone();
    for (keyword, value) in second {
        match (merged.entry(keyword).or_insert(Value::Null), value) {
            (Value::Object(known), Value::Object(more)) => known.extend(more.clone()),
            (Value::Array(known), Value::Array(more)) => known.extend(more.clone()),
            (known, _) => *known = value.clone(),
        }
    }
    // A null is the same with and without an enumeration.
    if kind(&merged) == "null" {
        merged.retain(|keyword, _| keyword == "type");
    }
    Some(merged)
}

/// The text in which a document is saved: without its prose, and with a line for each operation or definition.
pub fn compact(document: &Value) -> String {
    let mut document = document.clone();
    remove_prose(&mut document);
    format!("{}\n", lines(&document, 0))
}

fn remove_prose(value: &mut Value) {
    if let Value::Object(members) = value {
        // A key of the same name has a schema, which is no text.
        members.retain(|key, member| !(PROSE.contains(&key.as_str()) && member.is_string()));
        members.values_mut().for_each(remove_prose);
    }
    value.as_array_mut().into_iter().flatten().for_each(remove_prose);
}

fn lines(value: &Value, level: usize) -> String {
    let Some(members) = value.as_object().filter(|_| level < LEVELS_WITH_LINES) else {
        return value.to_string();
    };
    let indent = " ".repeat(level);
    let line = |(key, member): (&String, &Value)| {
        format!("\n{indent} {}: {}", json!(key), lines(member, level + 1))
    };
    format!("{{{}\n{indent}}}", members.iter().map(line).collect::<Vec<_>>().join(","))
}

/// The findings for a user as the writer, and those for Ottla.
fn findings(released: &Value, present: &Value) -> Result<[String; 2]> {
    let of = |writer| {
        let found = SchemaComparison::new(released, present, writer).breaks("x", released, present);
        found.map(|lines| lines.join("; "))
    };
    Ok([of(Writer::User)?, of(Writer::Ottla)?])
}

#[test]
fn a_change_of_a_type_breaks_the_party_that_relies_on_it() -> Result<()> {
    let text = json!({"type": "string"});
    let text_or_null = json!({"type": ["string", "null"]});
    let one_word = json!({"enum": ["a"]});
    let two_words = json!({"oneOf": [{"const": "a"}, {"const": "b"}]});
    let changed = "x can no longer be string; x can now be integer";
    for (released, present, expected) in [
        (&text, &json!({"type": "integer"}), ["x can no longer be string", changed]),
        (&text, &text_or_null, ["", "x can now be null"]),
        (&text_or_null, &text, ["x can no longer be null", ""]),
        (&text, &one_word, ["x can no longer be string", ""]),
        (&one_word, &text, ["", ""]),
        (&one_word, &two_words, ["", ""]),
        (&two_words, &one_word, [r#"x can no longer be "b""#; 2]),
    ] {
        assert_eq!(findings(released, present)?, expected, "{released} to {present}");
    }
    Ok(())
}

#[test]
fn a_change_of_a_key_breaks_the_party_that_relies_on_it() -> Result<()> {
    let list = |keys: Value, required: &[&str]| {
        let item = json!({"type": "object", "properties": keys, "required": required});
        json!({"type": "array", "items": {"$ref": "#/item"}, "item": item})
    };
    let released = list(json!({"id": {}, "children": {"$ref": "#"}}), &["id"]);
    let extended = json!({"id": {}, "children": {"$ref": "#"}, "new": {}});
    for (present, expected) in [
        (list(extended.clone(), &["id"]), ["", ""]),
        (list(json!({"id": {}}), &["id"]), ["x[].children is missing"; 2]),
    ] {
        assert_eq!(findings(&released, &present)?, expected, "{present}");
    }
    let [for_user, for_ottla] = findings(&released, &list(extended, &["new"]))?;
    assert!(for_user.ends_with("x[].new is now required"), "{for_user}");
    assert!(for_ottla.ends_with("x[].id can now be absent"), "{for_ottla}");
    Ok(())
}

//! From the text of a file to its documents, in the spellings that people use.
//!
//! Each document is read without types, and then with them. Only the untyped form shows repeated keys, nulls and merge keys. A document that has
//! nothing to rewrite is then read by its type, which keeps the lines for errors. Any other is read with each scalar
//! as it is spelt, so that the name `1.10` does not become `1.1`, and is rewritten before it gets its type.

use std::fmt;

use ottla_config::{check_yaml_bounds, list_items, parse_integer, parse_switch};
use serde::Deserialize;
use serde::de::{
    self, DeserializeOwned, DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor,
};
use serde_yaml_ng::{Deserializer, Mapping, Value};

use super::lists::DocumentKeys;
use super::manifest::Manifest;
use super::resource::Resources;

/// The passes over a document besides those of features: for its keys, and for the lists of the core.
const CORE_PASSES: usize = 2;

/// The keys whose values are free JSON, in which a number stays a number.
const FREE_FORM: [&str; 2] = ["metadata", "ruleSet"];

/// The keys of an entry that have a list of words.
const WORD_LISTS: [&str; 3] = ["operations", "mechanisms", "default"];

/// One document of a file.
pub enum ApplyDocument {
    /// In Ottla's own format.
    Own(Manifest),
    /// A resource of Kubernetes, with its scalars as texts.
    Resource(Value),
}

/// The documents of a file, without the empty ones.
pub fn documents(text: &str, resources: &Resources) -> Result<Vec<ApplyDocument>, String> {
    check_yaml_bounds(text)?;
    let mut documents = Vec::new();
    let mut readers: Vec<_> =
        (0..CORE_PASSES + resources.len()).map(|_| Deserializer::from_str(text)).collect();
    for untyped in Deserializer::from_str(text) {
        let mut copies: Vec<_> = readers.iter_mut().filter_map(Iterator::next).collect();
        let mut again = || copies.pop().expect("each pass has a copy of the document");
        let value = Value::deserialize(untyped).map_err(|error| error.to_string())?;
        if value.is_null() {
            continue;
        }
        let rewritten = rewrite(value.clone(), resources)?;
        let is_resource = is_resource(&rewritten);
        if !is_resource {
            refuse_nulls(&rewritten, "")?;
        }
        if !is_resource && rewritten == value {
            let manifest = manifest_of(again, resources).map_err(|error| error.to_string())?;
            documents.push(ApplyDocument::Own(manifest));
            continue;
        }
        let spelt = AsSpelt(&value).deserialize(again()).map_err(|error| error.to_string())?;
        let spelt = rewrite(spelt, resources)?;
        documents.push(match is_resource {
            true => ApplyDocument::Resource(spelt),
            false => {
                let text = serde_yaml_ng::to_string(&spelt).map_err(|error| error.to_string())?;
                let manifest = manifest_of(|| Deserializer::from_str(&text), resources);
                ApplyDocument::Own(manifest.map_err(without_line)?)
            }
        });
    }
    Ok(documents)
}

fn is_resource(document: &Value) -> bool {
    document.get("apiVersion").is_some() && document.get("kind").is_some()
}

/// Gives a rewritten value its type. An error has the path of its key, but no line: that is not one of the file.
pub fn typed<T: DeserializeOwned>(value: &Value) -> Result<T, String> {
    let text = serde_yaml_ng::to_string(value).map_err(|error| error.to_string())?;
    serde_yaml_ng::from_str(&text).map_err(without_line)
}

fn without_line(error: serde_yaml_ng::Error) -> String {
    let message = error.to_string();
    message.rsplit_once(" at line ").map_or(message.as_str(), |(start, _)| start).to_owned()
}

/// Reads a document of Ottla's own format. `copy` returns it anew for each pass.
fn manifest_of<'a>(
    mut copy: impl FnMut() -> Deserializer<'a>,
    resources: &Resources,
) -> Result<Manifest, serde_yaml_ng::Error> {
    let keys = DocumentKeys::new(resources);
    keys.check(copy())?;
    let mut manifest = Manifest::deserialize(copy())?;
    for resource in resources.iter() {
        for list in resource.read(&keys, copy())? {
            match list.namespace.zip(manifest.namespaces.as_mut()) {
                Some((at, namespaces)) => namespaces[at].read_lists.push(list),
                None => manifest.read_lists.push(list),
            }
        }
    }
    Ok(manifest)
}

/// A null is what an empty variable leaves in a template, and must not mean a default.
pub fn refuse_nulls(value: &Value, path: &str) -> Result<(), String> {
    let Some(below) = first_null(value) else { return Ok(()) };
    let place = format!("{path}{below}");
    Err(format!("{} has no value: give it one, or remove it", place.trim_start_matches('.')))
}

/// The path from a value to its first null, such as `.topics[0].name`.
fn first_null(value: &Value) -> Option<String> {
    match value {
        Value::Null => Some(String::new()),
        Value::Sequence(items) => items
            .iter()
            .enumerate()
            .find_map(|(at, item)| first_null(item).map(|below| format!("[{at}]{below}"))),
        Value::Mapping(entries) => entries.iter().find_map(|(key, value)| {
            first_null(value).map(|below| format!(".{}{below}", key.as_str().unwrap_or("?")))
        }),
        _ => None,
    }
}

/// Resolves merge keys, drops the keys that begin with `x-`, and gives each list its one form.
fn rewrite(mut document: Value, resources: &Resources) -> Result<Value, String> {
    merge(&mut document)?;
    if is_resource(&document) {
        return Ok(document);
    }
    if let Some(lists) = document.as_mapping_mut() {
        rewrite_lists(lists, resources);
        entries_of(lists.get_mut("namespaces")).for_each(|lists| rewrite_lists(lists, resources));
    }
    Ok(document)
}

fn rewrite_lists(lists: &mut Mapping, resources: &Resources) {
    drop_extensions(lists);
    for (kind, list) in lists {
        for entry in entries_of(Some(list)) {
            drop_extensions(entry);
            if let Some(resource) =
                resources.iter().find(|resource| kind.as_str() == Some(resource.key()))
            {
                resource.rewrite(entry);
            } else {
                entry.get_mut("configs").into_iter().for_each(join_lists);
                split_words(entry, &WORD_LISTS);
            }
        }
    }
}

/// The entries of a list that are maps.
pub fn entries_of(list: Option<&mut Value>) -> impl Iterator<Item = &mut Mapping> {
    list.and_then(Value::as_sequence_mut).into_iter().flatten().filter_map(Value::as_mapping_mut)
}

/// Turns the texts at these keys into lists.
pub fn split_words(entry: &mut Mapping, keys: &[&str]) {
    for key in keys {
        if let Some(value) = entry.get_mut(*key)
            && let Some(words) = value.as_str()
        {
            *value = list_items(words).into();
        }
    }
}

/// Removes the keys that begin with `x-`, which hold anchors and notes.
pub fn drop_extensions(entries: &mut Mapping) {
    entries.retain(|key, _| !key.as_str().is_some_and(|key| key.starts_with("x-")));
}

/// Turns each list among these configs into the text that brokers take.
pub fn join_lists(configs: &mut Value) {
    let word = |item: &Value| match item {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        Value::Bool(is_on) => Some(is_on.to_string()),
        _ => None,
    };
    for value in configs.as_mapping_mut().into_iter().flat_map(Mapping::values_mut) {
        let words: Option<Vec<String>> =
            value.as_sequence().and_then(|items| items.iter().map(word).collect());
        if let Some(words) = words {
            *value = words.join(",").into();
        }
    }
}

/// Resolves the innermost merge keys first. The library's way loses those of a map that is itself merged.
fn merge(value: &mut Value) -> Result<(), String> {
    match value {
        Value::Sequence(items) => items.iter_mut().try_for_each(merge),
        Value::Mapping(entries) => {
            entries.values_mut().try_for_each(merge)?;
            let sources = match entries.shift_remove("<<") {
                Some(Value::Sequence(sources)) => sources,
                source => Vec::from_iter(source),
            };
            for source in sources {
                let Value::Mapping(source) = source else {
                    return Err("a merge key (<<) needs a map, or a list of maps".to_owned());
                };
                for (key, value) in source {
                    entries.entry(key).or_insert(value);
                }
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Reads a value again, with each number and switch as its text. The first reading tells the shape to expect.
struct AsSpelt<'a>(&'a Value);

impl<'de> DeserializeSeed<'de> for AsSpelt<'_> {
    type Value = Value;

    fn deserialize<D: de::Deserializer<'de>>(self, parser: D) -> Result<Value, D::Error> {
        match self.0 {
            Value::Bool(_) | Value::Number(_) => String::deserialize(parser).map(Value::String),
            Value::Sequence(_) => parser.deserialize_seq(self),
            Value::Mapping(_) => parser.deserialize_map(self),
            other => IgnoredAny::deserialize(parser).map(|_| other.clone()),
        }
    }
}

impl<'de> Visitor<'de> for AsSpelt<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list or a map")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        for item in self.0.as_sequence().into_iter().flatten() {
            items.extend(list.next_element_seed(AsSpelt(item))?);
        }
        Ok(Value::Sequence(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value, A::Error> {
        let mut entries = Mapping::new();
        for (key, value) in self.0.as_mapping().into_iter().flatten() {
            map.next_key::<IgnoredAny>()?;
            let value = match key.as_str().is_some_and(|key| FREE_FORM.contains(&key)) {
                true => map.next_value::<IgnoredAny>().map(|_| value.clone())?,
                false => map.next_value_seed(AsSpelt(value))?,
            };
            entries.insert(key.clone(), value);
        }
        Ok(Value::Mapping(entries))
    }
}

/// Reads an optional whole number in any spelling of the settings: `12`, `"12"`, `1_000`, `1e3`.
pub fn whole_number<'de, D, T>(parser: D) -> Result<Option<T>, D::Error>
where
    D: de::Deserializer<'de>,
    T: TryFrom<i128>,
{
    let number = parser.deserialize_str(WholeNumberVisitor)?;
    let out_of_range = |_| de::Error::custom(format!("the number {number} is out of range"));
    T::try_from(number).map(Some).map_err(out_of_range)
}

/// An error of a visitor gets the line of its value.
struct WholeNumberVisitor;

impl Visitor<'_> for WholeNumberVisitor {
    type Value = i128;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a whole number")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<i128, E> {
        parse_integer(text.trim()).ok_or_else(|| E::invalid_value(de::Unexpected::Str(text), &self))
    }
}

/// Reads a switch in any spelling of the settings.
pub fn switch<'de, D: de::Deserializer<'de>>(parser: D) -> Result<bool, D::Error> {
    parse_switch(&String::deserialize(parser)?)
        .ok_or_else(|| de::Error::custom("expected true or false"))
}

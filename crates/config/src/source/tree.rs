//! The tree into which all formats of a settings file are parsed.
//!
//! The trees of the formats' libraries lose what a message or a text setting needs: the first of two equal keys, and
//! the spelling of a number. The zone `1.10` is not the zone `1.1`.

use std::collections::BTreeSet;
use std::fmt;

use serde::de::{self, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, Visitor};
use toml::de::{DeTable, DeValue};

use crate::value::RawValue;

/// The key with which YAML merges other maps into a map.
const MERGE_KEY: &str = "<<";

/// A part of a settings file.
#[derive(Clone, Debug)]
pub enum SettingsTree {
    Null,
    Scalar(RawValue),
    List(Vec<Self>),
    /// In the order of the file, with repeated keys.
    Map(Vec<(String, Self)>),
}

impl SettingsTree {
    fn text(text: &str) -> Self {
        Self::Scalar(RawValue::Text(text.to_owned()))
    }

    /// Parses TOML.
    pub fn from_toml(text: &str) -> Result<Self, toml::de::Error> {
        Ok(Self::of_toml(&DeValue::Table(DeTable::parse(text)?.into_inner()), text, text))
    }

    fn of_toml(value: &DeValue<'_>, spelling: &str, file: &str) -> Self {
        let part = |value: &toml::Spanned<DeValue<'_>>| {
            Self::of_toml(value.get_ref(), file.get(value.span()).unwrap_or_default(), file)
        };
        match value {
            DeValue::String(text) => Self::text(text),
            DeValue::Array(items) => Self::List(items.iter().map(part).collect()),
            DeValue::Table(table) => Self::Map(
                table.iter().map(|(key, value)| (key.get_ref().to_string(), part(value))).collect(),
            ),
            _ => Self::text(spelling),
        }
    }

    /// Parses JSON.
    pub fn from_json(text: &str) -> Result<Self, serde_json::Error> {
        let mut parser = serde_json::Deserializer::from_str(text);
        let tree = TreeReader(None).deserialize(&mut parser)?;
        parser.end().map(|()| tree)
    }

    /// Parses the documents of a YAML file that are not empty.
    pub fn from_yaml(text: &str) -> Result<Vec<Self>, serde_yaml_ng::Error> {
        let documents = || serde_yaml_ng::Deserializer::from_str(text);
        let mut trees = Vec::new();
        for (first, second) in documents().zip(documents()) {
            let shape = TreeReader(None).deserialize(first)?;
            if !matches!(shape, Self::Null) {
                trees.push(TreeReader(Some(&shape)).deserialize(second)?.merged());
            }
        }
        Ok(trees)
    }

    /// Applies the merge keys. A map's own keys win, and then the earlier of the merged maps.
    fn merged(self) -> Self {
        let Self::Map(entries) = self else { return self };
        let (mut own, mut others) = (Vec::new(), Vec::new());
        for (key, value) in entries {
            match value {
                Self::List(maps) if key == MERGE_KEY => others.extend(maps),
                map if key == MERGE_KEY => others.push(map),
                value => own.push((key, value.merged())),
            }
        }
        let mut keys: BTreeSet<String> = own.iter().map(|(key, _)| key.clone()).collect();
        for other in others {
            match other.merged() {
                Self::Map(mut entries) => {
                    entries.retain(|(key, _)| !keys.contains(key));
                    keys.extend(entries.iter().map(|(key, _)| key.clone()));
                    own.extend(entries);
                }
                no_map => own.push((MERGE_KEY.to_owned(), no_map)),
            }
        }
        Self::Map(own)
    }
}

/// Reads a tree. With the tree of an earlier pass it knows the scalars, and asks for their spellings.
#[derive(Clone, Copy)]
struct TreeReader<'a>(Option<&'a SettingsTree>);

impl TreeReader<'_> {
    fn child(self, index: usize) -> Self {
        Self(match self.0 {
            Some(SettingsTree::List(items)) => items.get(index),
            Some(SettingsTree::Map(entries)) => entries.get(index).map(|(_, value)| value),
            _ => None,
        })
    }
}

impl<'de> DeserializeSeed<'de> for TreeReader<'_> {
    type Value = SettingsTree;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<SettingsTree, D::Error> {
        match self.0 {
            Some(SettingsTree::Scalar(_)) => parser.deserialize_str(self),
            _ => parser.deserialize_any(self),
        }
    }
}

impl<'de> Visitor<'de> for TreeReader<'_> {
    type Value = SettingsTree;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("settings")
    }

    fn visit_unit<E>(self) -> Result<SettingsTree, E> {
        Ok(SettingsTree::Null)
    }

    fn visit_none<E>(self) -> Result<SettingsTree, E> {
        Ok(SettingsTree::Null)
    }

    fn visit_bool<E>(self, truth: bool) -> Result<SettingsTree, E> {
        Ok(SettingsTree::text(&truth.to_string()))
    }

    fn visit_i64<E>(self, number: i64) -> Result<SettingsTree, E> {
        Ok(SettingsTree::text(&number.to_string()))
    }

    fn visit_u64<E>(self, number: u64) -> Result<SettingsTree, E> {
        Ok(SettingsTree::text(&number.to_string()))
    }

    fn visit_i128<E>(self, number: i128) -> Result<SettingsTree, E> {
        Ok(SettingsTree::text(&number.to_string()))
    }

    fn visit_u128<E>(self, number: u128) -> Result<SettingsTree, E> {
        Ok(SettingsTree::text(&number.to_string()))
    }

    fn visit_f64<E>(self, number: f64) -> Result<SettingsTree, E> {
        Ok(SettingsTree::Scalar(RawValue::Float(number)))
    }

    fn visit_str<E>(self, text: &str) -> Result<SettingsTree, E> {
        Ok(SettingsTree::text(text))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<SettingsTree, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = list.next_element_seed(self.child(items.len()))? {
            items.push(item);
        }
        Ok(SettingsTree::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<SettingsTree, A::Error> {
        let mut entries = Vec::new();
        while let Some(key) = map.next_key()? {
            entries.push((key, map.next_value_seed(self.child(entries.len()))?));
        }
        Ok(SettingsTree::Map(entries))
    }

    /// The tag stays out of the message: it may be a password that begins with `!`.
    fn visit_enum<A: EnumAccess<'de>>(self, _: A) -> Result<SettingsTree, A::Error> {
        Err(de::Error::custom("tags are not supported; put a value that begins with ! in quotes"))
    }
}

//! Reads the lists of features from a document, and refuses keys that no kind has.
//!
//! The type of a feature's entries is unknown here. So each kind makes its own pass over the document, and skips all other
//! keys. That keeps the line and the path in every error.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use serde::de::{
    self, DeserializeOwned, DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor,
};
use serde_yaml_ng::Deserializer;

use super::manifest::insert_once;
use super::resource::{ResourceEntry, ResourcePhase, Resources};

const NAMESPACES: &str = "namespaces";

/// The keys that a document may have.
pub struct DocumentKeys {
    at_the_top: Vec<&'static str>,
    in_a_namespace: Vec<&'static str>,
}

/// One list of a feature in a document.
pub struct ReadList {
    pub(super) key: &'static str,
    /// The position of its entry in `namespaces`; `None` at the top.
    pub(super) namespace: Option<usize>,
    pub(super) entries: Box<dyn UncheckedEntries>,
}

/// The checked entries of one kind, from all files.
#[derive(Default)]
pub(super) struct DeclaredList {
    /// A map from names to [`ResourceEntry::Declared`].
    pub entries: Option<Box<dyn Any>>,
    pub count: usize,
}

pub(super) trait UncheckedEntries {
    /// Checks and adds each entry. An error names its place.
    fn add_to(self: Box<Self>, list: &mut DeclaredList, directory: &Path) -> Result<(), String>;
}

impl<E: ResourceEntry> UncheckedEntries for Vec<E> {
    fn add_to(self: Box<Self>, list: &mut DeclaredList, directory: &Path) -> Result<(), String> {
        let all =
            list.entries.get_or_insert_with(|| Box::new(BTreeMap::<String, E::Declared>::new()));
        let all: &mut BTreeMap<String, E::Declared> =
            all.downcast_mut().expect("a key has one kind of entries");
        for (at, entry) in self.into_iter().enumerate() {
            let name = entry.name().to_owned();
            let added = entry
                .declared(directory)
                .and_then(|declared| insert_once(all, name, declared, Clone::clone));
            added.map_err(|why| format!("{}[{at}]: {why}", E::KEY))?;
            list.count += 1;
        }
        Ok(())
    }
}

impl DocumentKeys {
    pub(super) fn new(resources: &Resources) -> Self {
        let mut at_the_top = vec!["events", "topics", "users", "acls", "quotas", "schemas"];
        let mut in_a_namespace =
            vec!["name", "limits", "topics", "aliases", "users", "acls", "quotas", "schemas"];
        for resource in resources.iter() {
            assert!(
                !at_the_top.contains(&resource.key()),
                "{} is the key of one kind",
                resource.key()
            );
            at_the_top.push(resource.key());
            if resource.phase() == ResourcePhase::AroundTopics {
                in_a_namespace.push(resource.key());
            }
        }
        at_the_top.extend(["aliases", NAMESPACES]);
        Self { at_the_top, in_a_namespace }
    }

    /// The lists of one kind in a document, at its top and in its namespaces.
    pub fn read<E: ResourceEntry>(
        &self,
        document: Deserializer<'_>,
    ) -> Result<Vec<ReadList>, serde_yaml_ng::Error> {
        let found = self.find::<E>(Some(E::KEY), document)?.into_iter();
        Ok(found
            .map(|list| ReadList {
                key: E::KEY,
                namespace: list.namespace,
                entries: Box::new(list.entries),
            })
            .collect())
    }

    /// Fails at the first unknown key.
    pub(super) fn check(&self, document: Deserializer<'_>) -> Result<(), serde_yaml_ng::Error> {
        self.find::<IgnoredAny>(None, document).map(drop)
    }

    fn find<E: DeserializeOwned>(
        &self,
        key: Option<&str>,
        document: Deserializer<'_>,
    ) -> Result<Vec<FoundList<E>>, serde_yaml_ng::Error> {
        let mut found = Vec::new();
        ListFinder { keys: self, key, namespace: None, found: &mut found }.deserialize(document)?;
        Ok(found)
    }
}

struct FoundList<E> {
    namespace: Option<usize>,
    entries: Vec<E>,
}

/// Visits the top of a document, or one entry of its `namespaces`.
struct ListFinder<'a, E> {
    keys: &'a DocumentKeys,
    key: Option<&'a str>,
    namespace: Option<usize>,
    found: &'a mut Vec<FoundList<E>>,
}

/// Visits the list `namespaces`.
struct NamespaceFinder<'a, E>(ListFinder<'a, E>);

/// Visits a key, which must be one of these.
struct KnownKey<'a>(&'a [&'static str]);

impl<'de, E: DeserializeOwned> DeserializeSeed<'de> for ListFinder<'_, E> {
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, input: D) -> Result<(), D::Error> {
        input.deserialize_map(self)
    }
}

impl<'de, E: DeserializeOwned> Visitor<'de> for ListFinder<'_, E> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self.namespace {
            None => "a map with lists such as `topics`",
            Some(_) => "a map with the `name` of a namespace",
        })
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let Self { keys, key: wanted, namespace, found } = self;
        let known = if namespace.is_none() { &keys.at_the_top } else { &keys.in_a_namespace };
        while let Some(key) = map.next_key_seed(KnownKey(known))? {
            if Some(key) == wanted {
                found.push(FoundList { namespace, entries: map.next_value()? });
            } else if key == NAMESPACES {
                map.next_value_seed(NamespaceFinder(ListFinder {
                    keys,
                    key: wanted,
                    namespace,
                    found: &mut *found,
                }))?;
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(())
    }
}

impl<'de, E: DeserializeOwned> DeserializeSeed<'de> for NamespaceFinder<'_, E> {
    type Value = ();

    fn deserialize<D: de::Deserializer<'de>>(self, input: D) -> Result<(), D::Error> {
        input.deserialize_seq(self)
    }
}

impl<'de, E: DeserializeOwned> Visitor<'de> for NamespaceFinder<'_, E> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a sequence")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        let ListFinder { keys, key, found, .. } = self.0;
        let mut at = 0;
        while entries
            .next_element_seed(ListFinder { keys, key, namespace: Some(at), found: &mut *found })?
            .is_some()
        {
            at += 1;
        }
        Ok(())
    }
}

impl<'de> DeserializeSeed<'de> for KnownKey<'_> {
    type Value = &'static str;

    fn deserialize<D: de::Deserializer<'de>>(self, input: D) -> Result<Self::Value, D::Error> {
        input.deserialize_identifier(self)
    }
}

impl Visitor<'_> for KnownKey<'_> {
    type Value = &'static str;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("field identifier")
    }

    fn visit_str<F: de::Error>(self, key: &str) -> Result<Self::Value, F> {
        self.0.iter().copied().find(|known| *known == key).ok_or_else(|| {
            F::custom(format!("unknown field `{key}`, expected one of `{}`", self.0.join("`, `")))
        })
    }
}

//! The entries of the list `schemas`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ottla_client::registry::{RemoteSchema, qualified_subject};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::apply::document::whole_number;
use crate::schemas::{compatibility_level, read_schema_file, schema_of_text, schema_type};

/// One schema of a subject.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct SchemaEntry {
    pub subject: String,
    /// Needed where a subject has several entries.
    #[serde(default, deserialize_with = "whole_number")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility: Option<String>,
    pub schema_type: Option<String>,
    pub schema: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schema_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub references: Vec<ReferenceEntry>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule_set: Option<Value>,
}

/// A reference to an entry, or else to a version in the registry.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ReferenceEntry {
    pub name: String,
    pub subject: String,
    /// `None`: the subject's last entry, or else its latest version.
    #[serde(default, deserialize_with = "whole_number")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<i32>,
}

/// The place of an entry among the declared ones.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SchemaEntryKey {
    pub subject: String,
    pub version: Option<i32>,
}

/// A declared schema. Its references are in `references`, since their versions are not known yet.
#[derive(Clone)]
pub struct DeclaredSchema {
    pub content: RemoteSchema,
    pub references: Vec<ReferenceEntry>,
}

/// The entries of all files.
#[derive(Default)]
pub struct DeclaredSchemas {
    pub entries: BTreeMap<SchemaEntryKey, DeclaredSchema>,
    /// The level of each subject that declares one.
    pub levels: BTreeMap<String, &'static str>,
}

impl DeclaredSchemas {
    /// Adds an entry. Its file is relative to `directory`.
    pub fn add(&mut self, entry: SchemaEntry, directory: &Path) -> Result<(), String> {
        let subject = qualified_subject(&entry.subject, "");
        if subject.is_empty() {
            return Err("subject is empty".to_owned());
        }
        let text = match (entry.schema, entry.schema_file) {
            (Some(text), None) => text,
            (None, Some(file)) => read_schema_file(&Path::new(".").join(directory).join(file))
                .map_err(|failure| failure.to_string())?,
            _ => return Err("give either schema or schemaFile".to_owned()),
        };
        let format = entry.schema_type.as_deref().map(schema_type).transpose();
        let format = format.map_err(|reason| format!("schemaType: {reason}"))?;
        if let Some(name) = &entry.compatibility {
            let level =
                compatibility_level(name).map_err(|reason| format!("compatibility: {reason}"))?;
            if self.levels.insert(subject.clone(), level).is_some_and(|other| other != level) {
                return Err(format!("{subject} has two levels of compatibility; keep one"));
            }
        }
        let key = SchemaEntryKey { subject, version: entry.version };
        let is_ambiguous = self
            .last_of(&key.subject)
            .is_some_and(|other| other.version.is_none() || key.version.is_none());
        if is_ambiguous || self.entries.contains_key(&key) {
            return Err(format!(
                "{} is declared twice; give each entry a version of its own",
                key.subject
            ));
        }
        let content = RemoteSchema {
            metadata: entry.metadata,
            rule_set: entry.rule_set,
            ..schema_of_text(text, format)
        };
        self.entries.insert(key, DeclaredSchema { content, references: entry.references });
        Ok(())
    }

    /// The last entry of a subject.
    pub fn last_of(&self, subject: &str) -> Option<&SchemaEntryKey> {
        let end = SchemaEntryKey { subject: subject.to_owned(), version: Some(i32::MAX) };
        self.entries
            .range(..=end)
            .next_back()
            .map(|(key, _)| key)
            .filter(|key| key.subject == subject)
    }

    /// The entry that a reference of a schema of the subject `referrer` names.
    pub fn target_of(&self, reference: &ReferenceEntry, referrer: &str) -> Option<&SchemaEntryKey> {
        let subject = qualified_subject(&reference.subject, referrer);
        match reference.version {
            None => self.last_of(&subject),
            version => {
                self.entries.get_key_value(&SchemaEntryKey { subject, version }).map(|(key, _)| key)
            }
        }
    }

    /// The entries, each after its references and after the earlier entries of its subject.
    pub fn in_order(&self) -> Result<Vec<&SchemaEntryKey>, String> {
        let mut ordered = Vec::new();
        // Whether each visited entry is in `ordered`.
        let mut visited = BTreeMap::new();
        for start in self.entries.keys() {
            let mut path = Vec::from_iter((!visited.contains_key(start)).then_some(start));
            while let Some(&key) = path.last() {
                visited.insert(key, false);
                match self.prerequisites(key).find(|needed| visited.get(needed) != Some(&true)) {
                    Some(needed) if visited.contains_key(needed) => {
                        return Err(format!(
                            "schemas: the references of {} form a circle",
                            key.subject
                        ));
                    }
                    Some(needed) => path.push(needed),
                    None => {
                        visited.insert(key, true);
                        ordered.extend(path.pop());
                    }
                }
            }
        }
        Ok(ordered)
    }

    fn prerequisites<'a>(
        &'a self,
        key: &'a SchemaEntryKey,
    ) -> impl Iterator<Item = &'a SchemaEntryKey> {
        let earlier = self.entries.range(..key).next_back().map(|(earlier, _)| earlier);
        let references = self.entries[key].references.iter();
        let targets = references.filter_map(|reference| self.target_of(reference, &key.subject));
        targets.chain(earlier.filter(|earlier| earlier.subject == key.subject))
    }
}

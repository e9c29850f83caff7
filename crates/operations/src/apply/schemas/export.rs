//! The entries for the schemas that a registry has.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::failure::Failure;
use ottla_client::registry::{RegistryClient, RemoteVersion, RemoteVisibility, VersionChoice};
use serde_json::Value;

use super::entry::{ReferenceEntry, SchemaEntry, SchemaEntryKey};
use crate::schemas::concurrently;

/// The latest version of each subject, and the older versions that those refer to.
pub async fn export_schemas(registry: &RegistryClient) -> Result<Vec<SchemaEntry>, Failure> {
    let mut entries = BTreeMap::new();
    let subjects = registry.subjects(RemoteVisibility::Live).await?;
    let mut pending: BTreeSet<_> =
        subjects.into_iter().map(|subject| SchemaEntryKey { subject, version: None }).collect();
    while !pending.is_empty() {
        let read = concurrently(pending.iter().map(|key| read_entry(registry, key))).await?;
        pending.clear();
        for (version, level) in read.into_iter().flatten() {
            pending.extend(version.content.references.iter().map(|reference| SchemaEntryKey {
                subject: reference.subject_from(&version.subject),
                version: Some(reference.version),
            }));
            let key =
                SchemaEntryKey { subject: version.subject.clone(), version: Some(version.version) };
            entries.entry(key).or_insert(entry_of(version, level));
        }
        pending.retain(|key| key.version > Some(0) && !entries.contains_key(key));
    }
    Ok(entries.into_values().collect())
}

/// A version, and for the latest one the subject's level. `None`: the subject is deleted, or is an alias.
async fn read_entry(
    registry: &RegistryClient,
    key: &SchemaEntryKey,
) -> Result<Option<(RemoteVersion, Option<String>)>, Failure> {
    let choice = key.version.map_or(VersionChoice::Latest, VersionChoice::Number);
    let version = match registry.version(&key.subject, choice, RemoteVisibility::Live).await {
        Err(refused) if refused.failure.is_not_found() => return Ok(None),
        Ok(version) if version.subject != key.subject => return Ok(None),
        version => version?,
    };
    if key.version.is_some() {
        return Ok(Some((version, None)));
    }
    let config = registry.config(&key.subject).await?;
    let level = match config.get("compatibility").and_then(Value::as_str) {
        Some(own) => Some(own.to_owned()),
        // Another registry would not have the level that this subject inherits.
        None => registry.effective_level(&key.subject).await?.filter(|level| level != "BACKWARD"),
    };
    Ok(Some((version, level)))
}

fn entry_of(version: RemoteVersion, compatibility: Option<String>) -> SchemaEntry {
    let content = version.content;
    let references = content.references.into_iter().map(|reference| ReferenceEntry {
        name: reference.name,
        subject: reference.subject,
        version: Some(reference.version).filter(|number| *number > 0),
    });
    SchemaEntry {
        subject: version.subject,
        version: Some(version.version),
        compatibility,
        schema_type: Some(content.schema_type),
        schema: Some(content.schema),
        schema_file: None,
        references: references.collect(),
        metadata: content.metadata.map(without_nulls),
        rule_set: content.rule_set.map(without_nulls),
    }
}

/// A manifest has no null. The parser has bounded the depth.
fn without_nulls(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(without_nulls).collect(),
        Value::Object(members) => {
            let kept = members.into_iter().filter(|(_, member)| !member.is_null());
            kept.map(|(key, member)| (key, without_nulls(member))).collect()
        }
        other => other,
    }
}

//! The comparison of a source's versions with those of the target.

use std::collections::BTreeMap;

use ottla_client::failure::Failure;
use ottla_client::registry::{
    RegistryClient, RemoteReference, RemoteSchema, RemoteVersion, context_prefix, parse_remote,
};
use ottla_schemas::SchemaKey;
use serde_json::Value;
use uuid::Uuid;

use super::VersionConflicts;
use super::snapshot::{RegistrySnapshot, SchemaVersionKey, SnapshotVersion};
use crate::progress::{self, StepUnit};
use crate::schemas::concurrently;

/// The target's state of a version of the source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VersionState {
    Missing,
    Same,
    /// The same, but only the source has soft-deleted it.
    StillLive,
    Different(String),
}

pub async fn compare(
    wanted: &RegistrySnapshot,
    found: &RegistrySnapshot,
    target: &RegistryClient,
) -> Result<BTreeMap<SchemaVersionKey, VersionState>, Failure> {
    progress::begin_counted("comparing", StepUnit::Schemas, wanted.versions.len() as u64);
    let states = wanted
        .versions
        .iter()
        .map(|(key, version)| state_of(version, found.versions.get(key), target));
    Ok(wanted.versions.keys().cloned().zip(concurrently(states).await?).collect())
}

async fn state_of(
    wanted: &SnapshotVersion,
    found: Option<&SnapshotVersion>,
    target: &RegistryClient,
) -> Result<VersionState, Failure> {
    progress::advance(1);
    let Some(found) = found else { return Ok(VersionState::Missing) };
    let guids = wanted.version.guid.as_ref().zip(found.version.guid.as_ref());
    let reason = if found.version.id != wanted.version.id {
        format!("the target has this version with the id {}", found.version.id)
    } else if let Some(part) =
        differing_part(&wanted.version, &found.version.content, target).await?
    {
        format!("the target has this version with {part}")
    } else if let Some((_, guid)) = guids.filter(|(own, other)| !own.eq_ignore_ascii_case(other)) {
        format!("the target has this version with the GUID {guid}")
    } else if found.is_deleted && !wanted.is_deleted {
        "only the target has soft-deleted this version; delete it there permanently to copy it again".to_owned()
    } else if wanted.is_deleted && !found.is_deleted {
        return Ok(VersionState::StillLive);
    } else {
        return Ok(VersionState::Same);
    };
    Ok(VersionState::Different(reason))
}

/// The part in which `found`, a schema of the target, differs.
async fn differing_part(
    wanted: &RemoteVersion,
    found: &RemoteSchema,
    target: &RegistryClient,
) -> Result<Option<&'static str>, Failure> {
    let RemoteVersion { subject, content, .. } = wanted;
    let references = |schema: &RemoteSchema| {
        let qualified = |reference: &RemoteReference| RemoteReference {
            subject: reference.subject_from(subject),
            ..reference.clone()
        };
        schema.references.iter().map(qualified).collect::<Vec<_>>()
    };
    if content.schema_type != found.schema_type {
        return Ok(Some("another type"));
    }
    if references(content) != references(found) {
        return Ok(Some("other references"));
    }
    if !is_same_annotation(content.metadata.as_ref(), found.metadata.as_ref()) {
        return Ok(Some("other metadata"));
    }
    if !is_same_annotation(content.rule_set.as_ref(), found.rule_set.as_ref()) {
        return Ok(Some("other rules"));
    }
    if content.schema == found.schema {
        return Ok(None);
    }
    // Each registry prints a schema in its own way.
    let referenced = Box::pin(target.referenced(&found.references, subject)).await?;
    let [own, other] = [content, found].map(|schema| parse_remote(schema, &referenced).ok());
    let is_same = own.zip(other).is_some_and(|(own, other)| {
        [own.text(), own.imported_text(&content.schema)].contains(&other.text())
    });
    Ok((!is_same).then_some("another schema"))
}

/// Compares metadata, rules or settings. Registries differ in the empty values that they omit.
pub fn is_same_annotation(left: Option<&Value>, right: Option<&Value>) -> bool {
    left.and_then(without_empty_values) == right.and_then(without_empty_values)
}

/// The parser has bounded the depth.
fn without_empty_values(value: &Value) -> Option<Value> {
    match value {
        Value::Null | Value::Bool(false) => None,
        Value::Array(items) => {
            let mut items: Vec<Value> = items.iter().filter_map(without_empty_values).collect();
            // A list of names is a set.
            items.sort_by(|left, right| left.as_str().cmp(&right.as_str()));
            (!items.is_empty()).then(|| items.into())
        }
        Value::Object(members) => {
            let kept = |(key, member): (&String, &Value)| {
                Some((key.clone(), without_empty_values(member)?))
            };
            let members: serde_json::Map<_, _> = members.iter().filter_map(kept).collect();
            (!members.is_empty()).then(|| members.into())
        }
        other => Some(other.clone()),
    }
}

/// The target's schema with this key, in the context of `subject`.
async fn schema_in_context(
    key: SchemaKey,
    subject: &str,
    target: &RegistryClient,
) -> Result<Option<RemoteSchema>, Failure> {
    let context = Some(context_prefix(subject)).filter(|prefix| !prefix.is_empty());
    match target.schema(key, context).await {
        Err(refused) if refused.failure.is_not_found() => Ok(None),
        found => Ok(Some(found?)),
    }
}

/// Whether a record with the id or the GUID of a version of the target finds its schema.
pub async fn is_readable_by_key(
    version: &RemoteVersion,
    target: &RegistryClient,
) -> Result<bool, Failure> {
    progress::advance(1);
    let guid = version.guid.as_deref().and_then(|guid| Uuid::try_parse(guid).ok());
    let by_guid = guid.map(|guid| SchemaKey::Guid(guid.into_bytes()));
    for key in [SchemaKey::Id(version.id)].into_iter().chain(by_guid) {
        let found = schema_in_context(key, &version.subject, target).await?;
        if found.is_none_or(|found| found.schema != version.content.schema) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The missing versions whose ids belong to other schemas in the target. An import learns this from a refusal.
pub async fn taken_ids(
    wanted: &RegistrySnapshot,
    states: &BTreeMap<SchemaVersionKey, VersionState>,
    target: &RegistryClient,
) -> Result<VersionConflicts, Failure> {
    let missing = states.iter().filter(|(_, state)| **state == VersionState::Missing);
    progress::begin_counted("checking ids", StepUnit::Schemas, missing.clone().count() as u64);
    let checks = missing.map(|(key, _)| async move {
        progress::advance(1);
        let version = &wanted.versions[key].version;
        let Some(found) =
            schema_in_context(SchemaKey::Id(version.id), &key.subject, target).await?
        else {
            return Ok(None);
        };
        let part = differing_part(version, &found, target).await?;
        Ok(part.map(|part| (key.clone(), format!("the target has this id with {part}"))))
    });
    Ok(concurrently(checks).await?.into_iter().flatten().collect())
}

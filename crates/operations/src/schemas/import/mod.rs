//! Copies a running registry into another, with its ids, GUIDs and version numbers.
//!
//! # Order
//!
//! The import reads both registries, and compares them version by version (`comparison`). It copies
//! the missing versions in rounds, so that a reference exists before its referrer (`plan`). It then
//! reads the target again, and compares again. The source is only read.
//!
//! # Repetition and interruption
//!
//! The import keeps no state. A repetition copies what the source has gained, and soft-deletes what
//! the source has soft-deleted. It overwrites no version and no id: a difference is a conflict, and
//! the schemas that refer to a conflicting version are not copied.
//!
//! A subject is in the mode IMPORT only while its versions are written, also after a refusal. A killed
//! import leaves a few subjects in that mode, and the next one resets them.

mod comparison;
mod copy;
mod plan;
mod settings;
mod snapshot;

use std::collections::BTreeMap;

use ottla_client::failure::Failure;
use ottla_client::registry::{RegistryClient, context_prefix};
use serde::Serialize;

use crate::progress::{self, StepUnit};
use comparison::VersionState;
use plan::SchemaImportPlan;
use snapshot::{RegistrySnapshot, SchemaVersionKey};

/// The choices of an import.
#[derive(Clone, Copy, Debug)]
pub struct ImportOptions {
    /// Whether it only compares.
    pub dry_run: bool,
    /// Whether the target keeps the config and the mode of the registry itself and of its contexts.
    pub keeps_global_settings: bool,
}

/// A version of the source that the target does not have in the same form.
#[derive(Debug, Serialize)]
pub struct ImportConflict {
    /// Its subject.
    pub subject: String,
    /// Its number.
    pub version: i32,
    /// Its id in the source.
    pub id: i32,
    /// The difference, or the target's refusal.
    pub reason: String,
}

/// The result of an import. A dry run counts what it would do.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SchemaImportReport {
    /// The subjects of the source.
    pub subjects: usize,
    /// Their versions, with the soft-deleted ones.
    pub versions: usize,
    /// The versions that were copied and read back.
    pub copied: usize,
    /// The versions that the target had already.
    pub present: usize,
    /// The versions that the target had, and that were soft-deleted as in the source.
    pub deleted: usize,
    /// The configs and modes that were changed.
    pub settings: usize,
    /// Settings that differ from the source, or that need attention.
    pub warnings: Vec<String>,
    /// The versions that were not copied.
    #[serde(skip)]
    pub conflicts: Vec<ImportConflict>,
}

/// The reason for each version that is not copied.
type VersionConflicts = BTreeMap<SchemaVersionKey, String>;

/// Copies `source` into `target`.
///
/// # Errors
/// When a registry does not answer, or refuses the login. A conflict is no error.
pub async fn import_registry(
    source: &RegistryClient,
    target: &RegistryClient,
    options: ImportOptions,
) -> Result<SchemaImportReport, Failure> {
    let mut wanted = Box::pin(RegistrySnapshot::of_source(source)).await?;
    let before = Box::pin(wanted.counterpart(target, "reading the target")).await?;
    wanted.add_replaced_versions(&before);
    let states = Box::pin(comparison::compare(&wanted, &before, target)).await?;
    let plan = SchemaImportPlan::new(&wanted, &states);
    let mut conflicts = plan.conflicts.clone();
    let mut report = SchemaImportReport {
        subjects: wanted.subjects.len(),
        versions: wanted.versions.len(),
        ..SchemaImportReport::default()
    };
    if options.dry_run {
        conflicts.extend(Box::pin(comparison::taken_ids(&wanted, &states, target)).await?);
        plan::add_dependents(&wanted, &plan, &mut conflicts);
        report.settings = settings::differences(&wanted, &before, options).len();
    } else {
        let copier = copy::SchemaCopier { wanted: &wanted, before: &before, target };
        let copied = async {
            copier.copy(&plan, &mut conflicts).await?;
            copy_last_ids(&wanted, source, target).await?;
            report.warnings = settings::copy_settings(&wanted, &before, target, options).await?;
            wanted.counterpart(target, "reading back").await
        };
        let after = Box::pin(copied)
            .await
            .map_err(|failure| failure.with_advice("repeat the import to resume it"))?;
        Box::pin(verify(&wanted, &after, &states, target, &mut conflicts)).await?;
        report.settings = settings::changed_count(&before, &after);
        report.warnings.extend(settings::differences(&wanted, &after, options));
    }
    report.warnings.extend(surplus_warnings(&wanted, &before));
    report.warnings.extend(settings::read_only_warning(&wanted, options));
    for (key, state) in &states {
        match (conflicts.remove(key), state) {
            (Some(reason), _) => report.conflicts.push(ImportConflict {
                subject: key.subject.clone(),
                version: key.version,
                id: wanted.versions[key].version.id,
                reason,
            }),
            (None, VersionState::Missing) => report.copied += 1,
            (None, VersionState::StillLive) => report.deleted += 1,
            (None, _) => report.present += 1,
        }
    }
    Ok(report)
}

/// Records may still have the id of a schema that the source has deleted permanently. The target must not assign it.
async fn copy_last_ids(
    wanted: &RegistrySnapshot,
    source: &RegistryClient,
    target: &RegistryClient,
) -> Result<(), Failure> {
    let samples: BTreeMap<&str, _> = wanted
        .versions
        .iter()
        .map(|(key, read)| (context_prefix(&key.subject), &read.version))
        .collect();
    for (context, sample) in samples {
        if let Some(id) = source.last_id(sample).await? {
            target.raise_last_id(context, id).await?;
        }
    }
    Ok(())
}

fn surplus_warnings(wanted: &RegistrySnapshot, found: &RegistrySnapshot) -> Vec<String> {
    let surplus = found
        .versions
        .iter()
        .filter(|(key, read)| !read.is_deleted && !wanted.versions.contains_key(key));
    surplus
        .map(|(key, _)| format!("only the target has version {} of {}", key.version, key.subject))
        .collect()
}

/// Adds a conflict for each version that does not read back: by its number, its id and its GUID.
async fn verify(
    wanted: &RegistrySnapshot,
    after: &RegistrySnapshot,
    before: &BTreeMap<SchemaVersionKey, VersionState>,
    target: &RegistryClient,
    conflicts: &mut VersionConflicts,
) -> Result<(), Failure> {
    let mut copied = Vec::new();
    for (key, state) in comparison::compare(wanted, after, target).await? {
        let reason = match state {
            VersionState::Same if before.get(&key) == Some(&VersionState::Missing) => {
                copied.push(key);
                continue;
            }
            VersionState::Same => continue,
            VersionState::Missing => "the target lacks it after the import".to_owned(),
            VersionState::StillLive => "the target has not soft-deleted it".to_owned(),
            VersionState::Different(reason) => reason,
        };
        conflicts.entry(key).or_insert(reason);
    }
    progress::begin_counted("verifying ids", StepUnit::Schemas, copied.len() as u64);
    let checks = copied
        .iter()
        .map(|key| comparison::is_readable_by_key(&after.versions[key].version, target));
    for (key, is_readable) in copied.iter().zip(super::concurrently(checks).await?) {
        if !is_readable {
            conflicts.insert(
                key.clone(),
                "its id or its GUID does not lead to it in the target".to_owned(),
            );
        }
    }
    Ok(())
}

//! The configs and modes of subjects, of contexts and of the registry itself.
//!
//! A setting that the source has replaces the target's. The mode IMPORT is never copied.

use ottla_client::failure::Failure;
use ottla_client::registry::{RegistryClient, RegistryFailure};

use super::ImportOptions;
use super::comparison::is_same_annotation;
use super::snapshot::{RegistrySnapshot, ScopeSettings};
use crate::progress;
use crate::schemas::concurrently;

pub const IMPORT_MODE: &str = "IMPORT";
const WRITABLE_MODE: &str = "READWRITE";

/// The error code of a write that the mode forbids.
const NOT_PERMITTED: u32 = 42205;

/// The own mode that a scope has after the import.
pub fn final_mode<'a>(
    wanted: &'a RegistrySnapshot,
    found: &'a RegistrySnapshot,
    scope: &str,
) -> Option<&'a str> {
    let lasting = |snapshot: &'a RegistrySnapshot| {
        snapshot.settings.get(scope)?.mode.as_deref().filter(|mode| *mode != IMPORT_MODE)
    };
    lasting(wanted).or(lasting(found))
}

fn copied_scopes(
    wanted: &RegistrySnapshot,
    options: ImportOptions,
) -> impl Iterator<Item = &String> {
    wanted
        .settings
        .keys()
        .filter(move |scope| !options.keeps_global_settings || wanted.subjects.contains(*scope))
}

/// The keys of the source's config that have another value in the target.
fn differing_keys<'a>(wanted: &'a ScopeSettings, found: &ScopeSettings) -> Vec<&'a str> {
    let differing = wanted
        .config
        .iter()
        .filter(|(key, value)| !is_same_annotation(Some(value), found.config.get(*key)));
    differing.map(|(key, _)| key.as_str()).collect()
}

fn scope_name(scope: &str) -> &str {
    if scope.is_empty() { "the registry" } else { scope }
}

/// One sentence for each config and each mode of `found` that is not as an import leaves it.
pub fn differences(
    wanted: &RegistrySnapshot,
    found: &RegistrySnapshot,
    options: ImportOptions,
) -> Vec<String> {
    let mut sentences = Vec::new();
    for scope in copied_scopes(wanted, options) {
        let name = scope_name(scope);
        let keys = differing_keys(&wanted.settings[scope], &found.settings[scope]);
        if !keys.is_empty() {
            sentences.push(format!(
                "the config of {name} differs from the source in {}",
                keys.join(", ")
            ));
        }
        let mode = found.settings[scope].mode.as_deref();
        if mode != final_mode(wanted, found, scope) {
            sentences.push(format!("the mode of {name} is {}", mode.unwrap_or("not set")));
        }
    }
    sentences
}

/// The configs and modes that differ between two snapshots of the target.
pub fn changed_count(before: &RegistrySnapshot, after: &RegistrySnapshot) -> usize {
    let pairs = before.settings.values().zip(after.settings.values());
    pairs
        .map(|(old, new)| usize::from(old.config != new.config) + usize::from(old.mode != new.mode))
        .sum()
}

/// People freeze the source before they switch, and then find the target frozen.
pub fn read_only_warning(wanted: &RegistrySnapshot, options: ImportOptions) -> Option<String> {
    let mode = wanted.settings.get("")?.mode.as_deref()?;
    (mode.starts_with("READONLY") && !options.keeps_global_settings).then(|| {
        format!("the target gets the source's mode {mode}; set READWRITE by PUT /mode before clients register there")
    })
}

/// Copies the settings that differ, and returns the target's objections.
pub async fn copy_settings(
    wanted: &RegistrySnapshot,
    before: &RegistrySnapshot,
    target: &RegistryClient,
    options: ImportOptions,
) -> Result<Vec<String>, Failure> {
    progress::begin("copying settings");
    let copy = |scope| async move {
        match Box::pin(copy_scope(wanted, before, target, scope)).await {
            Err(refused) if refused.is_objection() => Ok(Some(format!(
                "cannot copy the settings of {}: {}",
                scope_name(scope),
                refused.failure
            ))),
            copied => Ok(copied.map(|()| None)?),
        }
    };
    // Subjects come first: a read-only context would refuse their configs.
    let (subjects, contexts): (Vec<&str>, Vec<&str>) = copied_scopes(wanted, options)
        .map(String::as_str)
        .partition(|scope| wanted.subjects.contains(*scope));
    let mut objections = concurrently(subjects.into_iter().map(copy)).await?;
    for scope in contexts {
        objections.push(copy(scope).await?);
    }
    Ok(objections.into_iter().flatten().collect())
}

async fn copy_scope(
    wanted: &RegistrySnapshot,
    before: &RegistrySnapshot,
    target: &RegistryClient,
    scope: &str,
) -> Result<(), RegistryFailure> {
    let config = &mut wanted.settings[scope].config.clone();
    // Ottla refuses it, and the other settings with it. The last comparison reports it.
    config.remove("aliasForDeks");
    let mode = final_mode(wanted, before, scope);
    let mut has_other_mode = before.settings[scope].mode.as_deref() != mode;
    let mut configured = Ok(());
    if !differing_keys(&wanted.settings[scope], &before.settings[scope]).is_empty() {
        configured = target.set_config(scope, config).await;
    }
    if configured.as_ref().is_err_and(|refused| refused.code == Some(NOT_PERMITTED)) {
        target.set_mode(scope, Some(WRITABLE_MODE)).await?;
        has_other_mode = true;
        configured = target.set_config(scope, config).await;
    }
    if has_other_mode {
        target.set_mode(scope, mode).await?;
    }
    configured
}

//! The order in which versions are copied and deleted.

use std::collections::BTreeMap;

use super::VersionConflicts;
use super::comparison::VersionState;
use super::snapshot::{RegistrySnapshot, SchemaVersionKey};

/// The numbers of the versions of each subject. The subjects do not depend on each other.
pub type ImportRound = BTreeMap<String, Vec<i32>>;

#[derive(Default)]
pub struct SchemaImportPlan {
    /// The missing versions. Those that others refer to come first.
    pub copies: Vec<ImportRound>,
    /// The versions to soft-delete. Those that others refer to come last.
    pub deletions: Vec<ImportRound>,
    /// The versions that differ in the target.
    pub conflicts: VersionConflicts,
}

impl SchemaImportPlan {
    pub fn new(
        wanted: &RegistrySnapshot,
        states: &BTreeMap<SchemaVersionKey, VersionState>,
    ) -> Self {
        let mut plan = Self::default();
        for (key, depth) in reference_depths(wanted) {
            let rounds = match &states[key] {
                VersionState::Missing => &mut plan.copies,
                VersionState::StillLive => &mut plan.deletions,
                VersionState::Same => continue,
                VersionState::Different(reason) => {
                    plan.conflicts.insert(key.clone(), reason.clone());
                    continue;
                }
            };
            rounds.resize_with(rounds.len().max(depth + 1), ImportRound::new);
            rounds[depth].entry(key.subject.clone()).or_default().push(key.version);
        }
        plan.deletions.reverse();
        plan
    }
}

/// The length of the longest chain of references from each version. A circle, which no registry
/// accepts, is cut anywhere.
fn reference_depths(wanted: &RegistrySnapshot) -> BTreeMap<&SchemaVersionKey, usize> {
    let mut depths = BTreeMap::new();
    for start in wanted.versions.keys() {
        let mut path = vec![start];
        depths.entry(start).or_insert(0);
        while let Some(&key) = path.last() {
            let known = |dependency| wanted.versions.get_key_value(&dependency).map(|(key, _)| key);
            let dependencies: Vec<_> =
                wanted.versions[key].dependencies().filter_map(known).collect();
            if let Some(unvisited) =
                dependencies.iter().find(|dependency| !depths.contains_key(**dependency))
            {
                depths.insert(*unvisited, 0);
                path.push(*unvisited);
            } else {
                let depth = dependencies.iter().map(|dependency| depths[*dependency] + 1).max();
                depths.insert(key, depth.unwrap_or(0));
                path.pop();
            }
        }
    }
    depths
}

/// The reason why a version must not be copied: in the target, its reference would mean another schema or none.
pub fn conflicting_reference(
    wanted: &RegistrySnapshot,
    key: &SchemaVersionKey,
    conflicts: &VersionConflicts,
) -> Option<String> {
    let SchemaVersionKey { subject, version } = wanted.versions[key]
        .dependencies()
        .find(|dependency| conflicts.contains_key(dependency))?;
    Some(format!("it refers to version {version} of {subject}, which has a conflict"))
}

/// Adds the missing versions that refer to a conflicting one, also through others.
pub fn add_dependents(
    wanted: &RegistrySnapshot,
    plan: &SchemaImportPlan,
    conflicts: &mut VersionConflicts,
) {
    for (subject, versions) in plan.copies.iter().flatten() {
        for version in versions {
            let key = SchemaVersionKey { subject: subject.clone(), version: *version };
            if let Some(reason) = conflicting_reference(wanted, &key, conflicts) {
                conflicts.entry(key).or_insert(reason);
            }
        }
    }
}

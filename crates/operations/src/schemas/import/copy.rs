//! The writes of versions to the target.

use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::{StreamExt as _, stream};
use ottla_client::failure::Failure;
use ottla_client::limits::REGISTRY_REQUESTS_MAX;
use ottla_client::registry::{RegistryClient, RegistryFailure};

use super::VersionConflicts;
use super::plan::{ImportRound, SchemaImportPlan, conflicting_reference};
use super::settings::{IMPORT_MODE, final_mode};
use super::snapshot::{RegistrySnapshot, SchemaVersionKey};
use crate::progress::{self, StepUnit};

pub struct SchemaCopier<'a> {
    pub wanted: &'a RegistrySnapshot,
    /// The target before the first write.
    pub before: &'a RegistrySnapshot,
    pub target: &'a RegistryClient,
}

impl SchemaCopier<'_> {
    /// Runs the plan, and adds the target's objections to `conflicts`.
    pub async fn copy(
        &self,
        plan: &SchemaImportPlan,
        conflicts: &mut VersionConflicts,
    ) -> Result<(), Failure> {
        let rounds = plan.copies.iter().chain(&plan.deletions);
        let total: usize = rounds.clone().flat_map(ImportRound::values).map(Vec::len).sum();
        progress::begin_counted("copying", StepUnit::Schemas, total as u64);
        for round in rounds {
            // A failure starts no further subject. The others finish, so that they leave the mode IMPORT.
            let has_failed = &AtomicBool::new(false);
            let known = &*conflicts;
            let subjects = round.iter().take_while(|_| !has_failed.load(Ordering::Relaxed));
            let writes = subjects.map(|(subject, versions)| async move {
                let written = Box::pin(self.write_subject(subject, versions, known)).await;
                written.inspect_err(|_| has_failed.store(true, Ordering::Relaxed))
            });
            let results: Vec<_> =
                stream::iter(writes).buffer_unordered(REGISTRY_REQUESTS_MAX).collect().await;
            for objections in results {
                conflicts.extend(objections?);
            }
        }
        Ok(())
    }

    async fn write_subject(
        &self,
        subject: &str,
        versions: &[i32],
        known: &VersionConflicts,
    ) -> Result<VersionConflicts, Failure> {
        let keys = versions
            .iter()
            .map(|version| SchemaVersionKey { subject: subject.to_owned(), version: *version });
        match self.target.set_mode(subject, Some(IMPORT_MODE)).await {
            Err(refused) if refused.is_objection() => {
                return Ok(keys.map(|key| (key, refused.failure.to_string())).collect());
            }
            changed => changed?,
        }
        let written = self.write_versions(keys, known).await;
        let restored =
            self.target.set_mode(subject, final_mode(self.wanted, self.before, subject)).await;
        let objections = written?;
        restored?;
        Ok(objections)
    }

    async fn write_versions(
        &self,
        keys: impl Iterator<Item = SchemaVersionKey>,
        known: &VersionConflicts,
    ) -> Result<VersionConflicts, Failure> {
        let mut objections = VersionConflicts::new();
        for key in keys {
            progress::advance(1);
            if let Some(reason) = conflicting_reference(self.wanted, &key, known) {
                objections.insert(key, reason);
                continue;
            }
            match self.write_version(&key).await {
                Err(refused) if refused.is_objection() => {
                    drop(objections.insert(key, refused.failure.to_string()))
                }
                written => written?,
            }
        }
        Ok(objections)
    }

    async fn write_version(&self, key: &SchemaVersionKey) -> Result<(), RegistryFailure> {
        let wanted = &self.wanted.versions[key];
        if !self.before.versions.contains_key(key) {
            self.target.import(&wanted.version).await?;
        }
        if wanted.is_deleted {
            self.target.delete(&key.subject, Some(key.version), false).await?;
        }
        Ok(())
    }
}

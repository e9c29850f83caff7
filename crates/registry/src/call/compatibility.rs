//! Compares a schema with the versions of a subject.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_model::AclOperation;
use ottla_schemas::{CompatibilityPolicy, Schema, SchemaError, WorkBudget};

use super::candidate::SchemaCandidate;
use super::look_up::LookUpOptions;
use super::read::select;
use super::{ChangeAttempts, RegisterOptions, RegistryCall};
use crate::error::{RegistryError, RegistryErrorKind, RegistryResult};
use crate::limits::{CHANGE_TIME_MAX, REASONS_MAX};
use crate::settings::{CompatibilityLevel, SubjectConfig};
use crate::store::RegistryTransaction;
use crate::store::values::StoredVersion;
use crate::subject::SubjectName;
use crate::version::{NewSchema, VersionSelector, Visibility};

/// The comparisons of one request. A repetition after a conflict skips those that have passed.
pub(super) struct CompatibilityCheck<'a> {
    pub attempts: ChangeAttempts<'a>,
    passed: BTreeSet<Comparison>,
}

/// The inputs of one verdict.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Comparison {
    /// The digest of the candidate, without the annotations, which change with the number of its version.
    candidate: uuid::Uuid,
    level: &'static str,
    is_lenient: bool,
    /// The id of the version.
    id: i32,
}

impl RegistryCall<'_> {
    /// The reasons why a subject's level refuses a schema; none if it is compatible. With a version, only that one is
    /// compared. Needs DESCRIBE on the subject.
    pub async fn check(
        &self,
        subject: &SubjectName,
        schema: NewSchema,
        against: Option<VersionSelector>,
        options: RegisterOptions,
    ) -> RegistryResult<Vec<String>> {
        let subject = self.unaliased(subject).await?;
        self.require(AclOperation::Describe, &subject)?;
        let mut transaction = self.begin();
        let mut versions = transaction.versions(&subject).await?;
        versions.retain(StoredVersion::is_live);
        match against {
            None => {}
            Some(VersionSelector::Latest) => versions = versions.pop().into_iter().collect(),
            Some(number) => {
                versions = vec![select(&subject, &versions, number, Visibility::Live)?.clone()]
            }
        }
        let config = transaction.settings(&subject).await?.config;
        let options = LookUpOptions { normalize: options.normalize, visibility: Visibility::Live };
        let mut candidate = self.candidate(&mut transaction, &subject, &schema, options).await?;
        candidate.check_as_new(&schema, &config)?;
        self.annotate(&mut transaction, &mut candidate, &schema, versions.last(), &config).await?;
        let mut check = self.compatibility_check();
        self.incompatibilities(&mut transaction, &mut check, &candidate, &versions, &config).await
    }

    pub(super) fn compatibility_check(&self) -> CompatibilityCheck<'_> {
        CompatibilityCheck { attempts: self.attempts(), passed: BTreeSet::new() }
    }

    /// The reasons against the newest of these live versions that refuses the candidate.
    pub(super) async fn incompatibilities(
        &self,
        transaction: &mut RegistryTransaction<'_>,
        check: &mut CompatibilityCheck<'_>,
        candidate: &SchemaCandidate,
        versions: &[StoredVersion],
        config: &SubjectConfig,
    ) -> RegistryResult<Vec<String>> {
        let level = config.level();
        let policy = config.policy();
        if config.validate_fields == Some(true) {
            let conflicts = self.reserved_field_conflicts(transaction, candidate, versions.last());
            let conflicts = Box::pin(conflicts).await?;
            if !conflicts.is_empty() {
                return Ok(conflicts);
            }
        }
        let digest = candidate.content.digest_without_annotations();
        for version in versions.iter().rev().filter(|_| level != CompatibilityLevel::None) {
            if check.attempts.is_late() {
                return Err(RegistryError::invalid_schema(format!(
                    "its comparison with all versions takes over {} s: delete old ones, or use a level that is not transitive",
                    CHANGE_TIME_MAX.as_secs()
                )));
            }
            if let Some(group) = &config.compatibility_group {
                let stored = transaction.schema_of(version).await?.content;
                if stored.property(group) != candidate.content.property(group) {
                    continue;
                }
            }
            let comparison = Comparison {
                candidate: digest,
                level: level.name(),
                is_lenient: policy == CompatibilityPolicy::Lenient,
                id: version.value.id,
            };
            if !check.passed.contains(&comparison) {
                let new = Arc::clone(candidate.parsed()?);
                let number = version.number;
                let old = match self.parsed_version(version).await {
                    Err(error) if error.kind == RegistryErrorKind::InvalidSchema => {
                        return Ok(vec![format!(
                            "version {number} was imported as text, and cannot be compared: delete it, or use the level NONE ({error})"
                        )]);
                    }
                    old => old?,
                };
                let compare = move || compare(&new, &old, number, level, policy);
                let reasons = self.service().work_for(self.caller, compare).await?;
                if !reasons.is_empty() {
                    return Ok(reasons);
                }
                check.passed.insert(comparison);
            }
            if !level.is_transitive() {
                break;
            }
        }
        Ok(Vec::new())
    }
}

fn compare(
    new: &Schema,
    old: &Schema,
    version: i32,
    level: CompatibilityLevel,
    policy: CompatibilityPolicy,
) -> Result<Vec<String>, SchemaError> {
    let level_name = level.name();
    if new.format() != old.format() {
        return Ok(vec![format!(
            "Incompatible because of different schema type: version {version} is {} ({level_name})",
            old.format().name()
        )]);
    }
    let budget = &mut WorkBudget::for_schema();
    let mut reasons = Vec::new();
    if level.is_backward() {
        reasons.extend(new.incompatibilities_under(policy, old, budget)?.iter().map(|found| {
            format!(
                "the new schema cannot read the data of version {version} ({level_name}): {found}"
            )
        }));
    }
    if level.is_forward() {
        reasons.extend(old.incompatibilities_under(policy, new, budget)?.iter().map(|found| {
            format!(
                "version {version} cannot read the data of the new schema ({level_name}): {found}"
            )
        }));
    }
    reasons.truncate(REASONS_MAX);
    Ok(reasons)
}

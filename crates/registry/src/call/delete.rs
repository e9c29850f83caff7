//! Deletes versions, subjects and contexts.
//!
//! A soft deletion hides a version, and its schema stays readable by id. A permanent one removes it, and with the last
//! version of a schema the schema too. Its id is never assigned again.

use std::collections::BTreeSet;

use ottla_env::delay;
use ottla_model::AclOperation;
use ottla_service::ServiceError;

use super::RegistryCall;
use super::read::select;
use crate::error::{RegistryError, RegistryErrorKind, RegistryResult};
use crate::limits::{CACHE_TRUST_TIME, LISTED_AT_ONCE};
use crate::settings::SubjectConfig;
use crate::store::RegistryTransaction;
use crate::store::values::{ContextValue, SchemaPlace, StoredVersion};
use crate::subject::{SubjectName, SubjectPrefix};
use crate::version::{VersionSelector, Visibility};

/// The two steps of a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaDeletion {
    /// Records of the schema stay readable.
    Soft,
    /// Only after a soft one.
    Permanent,
}

impl RegistryCall<'_> {
    /// Deletes one version of a subject or all, and returns their numbers. Needs DELETE on the subject. An alias
    /// is followed only by a subject without versions, and an alias of its topic never.
    pub async fn delete(
        &self,
        subject: &SubjectName,
        selector: Option<VersionSelector>,
        deletion: SchemaDeletion,
    ) -> RegistryResult<Vec<i32>> {
        // A list shows the subject's own versions, so the caller means those.
        let subject = match self.begin().versions(subject).await?.is_empty() {
            true => self.configured_alias(subject).await?,
            false => subject.clone(),
        };
        self.require(AclOperation::Delete, &subject)?;
        let audit = self.audit("DeleteSchemas", &subject);
        let deleted = Box::pin(self.delete_versions(&subject, selector, deletion)).await;
        let numbers = deleted.as_deref().unwrap_or_default();
        let audit = audit.with("versions", format_args!("{numbers:?}"));
        audit.with("permanent", deletion == SchemaDeletion::Permanent).finish(&deleted);
        if deleted.is_ok() {
            delay(CACHE_TRUST_TIME).await;
        }
        deleted
    }

    async fn delete_versions(
        &self,
        subject: &SubjectName,
        selector: Option<VersionSelector>,
        deletion: SchemaDeletion,
    ) -> RegistryResult<Vec<i32>> {
        let mut attempts = self.attempts();
        loop {
            let transaction = &mut self.begin();
            let versions = transaction.versions(subject).await?;
            let chosen = match choose(subject, &versions, selector, deletion) {
                Ok(chosen) => chosen,
                // This may repeat a deletion that has timed out, and its client takes the refusal as a success.
                Err(error) => {
                    self.service().confirmed(Ok::<(), ServiceError>(())).await?;
                    return Err(error);
                }
            };
            transaction.settings(subject).await?.mode.check_writable(subject)?;
            check_referrers(transaction, subject, &chosen, selector, deletion).await?;
            match deletion {
                SchemaDeletion::Soft => hide(transaction, &chosen),
                SchemaDeletion::Permanent => remove(transaction, &chosen).await?,
            }
            if deletion == SchemaDeletion::Permanent && chosen.len() == versions.len() {
                transaction.put(self.keys.config(subject), None::<&SubjectConfig>);
                transaction.set_mode(subject, None);
            }
            transaction.invalidate_caches();
            if self.commit(transaction).await? {
                return Ok(chosen.iter().map(|version| version.number).collect());
            }
            attempts.after_conflict().await?;
        }
    }

    /// Removes a context without versions from the list. Needs ALTER_CONFIGS on the cluster.
    pub async fn delete_context(&self, context: &SubjectName) -> RegistryResult<()> {
        self.require_on_cluster(AclOperation::AlterConfigs)?;
        let mut attempts = self.attempts();
        loop {
            let transaction = &mut self.begin();
            let prefix = SubjectPrefix::InContext(context.parent());
            if !transaction.versions_with_prefix(&prefix).await?.is_empty() {
                let text = "The context is not empty: delete its subjects permanently first";
                return Err(RegistryErrorKind::ContextNotEmpty.saying(text));
            }
            let Some(ids) = transaction.context(context).await? else { return Ok(()) };
            transaction
                .put(self.keys.context(context), Some(&ContextValue { deleted: true, ..ids }));
            if self.commit(transaction).await? {
                self.audit("DeleteSchemaContext", context).succeed();
                return Ok(());
            }
            attempts.after_conflict().await?;
        }
    }
}

/// The versions that a deletion changes.
fn choose(
    subject: &SubjectName,
    versions: &[StoredVersion],
    selector: Option<VersionSelector>,
    deletion: SchemaDeletion,
) -> RegistryResult<Vec<StoredVersion>> {
    use RegistryErrorKind::{SubjectDeleted, SubjectNotDeleted, VersionDeleted, VersionNotDeleted};
    let is_soft = deletion == SchemaDeletion::Soft;
    let Some(selector) = selector else {
        let live: Vec<_> = versions.iter().filter(|version| version.is_live()).cloned().collect();
        return match (is_soft, live.is_empty()) {
            _ if versions.is_empty() => Err(RegistryError::unknown_subject(subject)),
            (true, true) => Err(SubjectDeleted.saying(format!(
                "Subject '{subject}' was soft deleted. Set permanent=true to delete it permanently"
            ))),
            (false, false) => Err(SubjectNotDeleted.saying(format!(
                "Subject '{subject}' was not deleted first: delete it without permanent=true"
            ))),
            (true, false) => Ok(live),
            (false, true) => Ok(versions.to_vec()),
        };
    };
    let is_live_only = is_soft && selector == VersionSelector::Latest;
    let visibility = if is_live_only { Visibility::Live } else { Visibility::All };
    let version = select(subject, versions, selector, visibility)?;
    let name = format!("Subject '{subject}' Version {}", version.number);
    match (is_soft, version.is_live()) {
        (true, false) => Err(VersionDeleted.saying(format!(
            "{name} was soft deleted. Set permanent=true to delete it permanently"
        ))),
        (false, true) => Err(VersionNotDeleted
            .saying(format!("{name} was not deleted first: delete it without permanent=true"))),
        _ => Ok(vec![version.clone()]),
    }
}

/// A live schema keeps its references live. A soft-deleted one keeps them stored, since its records are still read.
async fn check_referrers(
    transaction: &mut RegistryTransaction<'_>,
    subject: &SubjectName,
    chosen: &[StoredVersion],
    selector: Option<VersionSelector>,
    deletion: SchemaDeletion,
) -> RegistryResult<()> {
    let only = selector.and(chosen.first()).map(|version| version.number);
    let referrers = transaction.referrers(subject, only).await?;
    let uses = transaction.uses(&referrers).await?;
    let is_chosen = |used: &StoredVersion| {
        used.subject == *subject
            && chosen.binary_search_by_key(&used.number, |version| version.number).is_ok()
    };
    let is_obstacle = |used: &&StoredVersion| {
        (used.is_live() || deletion == SchemaDeletion::Permanent) && !is_chosen(used)
    };
    match uses.iter().flatten().find(is_obstacle) {
        None => Ok(()),
        Some(used) => Err(RegistryErrorKind::Referenced.saying(format!(
            "One or more references exist to the subject '{subject}', such as that of schema {}: delete those schemas first",
            used.value.id
        ))),
    }
}

fn hide(transaction: &mut RegistryTransaction<'_>, chosen: &[StoredVersion]) {
    for mut version in chosen.iter().cloned() {
        version.value.deleted = true;
        transaction.put_version(&version);
    }
}

/// `chosen` has versions of one subject, in order.
async fn remove(
    transaction: &mut RegistryTransaction<'_>,
    chosen: &[StoredVersion],
) -> RegistryResult<()> {
    chosen.iter().for_each(|version| transaction.remove_version(version));
    let places: BTreeSet<SchemaPlace> = chosen.iter().map(StoredVersion::schema).collect();
    let places = Vec::from_iter(places);
    let uses = transaction.uses(&places).await?;
    let is_chosen = |used: &StoredVersion| {
        let found = chosen.binary_search_by_key(&used.number, |version| version.number);
        found.is_ok_and(|at| chosen[at].subject == used.subject)
    };
    let unused = places.into_iter().zip(uses).filter(|(_, uses)| uses.iter().all(is_chosen));
    let unused: Vec<SchemaPlace> = unused.map(|(place, _)| place).collect();
    for part in unused.chunks(LISTED_AT_ONCE) {
        for (place, schema) in part.iter().zip(transaction.schemas(part).await?) {
            transaction.set_schema(place, &schema, None)?;
        }
    }
    Ok(())
}

//! Lists and reads subjects and their versions. A list has only the subjects that the caller may describe.

use std::collections::BTreeMap;

use ottla_model::AclOperation;

use super::RegistryCall;
use crate::error::{RegistryError, RegistryErrorKind, RegistryResult, soft_deleted};
use crate::store::RegistryTransaction;
use crate::store::values::StoredVersion;
use crate::subject::{SubjectName, SubjectPrefix};
use crate::version::{SubjectVersion, VersionSelector, Visibility};

impl RegistryCall<'_> {
    /// The subjects, in the order of context and name. A subject is deleted when all of its versions are.
    pub async fn subjects(
        &self,
        prefix: &SubjectPrefix,
        visibility: Visibility,
    ) -> RegistryResult<Vec<SubjectName>> {
        let _turn = self.parts.list_turns.acquire(self.caller.key()).await;
        let versions = self.begin().versions_with_prefix(prefix).await?;
        let subjects = versions.chunk_by(|left, right| left.subject == right.subject);
        let shown = subjects
            .filter(|versions| visibility.shows(!versions.iter().any(StoredVersion::is_live)));
        let names = shown.map(|versions| &versions[0].subject);
        Ok(names.filter(|subject| self.may_read(subject)).cloned().collect())
    }

    /// The numbers of a subject's versions. Needs DESCRIBE on the subject, like all reads of one.
    pub async fn versions(
        &self,
        subject: &SubjectName,
        visibility: Visibility,
    ) -> RegistryResult<Vec<i32>> {
        let numbers = self.signed_versions(subject, visibility).await?;
        Ok(numbers.into_iter().map(i32::abs).collect())
    }

    /// The same, with the numbers of soft-deleted versions negated.
    pub(crate) async fn signed_versions(
        &self,
        subject: &SubjectName,
        visibility: Visibility,
    ) -> RegistryResult<Vec<i32>> {
        let subject = self.unaliased(subject).await?;
        self.require(AclOperation::Describe, &subject)?;
        let versions = self.begin().versions(&subject).await?;
        if !versions.iter().any(|version| version.is_live() || visibility != Visibility::Live) {
            return Err(no_live_version(&subject, &versions));
        }
        let shown = versions.iter().filter(|version| visibility.shows(version.value.deleted));
        Ok(shown
            .map(|version| if version.is_live() { version.number } else { -version.number })
            .collect())
    }

    /// One version. If a subject of the default context lacks it, those of its name in other contexts are searched.
    pub async fn version(
        &self,
        subject: &SubjectName,
        selector: VersionSelector,
        visibility: Visibility,
    ) -> RegistryResult<SubjectVersion> {
        let subject = self.unaliased(subject).await?;
        self.require(AclOperation::Describe, &subject)?;
        let transaction = &mut self.begin();
        let versions = transaction.versions(&subject).await?;
        let error = match select(&subject, &versions, selector, visibility) {
            Ok(version) => return self.with_schema(transaction, version).await,
            Err(error) => error,
        };
        for namesake in self.namesakes(&subject).await? {
            let versions = transaction.versions(&namesake).await?;
            if let Ok(version) = select(&namesake, &versions, selector, visibility) {
                return self.with_schema(transaction, version).await;
            }
        }
        Err(error)
    }

    /// The newest version whose metadata has all of these properties.
    pub async fn version_with_properties(
        &self,
        subject: &SubjectName,
        properties: &BTreeMap<String, String>,
        visibility: Visibility,
    ) -> RegistryResult<SubjectVersion> {
        let subject = self.unaliased(subject).await?;
        self.require(AclOperation::Describe, &subject)?;
        let transaction = &mut self.begin();
        let mut versions = transaction.versions(&subject).await?;
        select(&subject, &versions, VersionSelector::Latest, visibility)?;
        versions.retain(|version| visibility.shows(version.value.deleted));
        for version in versions.iter().rev() {
            let content = transaction.schema_of(version).await?.content;
            if properties.iter().all(|(name, value)| content.property(name) == Some(value)) {
                return self.with_schema(transaction, version).await;
            }
        }
        Err(RegistryErrorKind::UnknownSchema.saying("Schema not found"))
    }

    /// The ids of the live schemas that refer to a version.
    pub async fn referrers(
        &self,
        subject: &SubjectName,
        selector: VersionSelector,
    ) -> RegistryResult<Vec<i32>> {
        let subject = self.unaliased(subject).await?;
        self.require(AclOperation::Describe, &subject)?;
        let transaction = &mut self.begin();
        let versions = transaction.versions(&subject).await?;
        let visibility =
            if selector == VersionSelector::Latest { Visibility::Live } else { Visibility::All };
        let number = select(&subject, &versions, selector, visibility)?.number;
        let referrers = transaction.referrers(&subject, Some(number)).await?;
        let uses = transaction.uses(&referrers).await?;
        let live =
            uses.iter().filter_map(|versions| versions.iter().find(|version| version.is_live()));
        Ok(live.map(|version| version.value.id).collect())
    }

    /// The contexts. The default one is the first.
    pub async fn contexts(&self) -> RegistryResult<Vec<SubjectName>> {
        let mut contexts = self.begin().contexts().await?;
        contexts.retain(|context| !context.context().is_empty());
        contexts.insert(0, SubjectName::default());
        Ok(contexts)
    }

    /// The subjects of other contexts with the name of one in the default context, as far as the caller may read them.
    pub(super) async fn namesakes(
        &self,
        subject: &SubjectName,
    ) -> RegistryResult<Vec<SubjectName>> {
        if !subject.context().is_empty() {
            return Ok(Vec::new());
        }
        let contexts = self.contexts().await?.into_iter().skip(1);
        let namesakes =
            contexts.map(|context| SubjectName::stored(context.context(), subject.name()));
        Ok(namesakes.filter(|namesake| self.may_read(namesake)).collect())
    }

    /// The subject that a request means: the one that its config `alias` names, or that of its topic's own name.
    ///
    /// A subject of a topic's alias that has versions of its own stays a subject of its own.
    pub(crate) async fn unaliased(&self, subject: &SubjectName) -> RegistryResult<SubjectName> {
        let configured = self.configured_alias(subject).await?;
        let topic = subject.topic().filter(|_| configured == *subject);
        let names = topic.and_then(|topic| self.service().names_of_topic(self.caller, topic));
        let Some(own) = names.map(|names| subject.with_topic(names.own.as_str())) else {
            return Ok(configured);
        };
        if own == *subject || !self.begin().versions(subject).await?.is_empty() {
            return Ok(configured);
        }
        self.configured_alias(&own).await
    }

    /// The subject that the config `alias` names, or the subject itself. An alias of an alias is not followed.
    pub(super) async fn configured_alias(
        &self,
        subject: &SubjectName,
    ) -> RegistryResult<SubjectName> {
        let alias = self.begin().settings(subject).await?.config.alias;
        match alias.filter(|alias| !alias.is_empty()) {
            Some(alias) => subject.parse_relative(&alias),
            None => Ok(subject.clone()),
        }
    }

    async fn with_schema(
        &self,
        transaction: &mut RegistryTransaction<'_>,
        version: &StoredVersion,
    ) -> RegistryResult<SubjectVersion> {
        self.confirm(transaction, version.revision).await?;
        Ok(version.with(transaction.schema_of(version).await?))
    }
}

/// One of a subject's versions.
pub(super) fn select<'v>(
    subject: &SubjectName,
    versions: &'v [StoredVersion],
    selector: VersionSelector,
    visibility: Visibility,
) -> RegistryResult<&'v StoredVersion> {
    let mut shown = versions.iter().filter(|version| visibility.shows(version.value.deleted));
    let latest = shown.clone().next_back().ok_or_else(|| no_live_version(subject, versions))?;
    let VersionSelector::Number(number) = selector else { return Ok(latest) };
    let found = shown.find(|version| version.number == number);
    found.ok_or_else(|| {
        let is_deleted =
            versions.iter().any(|version| version.number == number && !version.is_live());
        let hint = if is_deleted { format!(" {}", soft_deleted(number)) } else { String::new() };
        RegistryErrorKind::UnknownVersion.saying(format!("Version {number} not found.{hint}"))
    })
}

/// The error for a subject of which a request sees none of these versions.
pub(super) fn no_live_version(subject: &SubjectName, versions: &[StoredVersion]) -> RegistryError {
    let mut error = RegistryError::unknown_subject(subject);
    if let Some(last) = versions.last().filter(|last| !last.is_live()) {
        error.message = format!("{} {}", error.message, soft_deleted(last.number));
    }
    error
}

//! Finds the version of a subject that has a schema.
//!
//! An equal content is found by its digest. Beyond that, the newest versions are searched, and an equal text wins:
//!
//! * A request without annotations finds a version that has some: serializers send only the schema.
//! * `confluent:version` counts only if the request has it.
//! * A request without references finds a version that has some: serializers inline those of Avro.
//! * Another spelling is found, as [`Schema::comparable_text`] defines it.

use std::sync::Arc;

use ottla_model::AclOperation;
use ottla_schemas::{Schema, SchemaFormat};

use super::RegistryCall;
use super::candidate::SchemaCandidate;
use super::read::no_live_version;
use crate::content::{SchemaContent, SchemaMetadata, VERSION_PROPERTY};
use crate::error::{RegistryErrorKind, RegistryResult, soft_deleted};
use crate::limits::{
    LISTED_AT_ONCE, RESPELLED_BYTES_MAX, RESPELLED_VERSIONS_MIN, SEARCHED_VERSIONS_MAX,
};
use crate::store::RegistryTransaction;
use crate::store::values::{SchemaPlace, StoredSchema, StoredVersion};
use crate::subject::SubjectName;
use crate::version::{NewSchema, SubjectVersion, Visibility};

/// The flags of a look-up.
#[derive(Clone, Copy, Debug, Default)]
pub struct LookUpOptions {
    /// Whether the order of keys, fields and properties is ignored.
    pub normalize: bool,
    /// The versions that are searched.
    pub visibility: Visibility,
}

/// The request on whose behalf versions are searched.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SearchPurpose {
    LookUp,
    /// It adds a version rather than take one under which its Protobuf records would have other types.
    Registration,
}

/// The relation of a stored schema to a candidate, as far as their texts show it.
enum Likeness {
    Different,
    Equal,
    /// Only parsing decides.
    Possible,
}

impl RegistryCall<'_> {
    /// The version of a subject that has a schema. Needs DESCRIBE on the subject.
    pub async fn look_up(
        &self,
        subject: &SubjectName,
        schema: NewSchema,
        options: LookUpOptions,
    ) -> RegistryResult<SubjectVersion> {
        let subject = self.unaliased(subject).await?;
        self.require(AclOperation::Describe, &subject)?;
        let error = match self.look_up_in(&subject, &schema, options).await {
            Err(error) if error.is_not_found() => error,
            found => return found,
        };
        for namesake in self.namesakes(&subject).await? {
            match self.look_up_in(&namesake, &schema, options).await {
                Err(error) if !error.is_retriable() => {}
                found => return found,
            }
        }
        Err(error)
    }

    async fn look_up_in(
        &self,
        subject: &SubjectName,
        schema: &NewSchema,
        mut options: LookUpOptions,
    ) -> RegistryResult<SubjectVersion> {
        let mut transaction = self.begin();
        let all = transaction.versions(subject).await?;
        let (mut versions, hidden): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|version| options.visibility.shows(version.value.deleted));
        if versions.is_empty() {
            return Err(no_live_version(subject, &hidden));
        }
        options.normalize |= transaction.settings(subject).await?.config.normalize == Some(true);
        // A soft-deleted version may refer to another.
        options.visibility = Visibility::All;
        let mut candidate = self.candidate(&mut transaction, subject, schema, options).await?;
        candidate.normalizes |= candidate.content.format == SchemaFormat::Protobuf;
        versions.retain(|version| {
            schema.wanted_version().is_none_or(|wanted| wanted == version.number)
        });
        let found =
            self.find(&mut transaction, &versions, &candidate, SearchPurpose::LookUp).await?;
        if let Some(found) = found {
            return Ok(found);
        }
        candidate.parsed()?;
        let deleted: Vec<_> = hidden.into_iter().filter(|version| !version.is_live()).collect();
        let search = self.search_in(&mut transaction, &deleted, &candidate, SearchPurpose::LookUp);
        let hint =
            Box::pin(search).await?.map(|version| format!(". {}", soft_deleted(version.number)));
        Err(RegistryErrorKind::UnknownSchema
            .saying(format!("Schema not found{}", hint.unwrap_or_default())))
    }

    /// The newest of these versions that has the schema, once the archive has it.
    pub(super) async fn find(
        &self,
        transaction: &mut RegistryTransaction<'_>,
        versions: &[StoredVersion],
        candidate: &SchemaCandidate,
        purpose: SearchPurpose,
    ) -> RegistryResult<Option<SubjectVersion>> {
        let found = Box::pin(self.search_in(transaction, versions, candidate, purpose)).await?;
        let Some(version) = found else { return Ok(None) };
        self.confirm(transaction, version.revision).await?;
        Ok(Some(version.with(transaction.schema_of(version).await?)))
    }

    async fn search_in<'v>(
        &self,
        transaction: &mut RegistryTransaction<'_>,
        versions: &'v [StoredVersion],
        candidate: &SchemaCandidate,
        purpose: SearchPurpose,
    ) -> RegistryResult<Option<&'v StoredVersion>> {
        let Some(any) = versions.first() else { return Ok(None) };
        let equal = equal_schemas(transaction, &any.subject, &candidate.content).await?;
        let is_equal =
            |version: &&StoredVersion| equal.iter().any(|(id, _)| *id == version.value.id);
        if let Some(version) = versions.iter().rfind(is_equal) {
            return Ok(Some(version));
        }
        let mut possible = Vec::new();
        let mut possible_bytes = 0;
        let newest = &versions[versions.len().saturating_sub(SEARCHED_VERSIONS_MAX)..];
        for part in newest.rchunks(LISTED_AT_ONCE) {
            let places: Vec<SchemaPlace> = part.iter().map(StoredVersion::schema).collect();
            // A schema never changes, so these reads need not be conditions of the caller's commit.
            let schemas = self.begin().schemas(&places).await?;
            for (version, stored) in part.iter().zip(schemas).rev() {
                match likeness(candidate, &stored.content, version.number) {
                    Likeness::Different => {}
                    Likeness::Equal => return Ok(Some(version)),
                    Likeness::Possible => {
                        possible_bytes += stored.content.text.len();
                        let has_room = possible.len() < RESPELLED_VERSIONS_MIN
                            || possible_bytes <= RESPELLED_BYTES_MAX;
                        possible.extend(has_room.then_some(version));
                    }
                }
            }
        }
        self.first_spelling(possible, candidate, purpose).await
    }

    /// The first of these versions that is another spelling of the candidate.
    async fn first_spelling<'v>(
        &self,
        versions: Vec<&'v StoredVersion>,
        candidate: &SchemaCandidate,
        purpose: SearchPurpose,
    ) -> RegistryResult<Option<&'v StoredVersion>> {
        if versions.is_empty() {
            return Ok(None);
        }
        let normalizes = candidate.normalizes;
        let sent: &Arc<Schema> = candidate.parsed()?;
        let printed = Arc::clone(sent);
        let print = move || Arc::<str>::from(printed.comparable_text(normalizes));
        let wanted = self.service().work_for(self.caller, print).await;
        for version in versions {
            let stored = match self.parsed_version(version).await {
                // It was imported as text.
                Err(error) if error.kind == RegistryErrorKind::InvalidSchema => continue,
                stored => stored?,
            };
            let sent = Arc::clone(sent);
            let wanted = Arc::clone(&wanted);
            let compare = move || {
                stored.comparable_text(normalizes) == *wanted
                    && (purpose == SearchPurpose::LookUp || sent.is_read_by(&stored))
            };
            if self.service().work_for(self.caller, compare).await {
                return Ok(Some(version));
            }
        }
        Ok(None)
    }
}

fn likeness(candidate: &SchemaCandidate, stored: &SchemaContent, number: i32) -> Likeness {
    let wanted = &candidate.content;
    if stored.format != wanted.format || !has_annotations(candidate, stored, number) {
        return Likeness::Different;
    }
    let has_references = stored.references.len() == wanted.references.len()
        && wanted.references.iter().all(|reference| stored.references.contains(reference));
    if has_references && stored.text == wanted.text {
        return Likeness::Equal;
    }
    let is_possible = candidate.parsed().is_ok_and(|parsed| match has_references {
        true => candidate.normalizes || parsed.may_have_text(&stored.text),
        false => wanted.references.is_empty() && wanted.format == SchemaFormat::Avro,
    });
    if is_possible { Likeness::Possible } else { Likeness::Different }
}

fn has_annotations(candidate: &SchemaCandidate, stored: &SchemaContent, number: i32) -> bool {
    if candidate.is_bare {
        return true;
    }
    let wanted = &candidate.content;
    let has_version = |stated: &str| match stored.property(VERSION_PROPERTY) {
        Some(property) => property == stated,
        None => number.to_string() == stated,
    };
    stored.rule_set == wanted.rule_set
        && SchemaMetadata::are_equal_but_for_version(
            stored.metadata.as_ref(),
            wanted.metadata.as_ref(),
        )
        && candidate.stated_version.as_deref().is_none_or(has_version)
}

/// The schemas of a context with this content, by id. Only imports make more than one.
pub(super) async fn equal_schemas(
    transaction: &mut RegistryTransaction<'_>,
    subject: &SubjectName,
    content: &SchemaContent,
) -> RegistryResult<Vec<(i32, StoredSchema)>> {
    let mut places = transaction.with_guid(content.digest()).await?;
    places.retain(|place| place.context.context() == subject.context());
    let schemas = transaction.schemas(&places).await?;
    let by_id = places.iter().map(|place| place.id).zip(schemas);
    Ok(by_id.filter(|(_, schema)| schema.content == *content).collect())
}

//! Finds the version of a subject that has a schema.
//!
//! An equal content is found by its digest. Beyond that, a request without annotations finds a version that has some:
//! serializers send only the schema. A normalized request and a Protobuf descriptor also find another spelling.

use std::sync::Arc;

use ottla_model::AclOperation;
use ottla_schemas::{Schema, SchemaFormat};

use super::RegistryCall;
use crate::content::{SchemaContent, SchemaMetadata, json_of};
use crate::error::{RegistryError, RegistryErrorKind, RegistryResult};
use crate::limits::{ANNOTATION_BYTES_MAX, RESPELLED_VERSIONS_MAX};
use crate::rule_set::RuleSet;
use crate::settings::SubjectConfig;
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

/// The schema of a request, parsed and in the spelling that would be stored.
pub(super) struct SchemaCandidate {
    pub content: SchemaContent,
    pub parsed: Arc<Schema>,
    /// Whether the request has neither metadata nor a rule set.
    is_bare: bool,
    /// Whether a version with the same normalized text counts as equal.
    pub ignores_spelling: bool,
}

impl SchemaCandidate {
    pub fn check_strictly(&self, config: &SubjectConfig) -> RegistryResult<()> {
        match config.validate_new_schemas {
            Some(false) => Ok(()),
            _ => Ok(self.parsed.check_strictly()?),
        }
    }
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
        let mut versions = transaction.versions(subject).await?;
        versions.retain(|version| options.visibility.shows(version.value.deleted));
        if versions.is_empty() {
            return Err(RegistryError::unknown_subject(subject));
        }
        options.normalize |= transaction.settings(subject).await?.config.normalize == Some(true);
        // A soft-deleted version may refer to another.
        options.visibility = Visibility::All;
        let mut candidate = self.candidate(&mut transaction, subject, schema, options).await?;
        candidate.ignores_spelling |= candidate.content.format == SchemaFormat::Protobuf;
        versions.retain(|version| {
            schema.wanted_version().is_none_or(|wanted| wanted == version.number)
        });
        let found = self.find(&mut transaction, &versions, &candidate).await?;
        found.ok_or_else(|| RegistryErrorKind::UnknownSchema.saying("Schema not found"))
    }

    /// Parses a request. `options.visibility` applies to its references.
    pub(super) async fn candidate(
        &self,
        transaction: &mut RegistryTransaction<'_>,
        subject: &SubjectName,
        schema: &NewSchema,
        options: LookUpOptions,
    ) -> RegistryResult<SchemaCandidate> {
        let text = schema.schema.clone().filter(|text| !text.trim().is_empty());
        if !schema.schema_tags_to_add.is_empty() || !schema.schema_tags_to_remove.is_empty() {
            let text =
                "this registry does not edit tags: write them into the schema or its metadata";
            return Err(RegistryError::invalid_schema(text));
        }
        schema.rule_set.iter().try_for_each(RuleSet::check)?;
        let mut content = SchemaContent {
            format: schema.format()?,
            references: schema.references.clone(),
            metadata: SchemaMetadata::merged([None, schema.metadata.as_ref(), None]),
            rule_set: RuleSet::merged([None, schema.rule_set.as_ref(), None]),
            text: text.ok_or_else(|| RegistryError::invalid_schema("the field schema is empty"))?,
        };
        check_annotations(&content)?;
        self.pin_references(transaction, subject, &mut content.references).await?;
        let parsed =
            Arc::new(self.parse(transaction, subject, &content, options.visibility).await?);
        let is_descriptor = content.format == SchemaFormat::Protobuf && is_base64(&content.text);
        content.text = match options.normalize {
            true => self.normalized(&parsed).await,
            false => parsed.text().to_owned(),
        };
        if options.normalize {
            content.references.sort_by(|left, right| left.name.cmp(&right.name));
        }
        let is_bare = schema.metadata.is_none() && schema.rule_set.is_none();
        Ok(SchemaCandidate {
            content,
            parsed,
            is_bare,
            ignores_spelling: options.normalize || is_descriptor,
        })
    }

    async fn normalized(&self, schema: &Arc<Schema>) -> String {
        let schema = Arc::clone(schema);
        self.service().work_for(self.caller, move || schema.normalized_text()).await
    }

    /// The newest of these versions that has the schema, once the archive has it.
    pub(super) async fn find(
        &self,
        transaction: &mut RegistryTransaction<'_>,
        versions: &[StoredVersion],
        candidate: &SchemaCandidate,
    ) -> RegistryResult<Option<SubjectVersion>> {
        let Some(any) = versions.first() else { return Ok(None) };
        let equal = equal_schemas(transaction, &any.subject, &candidate.content).await?;
        let is_equal =
            |version: &&StoredVersion| equal.iter().any(|(id, _)| *id == version.value.id);
        let found = match versions.iter().rfind(is_equal) {
            Some(version) => Some(version),
            None => self.find_equivalent(transaction, versions, candidate).await?,
        };
        let Some(version) = found else { return Ok(None) };
        self.confirm(transaction, version.revision).await?;
        Ok(Some(version.with(transaction.schema_of(version).await?)))
    }

    async fn find_equivalent<'v>(
        &self,
        transaction: &mut RegistryTransaction<'_>,
        versions: &'v [StoredVersion],
        candidate: &SchemaCandidate,
    ) -> RegistryResult<Option<&'v StoredVersion>> {
        let wanted = &candidate.content;
        let normalized = match candidate.ignores_spelling {
            true => Some(self.normalized(&candidate.parsed).await),
            false if candidate.is_bare => None,
            false => return Ok(None),
        };
        let newest = &versions[versions.len().saturating_sub(RESPELLED_VERSIONS_MAX)..];
        for part in newest.rchunks(16) {
            let places: Vec<SchemaPlace> = part.iter().map(StoredVersion::schema).collect();
            for (version, stored) in part.iter().zip(transaction.schemas(&places).await?).rev() {
                let stored = stored.content;
                let has_annotations = candidate.is_bare
                    || (stored.metadata == wanted.metadata && stored.rule_set == wanted.rule_set);
                let has_references = stored.references.len() == wanted.references.len()
                    && wanted
                        .references
                        .iter()
                        .all(|reference| stored.references.contains(reference));
                if stored.format != wanted.format || !has_annotations || !has_references {
                    continue;
                }
                if stored.text == wanted.text {
                    return Ok(Some(version));
                }
                if let Some(normalized) = &normalized
                    && *normalized == self.normalized(&self.parsed_version(version).await?).await
                {
                    return Ok(Some(version));
                }
            }
        }
        Ok(None)
    }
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

pub(super) fn check_annotations(content: &SchemaContent) -> RegistryResult<()> {
    let bytes = json_of(&content.metadata).len() + json_of(&content.rule_set).len();
    if bytes.max(json_of(&content.references).len()) > ANNOTATION_BYTES_MAX {
        return Err(RegistryError::invalid_schema(format!(
            "its metadata with its rule set, and its list of references, may each have {ANNOTATION_BYTES_MAX} bytes"
        )));
    }
    Ok(())
}

/// The text of a `.proto` file has spaces or semicolons.
fn is_base64(text: &str) -> bool {
    text.trim().bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte))
}

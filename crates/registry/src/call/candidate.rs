//! The schema of a request, parsed and in the spelling that would be stored.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_schemas::limits::SCHEMA_BYTES_MAX;
use ottla_schemas::{Schema, SchemaError, SchemaFormat};

use super::RegistryCall;
use super::look_up::LookUpOptions;
use super::parse::prepare_parse;
use crate::content::{SchemaContent, SchemaMetadata, VERSION_PROPERTY, json_of};
use crate::error::{RegistryError, RegistryResult};
use crate::limits::ANNOTATION_BYTES_MAX;
use crate::rule_set::RuleSet;
use crate::settings::SubjectConfig;
use crate::store::RegistryTransaction;
use crate::subject::SubjectName;
use crate::version::NewSchema;

/// A schema that is looked up, checked, registered or imported.
pub(super) struct SchemaCandidate {
    pub content: SchemaContent,
    /// An error if only another registry parses the text. An import then stores the text as it is, and a look-up finds it.
    parsed: Result<Arc<Schema>, SchemaError>,
    /// Whether the request has neither metadata nor a rule set.
    pub is_bare: bool,
    /// Whether a version with the same normalized text counts as equal.
    pub normalizes: bool,
    /// The `confluent:version` of the request, which a version must have as that property or as its number.
    pub stated_version: Option<String>,
}

impl SchemaCandidate {
    pub fn parsed(&self) -> RegistryResult<&Arc<Schema>> {
        self.parsed.as_ref().map_err(RegistryError::invalid_schema)
    }

    /// The checks that an import skips.
    pub fn check_as_new(&self, request: &NewSchema, config: &SubjectConfig) -> RegistryResult<()> {
        let parsed = self.parsed()?;
        if config.validate_rules != Some(false) {
            request.rule_set.iter().try_for_each(RuleSet::check)?;
        }
        let mut by_name = BTreeMap::new();
        let mut references = self.content.references.iter();
        if !references
            .all(|reference| *by_name.entry(&reference.name).or_insert(reference) == reference)
        {
            return Err(RegistryError::invalid_schema("two references have the same name"));
        }
        match config.validate_new_schemas {
            Some(false) => Ok(()),
            _ => Ok(parsed.check_strictly()?),
        }
    }
}

impl RegistryCall<'_> {
    /// Parses a request. `options.visibility` applies to its references.
    pub(super) async fn candidate(
        &self,
        transaction: &mut RegistryTransaction<'_>,
        subject: &SubjectName,
        schema: &NewSchema,
        options: LookUpOptions,
    ) -> RegistryResult<SchemaCandidate> {
        let mut content = content_of(schema)?;
        self.pin_references(transaction, subject, &mut content.references).await?;
        let parse = prepare_parse(transaction, subject, &content, options.visibility).await?;
        let parsed = self.service().work_for(self.caller, parse).await.map(Arc::new);
        let is_descriptor = content.format == SchemaFormat::Protobuf && is_base64(&content.text);
        match &parsed {
            Ok(parsed) if options.normalize => {
                let parsed = Arc::clone(parsed);
                let normalize = move || parsed.normalized_text();
                content.text = self.service().work_for(self.caller, normalize).await;
                content.references.sort_by(|left, right| left.name.cmp(&right.name));
            }
            Ok(parsed) => content.text = parsed.text().to_owned(),
            Err(error) => {
                let is_storable = content.text.len() <= SCHEMA_BYTES_MAX && !is_descriptor;
                if !is_storable || !error.is_tolerated_elsewhere() {
                    return Err(RegistryError::invalid_schema(error));
                }
            }
        }
        Ok(SchemaCandidate {
            stated_version: content.property(VERSION_PROPERTY).map(str::to_owned),
            content,
            parsed,
            is_bare: schema.metadata.is_none() && schema.rule_set.is_none(),
            normalizes: options.normalize || is_descriptor,
        })
    }
}

fn content_of(schema: &NewSchema) -> RegistryResult<SchemaContent> {
    if !schema.schema_tags_to_add.is_empty() || !schema.schema_tags_to_remove.is_empty() {
        let text = "this registry does not edit tags: write them into the schema or its metadata";
        return Err(RegistryError::invalid_schema(text));
    }
    let text = schema.schema.clone().filter(|text| !text.trim().is_empty());
    let content = SchemaContent {
        format: schema.format()?,
        references: schema.references.clone(),
        metadata: SchemaMetadata::merged([None, schema.metadata.as_ref(), None]),
        rule_set: RuleSet::merged([None, schema.rule_set.as_ref(), None]),
        text: text.ok_or_else(|| RegistryError::invalid_schema("the field schema is empty"))?,
    };
    check_annotations(&content)?;
    Ok(content)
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

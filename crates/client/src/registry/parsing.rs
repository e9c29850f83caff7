//! A registry's schemas, parsed together with the schemas that they refer to.

use std::collections::BTreeSet;

use ottla_model::printable;
use ottla_schemas::{ReferencedSchema, Schema, SchemaFormat, SchemaKey, WorkBudget};

use super::RegistryClient;
use super::documents::{RemoteReference, RemoteSchema, VersionChoice};
use super::requests::RemoteVisibility;
use crate::failure::Failure;
use crate::limits::{REFERENCED_BYTES_MAX, REFERENCED_SCHEMAS_MAX};

/// A version of a subject, ready to encode and decode.
pub struct ParsedVersion {
    /// The schema's id.
    pub id: i32,
    /// The version's number.
    pub version: i32,
    /// The schema.
    pub schema: Schema,
}

/// A step of the walk through the references, which lists dependencies first.
enum ReferenceVisit {
    Fetch(RemoteReference),
    List(ReferencedSchema),
}

/// Parses a schema with the transitive closure of its references.
///
/// # Errors
/// For an unknown type or an invalid schema.
pub fn parse_remote(
    schema: &RemoteSchema,
    references: &[ReferencedSchema],
) -> Result<Schema, Failure> {
    let unknown =
        || Failure::new(printable(&format!("unknown schema type {}", schema.schema_type)));
    let format = SchemaFormat::from_name(&schema.schema_type).ok_or_else(unknown)?;
    Schema::parse(format, &schema.schema, references, &mut WorkBudget::for_schema())
        .map_err(|error| Failure::new(printable(&format!("invalid {format} schema: {error}"))))
}

impl RegistryClient {
    /// The schema with an id or a GUID. `subject` selects the context of an id.
    ///
    /// # Errors
    /// Of the kind `NotFound` if the registry has no such schema.
    pub async fn parsed(&self, key: SchemaKey, subject: Option<&str>) -> Result<Schema, Failure> {
        let schema = self.schema(key, subject).await?;
        Box::pin(self.parse(&schema, subject.unwrap_or_default())).await
    }

    /// A live version of a subject.
    ///
    /// # Errors
    /// Of the kind `NotFound` if the registry has no such subject or version.
    pub async fn parsed_version(
        &self,
        subject: &str,
        version: VersionChoice,
    ) -> Result<ParsedVersion, Failure> {
        let found = self.version(subject, version, RemoteVisibility::Live).await?;
        let schema = Box::pin(self.parse(&found.content, &found.subject)).await?;
        Ok(ParsedVersion { id: found.id, version: found.version, schema })
    }

    /// Parses a schema of `subject` whose references are in this registry.
    ///
    /// # Errors
    /// For an invalid schema or a missing reference.
    pub async fn parse(&self, schema: &RemoteSchema, subject: &str) -> Result<Schema, Failure> {
        parse_remote(schema, &self.referenced(&schema.references, subject).await?)
    }

    /// The transitive closure of the references of a schema of `subject`, dependencies first.
    ///
    /// # Errors
    /// For a missing version, or more than the limits allow.
    pub async fn referenced(
        &self,
        references: &[RemoteReference],
        subject: &str,
    ) -> Result<Vec<ReferencedSchema>, Failure> {
        let mut pending: Vec<ReferenceVisit> = visits(references, subject).collect();
        let mut names = BTreeSet::new();
        let mut listed = Vec::new();
        let mut bytes = 0;
        while let Some(visit) = pending.pop() {
            let reference = match visit {
                ReferenceVisit::Fetch(reference) if names.insert(reference.name.clone()) => {
                    reference
                }
                ReferenceVisit::Fetch(_) => continue,
                ReferenceVisit::List(schema) => {
                    listed.push(schema);
                    continue;
                }
            };
            let visibility = if reference.version < 0 {
                RemoteVisibility::Live
            } else {
                RemoteVisibility::WithDeleted
            };
            let found =
                self.version(&reference.subject, reference.choice(), visibility).await?.content;
            bytes += found.schema.len() + size_of_val(found.references.as_slice());
            if names.len() > REFERENCED_SCHEMAS_MAX || bytes > REFERENCED_BYTES_MAX {
                return Err(Failure::new(format!(
                    "the schema refers to more than {REFERENCED_SCHEMAS_MAX} schemas or {REFERENCED_BYTES_MAX} bytes"
                )));
            }
            pending.push(ReferenceVisit::List(ReferencedSchema {
                name: reference.name,
                text: found.schema,
            }));
            pending.extend(visits(&found.references, &reference.subject));
        }
        Ok(listed)
    }
}

/// The visits of a schema's references, for a stack: the first comes last.
fn visits(references: &[RemoteReference], referrer: &str) -> impl Iterator<Item = ReferenceVisit> {
    references.iter().rev().map(move |reference| {
        let subject = reference.subject_from(referrer);
        ReferenceVisit::Fetch(RemoteReference { subject, ..reference.clone() })
    })
}

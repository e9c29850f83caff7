//! The registration and the deletion of schemas. The registry checks the rights, and writes the audit log.

use ottla_registry::{
    NewSchema, RegisterOptions, SchemaDeletion, SchemaReference, SubjectName, VersionSelector,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schemas::VersionSummary;
use super::{ApiCall, ApiResult};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct TypedSchema {
    /// The subject; `:.context:name` in another context.
    subject: String,
    /// `AVRO`, which is the default, `PROTOBUF` or `JSON`.
    schema_type: Option<String>,
    /// Its text.
    schema: String,
    /// The schemas that it imports.
    #[serde(default)]
    references: Vec<SchemaReference>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SubjectRemoval {
    /// The subject; `:.context:name` in another context.
    subject: String,
    /// Removes a soft-deleted subject, whose records can then no longer be decoded.
    #[serde(default)]
    permanent: bool,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct VersionRemoval {
    /// The subject; `:.context:name` in another context.
    subject: String,
    /// One of its versions.
    version: i32,
    /// Removes a soft-deleted version, whose records can then no longer be decoded.
    #[serde(default)]
    permanent: bool,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct RemovedVersions {
    /// Their numbers.
    versions: Vec<i32>,
}

pub(super) async fn register_schema(
    call: &ApiCall,
    typed: TypedSchema,
) -> ApiResult<VersionSummary> {
    let (_, caller) = call.caller()?;
    let registry = call.registry()?;
    let registry = registry.call(&caller);
    let TypedSchema { subject, schema_type, schema, references } = typed;
    let subject = SubjectName::parse(&subject)?;
    let schema =
        NewSchema { schema: Some(schema), schema_type, references, ..NewSchema::default() };
    let registered =
        Box::pin(registry.register(&subject, schema, RegisterOptions::default())).await?;
    Ok(VersionSummary::from(&registered))
}

pub(super) async fn delete_subject(
    call: &ApiCall,
    removal: SubjectRemoval,
) -> ApiResult<RemovedVersions> {
    delete(call, &removal.subject, None, removal.permanent).await
}

pub(super) async fn delete_schema(
    call: &ApiCall,
    removal: VersionRemoval,
) -> ApiResult<RemovedVersions> {
    let selector = VersionSelector::Number(removal.version);
    delete(call, &removal.subject, Some(selector), removal.permanent).await
}

async fn delete(
    call: &ApiCall,
    subject: &str,
    selector: Option<VersionSelector>,
    is_permanent: bool,
) -> ApiResult<RemovedVersions> {
    let (_, caller) = call.caller()?;
    let registry = call.registry()?;
    let registry = registry.call(&caller);
    let subject = SubjectName::parse(subject)?;
    let deletion = if is_permanent { SchemaDeletion::Permanent } else { SchemaDeletion::Soft };
    let versions = Box::pin(registry.delete(&subject, selector, deletion)).await?;
    Ok(RemovedVersions { versions })
}

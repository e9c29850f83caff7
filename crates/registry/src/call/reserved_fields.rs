//! The config `validateFields`: the metadata of a schema lists names that no field may have.

use std::collections::BTreeSet;

use ottla_schemas::SchemaFormat;
use ottla_schemas::json::excerpt;

use super::RegistryCall;
use super::candidate::SchemaCandidate;
use crate::content::SchemaContent;
use crate::error::{RegistryError, RegistryResult};
use crate::limits::REASONS_MAX;
use crate::store::RegistryTransaction;
use crate::store::values::StoredVersion;

/// The property with the reserved names, separated by commas.
const RESERVED_PROPERTY: &str = "confluent:reserved";

/// Confluent's stream processors keep the properties of a JSON Schema with this prefix for themselves.
const SYSTEM_PREFIX: &str = "$$";

impl RegistryCall<'_> {
    /// The candidate's fields with reserved names, and the names of the latest version that it no longer reserves.
    pub(super) async fn reserved_field_conflicts(
        &self,
        transaction: &mut RegistryTransaction<'_>,
        candidate: &SchemaCandidate,
        latest: Option<&StoredVersion>,
    ) -> RegistryResult<Vec<String>> {
        let parsed = candidate.parsed()?.clone();
        let fields = self.service().work_for(self.caller, move || parsed.top_level_fields()).await;
        if candidate.content.format == SchemaFormat::Json
            && fields.iter().any(|name| name.starts_with(SYSTEM_PREFIX))
        {
            let text = format!("with validateFields, no property begins with {SYSTEM_PREFIX}");
            return Err(RegistryError::invalid_schema(text));
        }
        let reserved = reserved_names(&candidate.content);
        let used = fields.iter().filter(|name| reserved.contains(name.as_str()));
        let mut reasons: Vec<String> = used
            .map(|name| {
                format!(
                    "the field '{}' is listed in {RESERVED_PROPERTY} (validateFields)",
                    excerpt(name)
                )
            })
            .collect();
        if let Some(latest) = latest {
            let before = transaction.schema_of(latest).await?.content;
            reasons.extend(reserved_names(&before).difference(&reserved).take(REASONS_MAX).map(|name| {
                format!(
                    "{RESERVED_PROPERTY} lacks '{}', which version {} has reserved (validateFields)",
                    excerpt(name),
                    latest.number
                )
            }));
        }
        reasons.truncate(REASONS_MAX);
        Ok(reasons)
    }
}

fn reserved_names(content: &SchemaContent) -> BTreeSet<&str> {
    let names = content.property(RESERVED_PROPERTY).unwrap_or_default().split(',');
    names.map(str::trim).filter(|name| !name.is_empty()).collect()
}

//! The aliases of the request's namespace.

use ottla_client::namespaces::AliasRow;
use ottla_service::{DescribedAlias, NewAlias};
use schemars::JsonSchema;
use serde::Deserialize;

use super::list::{ApiList, ListQuery};
use super::operation::NoFields;
use super::topic_changes::refusal;
use super::{ApiCall, ApiResult};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct AliasCreation {
    /// The new name.
    name: String,
    /// An existing topic.
    topic: String,
    /// The topic's namespace, if it is another one. The alias is then read-only.
    from: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct AliasRemoval {
    /// The alias.
    name: String,
}

fn row_of(alias: DescribedAlias) -> AliasRow {
    AliasRow {
        name: alias.name.to_string(),
        id: alias.id.to_string(),
        topic: alias.topic.map(|topic| topic.to_string()),
        from: alias.topic_namespace.map(|namespace| namespace.to_string()),
        is_read_only: alias.is_read_only,
    }
}

pub(super) async fn list_aliases(call: &ApiCall, query: ListQuery) -> ApiResult<ApiList<AliasRow>> {
    let (service, caller) = call.caller()?;
    let rows = service.list_aliases(&caller).await?.into_iter().map(row_of);
    Ok(query.page(rows, |row| [&row.name, row.topic.as_deref().unwrap_or_default()]))
}

pub(super) async fn create_alias(call: &ApiCall, creation: AliasCreation) -> ApiResult<AliasRow> {
    let (service, caller) = call.caller()?;
    let alias = NewAlias {
        name: &creation.name,
        topic: &creation.topic,
        topic_namespace: creation.from.as_deref(),
    };
    Ok(row_of(Box::pin(service.create_alias(&caller, alias)).await.map_err(refusal)?))
}

pub(super) async fn delete_alias(call: &ApiCall, removal: AliasRemoval) -> ApiResult<NoFields> {
    let (service, caller) = call.caller()?;
    Box::pin(service.delete_alias(&caller, &removal.name)).await?;
    Ok(NoFields {})
}

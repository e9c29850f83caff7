//! Namespaces. The service layer shows a namespace's user only its own.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use ottla_client::namespaces::{CountedNames, NamespaceInventory, NamespaceRow};
use ottla_control_api::namespace_limits::NamespaceLimit;
use ottla_monitor::inspection::ObservedPart;
use ottla_service::NamespaceSummary;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::list::{ApiList, ListQuery};
use super::operation::NoFields;
use super::{ApiCall, ApiError, ApiResult};
use crate::limits::{NAMESPACE_FIGURES_TIME_MAX, NAMESPACE_NAMES_MAX};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NamespaceQuery {
    /// The namespace's name.
    name: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NamespaceEdit {
    /// The namespace's name: up to 40 of `a-z`, `0-9` and `-`, beginning with a letter.
    name: String,
    /// Limits by name; null stands for none. Bytes take units, as in `10MiB`.
    #[serde(default)]
    limits: BTreeMap<String, Option<String>>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct NamespaceRemoval {
    /// The namespace's name.
    name: String,
    /// The cluster id that it must have, so that a later namespace of that name stays.
    cluster_id: Option<String>,
}

/// A limit that a namespace can have.
#[derive(Serialize, JsonSchema)]
pub(super) struct KnownLimit {
    name: String,
    documentation: &'static str,
}

fn row_of(summary: NamespaceSummary) -> NamespaceRow {
    NamespaceRow {
        name: summary.name.to_string(),
        cluster_id: summary.cluster_id.to_string(),
        is_deleting: summary.is_deleting,
        limits: summary.limits,
    }
}

fn counted_names(mut names: Vec<String>) -> CountedNames {
    let count = names.len();
    names.truncate(NAMESPACE_NAMES_MAX);
    CountedNames { count, names }
}

pub(super) async fn list_namespaces(
    call: &ApiCall,
    query: ListQuery,
) -> ApiResult<ApiList<NamespaceRow>> {
    let (service, caller) = call.caller()?;
    let rows = service.list_namespaces(&caller).await?.into_iter().map(row_of);
    Ok(query.page(rows, |row| [&row.name]))
}

pub(super) async fn list_namespace_limits(
    _: &ApiCall,
    _: NoFields,
) -> ApiResult<ApiList<KnownLimit>> {
    let known =
        |limit: NamespaceLimit| KnownLimit { name: limit.to_string(), documentation: limit.doc() };
    let items: Vec<_> = NamespaceLimit::all().map(known).collect();
    Ok(ApiList { total: items.len(), items })
}

pub(super) async fn get_namespace(
    call: &ApiCall,
    query: NamespaceQuery,
) -> ApiResult<NamespaceInventory> {
    let (service, caller) = call.caller()?;
    let contents = Box::pin(service.describe_namespace(&caller, &query.name)).await?;
    let name = &contents.summary.name;
    let tables = service.security().store.snapshot().filter(|_| !name.is_default());
    let id = tables.and_then(|tables| Some(tables.namespace(name)?.id)).unwrap_or(0);
    let part = ObservedPart::Namespace { name: name.to_string(), id: id.to_string() };
    let observed = timeout(NAMESPACE_FIGURES_TIME_MAX, call.reporter().await?.observed(part)).await;
    Ok(NamespaceInventory {
        namespace: row_of(contents.summary),
        topics: counted_names(contents.topics),
        partitions: contents.partitions,
        aliases: counted_names(contents.aliases),
        groups: counted_names(contents.groups),
        transactional_ids: counted_names(contents.transactional_ids),
        users: counted_names(contents.users),
        subjects: counted_names(contents.subjects),
        tables: counted_names(contents.tables),
        acls: contents.acls,
        quotas: contents.quotas,
        tokens: contents.tokens,
        figures: observed.ok().and_then(Result::ok).flatten(),
    })
}

pub(super) async fn create_namespace(
    call: &ApiCall,
    edit: NamespaceEdit,
) -> ApiResult<NamespaceRow> {
    let (service, caller) = call.caller()?;
    let limits = edit.limits.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
    Ok(row_of(Box::pin(service.create_namespace(&caller, &edit.name, limits)).await?))
}

pub(super) async fn alter_namespace(
    call: &ApiCall,
    edit: NamespaceEdit,
) -> ApiResult<NamespaceRow> {
    let (service, caller) = call.caller()?;
    Ok(row_of(Box::pin(service.alter_namespace(&caller, &edit.name, edit.limits)).await?))
}

pub(super) async fn delete_namespace(
    call: &ApiCall,
    removal: NamespaceRemoval,
) -> ApiResult<NoFields> {
    let (service, caller) = call.caller()?;
    if let Some(id) = &removal.cluster_id {
        let mut present = service.list_namespaces(&caller).await?.into_iter().map(row_of);
        if present.any(|row| row.name == removal.name && row.cluster_id != *id) {
            let message = "the namespace of this name is another one by now; nothing was deleted";
            return Err(ApiError::new(StatusCode::CONFLICT, message));
        }
    }
    Box::pin(service.delete_namespace(&caller, &removal.name)).await?;
    Ok(NoFields {})
}

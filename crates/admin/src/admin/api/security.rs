//! Users, ACLs, quotas and open transactions.

use std::collections::BTreeMap;

use ottla_authorizer::AclFilter;
use ottla_model::Principal;
use ottla_sasl::limits::PRINCIPAL_BYTES_MAX;
use ottla_service::RevokedAccess;
use ottla_service::security::quotas::entities;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::list::{ApiList, ListQuery};
use super::{ApiCall, ApiError, ApiResult};

#[derive(Serialize, JsonSchema)]
pub(super) struct UserDetail {
    name: String,
    /// Those of its stored credentials.
    mechanisms: Vec<&'static str>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct AclDetail {
    principal: String,
    host: String,
    permission: &'static str,
    operation: &'static str,
    resource_type: &'static str,
    pattern_type: &'static str,
    resource_name: String,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct QuotaDetail {
    /// The clients that it is for, such as `user="alice" client-id=<default>`.
    entity: String,
    /// The same by type; null stands for the default.
    parts: BTreeMap<&'static str, Option<String>>,
    quota: &'static str,
    value: f64,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct TransactionDetail {
    /// The transactional id.
    id: String,
    producer_id: i64,
    /// Milliseconds since 1970.
    started: i64,
    timeout_ms: i32,
}

pub(super) async fn list_users(call: &ApiCall, query: ListQuery) -> ApiResult<ApiList<UserDetail>> {
    let (service, caller) = call.caller()?;
    let stored = service.describe_users(&caller).await?;
    let users = stored.users().map(|name| UserDetail {
        name: name.to_string(),
        mechanisms: stored.credentials_of(name).map(|(mechanism, _)| mechanism.name()).collect(),
    });
    Ok(query.page(users, |user| [&user.name]))
}

pub(super) async fn list_acls(call: &ApiCall, query: ListQuery) -> ApiResult<ApiList<AclDetail>> {
    let (service, caller) = call.caller()?;
    let acls = service.describe_acls(&caller, Some(&AclFilter::default())).await?;
    let acls = acls.into_iter().map(|acl| AclDetail {
        principal: acl.principal.to_string(),
        host: acl.host.to_string(),
        permission: acl.permission.name(),
        operation: acl.operation.name(),
        resource_type: acl.resource.kind.name(),
        pattern_type: acl.resource.pattern.name(),
        resource_name: acl.resource.name.to_string(),
    });
    Ok(query.page(acls, |acl| [&acl.principal, &acl.resource_name]))
}

pub(super) async fn list_quotas(
    call: &ApiCall,
    query: ListQuery,
) -> ApiResult<ApiList<QuotaDetail>> {
    let (service, caller) = call.caller()?;
    let stored = service.stored_quotas(&caller).await?;
    let rows = stored.quotas().flat_map(|(entity, quotas)| {
        quotas.iter().map(move |(kind, value)| {
            let texts = entities::parts(entity).map(|(kind, name)| match name {
                Some(name) => format!("{kind}={name:?}"),
                None => format!("{kind}=<default>"),
            });
            let parts = entities::parts(entity).map(|(kind, name)| (kind, name.map(str::to_owned)));
            let entity = texts.collect::<Vec<_>>().join(" ");
            QuotaDetail { entity, parts: parts.collect(), quota: kind.name(), value }
        })
    });
    Ok(query.page(rows, |one| [&one.entity]))
}

pub(super) async fn list_transactions(
    call: &ApiCall,
    query: ListQuery,
) -> ApiResult<ApiList<TransactionDetail>> {
    let (service, caller) = call.caller()?;
    let mut open = service.open_transactions(&caller).await?;
    open.sort_by_key(|one| one.started);
    let open = open.into_iter().map(|one| TransactionDetail {
        id: one.id.as_str().to_owned(),
        producer_id: one.producer.id.0,
        started: one.started.0,
        timeout_ms: one.timeout_ms,
    });
    Ok(query.page(open, |one| [&one.id]))
}

/// The user whose access ends.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Revocation {
    /// Its name, with or without `User:`.
    #[schemars(length(min = 1, max = 1_024))]
    pub user: String,
}

/// The effect of a revocation, besides the end of the user's connections, sessions and tunnels.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RevocationOutcome {
    /// The delegation tokens that were removed.
    pub tokens: usize,
    /// The groups whose dead letters wait for a new owner.
    pub dead_letter_groups: usize,
    /// Whether the user has a password, with which it can log in again.
    pub has_password: bool,
}

pub(super) async fn revoke_user(call: &ApiCall, input: Revocation) -> ApiResult<RevocationOutcome> {
    let name = input.user.strip_prefix("User:").unwrap_or(&input.user);
    let user = Principal::user(name);
    let is_nobody = user.is_anonymous() || name == "*" || name.starts_with("Group:");
    if is_nobody || !(1..=PRINCIPAL_BYTES_MAX).contains(&name.len()) {
        let message = format!(
            "expected the name of one user that logs in, of at most {PRINCIPAL_BYTES_MAX} bytes; \
             the rights of a group end with its ACLs"
        );
        return Err(ApiError::invalid(message));
    }
    let (service, caller) = call.caller()?;
    let RevokedAccess { tokens, letter_groups, has_password } =
        service.revoke_user(&caller, user).await?;
    Ok(RevocationOutcome { tokens, dead_letter_groups: letter_groups, has_password })
}

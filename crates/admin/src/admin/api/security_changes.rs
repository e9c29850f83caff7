//! Changes of users, ACLs and quotas. The service layer checks the rights, and writes the audit log.
//!
//! As with the commands, a new rule that would never match is refused, and one with a doubtful name gets a warning.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use ottla_authorizer::{AclFilter, PatternFilter};
use ottla_client::quotas::assignment;
use ottla_client::rule_flaws::{acl_flaw, acl_warning, entity_flaw, entity_warning, user_flaw};
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, PatternType, Principal, ResourceType,
    ScramMechanism,
};
use ottla_sasl::limits::{ITERATIONS_MIN, PRINCIPAL_BYTES_MAX};
use ottla_sasl::{new_salt, salted_password};
use ottla_service::security::quotas::entities;
use ottla_service::security::scram;
use ottla_service::{CredentialChange, QuotaAlteration};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::operation::NoFields;
use super::{ApiCall, ApiError, ApiResult, only};

/// The longest password, which bounds the work of its hash.
const PASSWORD_BYTES_MAX: usize = 1_024;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct UserPassword {
    /// The user's name.
    user: String,
    /// The node stores only its hashes.
    password: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct UserRemoval {
    /// The user's name.
    user: String,
}

/// One ACL, with the words of the list.
#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct AclWords {
    /// Such as `User:alice`.
    principal: String,
    /// An IP address, or `*`.
    host: String,
    /// `ALLOW` or `DENY`.
    permission: String,
    /// Such as `READ`.
    operation: String,
    /// Such as `TOPIC`.
    resource_type: String,
    /// `LITERAL` or `PREFIXED`.
    pattern_type: String,
    /// A name, a prefix, or `*`. That of the cluster is `kafka-cluster`.
    resource_name: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct QuotaEdit {
    /// The names of the clients by their type: `user`, `client-id` or `ip`. Null stands for the default.
    parts: BTreeMap<String, Option<String>>,
    /// Such as `producer_byte_rate`.
    quota: String,
    /// A number, with a unit for bytes, as in `10MiB`. Null removes the quota.
    value: Option<String>,
}

/// A credential before its password is known.
#[derive(Clone, Copy)]
struct HashTerms {
    mechanism: ScramMechanism,
    iterations: u32,
}

pub(super) async fn create_user(call: &ApiCall, input: UserPassword) -> ApiResult<NoFields> {
    let flaw = match input.user.as_str() {
        name if name.len() > PRINCIPAL_BYTES_MAX => Some("it is too long"),
        name if name.starts_with("User:") => Some("a name has no User: before it"),
        name => user_flaw(name),
    };
    if let Some(flaw) = flaw {
        return Err(ApiError::invalid(format!("this is no name for a user: {flaw}")));
    }
    if !stored_terms(call, &input.user).await?.is_empty() {
        let message = "this user exists; change its password instead";
        return Err(ApiError::new(StatusCode::CONFLICT, message));
    }
    let terms = [ScramMechanism::Sha256, ScramMechanism::Sha512]
        .map(|mechanism| HashTerms { mechanism, iterations: ITERATIONS_MIN });
    store_password(call, input, terms.into()).await
}

/// The user keeps its mechanisms and their iterations.
pub(super) async fn alter_user(call: &ApiCall, input: UserPassword) -> ApiResult<NoFields> {
    let terms = existing_terms(call, &input.user).await?;
    store_password(call, input, terms).await
}

pub(super) async fn delete_user(call: &ApiCall, input: UserRemoval) -> ApiResult<NoFields> {
    let (service, caller) = call.caller()?;
    let deletions = existing_terms(call, &input.user).await?.into_iter().map(|terms| {
        let user = input.user.as_str().into();
        Ok(CredentialChange { user, mechanism: terms.mechanism, credential: None })
    });
    let results = service.alter_users(&caller, deletions.collect()).await?;
    results.into_iter().collect::<Result<(), _>>()?;
    Ok(NoFields {})
}

async fn stored_terms(call: &ApiCall, user: &str) -> ApiResult<Vec<HashTerms>> {
    let (service, caller) = call.caller()?;
    let tables = service.describe_users(&caller).await?;
    let terms = tables
        .credentials_of(user)
        .map(|(mechanism, stored)| HashTerms { mechanism, iterations: stored.iterations });
    Ok(terms.collect())
}

async fn existing_terms(call: &ApiCall, user: &str) -> ApiResult<Vec<HashTerms>> {
    let missing = || ApiError::new(StatusCode::NOT_FOUND, "no such user; see `ottla user list`");
    Some(stored_terms(call, user).await?).filter(|terms| !terms.is_empty()).ok_or_else(missing)
}

async fn store_password(
    call: &ApiCall,
    UserPassword { user, password }: UserPassword,
    terms: Vec<HashTerms>,
) -> ApiResult<NoFields> {
    if !(1..=PASSWORD_BYTES_MAX).contains(&password.len()) {
        return Err(ApiError::invalid(format!("a password has 1 to {PASSWORD_BYTES_MAX} bytes")));
    }
    let (service, caller) = call.caller()?;
    let change = move |HashTerms { mechanism, iterations }| {
        let salt = new_salt();
        let salted = salted_password(mechanism, &password, &salt, iterations);
        let credential = scram::credential(mechanism, iterations.cast_signed(), &salt, &salted);
        credential.map(|credential| CredentialChange {
            user: user.as_str().into(),
            mechanism,
            credential: Some(credential),
        })
    };
    let changes = service.work_for(&caller, move || terms.into_iter().map(change).collect()).await;
    let results = service.alter_users(&caller, changes).await?;
    results.into_iter().collect::<Result<(), _>>()?;
    Ok(NoFields {})
}

/// The value of an ACL's field by its name, or the error that lists the names.
macro_rules! named {
    ($kind:ty, $field:literal, $text:expr) => {
        <$kind>::of_name(&$text.to_ascii_uppercase()).ok_or_else(|| {
            let names: Vec<&str> = <$kind>::ALL.iter().map(|value| value.name()).collect();
            ApiError::invalid(format!("{} is {:?}; use one of {}", $field, $text, names.join(", ")))
        })
    };
}

impl AclWords {
    fn binding(&self) -> ApiResult<AclBinding> {
        let principal = Principal::parse(&self.principal).ok_or_else(|| {
            ApiError::invalid(format!("principal is {:?}; write it as User:alice", self.principal))
        })?;
        Ok(AclBinding {
            resource: AclResource {
                kind: named!(ResourceType, "resourceType", self.resource_type)?,
                pattern: named!(PatternType, "patternType", self.pattern_type)?,
                name: self.resource_name.as_str().into(),
            },
            principal,
            host: self.host.as_str().into(),
            operation: named!(AclOperation, "operation", self.operation)?,
            permission: named!(AclPermission, "permission", self.permission)?,
        })
    }
}

#[derive(Serialize, JsonSchema)]
pub(super) struct StoredRule {
    /// Set if a name of the rule looks like a mistake, such as a list with commas. The rule has that name as it is.
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<String>,
}

impl StoredRule {
    /// From the line that a command would print.
    fn with(line: Option<String>) -> Self {
        Self { warning: line.map(|line| line.trim_start_matches("warning: ").to_owned()) }
    }
}

pub(super) async fn create_acl(call: &ApiCall, words: AclWords) -> ApiResult<StoredRule> {
    let (service, caller) = call.caller()?;
    let acl = words.binding()?;
    if let Some(flaw) = acl_flaw(&acl) {
        return Err(ApiError::invalid(format!("this ACL would never match: {flaw}")));
    }
    let warning = acl_warning(&acl);
    only(service.create_acls(&caller, vec![Ok(acl)]).await?)?;
    Ok(StoredRule::with(warning))
}

pub(super) async fn delete_acl(call: &ApiCall, words: AclWords) -> ApiResult<NoFields> {
    let (service, caller) = call.caller()?;
    let acl = words.binding()?;
    let filter = AclFilter {
        kind: Some(acl.resource.kind),
        name: Some(words.resource_name.into()),
        pattern: PatternFilter::Exact(acl.resource.pattern),
        principal: Some(words.principal.into()),
        host: Some(words.host.into()),
        operation: Some(acl.operation),
        permission: Some(acl.permission),
    };
    let deleted = only(service.delete_acls(&caller, vec![Ok(filter)]).await?)?;
    if deleted.is_empty() {
        return Err(ApiError::new(StatusCode::NOT_FOUND, "no such ACL; see `ottla acl list`"));
    }
    deleted.into_iter().try_for_each(|(_, deletion)| deletion)?;
    Ok(NoFields {})
}

pub(super) async fn alter_quota(call: &ApiCall, edit: QuotaEdit) -> ApiResult<StoredRule> {
    let (service, caller) = call.caller()?;
    let editor = service.quota_editor(&caller)?;
    let parts = edit.parts.iter().map(|(kind, name)| (kind.as_str(), name.as_deref()));
    let entity = entities::entity(parts)?;
    let kind = entities::kind(&entity, &edit.quota)?;
    let mut value = None;
    if let Some(text) = &edit.value {
        let (_, number) = assignment(&format!("{}={text}", edit.quota)).map_err(|_| {
            ApiError::invalid(format!(
                "the limit is {text:?}; expected a number above 0, as in 50 or 10MiB"
            ))
        })?;
        value = Some(entities::value(kind, number)?);
        // Another tool may have stored such an entity.
        if let Some(flaw) = entity_flaw(&edit.parts)
            && service.stored_quotas(&caller).await?.quotas_of(&entity).iter().next().is_none()
        {
            return Err(ApiError::invalid(format!("this quota would never match: {flaw}")));
        }
    }
    only(editor.alter(vec![Ok(QuotaAlteration { entity, values: [(kind, value)].into() })]).await)?;
    Ok(StoredRule::with(value.and_then(|_| entity_warning(&edit.parts))))
}

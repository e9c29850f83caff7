//! Lists, creates and deletes ACLs.
//!
//! The broker matches filters against a snapshot that is as new as the leader's, and the state deletes exact ACLs. An
//! ACL that is created in between stays, as if it had been created afterwards.
//!
//! Sources: Kafka's `AclApis`, `AclControlManager`.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use ottla_authorizer::{AclFilter, AuditEntry, PatternFilter, is_matchable_host};
use ottla_control_api::names::NameScope;
use ottla_control_api::security::{
    DelegationToken, SecurityChange, SecurityEntry, SecurityError, SecurityKey, SecuritySnapshot,
};
use ottla_env::compiled_once;
use ottla_model::{AclBinding, AclOperation, AclResource, FeatureLevel, PatternType, ResourceType};

use super::change_turns::ChangeTurns;
use super::namespaces::RESERVED_NAME;
use super::{Caller, Service};
use crate::configs::topic::has_level;
use crate::limits::{CHANGES_PER_REQUEST_MAX, VIEW_REFRESH_MAX};
use crate::service_error::{ServiceError, ServiceErrorKind as Kind};

/// ACLs in the results of one deletion. Each filter lists its own, so they may repeat.
const DELETED_LISTED_MAX: usize = 10 * CHANGES_PER_REQUEST_MAX;

/// From this level on, all brokers match a host that is a network. An earlier one would ignore a DENY with it.
const NETWORKS_FROM: FeatureLevel = FeatureLevel(15);

/// The ACLs that one filter selected, each with the result of its deletion.
pub type DeletedAcls = Vec<(AclBinding, Result<(), ServiceError>)>;

impl Service {
    /// The ACLs that a filter selects; none without a filter. The ACLs of one resource are adjacent. Without a leader,
    /// they are those that this broker enforces.
    #[compiled_once]
    pub async fn describe_acls(
        &self,
        caller: &Caller,
        filter: Option<&AclFilter>,
    ) -> Result<Vec<AclBinding>, ServiceError> {
        self.check_acl_access(caller, AclOperation::Describe)?;
        let Some(filter) = filter else { return Ok(Vec::new()) };
        let store = &self.security().store;
        let snapshot = match tokio::time::timeout(VIEW_REFRESH_MAX, store.current()).await {
            Ok(Ok(snapshot)) => snapshot,
            Ok(Err(_)) | Err(_) => store.snapshot().ok_or(Kind::TimedOut)?,
        };
        let mut acls: Vec<_> = selected(&snapshot, filter, &self.access(caller).scope()).collect();
        acls.sort();
        Ok(acls)
    }

    /// Creates ACLs, and returns when this broker enforces them. An existing ACL is no error. An element that the front
    /// end could not translate keeps its error.
    #[compiled_once]
    pub async fn create_acls(
        &self,
        caller: &Caller,
        acls: Vec<Result<AclBinding, ServiceError>>,
    ) -> Result<Vec<Result<(), ServiceError>>, ServiceError> {
        self.check_acl_access(caller, AclOperation::Alter)?;
        if acls.len() > CHANGES_PER_REQUEST_MAX {
            let message = format!("one request can create at most {CHANGES_PER_REQUEST_MAX} ACLs");
            return Err(ServiceError::new(Kind::PolicyViolation, message));
        }
        let scope = self.access(caller).scope();
        let mut acls: Vec<_> = acls.into_iter().map(|acl| check_new(&scope, acl?)).collect();
        if acls.iter().flatten().any(has_network)
            && !has_level(&self.context, NETWORKS_FROM).await?
        {
            let message = "a network as the host needs a higher feature level: run `ottla cluster upgrade finalize`";
            for acl in acls.iter_mut().filter(|acl| acl.as_ref().is_ok_and(has_network)) {
                *acl = Err(ServiceError::fixed(Kind::Unsupported, message));
            }
        }
        let put = |acl| SecurityChange::Put(SecurityEntry::Acl(acl));
        let valid = acls.iter().flatten().collect();
        let mut results = self.change_acls(caller, "CreateAcls", valid, put).await.into_iter();
        let mut next = || results.next().expect("each change has a result");
        let mut created: Vec<_> = acls.into_iter().map(|acl| acl.and_then(|_| next())).collect();
        self.confirm_changes(created.iter_mut().collect(), None).await;
        Ok(created)
    }

    /// Deletes the ACLs that filters select, and returns when this broker has dropped them. If the filters select too
    /// many, none is deleted.
    #[compiled_once]
    pub async fn delete_acls(
        &self,
        caller: &Caller,
        filters: Vec<Result<AclFilter, ServiceError>>,
    ) -> Result<Vec<Result<DeletedAcls, ServiceError>>, ServiceError> {
        self.check_acl_access(caller, AclOperation::Alter)?;
        let snapshot = self.security().store.current().await?;
        let scope = self.access(caller).scope();
        let mut turns = ChangeTurns::new();
        // The result of each distinct ACL.
        let mut deletions = BTreeMap::new();
        let (mut selections, mut listed) = (Vec::with_capacity(filters.len()), 0);
        for filter in filters {
            turns.next().await?;
            let acls: Result<Vec<_>, _> = filter.map(|filter| {
                selected(&snapshot, &filter, &scope).take(CHANGES_PER_REQUEST_MAX + 1).collect()
            });
            listed += acls.as_ref().map_or(0, Vec::len);
            deletions.extend(acls.iter().flatten().map(|acl| (acl.clone(), Ok(()))));
            if deletions.len() > CHANGES_PER_REQUEST_MAX || listed > DELETED_LISTED_MAX {
                let message = format!(
                    "one request can delete at most {CHANGES_PER_REQUEST_MAX} ACLs; narrow the filters"
                );
                return Err(ServiceError::new(Kind::InvalidRequest, message));
            }
            selections.push(acls);
        }
        let remove = |acl| SecurityChange::Remove(SecurityKey::Acl(acl));
        let results =
            self.change_acls(caller, "DeleteAcls", deletions.keys().collect(), remove).await;
        deletions.values_mut().zip(results).for_each(|(deletion, result)| *deletion = result);
        let with_result = |acl| {
            let result = deletions[&acl].clone();
            (acl, result)
        };
        let with_results = |acls: Vec<_>| acls.into_iter().map(with_result).collect();
        let mut deleted: Vec<_> =
            selections.into_iter().map(|acls| acls.map(with_results)).collect();
        self.confirm_changes(deleted.iter_mut().collect(), None).await;
        Ok(deleted)
    }

    fn check_acl_access(
        &self,
        caller: &Caller,
        operation: AclOperation,
    ) -> Result<(), ServiceError> {
        if self.security().authorizer.is_none() {
            // Kafka's words.
            let message = match operation {
                AclOperation::Describe => "No Authorizer is configured on the broker",
                _ => "No Authorizer is configured.",
            };
            return Err(ServiceError::fixed(Kind::SecurityDisabled, message));
        }
        self.access(caller).namespace(operation).map_err(ServiceError::explained)
    }

    /// Makes and audits one change for each ACL.
    async fn change_acls(
        &self,
        caller: &Caller,
        action: &'static str,
        acls: Vec<&AclBinding>,
        change: fn(AclBinding) -> SecurityChange,
    ) -> Vec<Result<(), ServiceError>> {
        let scope = self.access(caller).scope();
        let acls: Vec<AclBinding> = acls.into_iter().map(|acl| scope.stored_acl(acl)).collect();
        let entries: Vec<_> = acls.iter().map(|acl| self.audit_acl(caller, action, acl)).collect();
        let changes = acls.iter().cloned().map(change).collect();
        let results = self.change_security(caller, changes).await;
        let of_users: Vec<_> =
            acls.iter().filter(|acl| acl.resource.kind == ResourceType::User).collect();
        let is_ended = |token: &DelegationToken| {
            of_users.iter().any(|acl| self.has_lost_its_right(token, acl))
        };
        let removed =
            if of_users.is_empty() { Ok(()) } else { self.remove_tokens(caller, is_ended).await };
        let finish = |(entry, result): (AuditEntry, Result<bool, SecurityError>)| {
            let result = result.map(drop).map_err(ServiceError::from);
            entry.finish(&result);
            result.and(removed.clone())
        };
        entries.into_iter().zip(results).map(finish).collect()
    }

    /// Whether the change of an ACL has taken CREATE_TOKENS from the user that made a token for another one.
    fn has_lost_its_right(&self, token: &DelegationToken, changed: &AclBinding) -> bool {
        let is_about_it =
            [token.requester.as_str(), "User:*"].contains(&changed.principal.as_str());
        if token.requester == token.owner || !is_about_it {
            return false;
        }
        // A token does not record the address of its requester.
        let address = changed.host.split_once('/').map_or(&*changed.host, |(first, _)| first);
        let host = address.parse().unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        let requester = self.local_caller(token.requester.clone(), SocketAddr::new(host, 0), "");
        let AclResource { pattern, name, .. } = &changed.resource;
        let owner = token.owner.local();
        let owner = owner.as_str();
        let guarded = NameScope::of_principal(&token.owner).guarded(owner);
        let is_covered = match pattern {
            PatternType::Literal => [&*guarded, AclBinding::WILDCARD].contains(&&**name),
            PatternType::Prefixed => guarded.starts_with(&**name),
        };
        is_covered
            && !self.permits(&requester, AclOperation::CreateTokens, ResourceType::User, owner)
    }

    fn audit_acl(&self, caller: &Caller, action: &'static str, acl: &AclBinding) -> AuditEntry {
        self.access(caller)
            .of_stored()
            .audit(action, acl.resource.kind, &acl.resource.name)
            .with("pattern_type", acl.resource.pattern)
            .with("acl_principal", &acl.principal)
            .with("acl_host", &acl.host)
            .with("operation", acl.operation)
            .with("permission", acl.permission)
    }
}

fn has_network(acl: &AclBinding) -> bool {
    acl.host.contains('/')
}

fn check_new(scope: &NameScope, acl: AclBinding) -> Result<AclBinding, ServiceError> {
    let AclResource { kind, name, .. } = &acl.resource;
    let problem = if *kind == ResourceType::Cluster && &**name != AclResource::CLUSTER_NAME {
        "The only valid name for the CLUSTER resource is kafka-cluster"
    } else if name.is_empty() {
        "Invalid empty resource name"
    } else if acl.host.is_empty() {
        "The host is empty; * stands for all hosts"
    } else if has_network(&acl) && !is_matchable_host(&acl.host) {
        "The host is no CIDR block, such as 10.1.0.0/16"
    } else if scope.is_reserved(name) || scope.is_reserved(acl.principal.name()) {
        RESERVED_NAME
    } else {
        return Ok(acl);
    };
    Err(ServiceError::fixed(Kind::InvalidRequest, problem))
}

/// The ACLs that a filter selects. A filter of one pattern reads no other: tools send one for each ACL.
fn selected<'a>(
    snapshot: &'a SecuritySnapshot,
    filter: &'a AclFilter,
    scope: &'a NameScope,
) -> impl Iterator<Item = AclBinding> {
    let has_stored_names = scope.is_root() && !scope.allows_reserved();
    let (of_pattern, all) = match (filter.kind, filter.pattern, &filter.name) {
        (Some(kind), PatternFilter::Exact(pattern), Some(name)) if has_stored_names => {
            (snapshot.acls_of(kind, pattern, name), None)
        }
        _ => (&[][..], Some(snapshot.acls())),
    };
    let stored = of_pattern.iter().chain(all.into_iter().flatten());
    // In the root scope, only the selected ones are copied.
    let candidates = stored.filter(move |acl| !has_stored_names || filter.matches(acl));
    candidates.filter_map(|acl| scope.shown_acl(acl)).filter(|acl| filter.matches(acl))
}

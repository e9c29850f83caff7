//! The copy of ACLs.
//!
//! Denials are created first and removed last, and each step needs the success of those before it. So no moment of a
//! round grants a right that neither the old nor the new ACLs grant.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kafka_protocol::messages::DescribeAclsRequest;
use kafka_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use ottla_authorizer::{AclFilter, PatternFilter};
use ottla_control_api::view::TopicInfo;
use ottla_format::limits::ACLS_MAX;
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, NamespaceName, PatternType, Principal,
    ResourceType, printable,
};
use ottla_service::ServiceError;

use super::ExtrasTarget;
use super::ledger::{CopyLedger, EntryChanges};
use crate::error::{LinkError, LinkResult, RESERVED_NAME};
use crate::inventory::source_cluster;
use crate::limits::ENTRIES_PER_CALL;
use crate::settings::CheckedLink;
use crate::source::{SourceCluster, check_source_code};

/// Kafka's number of a filter that matches every value.
const ANY: i8 = 1;

/// Each ACL has the value `true`: a list of values without bytes cannot be decoded.
type AclTable = BTreeMap<AclBinding, bool>;

/// One round. Returns a line for each ACL that cannot be copied.
pub async fn copy(source: &mut SourceCluster, target: ExtrasTarget<'_>) -> LinkResult<Vec<String>> {
    let security = target.service.security();
    if security.authorizer.is_none() {
        return Err(LinkError::invalid(
            "this cluster does not authorize clients: set security.authorization",
        ));
    }
    let ledger = CopyLedger::<AclBinding, bool>::open(target, "acl").await?;
    let (acls, mut problems) = read(source).await?;
    let topics = target.mirrors.topics().await?;
    let tables = security.store.current().await.map_err(ServiceError::from)?;
    let here = tables.acls().map(|acl| (acl.clone(), true)).collect();
    let wanted = confine(acls, &source.link, &topics, &here, &mut problems);
    let changes = EntryChanges::plan(&wanted, &here, &ledger.copied);
    ledger.prepare(&changes).await?;

    let is_denial = |acl: &AclBinding| acl.permission == AclPermission::Deny;
    let (new_denials, new_grants): (Vec<_>, Vec<_>) =
        changes.puts.into_iter().map(|(acl, _)| acl).partition(is_denial);
    let (old_denials, old_grants): (Vec<_>, Vec<_>) =
        changes.removals.into_iter().partition(is_denial);
    let mut refusals = create(target, &new_denials).await?;
    refusals.extend(remove(target, &old_grants).await?);
    if refusals.is_empty() {
        problems.extend(create(target, &new_grants).await?);
        problems.extend(remove(target, &old_denials).await?);
    } else {
        refusals.insert(0, "ACLs: no further right follows until these changes succeed".to_owned());
    }
    refusals.append(&mut problems);
    Ok(refusals)
}

/// Keeps the source's grants from opening topics that did not come from it. A pattern that covers one is replaced by the
/// names of the mirrors that it covers. Denials stay.
///
/// So does a pattern that its principal already has here: the topics that it has come to cover are those of an application
/// that has moved. The wildcard is that only once a topic is switched.
fn confine(
    acls: AclTable,
    link: &CheckedLink,
    topics: &[Arc<TopicInfo>],
    here: &AclTable,
    problems: &mut Vec<String>,
) -> AclTable {
    let mut mirrors = BTreeSet::new();
    let mut own = BTreeSet::new();
    let mut has_switched = false;
    for topic in topics {
        let name = topic.name.as_str();
        if source_cluster(topic).is_some_and(|cluster| Some(cluster) == link.cluster.as_deref()) {
            mirrors.insert(name);
            has_switched |= !topic.settings.is_mirrored;
        } else if !name.starts_with("__") {
            own.insert(name);
        }
    }
    let grants = here.keys().filter(|acl| acl.permission == AclPermission::Allow);
    let granted: BTreeSet<_> = grants.map(|acl| (&acl.resource, &acl.principal)).collect();
    let mut confined = AclTable::new();
    for acl in acls.into_keys() {
        let AclResource { kind, pattern, name } = &acl.resource;
        let is_grant = *kind == ResourceType::Topic && acl.permission == AclPermission::Allow;
        let is_one_name = *pattern == PatternType::Literal && &**name != "*";
        if is_grant && is_one_name && !link.topics.has(name) {
            continue;
        }
        let is_wildcard = *pattern == PatternType::Literal && !is_one_name;
        let is_kept =
            granted.contains(&(&acl.resource, &acl.principal)) && (has_switched || !is_wildcard);
        let Some(opened) = covered(&own, &acl.resource).next().filter(|_| is_grant && !is_kept)
        else {
            confined.insert(acl, true);
            continue;
        };
        let problem = format!(
            "ACL of {:.255} on {:.255}: it follows only for mirrors, because it would open this cluster's topic {opened}",
            printable(acl.principal.as_str()),
            printable(name)
        );
        // Each operation has an ACL of its own.
        if problems.last() != Some(&problem) {
            problems.push(problem);
        }
        let room = ACLS_MAX.saturating_sub(confined.len());
        confined.extend(covered(&mirrors, &acl.resource).take(room).map(|mirror| {
            let resource =
                AclResource { kind: *kind, pattern: PatternType::Literal, name: mirror.into() };
            (AclBinding { resource, ..acl.clone() }, true)
        }));
    }
    confined
}

/// The names that the resource of an ACL covers.
fn covered<'a>(
    names: &'a BTreeSet<&'a str>,
    resource: &'a AclResource,
) -> impl Iterator<Item = &'a str> {
    let is_literal = resource.pattern == PatternType::Literal;
    let is_wildcard = is_literal && &*resource.name == "*";
    let start = if is_wildcard { "" } else { &resource.name };
    names.range(start..).copied().take_while(move |name| {
        if is_literal && !is_wildcard { *name == start } else { name.starts_with(start) }
    })
}

/// The ACLs of the source, and a line for each that Ottla does not know.
async fn read(source: &mut SourceCluster) -> LinkResult<(AclTable, Vec<String>)> {
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let response = source.call(None, 1..=3, &request).await?;
    let subject = "it needs an authorizer, and the link DESCRIBE on its cluster";
    check_source_code(subject, response.error_code)?;
    let mut acls = BTreeMap::new();
    let mut problems = Vec::new();
    for resource in &response.resources {
        for entry in &resource.acls {
            let reason = match binding(resource, entry) {
                None => "Ottla does not know its kind",
                Some(acl)
                    if NamespaceName::is_reserved(&acl.resource.name)
                        || !acl.principal.is_in_default() =>
                {
                    RESERVED_NAME
                }
                Some(acl) => {
                    acls.insert(acl, true);
                    continue;
                }
            };
            problems.push(format!(
                "ACL of {:.255} on {:.255}: {reason}",
                printable(&entry.principal),
                printable(&resource.resource_name)
            ));
        }
    }
    // The source has no order, and each change of the lines is stored.
    problems.sort();
    Ok((acls, problems))
}

fn binding(resource: &DescribeAclsResource, entry: &AclDescription) -> Option<AclBinding> {
    Some(AclBinding {
        resource: AclResource {
            kind: ResourceType::of_code(resource.resource_type)?,
            pattern: PatternType::of_code(resource.pattern_type)?,
            name: resource.resource_name.as_str().into(),
        },
        principal: Principal::parse(&entry.principal)?,
        host: entry.host.as_str().into(),
        operation: AclOperation::of_code(entry.operation)?,
        permission: AclPermission::of_code(entry.permission_type)?,
    })
}

/// Returns a line for each refusal.
async fn create(target: ExtrasTarget<'_>, acls: &[AclBinding]) -> LinkResult<Vec<String>> {
    let caller = target.mirrors.unrestricted().1;
    let mut refusals = Vec::new();
    for part in acls.chunks(ENTRIES_PER_CALL) {
        let checked = part.iter().cloned().map(Ok).collect();
        let results = target.service.create_acls(caller, checked).await?;
        refusals.extend(part.iter().zip(results).filter_map(refusal));
    }
    Ok(refusals)
}

/// Returns a line for each refusal.
async fn remove(target: ExtrasTarget<'_>, acls: &[AclBinding]) -> LinkResult<Vec<String>> {
    let caller = target.mirrors.unrestricted().1;
    let mut refusals = Vec::new();
    for part in acls.chunks(ENTRIES_PER_CALL) {
        let filters = part.iter().map(filter_of).map(Ok).collect();
        for deleted in target.service.delete_acls(caller, filters).await? {
            refusals.extend(deleted?.into_iter().filter_map(|(acl, done)| refusal((&acl, done))));
        }
    }
    Ok(refusals)
}

/// The filter that selects only this ACL.
fn filter_of(acl: &AclBinding) -> AclFilter {
    AclFilter {
        kind: Some(acl.resource.kind),
        name: Some(acl.resource.name.clone()),
        pattern: PatternFilter::Exact(acl.resource.pattern),
        principal: Some(acl.principal.as_str().into()),
        host: Some(acl.host.clone()),
        operation: Some(acl.operation),
        permission: Some(acl.permission),
    }
}

fn refusal((acl, result): (&AclBinding, Result<(), ServiceError>)) -> Option<String> {
    let error = result.err()?;
    Some(format!(
        "ACL of {:.255} on {:.255}: {error}",
        printable(acl.principal.as_str()),
        printable(&acl.resource.name)
    ))
}

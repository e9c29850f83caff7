//! The requests about ACLs.

use std::collections::BTreeSet;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{
    CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest, DescribeAclsResponse,
};
use ottla_authorizer::PatternFilter;
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, PatternType, Principal, ResourceType,
};

use crate::cluster::{ClusterClient, check_code};
use crate::failure::{Failure, FailureKind};
use crate::kafka::text;
use crate::limits::REQUEST_ACLS_MAX;

const VERSION: i16 = 3;

/// Kafka's numbers of the filters that match every value, and every pattern that covers a name.
const ANY: i8 = 1;
const MATCH: i8 = 2;

const LIST: &str = "ottla acl list";

/// The ACLs of a resource, or all of them.
pub async fn describe_acls(
    client: &mut ClusterClient,
    resource: Option<(ResourceType, &str)>,
    pattern: PatternFilter,
) -> Result<BTreeSet<AclBinding>, Failure> {
    bindings(&client.read(VERSION, &description(resource, pattern)).await?)
}

/// All ACLs; `None` when the cluster has no authorization.
pub async fn all_acls(client: &mut ClusterClient) -> Result<Option<BTreeSet<AclBinding>>, Failure> {
    let response = client.read(VERSION, &description(None, PatternFilter::Any)).await?;
    let is_enabled = response.error_code != ResponseError::SecurityDisabled.code();
    is_enabled.then(|| bindings(&response)).transpose()
}

fn description(
    resource: Option<(ResourceType, &str)>,
    pattern: PatternFilter,
) -> DescribeAclsRequest {
    DescribeAclsRequest::default()
        .with_resource_type_filter(resource.map_or(ANY, |(kind, _)| kind.code()))
        .with_resource_name_filter(resource.map(|(_, name)| text(name)))
        .with_pattern_type_filter(match pattern {
            PatternFilter::Any => ANY,
            PatternFilter::Match => MATCH,
            PatternFilter::Exact(pattern) => pattern.code(),
        })
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY)
}

fn bindings(response: &DescribeAclsResponse) -> Result<BTreeSet<AclBinding>, Failure> {
    check_code("cannot read the ACLs", response.error_code, &response.error_message)?;
    let acls = response.resources.iter().flat_map(|one| {
        one.acls.iter().map(|acl| {
            Some(AclBinding {
                resource: AclResource {
                    kind: ResourceType::of_code(one.resource_type)?,
                    pattern: PatternType::of_code(one.pattern_type)?,
                    name: one.resource_name.as_str().into(),
                },
                principal: Principal::parse(&acl.principal)?,
                host: acl.host.as_str().into(),
                operation: AclOperation::of_code(acl.operation)?,
                permission: AclPermission::of_code(acl.permission_type)?,
            })
        })
    });
    let unknown = || Failure::new("an ACL cannot be read; use the ottla of the node's release");
    acls.collect::<Option<_>>().ok_or_else(unknown)
}

/// Creates ACLs. Denials go first, so that a failure leaves no right without its exception.
pub async fn create_acls(client: &mut ClusterClient, acls: &[AclBinding]) -> Result<(), Failure> {
    let mut acls: Vec<&AclBinding> = acls.iter().collect();
    acls.sort_by_key(|acl| acl.permission != AclPermission::Deny);
    let mut done = 0;
    for chunk in acls.chunks(REQUEST_ACLS_MAX) {
        let creations = chunk.iter().map(|acl| {
            AclCreation::default()
                .with_resource_type(acl.resource.kind.code())
                .with_resource_name(text(&acl.resource.name))
                .with_resource_pattern_type(acl.resource.pattern.code())
                .with_principal(text(acl.principal.as_str()))
                .with_host(text(&acl.host))
                .with_operation(acl.operation.code())
                .with_permission_type(acl.permission.code())
        });
        let request = CreateAclsRequest::default().with_creations(creations.collect());
        let response = client.change(VERSION, &request, LIST).await;
        let results = response.map_err(|failure| partly(failure, done))?.results;
        let results = results.iter();
        let results = results
            .map(|one| check_code("cannot create an ACL", one.error_code, &one.error_message));
        count_results(results, &mut done)?;
    }
    Ok(())
}

/// Deletes exactly these ACLs. Denials go last, for the reason of [`create_acls`].
pub async fn delete_acls(client: &mut ClusterClient, acls: &[AclBinding]) -> Result<(), Failure> {
    let mut acls: Vec<&AclBinding> = acls.iter().collect();
    acls.sort_by_key(|acl| acl.permission == AclPermission::Deny);
    let mut done = 0;
    for chunk in acls.chunks(REQUEST_ACLS_MAX) {
        let filters = chunk.iter().map(|acl| {
            DeleteAclsFilter::default()
                .with_resource_type_filter(acl.resource.kind.code())
                .with_resource_name_filter(Some(text(&acl.resource.name)))
                .with_pattern_type_filter(acl.resource.pattern.code())
                .with_principal_filter(Some(text(acl.principal.as_str())))
                .with_host_filter(Some(text(&acl.host)))
                .with_operation(acl.operation.code())
                .with_permission_type(acl.permission.code())
        });
        let request = DeleteAclsRequest::default().with_filters(filters.collect());
        let response = client.change(VERSION, &request, LIST).await;
        let results = response.map_err(|failure| partly(failure, done))?.filter_results;
        let check = |code, message| check_code("cannot delete an ACL", code, message);
        let results = results.iter().map(|one| {
            check(one.error_code, &one.error_message)?;
            one.matching_acls.iter().try_for_each(|acl| check(acl.error_code, &acl.error_message))
        });
        count_results(results, &mut done)?;
    }
    Ok(())
}

/// Adds the successes of a request to `done`, and returns its first failure.
fn count_results(
    results: impl Iterator<Item = Result<(), Failure>>,
    done: &mut usize,
) -> Result<(), Failure> {
    let failures: Vec<_> = results.filter_map(|one| one.inspect(|()| *done += 1).err()).collect();
    failures.into_iter().next().map_or(Ok(()), |failure| Err(partly(failure, *done)))
}

fn partly(failure: Failure, done: usize) -> Failure {
    match done {
        0 => failure,
        _ => failure
            .with_advice(&format!("{done} of the ACLs are changed"))
            .with_kind(FailureKind::Partial),
    }
}

/// A principal. A name without a type is a user's.
pub fn principal(text: &str) -> Result<Principal, Failure> {
    match Principal::parse(text) {
        _ if text.is_empty() || text == "User:" => {
            Err(Failure::of_usage("a principal has no name"))
        }
        None => Ok(Principal::user(text)),
        Some(principal) => Ok(principal),
    }
}

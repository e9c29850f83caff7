//! DeleteAcls (key 31), versions 1–3: deletes and lists the ACLs that each filter selects.
//!
//! See [`super::describe_acls`] for the versions.
//!
//! Sources: Kafka's `DeleteAclsRequest.json`, `AclApis.handleDeleteAcls`, `AclControlManager.deleteAcls`.

use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::delete_acls_response::{
    DeleteAclsFilterResult, DeleteAclsMatchingAcl,
};
use kafka_protocol::messages::{DeleteAclsRequest, DeleteAclsResponse};
use ottla_authorizer::{AclFilter, PatternFilter};
use ottla_model::{AclBinding, AclOperation, AclPermission, PatternType, ResourceType};
use ottla_service::{Caller, DeletedAcls, Service, ServiceError, ServiceErrorKind};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::text::{kafka_text, optional_text};
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DeleteAcls,
    start: |request| request.respond(handle),
    refuse: request::refuse::<DeleteAclsResponse>,
};

/// The code that selects every value of a field.
const ANY: i8 = 1;
/// The code of [`PatternFilter::Match`].
const MATCH: i8 = 2;

const UNKNOWN_CODE: ServiceError = ServiceError::fixed(
    ServiceErrorKind::InvalidRequest,
    "the filter has an unknown resource type, pattern type, operation or permission",
);

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: DeleteAclsRequest,
) -> DeleteAclsResponse {
    let filters = request.filters.iter().map(|sent| filter(sent).ok_or(UNKNOWN_CODE)).collect();
    match service.delete_acls(caller, filters).await {
        Ok(results) => DeleteAclsResponse::default()
            .with_filter_results(results.into_iter().map(filter_result).collect()),
        Err(error) => DeleteAclsResponse::refusal(request, version, &error),
    }
}

/// A filter; `None` if it has an unknown code.
pub(super) fn filter(sent: &DeleteAclsFilter) -> Option<AclFilter> {
    fn any_or<T>(code: i8, of_code: fn(i8) -> Option<T>) -> Option<Option<T>> {
        if code == ANY { Some(None) } else { of_code(code).map(Some) }
    }
    Some(AclFilter {
        kind: any_or(sent.resource_type_filter, ResourceType::of_code)?,
        name: optional_text(&sent.resource_name_filter),
        pattern: match sent.pattern_type_filter {
            ANY => PatternFilter::Any,
            MATCH => PatternFilter::Match,
            code => PatternFilter::Exact(PatternType::of_code(code)?),
        },
        principal: optional_text(&sent.principal_filter),
        host: optional_text(&sent.host_filter),
        operation: any_or(sent.operation, AclOperation::of_code)?,
        permission: any_or(sent.permission_type, AclPermission::of_code)?,
    })
}

fn filter_result(result: Result<DeletedAcls, ServiceError>) -> DeleteAclsFilterResult {
    match result {
        Ok(acls) => DeleteAclsFilterResult::default()
            .with_error_message(None)
            .with_matching_acls(acls.into_iter().map(matching).collect()),
        Err(error) => DeleteAclsFilterResult::default()
            .with_error_code(error.code())
            .with_error_message(error.text()),
    }
}

fn matching((acl, result): (AclBinding, Result<(), ServiceError>)) -> DeleteAclsMatchingAcl {
    let error = result.err();
    DeleteAclsMatchingAcl::default()
        .with_error_code(error.as_ref().map_or(0, ServiceError::code))
        .with_error_message(error.as_ref().and_then(ServiceError::text))
        .with_resource_type(acl.resource.kind.code())
        .with_resource_name(kafka_text(&acl.resource.name))
        .with_pattern_type(acl.resource.pattern.code())
        .with_principal(kafka_text(acl.principal.as_str()))
        .with_host(kafka_text(&acl.host))
        .with_operation(acl.operation.code())
        .with_permission_type(acl.permission.code())
}

impl ApiResponse for DeleteAclsResponse {
    type Request = DeleteAclsRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        let refused = DeleteAclsFilterResult::default()
            .with_error_code(error.code())
            .with_error_message(error.text());
        Self::default().with_filter_results(vec![refused; request.filters.len()])
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for DeleteAclsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        for result in &self.filter_results {
            count(result.error_code);
            result.matching_acls.iter().for_each(|acl| count(acl.error_code));
        }
    }
}

//! DescribeAcls (key 29), versions 1–3: the ACLs that a filter selects, by resource.
//!
//! Without authorization the answer is SECURITY_DISABLED, as in Kafka, and tools hide their pages about ACLs. A filter
//! with an unknown code selects nothing.
//!
//! - v1: prefixed patterns (KIP-290). v2: flexible versions. v3: users as resources (KIP-373).
//!
//! Sources: Kafka's `DescribeAclsRequest.json`, `AclApis.handleDescribeAcls`.

use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use kafka_protocol::messages::{DescribeAclsRequest, DescribeAclsResponse};
use ottla_model::AclBinding;
use ottla_service::{Caller, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::{Handler, delete_acls};
use crate::errors::KafkaError as _;
use crate::request::text::kafka_text;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DescribeAcls,
    start: |request| request.respond(handle),
    refuse: request::refuse::<DescribeAclsResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: DescribeAclsRequest,
) -> DescribeAclsResponse {
    // Both APIs have the same filter.
    let filter = DeleteAclsFilter::default()
        .with_resource_type_filter(request.resource_type_filter)
        .with_resource_name_filter(request.resource_name_filter.clone())
        .with_pattern_type_filter(request.pattern_type_filter)
        .with_principal_filter(request.principal_filter.clone())
        .with_host_filter(request.host_filter.clone())
        .with_operation(request.operation)
        .with_permission_type(request.permission_type);
    match service.describe_acls(caller, delete_acls::filter(&filter).as_ref()).await {
        Ok(acls) => {
            let resources = acls.chunk_by(|one, next| one.resource == next.resource).map(resource);
            DescribeAclsResponse::default().with_resources(resources.collect())
        }
        Err(error) => DescribeAclsResponse::refusal(request, version, &error),
    }
}

/// The ACLs of one resource, of which there is at least one.
fn resource(acls: &[AclBinding]) -> DescribeAclsResource {
    let described = acls.iter().map(|acl| {
        AclDescription::default()
            .with_principal(kafka_text(acl.principal.as_str()))
            .with_host(kafka_text(&acl.host))
            .with_operation(acl.operation.code())
            .with_permission_type(acl.permission.code())
    });
    let resource = &acls[0].resource;
    DescribeAclsResource::default()
        .with_resource_type(resource.kind.code())
        .with_resource_name(kafka_text(&resource.name))
        .with_pattern_type(resource.pattern.code())
        .with_acls(described.collect())
}

impl ApiResponse for DescribeAclsResponse {
    type Request = DescribeAclsRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code()).with_error_message(error.text())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for DescribeAclsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

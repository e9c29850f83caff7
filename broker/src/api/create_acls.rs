//! CreateAcls (key 30), versions 1–3: each ACL is checked and created by itself.
//!
//! An ACL with a code that only filters have is INVALID_REQUEST; Kafka fails the whole request. See
//! [`super::describe_acls`] for the versions.
//!
//! Sources: Kafka's `CreateAclsRequest.json`, `AclApis.handleCreateAcls`, `AclControlManager.validateNewAcl`.

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_acls_response::AclCreationResult;
use kafka_protocol::messages::{CreateAclsRequest, CreateAclsResponse};
use ottla_model::{
    AclBinding, AclOperation, AclPermission, AclResource, PatternType, Principal, ResourceType,
};
use ottla_service::{Caller, Service, ServiceError, ServiceErrorKind};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::text::text;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::CreateAcls,
    start: |request| request.respond(handle),
    refuse: request::refuse::<CreateAclsResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: CreateAclsRequest,
) -> CreateAclsResponse {
    let result = |result: Result<(), ServiceError>| match result {
        Ok(()) => AclCreationResult::default(),
        Err(error) => AclCreationResult::default()
            .with_error_code(error.code())
            .with_error_message(error.text()),
    };
    match service.create_acls(caller, request.creations.iter().map(binding).collect()).await {
        Ok(results) => {
            CreateAclsResponse::default().with_results(results.into_iter().map(result).collect())
        }
        Err(error) => CreateAclsResponse::refusal(request, version, &error),
    }
}

fn binding(acl: &AclCreation) -> Result<AclBinding, ServiceError> {
    let invalid = |problem| ServiceError::fixed(ServiceErrorKind::InvalidRequest, problem);
    let resource = AclResource {
        kind: ResourceType::of_code(acl.resource_type).ok_or(invalid("Invalid resourceType"))?,
        pattern: PatternType::of_code(acl.resource_pattern_type)
            .ok_or(invalid("Invalid patternType; expected LITERAL or PREFIXED"))?,
        name: text(&acl.resource_name),
    };
    Ok(AclBinding {
        resource,
        operation: AclOperation::of_code(acl.operation).ok_or(invalid("Invalid operation"))?,
        permission: AclPermission::of_code(acl.permission_type)
            .ok_or(invalid("Invalid permissionType; expected ALLOW or DENY"))?,
        principal: Principal::parse(&acl.principal)
            .ok_or(invalid("Could not parse principal; expected Type:name, as in User:alice"))?,
        host: text(&acl.host),
    })
}

impl ApiResponse for CreateAclsResponse {
    type Request = CreateAclsRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        let refused = AclCreationResult::default()
            .with_error_code(error.code())
            .with_error_message(error.text());
        Self::default().with_results(vec![refused; request.creations.len()])
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for CreateAclsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.results.iter().for_each(|result| count(result.error_code));
    }
}

//! CreateAcls (key 30), versions 1–3: refused, as there is no authorizer. See
//! [`super::describe_acls`].
//!
//! Sources: Kafka's `CreateAclsRequest.json`, `AclApis.handleCreateAcls`.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::create_acls_response::AclCreationResult;
use kafka_protocol::messages::{ApiKey, CreateAclsRequest, CreateAclsResponse};
use kafka_protocol::protocol::StrBytes;

use super::Handler;
use crate::request::{self, ApiResponse, ErrorCodes};
use crate::service::{Caller, Service, ServiceError};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::CreateAcls,
    start: |request| Box::pin(request.respond(handle)),
    refuse: request::refuse::<CreateAclsResponse>,
};

/// Kafka's words.
pub(super) const NO_AUTHORIZER: &str = "No Authorizer is configured.";

/// Answers a request.
async fn handle(
    _service: &Service,
    _caller: &Caller,
    _version: i16,
    request: CreateAclsRequest,
) -> CreateAclsResponse {
    let refused = AclCreationResult::default()
        .with_error_code(Kafka::SecurityDisabled.code())
        .with_error_message(Some(StrBytes::from_static_str(NO_AUTHORIZER)));
    CreateAclsResponse::default().with_results(vec![refused; request.creations.len()])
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

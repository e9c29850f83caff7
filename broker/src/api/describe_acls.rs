//! DescribeAcls (key 29), versions 1–3: there is no authorizer, as in a Kafka without one. Tools hide
//! their pages about ACLs then.
//!
//! - v1: prefixed patterns (KIP-290). v2: flexible versions. v3: users as resources (KIP-373).
//!
//! Sources: Kafka's `DescribeAclsRequest.json`, `AclApis.handleDescribeAcls`.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::{ApiKey, DescribeAclsRequest, DescribeAclsResponse};
use kafka_protocol::protocol::StrBytes;

use super::Handler;
use crate::request::{self, ApiResponse, ErrorCodes};
use crate::service::{Caller, Service, ServiceError};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DescribeAcls,
    start: |request| Box::pin(request.respond(handle)),
    refuse: request::refuse::<DescribeAclsResponse>,
};

/// Kafka's words, which differ from those of the requests that change ACLs.
const NO_AUTHORIZER: &str = "No Authorizer is configured on the broker";

/// Answers a request.
async fn handle(
    _service: &Service,
    _caller: &Caller,
    _version: i16,
    _request: DescribeAclsRequest,
) -> DescribeAclsResponse {
    DescribeAclsResponse::default()
        .with_error_code(Kafka::SecurityDisabled.code())
        .with_error_message(Some(StrBytes::from_static_str(NO_AUTHORIZER)))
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

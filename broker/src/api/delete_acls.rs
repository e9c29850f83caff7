//! DeleteAcls (key 31), versions 1–3: refused, as there is no authorizer. See
//! [`super::describe_acls`].
//!
//! Sources: Kafka's `DeleteAclsRequest.json`, `AclApis.handleDeleteAcls`.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::delete_acls_response::DeleteAclsFilterResult;
use kafka_protocol::messages::{ApiKey, DeleteAclsRequest, DeleteAclsResponse};
use kafka_protocol::protocol::StrBytes;

use super::Handler;
use super::create_acls::NO_AUTHORIZER;
use crate::request::{self, ApiResponse, ErrorCodes};
use crate::service::{Caller, Service, ServiceError};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::DeleteAcls,
    start: |request| Box::pin(request.respond(handle)),
    refuse: request::refuse::<DeleteAclsResponse>,
};

/// Answers a request.
async fn handle(
    _service: &Service,
    _caller: &Caller,
    _version: i16,
    request: DeleteAclsRequest,
) -> DeleteAclsResponse {
    let refused = DeleteAclsFilterResult::default()
        .with_error_code(Kafka::SecurityDisabled.code())
        .with_error_message(Some(StrBytes::from_static_str(NO_AUTHORIZER)));
    DeleteAclsResponse::default().with_filter_results(vec![refused; request.filters.len()])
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
        self.filter_results.iter().for_each(|result| count(result.error_code));
    }
}

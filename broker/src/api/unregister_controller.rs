//! UnregisterController (key 94), version 0.
//!
//! Kafka keeps the registration of a controller that has left the quorum, until this request removes it. Ottla has no
//! registration apart from the membership in the quorum. So a member gets INVALID_REQUEST with advice, and any other id
//! CONTROLLER_ID_NOT_REGISTERED.
//!
//! Sources: Kafka's `UnregisterControllerRequest.json`, `ClusterControlManager.unregisterController`.

use ottla_model::BrokerId;
use ottla_service::{Caller, Service, ServiceError};
use ottla_wire::apis::ApiKey;
use ottla_wire::messages::{
    CONTROLLER_ID_NOT_REGISTERED, UnregisterControllerRequest, UnregisterControllerResponse,
};

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::UnregisterController,
    start: |request| request.respond(handle),
    refuse: request::refuse::<UnregisterControllerResponse>,
};

async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: UnregisterControllerRequest,
) -> UnregisterControllerResponse {
    let id = BrokerId(request.controller_id);
    match service.check_controller_has_left(caller, id).await {
        Ok(()) => UnregisterControllerResponse {
            error_code: CONTROLLER_ID_NOT_REGISTERED.code(),
            error_message: Some(format!("the cluster has no controller {id}").into()),
            ..UnregisterControllerResponse::default()
        },
        Err(error) => ApiResponse::refusal(request, version, &error),
    }
}

impl ApiResponse for UnregisterControllerResponse {
    type Request = UnregisterControllerRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self { error_code: error.code(), error_message: error.text(), ..Self::default() }
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for UnregisterControllerResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

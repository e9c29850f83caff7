//! AlterConfigs (key 33), versions 0–2.
//!
//! Replaces all configs of a topic, broker or group: those that the request does not name return to their defaults. Kafka
//! has deprecated it in favour of IncrementalAlterConfigs; older tools use it.
//!
//! - v1: throttled clients are answered at once. v2: flexible versions.
//!
//! Sources: Kafka's `AlterConfigsRequest.json`, `ConfigurationControlManager.legacyAlterConfigs`.

use std::iter::repeat;

use kafka_protocol::messages::ApiKey;
use kafka_protocol::messages::alter_configs_request::AlterConfigsRequest;
use kafka_protocol::messages::alter_configs_response::{
    AlterConfigsResourceResponse, AlterConfigsResponse,
};

use super::Handler;
use crate::request::{self, ApiResponse, ErrorCodes};
use crate::service::{Caller, ConfigResource, ResourceKind, Service, ServiceError};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::AlterConfigs,
    start: |request| request.respond(handle),
    refuse: request::refuse::<AlterConfigsResponse>,
};

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: AlterConfigsRequest,
) -> AlterConfigsResponse {
    let requested = request.resources.iter().map(|named| {
        let resource =
            ConfigResource { kind: ResourceKind(named.resource_type), name: &named.resource_name };
        (
            resource,
            named
                .configs
                .iter()
                .map(|config| (config.name.as_str(), config.value.as_deref()))
                .collect(),
        )
    });
    let results = service.replace_configs(caller, requested.collect(), request.validate_only).await;
    response(request, results)
}

impl ApiResponse for AlterConfigsResponse {
    type Request = AlterConfigsRequest;

    fn refusal(request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        response(request, repeat(Err(error.clone())))
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for AlterConfigsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        self.responses.iter().for_each(|element| count(element.error_code));
    }
}

fn response(
    request: AlterConfigsRequest,
    results: impl IntoIterator<Item = Result<(), ServiceError>>,
) -> AlterConfigsResponse {
    let responses = request.resources.into_iter().zip(results).map(|(resource, altered)| {
        let response = AlterConfigsResourceResponse::default()
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name);
        match altered {
            Ok(()) => response.with_error_message(None),
            Err(error) => response.with_error_code(error.code()).with_error_message(error.text()),
        }
    });
    AlterConfigsResponse::default().with_responses(responses.collect())
}

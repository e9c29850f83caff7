//! ListConfigResources (key 74), versions 0–1: the things that have configs, by type.
//!
//! - v0: subscriptions to metrics of clients.
//! - v1: any type (KIP-1142). The types are in Kafka's order.
//!
//! Sources: Kafka's `ListConfigResourcesRequest.json`, `KafkaApis.handleListConfigResources`.

use kafka_protocol::ResponseError as Kafka;
use kafka_protocol::messages::list_config_resources_response::ConfigResource;
use kafka_protocol::messages::{ListConfigResourcesRequest, ListConfigResourcesResponse};
use kafka_protocol::protocol::StrBytes;
use ottla_service::{Caller, ResourceKind, Service, ServiceError};
use ottla_wire::apis::ApiKey;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::ListConfigResources,
    start: |request| request.respond(handle),
    refuse: request::refuse::<ListConfigResourcesResponse>,
};

/// The types that a request may ask for.
const KNOWN: [ResourceKind; 5] = [
    ResourceKind::TOPIC,
    ResourceKind::BROKER,
    ResourceKind::BROKER_LOGGER,
    ResourceKind::CLIENT_METRICS,
    ResourceKind::GROUP,
];

/// The first version with types.
const TYPES: i16 = 1;

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: ListConfigResourcesRequest,
) -> ListConfigResourcesResponse {
    let response = ListConfigResourcesResponse::default();
    let types = &request.resource_types;
    let is_supported = types.iter().all(|kind| KNOWN.contains(&ResourceKind(*kind)));
    let is_wanted = |kind: &ResourceKind| match version {
        _ if !is_supported => false,
        ..TYPES => *kind == ResourceKind::CLIENT_METRICS,
        _ => types.is_empty() || types.contains(&kind.0),
    };
    let kinds: Vec<ResourceKind> = KNOWN.into_iter().filter(is_wanted).collect();
    let shown = |(kind, name): (ResourceKind, String)| {
        ConfigResource::default()
            .with_resource_name(StrBytes::from(name))
            .with_resource_type(kind.0)
    };
    match service.list_config_resources(caller, &kinds).await {
        Ok(_) if !is_supported => response.with_error_code(Kafka::UnsupportedVersion.code()),
        Ok(resources) => response.with_config_resources(resources.into_iter().map(shown).collect()),
        Err(error) => response.with_error_code(error.code()),
    }
}

impl ApiResponse for ListConfigResourcesResponse {
    type Request = ListConfigResourcesRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for ListConfigResourcesResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

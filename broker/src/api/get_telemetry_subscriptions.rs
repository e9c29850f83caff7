//! GetTelemetrySubscriptions (key 71), version 0: the metrics that a client should push, and how often.
//!
//! A client asks at its start, and again after each interval without metrics to push. Sums are asked for from the start
//! of the client, as Prometheus counts them: a lost push loses nothing. As in Kafka, it needs no right.
//!
//! Sources: KIP-714, Kafka's `GetTelemetrySubscriptionsRequest.json`, `ClientMetricsManager`.

use kafka_protocol::messages::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};
use kafka_protocol::protocol::StrBytes;
use ottla_service::pushed_metrics::ClientTraits;
use ottla_service::{Caller, Service, ServiceError, random_uuid};
use ottla_wire::apis::ApiKey;
use uuid::Uuid;

use super::Handler;
use crate::errors::KafkaError as _;
use crate::limits;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::GetTelemetrySubscriptions,
    start: |request| request.respond(handle),
    refuse: request::refuse::<GetTelemetrySubscriptionsResponse>,
};

/// Kafka's numbers of the codecs, the preferred one first: Zstandard, LZ4, gzip, Snappy.
const CODECS: [i8; 4] = [4, 3, 1, 2];

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: GetTelemetrySubscriptionsRequest,
) -> GetTelemetrySubscriptionsResponse {
    let response = GetTelemetrySubscriptionsResponse::default();
    let instance = match request.client_instance_id {
        none if none.is_nil() => random_uuid(service.random()),
        known => known,
    };
    let subscribed = service.pushed_metrics().subscribe(&traits(caller, instance)).await;
    let subscribed = match subscribed {
        Ok(subscribed) => subscribed,
        Err(error) => return response.with_error_code(error.code()),
    };
    response
        .with_client_instance_id(instance)
        .with_subscription_id(subscribed.id)
        .with_accepted_compression_types(CODECS.to_vec())
        .with_push_interval_ms(i32::try_from(subscribed.interval.as_millis()).unwrap_or(i32::MAX))
        .with_telemetry_max_bytes(limits::METRICS_PUSH_BYTES_MAX as i32)
        .with_delta_temporality(false)
        .with_requested_metrics(subscribed.metrics.into_iter().map(StrBytes::from).collect())
}

impl ApiResponse for GetTelemetrySubscriptionsResponse {
    type Request = GetTelemetrySubscriptionsRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for GetTelemetrySubscriptionsResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

/// The client of a connection, as subscriptions see it.
pub(super) fn traits(caller: &Caller, instance: Uuid) -> ClientTraits {
    ClientTraits {
        instance: instance.as_u128(),
        client_id: caller.client_id.clone(),
        software_name: caller.software.name.clone(),
        software_version: caller.software.version.clone(),
        address: caller.address,
        share: caller.key(),
    }
}

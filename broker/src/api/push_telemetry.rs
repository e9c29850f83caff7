//! PushTelemetry (key 72), version 0: metrics of a client, shown among those of the broker.
//!
//! The errors tell a client what to do next (KIP-714): ask for its subscription again, push less or later, or push no
//! more. As in Kafka, it needs no right.
//!
//! Sources: KIP-714, Kafka's `PushTelemetryRequest.json`, `ClientMetricsManager`.

use kafka_protocol::messages::{PushTelemetryRequest, PushTelemetryResponse};
use ottla_service::pushed_metrics::MetricsPush;
use ottla_service::{Caller, Service, ServiceError, ServiceErrorKind};
use ottla_wire::apis::ApiKey;

use super::Handler;
use super::get_telemetry_subscriptions::traits;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::PushTelemetry,
    start: |request| request.respond(handle),
    refuse: request::refuse::<PushTelemetryResponse>,
};

/// Ids that stand for no client.
const RESERVED_IDS: std::ops::RangeInclusive<u128> = 0..=1;

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    _version: i16,
    request: PushTelemetryRequest,
) -> PushTelemetryResponse {
    let client = traits(caller, request.client_instance_id);
    let push = MetricsPush {
        subscription: request.subscription_id,
        is_last: request.terminating,
        codec: request.compression_type,
        payload: request.metrics,
    };
    let pushed = match RESERVED_IDS.contains(&client.instance) {
        true => Err(ServiceErrorKind::InvalidRequest),
        false => service.pushed_metrics().push(&client, push).await,
    };
    PushTelemetryResponse::default().with_error_code(pushed.err().map_or(0, |error| error.code()))
}

impl ApiResponse for PushTelemetryResponse {
    type Request = PushTelemetryRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for PushTelemetryResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

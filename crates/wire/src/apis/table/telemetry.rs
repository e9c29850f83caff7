//! The entries of the APIs for metrics of clients (KIP-714).

use super::{BOOL, INT8, INT32, UUID, api};
use crate::apis::{Api, ApiKey, ApiKind};
use crate::shape::FieldType::{Bytes, Fixed};
use crate::shape::Shape;

pub(super) const GET_TELEMETRY_SUBSCRIPTIONS: Api = api(
    ApiKey::GetTelemetrySubscriptions,
    "GetTelemetrySubscriptions",
    (0, 0),
    ApiKind::Call,
    Shape::of(&[
        Fixed(UUID).always(), // client instance
    ]),
);

pub(super) const PUSH_TELEMETRY: Api = api(
    ApiKey::PushTelemetry,
    "PushTelemetry",
    (0, 0),
    ApiKind::Call,
    Shape::of(&[
        Fixed(UUID).always(),  // client instance
        Fixed(INT32).always(), // subscription
        Fixed(BOOL).always(),  // last push
        Fixed(INT8).always(),  // codec
        Bytes.always(),        // metrics
    ]),
);

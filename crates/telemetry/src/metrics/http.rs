//! The listeners of the schema registry and of the REST API.

use super::buckets;
use super::define::group;
use super::handle::{CounterVec, GaugeVec, HistogramVec, SecondsCounter};

group! {
    /// The listeners of the schema registry and of the REST API.
    pub struct HttpMetrics {
        /// HTTP requests answered, by API (registry, rest), operation of its OpenAPI file, and status.
        requests: CounterVec<3> = "ottla_http_requests_total", labels ["api", "operation", "status"];
        /// Time from the head of an HTTP request to the head of its response, by API and operation.
        request_seconds: HistogramVec<2> = "ottla_http_request_seconds", labels ["api", "operation"],
            buckets buckets::STAGE_SECONDS;
        /// Open HTTP connections, by API.
        connections: GaugeVec<1> = "ottla_http_connections", labels ["api"];
        /// HTTP connections closed or refused by the node, by API and reason: idle, stalled (the
        /// client reads nothing), login_ended, displaced (by a new one, at the limit), full.
        connections_closed: CounterVec<2> = "ottla_http_connections_closed_total",
            labels ["api", "reason"];
        /// Bytes received from HTTP clients, by API.
        received_bytes: CounterVec<1> = "ottla_http_received_bytes_total", labels ["api"];
        /// Bytes sent to HTTP clients, by API.
        sent_bytes: CounterVec<1> = "ottla_http_sent_bytes_total", labels ["api"];
        /// Time that the bodies of HTTP requests waited for memory.
        body_wait: SecondsCounter = "ottla_http_body_memory_wait_seconds_total";
    }
}

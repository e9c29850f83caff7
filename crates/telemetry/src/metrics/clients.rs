//! Metrics of Kafka clients.

use super::client_values::ClientValues;
use super::define::group;
use super::handle::Counter;

group! {
    /// Metrics that Kafka clients push to this broker (KIP-714).
    pub struct ClientMetrics {
        /// Metrics pushed by clients, by the client's metric name. Client attributes such as
        /// `topic`, `partition` or `node_id` become additional labels. A series expires when the
        /// client stops pushing it.
        values: ClientValues = "ottla_client_metric",
            labels ["client_id", "client_instance_id", "metric"];
        /// Client metric values dropped because a limit was reached or they cannot be represented.
        dropped: Counter = "ottla_client_metric_dropped_total";
    }
}

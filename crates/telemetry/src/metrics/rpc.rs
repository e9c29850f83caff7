//! Calls between the nodes of a cluster.

use super::buckets;
use super::define::group;
use super::handle::{Counter, CounterVec, GaugeVec, HistogramVec};

group! {
    /// Calls between the nodes of a cluster.
    pub struct RpcMetrics {
        /// RPC calls and opened streams, by direction (in: from other nodes, out: to them), method
        /// and outcome (ok, unreachable, unknown, refused).
        calls: CounterVec<3> = "ottla_rpc_calls_total", labels ["direction", "method", "outcome"];
        /// Round-trip time of calls to other nodes, by method.
        call_seconds: HistogramVec<1> = "ottla_rpc_call_seconds", labels ["method"],
            buckets buckets::STAGE_SECONDS;
        /// Inline flushes and changes of share groups that the controller in this broker's zone has answered before the
        /// leader.
        early_replies: Counter = "ottla_rpc_early_replies_total";
        /// Bytes received from other nodes, including protocol overhead.
        received_bytes: Counter = "ottla_rpc_received_bytes_total";
        /// Bytes sent to other nodes, including protocol overhead.
        sent_bytes: Counter = "ottla_rpc_sent_bytes_total";
        /// Open connections, by direction (in: opened by other nodes, out: by this one).
        connections: GaugeVec<1> = "ottla_rpc_connections", labels ["direction"];
    }
}

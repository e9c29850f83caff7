//! A node's checks of itself, and the leader's figures about the cluster.

use super::buckets;
use super::define::group;
use super::handle::{CounterVec, FloatGaugeVec, Gauge, GaugeVec, Histogram};

group! {
    /// The observer, the canary, and the push of metrics.
    pub struct MonitorMetrics {
        /// Always 1; the labels have this node's id, zone and roles.
        node: GaugeVec<3> = "ottla_node_info", labels ["node_id", "zone", "roles"];
        /// Space of the file system with a controller's data directory, by kind: available, size.
        disk_bytes: GaugeVec<1> = "ottla_raft_disk_bytes", labels ["kind"];
        /// 1 on the leader while it reports findings, lag and cost, else 0.
        is_observing: Gauge = "ottla_observer_active";
        /// Findings of `ottla doctor`, by id and severity. Only the leader reports them.
        findings: GaugeVec<2> = "ottla_findings", labels ["id", "severity"];
        /// Cost of 30 days at the current rates and S3's list prices, by item: put, get, list,
        /// storage, cross-zone. Only the leader reports it.
        cost: FloatGaugeVec<1> = "ottla_monthly_cost_dollars", labels ["item"];
        /// Objects by level (the number of merges behind them), or condemned. Only the leader
        /// reports them.
        objects: GaugeVec<1> = "ottla_stored_objects", labels ["level"];
        /// Size of these objects. Only the leader reports it.
        object_bytes: GaugeVec<1> = "ottla_stored_bytes", labels ["level"];
        /// Time in which this broker's canary wrote a record and read it back.
        canary_seconds: Histogram = "ottla_canary_seconds", buckets buckets::STORE_SECONDS;
        /// Round trips of this broker's canary that have failed since the last success.
        canary_failures: Gauge = "ottla_canary_consecutive_failures";
        /// Pushes of metrics, by protocol (otlp, statsd) and outcome (ok, failed, or rejected if the
        /// receiver has dropped some points).
        pushes: CounterVec<2> = "ottla_metric_pushes_total", labels ["protocol", "outcome"];
    }
}

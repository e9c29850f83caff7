//! The archive of the control plane in the bucket.

use super::buckets;
use super::define::group;
use super::handle::{Counter, Gauge, Histogram};

group! {
    /// The archive of the control plane in the bucket, which the leader writes.
    pub struct ArchiveMetrics {
        /// How far the archive lags behind the Raft log, in whole seconds; 0 on all nodes but the
        /// leader. A restore from the bucket may lose the changes of this period.
        behind_seconds: Gauge = "ottla_archive_behind_seconds";
        /// Longest time that a Raft entry waited to be archived, per archive write.
        lag_seconds: Histogram = "ottla_archive_lag_seconds", buckets buckets::STORE_SECONDS;
        /// Snapshots archived.
        snapshots: Counter = "ottla_archive_snapshots_total";
    }
}

//! The merge of objects.

use super::define::group;
use super::handle::{Counter, CounterVec};

group! {
    /// The merge, which rewrites many small objects into a few large ones.
    pub struct MergeMetrics {
        /// Objects processed by merges, by direction: read, written.
        objects: CounterVec<1> = "ottla_merge_objects_total", labels ["direction"];
        /// Record bytes written by merges.
        bytes: Counter = "ottla_merge_bytes_total";
        /// Merges that failed before completion. A later merge retries the rest.
        failures: Counter = "ottla_merge_failures_total";
    }
}

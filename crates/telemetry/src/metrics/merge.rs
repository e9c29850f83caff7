//! The merge of objects.

use super::define::group;
use super::handle::{Counter, CounterVec, Gauge};

group! {
    /// The merge, which rewrites many small objects into a few large ones.
    pub struct MergeMetrics {
        /// Objects processed by merges, by direction: read (once for each range of partitions), written.
        objects: CounterVec<1> = "ottla_merge_objects_total", labels ["direction"];
        /// Record bytes written by merges.
        bytes: Counter = "ottla_merge_bytes_total";
        /// Index objects, by action: written, opened. They keep the extents of finished objects out of the controllers' memory.
        index_objects: CounterVec<1> = "ottla_merge_index_objects_total", labels ["action"];
        /// Merges that failed before completion. A later merge retries the rest.
        failures: Counter = "ottla_merge_failures_total";
        /// Objects that this compactor could not read, and skips for up to four hours. Its log names them.
        skipped_objects: Gauge = "ottla_merge_skipped_objects";
        /// Record bytes that key compaction has processed, before it removed any.
        compacted_bytes: Counter = "ottla_merge_compacted_bytes_total";
        /// Batches from which no record could be removed: they are malformed, or decompress to more than 32 MiB.
        opaque_batches: Counter = "ottla_merge_opaque_batches_total";
        /// Record bytes that wait for their first merge. Only the leader reports it.
        backlog_bytes: Gauge = "ottla_merge_backlog_bytes";
        /// Time since these records were enough for a merge. Up to five times the sum of `merge.age` and
        /// `merge.interval` is normal.
        /// Only the leader reports it.
        backlog_seconds: Gauge = "ottla_merge_backlog_seconds";
        /// Age of the oldest deletion whose records may still be in a live object. Up to half of
        /// `ottla.purge.deadline.ms` is normal. Only the leader reports it.
        purge_backlog_seconds: Gauge = "ottla_purge_backlog_seconds";
    }
}

//! The read path.

use super::buckets;
use super::define::group;
use super::handle::{Counter, CounterVec, Histogram, HistogramVec};

group! {
    /// The read path and its cache.
    pub struct FetchMetrics {
        /// Duration of a fetch stage: view (waiting for this broker's metadata to reach offsets
        /// that the client may have seen at another broker), wait (for new records), plan, read
        /// (cache and store).
        stage_seconds: HistogramVec<1> = "ottla_fetch_stage_seconds", labels ["stage"],
            buckets buckets::STORE_SECONDS;
        /// Record bytes per Fetch response.
        response_bytes: Histogram = "ottla_fetch_response_bytes", buckets buckets::BYTES;
        /// Partition errors in fetches, by reason.
        partition_errors: CounterVec<1> = "ottla_fetch_partition_errors_total", labels ["reason"];
        /// Reads that failed their checksum. Each is retried once; a second mismatch is a partition
        /// error (`corrupt`).
        damaged_reads: Counter = "ottla_fetch_damaged_reads_total";
        /// Block reads served from the cache.
        cache_hits: Counter = "ottla_cache_hits_total";
        /// Block reads that missed the cache.
        cache_misses: Counter = "ottla_cache_misses_total";
    }
}

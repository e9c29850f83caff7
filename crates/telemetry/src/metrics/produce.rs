//! The write path.

use super::buckets;
use super::define::group;
use super::handle::{Counter, CounterVec, Gauge, Histogram, HistogramVec, SecondsCounter};

group! {
    /// The write path, from a received batch to its response.
    pub struct ProduceMetrics {
        /// Time from the arrival of a Produce request to its response.
        ack_seconds: Histogram = "ottla_produce_ack_seconds", buckets buckets::STORE_SECONDS;
        /// Duration of a write stage: check (validating a request with compressed batches, before
        /// buffering), buffer (first batch until the buffer is sealed), upload (seal to verified
        /// upload), order (waiting for earlier uploads, or for the control plane after a failed
        /// call), commit (Raft proposal to outcome), answer (outcome to connections).
        stage_seconds: HistogramVec<1> = "ottla_produce_stage_seconds", labels ["stage"],
            buckets buckets::STAGE_SECONDS;
        /// Time from the end of an object's upload to its responses (the stages order, commit and
        /// answer): the latency that the broker adds to buffering and upload.
        overhead_seconds: Histogram = "ottla_produce_overhead_seconds",
            buckets buckets::STAGE_SECONDS;
        /// Record batches by outcome: stored (including duplicates of stored batches), refused,
        /// not_stored, undecided (may or may not be stored), fenced.
        batches: CounterVec<1> = "ottla_produce_batches_total", labels ["outcome"];
        /// Bytes of record batches accepted into the buffer.
        bytes: Counter = "ottla_produce_bytes_total";
        /// Records accepted into the buffer.
        records: Counter = "ottla_produce_records_total";
        /// Batches rejected before buffering, by reason.
        rejected: CounterVec<1> = "ottla_produce_rejected_total", labels ["reason"];
        /// Buffered bytes not yet uploaded, in open and sealed buffers.
        buffer_bytes: Gauge = "ottla_buffer_bytes";
        /// Buffers sealed for upload, by reason: linger, size, drain, pipelines (every connection
        /// is waiting for a response), pressure (producers are waiting for memory), budget
        /// (`produce.put_rate` allowed an early seal).
        flushes: CounterVec<1> = "ottla_flush_total", labels ["reason"];
        /// Size of written objects.
        object_bytes: Histogram = "ottla_object_bytes", buckets buckets::BYTES;
        /// Record batches per written object.
        object_batches: Histogram = "ottla_object_batches", buckets buckets::COUNT;
        /// Partitions per written object.
        object_partitions: Histogram = "ottla_object_partitions", buckets buckets::COUNT;
        /// Upload attempts after an object's first, by kind: hedge, retry.
        extra_attempts: CounterVec<1> = "ottla_upload_extra_attempts_total", labels ["kind"];
        /// Objects that will never be committed. Their producers were told that the batches are not
        /// stored.
        objects_abandoned: Counter = "ottla_objects_abandoned_total";
        /// Time that Produce requests waited for memory (`produce.budget_bytes`) before they were
        /// read.
        backpressure: SecondsCounter = "ottla_backpressure_seconds_total";
    }
}

//! The inline route.

use super::define::group;
use super::handle::{Counter, CounterVec, Gauge};

group! {
    /// The inline route: records that become durable in the Raft log, and their move into objects.
    pub struct InlineMetrics {
        /// Bytes of record batches that have left the buffer, by route: inline (committed through
        /// the Raft log), object (sealed for upload).
        route_bytes: CounterVec<1> = "ottla_produce_route_bytes_total", labels ["route"];
        /// Inline flushes by outcome: committed, declined (the route is off, the controllers hold
        /// too many inline bytes, or the archive is behind; the batches go into an object).
        flushes: CounterVec<1> = "ottla_inline_flush_total", labels ["outcome"];
        /// Bytes of inline records that this controller holds until they are moved into an object.
        bytes: Gauge = "ottla_inline_bytes";
        /// The time for which inline records and markers have waited for a move. Only the leader
        /// sets it.
        backlog_seconds: Gauge = "ottla_inline_backlog_seconds";
        /// Bytes of inline records that this compactor has moved into objects.
        moved_bytes: Counter = "ottla_inline_moved_bytes_total";
        /// Moves that failed. Their records stay with the controllers until the next one.
        move_failures: Counter = "ottla_inline_move_failures_total";
    }
}

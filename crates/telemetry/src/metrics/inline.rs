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
        /// The part of this broker's inline bytes that was staged in two journals, and so crossed
        /// zones once.
        staged_bytes: Counter = "ottla_inline_staged_bytes_total";
        /// Flushes that went into the Raft log because a journal was full, slow or away.
        staging_failures: Counter = "ottla_inline_staging_failures_total";
        /// Bytes of the files of this controller's journal.
        journal_bytes: Gauge = "ottla_journal_bytes";
        /// 1 if this controller's journal has failed to write in the last 30 seconds, and has not
        /// written since.
        journal_failing: Gauge = "ottla_journal_failing";
        /// Staged bytes that this controller has read from the journal of another zone.
        pulled_bytes: Counter = "ottla_journal_pulled_bytes_total";
        /// Staged bytes that this leader has put into the Raft log, because their broker has not
        /// uploaded them in time.
        unstaged_bytes: Counter = "ottla_journal_unstaged_bytes_total";
        /// Staged batches that this leader has found in no journal. Their records are lost.
        lost_batches: Counter = "ottla_journal_lost_batches_total";
        /// The time of the last such loss; 0 without any.
        last_loss: Gauge = "ottla_journal_last_loss_timestamp_seconds";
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

//! Share groups.

use super::define::group;
use super::handle::{Counter, CounterVec, Gauge};

group! {
    /// Share groups, as far as this broker serves them.
    pub struct ShareMetrics {
        /// Open share sessions.
        sessions: Gauge = "ottla_share_sessions";
        /// Acquired records, by delivery: first, repeated.
        acquired: CounterVec<1> = "ottla_share_acquired_records_total", labels ["delivery"];
        /// Records in confirmed acknowledgements, by type: accept, release, reject, renew.
        acknowledged: CounterVec<1> = "ottla_share_acknowledged_records_total", labels ["type"];
        /// Records written to dead-letter topics.
        letters: Counter = "ottla_share_dead_letters_total";
        /// Failed writes to dead-letter topics. They are retried, and their partitions stall meanwhile.
        letter_failures: Counter = "ottla_share_dead_letter_failures_total";
    }
}

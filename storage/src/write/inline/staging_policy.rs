//! Chooses the flushes that are staged in journals.
//!
//! Staging saves crossings between zones, and adds a round trip and a PUT. So these flushes stay in the Raft log:
//!
//! * all flushes of a broker with few inline bytes,
//! * one that has only batches of `low-latency` topics,
//! * one that is a single small record, whose producer probably waits for each acknowledgement.

use std::time::Duration;

use tokio::time::Instant;

use super::queue::QueuedBatch;
use crate::limits::INLINE_FLUSH_BYTES_SMALL;
use crate::write::seal::shares::ShareClass;

/// Staging begins once the bytes above the least rate would last for this time. That many are worth one PUT.
const SURPLUS_TIME: Duration = Duration::from_millis(750);

/// A measure of one writer's rate of inline bytes.
#[derive(Debug)]
pub(crate) struct StagingPolicy {
    /// In bytes per second.
    rate_min: u64,
    /// The bytes above that rate, up to twice those at which staging begins.
    surplus: f64,
    updated: Instant,
}

impl StagingPolicy {
    pub(crate) fn new(rate_min: u64, now: Instant) -> Self {
        Self { rate_min, surplus: 0.0, updated: now }
    }

    /// Counts a flush, and returns whether it is worth staging.
    pub(crate) fn stages(&mut self, batches: &[QueuedBatch], now: Instant) -> bool {
        let is_lone_record = matches!(batches, [batch]
            if batch.payload.records == 1 && batch.length() <= INLINE_FLUSH_BYTES_SMALL);
        let standard = batches.iter().filter(|batch| batch.class != ShareClass::LowLatency);
        let bytes = if is_lone_record { 0 } else { standard.map(QueuedBatch::length).sum() };
        self.rate_min == 0 || (bytes > 0 && self.has_rate(bytes, now))
    }

    fn has_rate(&mut self, bytes: usize, now: Instant) -> bool {
        let needed = self.rate_min as f64 * SURPLUS_TIME.as_secs_f64();
        let elapsed = now.saturating_duration_since(std::mem::replace(&mut self.updated, now));
        let left = (self.surplus - self.rate_min as f64 * elapsed.as_secs_f64()).max(0.0);
        self.surplus = (left + bytes as f64).min(2.0 * needed);
        self.surplus >= needed
    }
}

#[cfg(test)]
mod tests {
    use ottla_control_api::STAGING_RATE_MIN;

    use super::*;

    /// The number of staged flushes among 100 of this size and interval.
    fn staged(bytes: usize, interval_ms: u64) -> usize {
        let start = Instant::now();
        let mut policy = StagingPolicy::new(STAGING_RATE_MIN, start);
        let times = (0..100).map(|at| start + Duration::from_millis(at * interval_ms));
        times.filter(|now| policy.has_rate(bytes, *now)).count()
    }

    #[test]
    fn flushes_are_staged_where_the_saved_crossings_pay_for_the_uploads() {
        assert_eq!(staged(16_000, 100), 0, "160 KB/s");
        assert_eq!(staged(16_000, 10), 90, "1.6 MB/s");
        assert_eq!(staged(100_000, 10_000), 0, "a PUT for each 100 KB");
        assert_eq!(staged(200_000, 10_000), 100, "a PUT for each 200 KB");
    }
}

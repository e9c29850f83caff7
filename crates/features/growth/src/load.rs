//! The load of one topic, from samples of its partitions' offsets and stored bytes.

use std::collections::VecDeque;
use std::time::Duration;

use ottla_control_api::PartitionBounds;
use ottla_control_api::topic_configs::GrowthPolicy;
use ottla_model::Offset;
use tokio::time::Instant;

use crate::limits::WINDOW_SLICES;

/// The slices of the last window.
#[derive(Debug, Default)]
pub(crate) struct LoadWindow {
    last: Option<PartitionsSample>,
    /// The oldest first.
    slices: VecDeque<LoadSlice>,
}

#[derive(Debug)]
struct PartitionsSample {
    at: Instant,
    partitions: Vec<(PartitionBounds, u64)>,
}

/// The load between two samples.
#[derive(Debug)]
struct LoadSlice {
    records_per_second: f64,
    bytes_per_second: f64,
    /// The ends of the partitions at its start.
    starts: Vec<Offset>,
}

impl LoadWindow {
    /// Whether the present slice is over.
    pub fn wants_sample(&self, window: Duration, now: Instant) -> bool {
        self.last.as_ref().is_none_or(|last| now - last.at >= window / WINDOW_SLICES)
    }

    /// Ends a slice with the offsets and the stored bytes of each partition.
    pub fn add(&mut self, partitions: Vec<(PartitionBounds, u64)>, at: Instant) {
        if let Some(last) = &self.last {
            let seconds = (at - last.at).as_secs_f64().max(f64::MIN_POSITIVE);
            let mut slice = LoadSlice {
                records_per_second: 0.0,
                bytes_per_second: 0.0,
                starts: last.partitions.iter().map(|(bounds, _)| bounds.high_watermark).collect(),
            };
            for (index, after) in partitions.iter().enumerate() {
                let before = last.partitions.get(index).copied().unwrap_or_default();
                let records = (after.0.high_watermark.0 - before.0.high_watermark.0).max(0) as f64;
                slice.records_per_second += records / seconds;
                slice.bytes_per_second += appended_bytes(before, *after, records) / seconds;
            }
            self.slices.push_back(slice);
            if self.slices.len() > WINDOW_SLICES as usize {
                self.slices.pop_front();
            }
        }
        self.last = Some(PartitionsSample { at, partitions });
    }

    /// The partitions that the quietest slice needs to meet the targets; 0 before the first window is over.
    pub fn needed_partitions(&self, policy: &GrowthPolicy) -> i32 {
        let needed_for = |rate: f64, target: Option<u64>| {
            target.map_or(0, |target| (rate / target as f64).ceil() as i32)
        };
        let needed = self.slices.iter().map(|slice| {
            needed_for(slice.records_per_second, policy.records_per_second)
                .max(needed_for(slice.bytes_per_second, policy.bytes_per_second))
        });
        needed.min().filter(|_| self.slices.len() == WINDOW_SLICES as usize).unwrap_or(0)
    }

    /// For each slice, the first offset of each partition.
    pub fn starts(&self) -> Vec<Vec<Offset>> {
        self.slices.iter().map(|slice| slice.starts.clone()).collect()
    }

    /// The log start of a partition at the last sample.
    pub fn log_start(&self, index: usize) -> Option<Offset> {
        Some(self.last.as_ref()?.partitions.get(index)?.0.log_start)
    }
}

/// The bytes of a partition's new records. After a trim or a merge that has freed some, they count at the mean size.
fn appended_bytes(
    (earlier, earlier_bytes): (PartitionBounds, u64),
    (bounds, bytes): (PartitionBounds, u64),
    records: f64,
) -> f64 {
    if records > 0.0 && bounds.log_start == earlier.log_start && bytes > earlier_bytes {
        return (bytes - earlier_bytes) as f64;
    }
    let stored_records = (bounds.high_watermark.0 - bounds.log_start.0).max(1) as f64;
    records * bytes as f64 / stored_records
}

#[cfg(test)]
mod tests {
    use super::*;

    const POLICY: GrowthPolicy = GrowthPolicy {
        partitions_max: 100,
        bytes_per_second: None,
        records_per_second: Some(10),
        window: Duration::from_secs(4),
        cooldown: Duration::ZERO,
        may_move_keys: false,
    };

    /// The need after each second, of a partition with records of 100 bytes that keeps the last `kept` of them.
    fn needs(policy: &GrowthPolicy, records: &[i64], kept: i64) -> Vec<i32> {
        let mut load = LoadWindow::default();
        let mut now = Instant::now();
        let mut end = 0;
        load.add(vec![Default::default()], now);
        let after_second = |added: &i64| {
            assert!(!load.wants_sample(policy.window, now));
            now += Duration::from_secs(1);
            assert!(load.wants_sample(policy.window, now));
            end += added;
            let start = (end - kept).max(0);
            let bounds = PartitionBounds {
                log_start: Offset(start),
                high_watermark: Offset(end),
                last_stable: Offset(end),
            };
            load.add(vec![(bounds, 100 * (end - start).unsigned_abs())], now);
            load.needed_partitions(policy)
        };
        records.iter().map(after_second).collect()
    }

    #[test]
    fn only_a_load_that_lasts_for_a_window_needs_partitions() {
        assert_eq!(needs(&POLICY, &[31, 900, 50, 50, 50], i64::MAX), [0, 0, 0, 4, 5]);
        let spike = [5, 5, 900, 900, 900, 5, 5, 5];
        assert_eq!(needs(&POLICY, &spike, i64::MAX).into_iter().max(), Some(1));
    }

    #[test]
    fn bytes_count_also_while_retention_trims_and_the_higher_need_prevails() {
        let policy = GrowthPolicy { bytes_per_second: Some(500), ..POLICY };
        for kept in [i64::MAX, 70] {
            assert_eq!(needs(&policy, &[30; 8], kept)[3..], [6; 5], "{kept}");
        }
    }
}

//! The rule by which a series of samples is flat.
//!
//! The first quarter of a run is its warm-up, in which caches fill and retention begins. Nothing is subtracted later. The
//! *level* of each other quarter is its lower quartile: a leak raises that, and a burst or the tooth of a saw does not.
//! A series is flat if the level of the last quarter exceeds that of the second by no more than a tolerance.
//!
//! These two lie half a run apart. In two hours, the rule therefore finds any steady growth above the tolerance per hour.

use std::time::Duration;

/// A shorter run is not judged: its warm-up ends before the first records have expired and left the bucket.
pub(super) const JUDGED_FROM: Duration = Duration::from_secs(30 * 60);
/// Samples of a quarter, at least.
const SAMPLES_MIN: usize = 5;

/// A value, with the time since the start of the run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub(super) at: Duration,
    pub(super) value: u64,
}

/// The growth that counts as noise: an amount, and a share of the earlier level.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tolerance {
    pub(super) amount: u64,
    pub(super) percent: u64,
}

/// The levels of the second, third and last quarter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Levels(pub(super) [u64; 3]);

impl Levels {
    /// `None` if a quarter has too few samples.
    pub(super) fn of(samples: &[Sample], run: Duration) -> Option<Self> {
        let level = |quarter: u32| {
            let time = run * quarter / 4..=run * (quarter + 1) / 4;
            let within = samples.iter().filter(|sample| time.contains(&sample.at));
            let mut values: Vec<u64> = within.map(|sample| sample.value).collect();
            values.sort_unstable();
            (values.len() >= SAMPLES_MIN).then(|| values[values.len() / 4])
        };
        Some(Self([level(1)?, level(2)?, level(3)?]))
    }

    /// The highest last level that is flat.
    pub(super) fn allowed(self, tolerance: Tolerance) -> u64 {
        let Self([first, ..]) = self;
        first + tolerance.amount + first * tolerance.percent / 100
    }

    pub(super) fn is_flat(self, tolerance: Tolerance) -> bool {
        self.0[2] <= self.allowed(tolerance)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RUN: Duration = Duration::from_secs(7_200);
    const TOLERANCE: Tolerance = Tolerance { amount: 50, percent: 5 };

    /// A sample every ten seconds.
    fn samples(value_at: impl Fn(u64) -> u64) -> Vec<Sample> {
        let sample = |second| Sample { at: Duration::from_secs(second), value: value_at(second) };
        (0..RUN.as_secs()).step_by(10).map(sample).collect()
    }

    fn is_flat(value_at: impl Fn(u64) -> u64) -> bool {
        Levels::of(&samples(value_at), RUN).unwrap().is_flat(TOLERANCE)
    }

    /// About 1,000, with a saw of two minutes, and with high bursts in the last quarter only.
    fn noisy(second: u64) -> u64 {
        let is_burst = second > 5_400 && second % 600 < 120;
        1_000 + second % 120 + if is_burst { 5_000 } else { 0 }
    }

    #[test]
    fn noise_and_a_cache_that_fills_in_the_warm_up_are_flat() {
        assert!(is_flat(noisy));
        assert!(is_flat(|second| noisy(second) + second.min(1_700)));
    }

    #[test]
    fn a_planted_slope_above_the_tolerance_is_found_under_noise() {
        let per_hour = |growth: u64| move |second| noisy(second) + second * growth / 3_600;
        assert!(is_flat(per_hour(80)));
        assert!(!is_flat(per_hour(120)));
    }

    #[test]
    fn a_cache_that_fills_after_the_warm_up_and_a_late_step_are_growth() {
        assert!(!is_flat(|second| noisy(second) + second.min(3_600)));
        assert!(!is_flat(|second| noisy(second) + if second > 5_400 { 200 } else { 0 }));
    }

    #[test]
    fn a_series_that_ends_early_has_no_levels() {
        assert_eq!(Levels::of(&samples(noisy)[..500], RUN), None);
    }
}

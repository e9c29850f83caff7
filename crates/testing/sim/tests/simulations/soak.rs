//! One cluster that lives for weeks. See [`ottla_sim::nodes::soak`].

use ottla_sim::nodes::soak::{self, FlatnessRule, SeriesUnit, SoakSeries};

const WEEK_HOURS: u64 = 7 * 24;

/// `make soak` sets the hours.
#[test]
#[ignore = "make soak"]
fn a_cluster_stays_flat_for_weeks() {
    soak::assert_cluster_stays_flat();
}

#[test]
fn the_first_hours_keep_every_promise_and_show_a_planted_leak() {
    let findings = soak::findings_of_leaking_miniature();
    let is_found = |series: &str| findings.iter().any(|line| line.starts_with(series));
    assert!(findings.iter().all(|line| line.contains(" grows beyond ")), "{findings:#?}");
    assert!(is_found("broker: tasks") && is_found("state: Security (Count)"), "{findings:#?}");
    assert!(!is_found("controller: tasks"), "{findings:#?}");
}

/// Whether the rule rejects a series of 1,000 hours.
fn grows(unit: SeriesUnit, sample: impl Fn(u64) -> u64) -> bool {
    let mut series = SoakSeries::new(FlatnessRule::TWO_WEEKS);
    (0..1_000).for_each(|hour| series.add(hour, "series", unit, sample(hour)));
    assert_eq!(series.judged_days(), 27);
    !series.growing().is_empty()
}

#[test]
fn a_series_may_fill_swing_and_burst() {
    assert!(!grows(SeriesUnit::Count, |hour| hour.min(2 * WEEK_HOURS - 1)));
    assert!(!grows(SeriesUnit::Count, |hour| 100 * (hour % WEEK_HOURS)));
    assert!(!grows(SeriesUnit::Count, |hour| if (500..520).contains(&hour) { 9_000 } else { 10 }));
}

#[test]
fn a_slow_leak_is_found_under_a_sawtooth_and_in_a_large_heap() {
    assert!(grows(SeriesUnit::Count, |hour| hour / 24 + hour % 10));
    assert!(grows(SeriesUnit::Bytes, |hour| 10_000_000 + 400 * hour));
    assert!(grows(SeriesUnit::Count, |hour| hour.saturating_sub(900)));
}

//! The results of a soak so far: its series, the outcomes of its chores, and the broken promises.
//!
//! A broken promise does not end the run, which is too long to repeat for each one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::FINDING;
use super::samples::SoakSample;
use super::series::{FlatnessRule, SoakSeries};
use crate::nodes::counts::Counts;
use crate::nodes::lock;
use crate::protocol::checker::Violation;

/// Cheap to clone; clones share the results.
#[derive(Clone)]
pub struct SoakJournal(Arc<Mutex<JournalEntries>>);

struct JournalEntries {
    hour: u64,
    series: SoakSeries,
    chores: BTreeMap<&'static str, ChoreOutcomes>,
    faults: Counts,
    /// The number of broken promises, by the part that has found them.
    findings: Counts,
}

#[derive(Default)]
struct ChoreOutcomes {
    successes: u64,
    failures: u64,
    last_success_hour: u64,
    last_error: String,
}

impl SoakJournal {
    pub fn new(rule: FlatnessRule) -> Self {
        Self(Arc::new(Mutex::new(JournalEntries {
            hour: 0,
            series: SoakSeries::new(rule),
            chores: BTreeMap::new(),
            faults: Counts::default(),
            findings: Counts::default(),
        })))
    }

    pub fn begin_hour(&self, hour: u64) {
        lock(&self.0).hour = hour;
    }

    /// Notes a broken promise. Only the first one of each finder is printed.
    pub fn report(&self, finder: &str, violation: Violation) {
        let mut entries = lock(&self.0);
        if !entries.findings.0.contains_key(finder) {
            println!("{FINDING}hour {}, {finder}: {violation}", entries.hour);
        }
        entries.findings.add(finder, 1);
    }

    pub fn hour(&self) -> u64 {
        lock(&self.0).hour
    }

    pub fn count_fault(&self, name: &str) {
        lock(&self.0).faults.add(name, 1);
    }

    pub fn count_success(&self, chore: &'static str) {
        let mut entries = lock(&self.0);
        let hour = entries.hour;
        let outcomes = entries.chores.entry(chore).or_default();
        outcomes.successes += 1;
        outcomes.last_success_hour = hour;
    }

    pub fn count_failure(&self, chore: &'static str, error: String) {
        let mut entries = lock(&self.0);
        let hour = entries.hour;
        let outcomes = entries.chores.entry(chore).or_default();
        outcomes.failures += 1;
        outcomes.last_error = format!("hour {hour}: {error}");
    }

    /// L1: a chore has succeeded in the last hours.
    pub fn check_progress(&self, chore: &'static str, hours_max: u64) {
        let mut entries = lock(&self.0);
        let hour = entries.hour;
        let outcomes = entries.chores.entry(chore).or_default();
        if hour - outcomes.last_success_hour > hours_max {
            let violation = format!("L1: no success in {hours_max} hours; {}", outcomes.last_error);
            drop(entries);
            self.report(&format!("progress of {chore}"), violation);
        }
    }

    /// L1 for a run that is too short for [`Self::check_progress`].
    pub fn check_all_have_succeeded(&self) {
        let entries = lock(&self.0);
        let idle = entries.chores.iter().filter(|(_, outcomes)| outcomes.successes == 0);
        let idle: Vec<_> = idle.map(|(chore, _)| *chore).collect();
        drop(entries);
        if !idle.is_empty() {
            self.report("progress", format!("L1: these never succeeded: {idle:?}"));
        }
    }

    pub fn add_samples(&self, samples: &[SoakSample]) {
        let mut entries = lock(&self.0);
        let hour = entries.hour;
        for SoakSample { name, unit, value } in samples {
            entries.series.add(hour, name, *unit, *value);
        }
    }

    /// The sums for a line of progress.
    pub fn summary(&self) -> String {
        let entries = lock(&self.0);
        let successes: u64 = entries.chores.values().map(|chore| chore.successes).sum();
        let failures: u64 = entries.chores.values().map(|chore| chore.failures).sum();
        let findings: u64 = entries.findings.0.values().sum();
        let growing = entries.series.growing().len();
        format!("{successes} chores done, {failures} failed, {findings} broken, {growing} growing")
    }

    /// Prints nothing after a panic in this module.
    pub fn print_tables(&self) {
        let Ok(entries) = self.0.try_lock() else { return };
        println!(
            "\n{}\n\n{:<20} {:>6} {:>6} last error",
            entries.series, "chore", "done", "failed"
        );
        for (name, ChoreOutcomes { successes, failures, last_error, .. }) in &entries.chores {
            println!("{name:<20} {successes:>6} {failures:>6} {last_error}");
        }
        println!("\nfaults: {}", entries.faults);
    }

    /// Returns whether the run has passed.
    pub fn print_verdict(&self) -> bool {
        let entries = lock(&self.0);
        let growing = entries.series.growing();
        growing.iter().for_each(|line| println!("{FINDING}{line}"));
        if !entries.findings.0.is_empty() {
            println!("broken promises: {}", entries.findings);
        }
        let has_passed = growing.is_empty() && entries.findings.0.is_empty();
        println!(
            "{} after {} hours; flatness was judged on {} days",
            if has_passed { "passed" } else { "FAILED" },
            entries.hour + 1,
            entries.series.judged_days()
        );
        has_passed
    }
}

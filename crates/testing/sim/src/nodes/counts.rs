//! The result of a run as counts. A process prints those of its run as one line, and its parent adds up
//! those of many.

use std::collections::BTreeMap;
use std::fmt;

/// Counts by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts(pub BTreeMap<String, u64>);

/// The counts of a run, or the sums of several.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Simulated time in milliseconds, nodes, batches, faults.
    pub events: Counts,
    /// The evaluations of each promise.
    pub checks: Counts,
}

/// The simulated time among the events.
pub const SIMULATED_MS: &str = "ms simulated";

/// Between events and checks.
const SEPARATOR: &str = " | ";

impl Counts {
    /// Adds to one of the counts.
    pub fn add(&mut self, name: &str, count: u64) {
        *self.0.entry(name.to_owned()).or_default() += count;
    }

    fn add_all(&mut self, other: &Self) {
        other.0.iter().for_each(|(name, count)| self.add(name, *count));
    }

    fn parse(text: &str) -> Option<Self> {
        let count = |count: &str| {
            let (name, count) = count.rsplit_once(' ')?;
            Some((name.to_owned(), count.parse().ok()?))
        };
        text.split(", ")
            .filter(|count| !count.is_empty())
            .map(count)
            .collect::<Option<_>>()
            .map(Self)
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (name, count)) in self.0.iter().enumerate() {
            write!(f, "{}{name} {count}", if at > 0 { ", " } else { "" })?;
        }
        Ok(())
    }
}

impl Report {
    /// The simulated time.
    pub fn simulated_ms(&self) -> u64 {
        self.events.0.get(SIMULATED_MS).copied().unwrap_or_default()
    }

    /// Adds the counts of another run.
    pub fn add_all(&mut self, other: &Self) {
        self.events.add_all(&other.events);
        self.checks.add_all(&other.checks);
    }

    /// Reads a displayed report.
    pub fn parse(text: &str) -> Option<Self> {
        let (events, checks) = text.split_once(SEPARATOR)?;
        Some(Self { events: Counts::parse(events)?, checks: Counts::parse(checks)? })
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{SEPARATOR}{}", self.events, self.checks)
    }
}

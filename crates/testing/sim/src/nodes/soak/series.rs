//! The sizes that a soak measures, and the rule by which they are flat.
//!
//! The highest sample of the second week is the *reference* of a series. The series *grows* if the lowest sample of any
//! later day exceeds it by more than a tolerance. So a sawtooth of up to a week passes, and so does a burst after a
//! fault. A leak lifts the floor, and fails once it has outgrown those.

use std::collections::BTreeMap;
use std::fmt;

/// The tolerance, as a part of the reference. Numbers that rise take longer encodings.
const TOLERANCE_PERCENT: u64 = 2;

/// The times of the rule.
#[derive(Clone, Copy, Debug)]
pub struct FlatnessRule {
    /// The time in which a series may rise. Its second half gives the reference.
    pub warm_up_hours: u64,
    /// The length of a day.
    pub day_hours: u64,
}

impl FlatnessRule {
    /// Twice the longest default retention.
    pub const TWO_WEEKS: Self = Self { warm_up_hours: 14 * 24, day_hours: 24 };
    pub(super) const MINIATURE: Self = Self { warm_up_hours: 2, day_hours: 1 };

    fn warm_up_days(self) -> usize {
        (self.warm_up_hours / self.day_hours) as usize
    }
}

/// The unit of a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SeriesUnit {
    /// Entries, objects or tasks.
    Count,
    /// Bytes.
    Bytes,
}

impl SeriesUnit {
    /// The tolerance of a series that is nearly empty.
    fn slack(self) -> u64 {
        match self {
            Self::Count => 2,
            Self::Bytes => 1_024,
        }
    }
}

/// The samples of a day. A series that does not exist yet has zeros.
#[derive(Clone, Copy, Debug, Default)]
struct DayRange {
    lowest: u64,
    highest: u64,
    samples: u64,
}

/// All series of a run.
#[derive(Debug)]
pub struct SoakSeries {
    rule: FlatnessRule,
    days: BTreeMap<(String, SeriesUnit), Vec<DayRange>>,
}

impl SoakSeries {
    /// No series yet.
    pub fn new(rule: FlatnessRule) -> Self {
        Self { rule, days: BTreeMap::new() }
    }

    /// Adds the sample of an hour, counted from 0.
    pub fn add(&mut self, hour: u64, name: &str, unit: SeriesUnit, value: u64) {
        let day = (hour / self.rule.day_hours) as usize;
        let days = self.days.entry((name.to_owned(), unit)).or_default();
        days.resize(days.len().max(day + 1), DayRange::default());
        let range = &mut days[day];
        range.lowest = if range.samples == 0 { value } else { range.lowest.min(value) };
        range.highest = range.highest.max(value);
        range.samples += 1;
    }

    /// The number of whole days after the warm-up.
    pub fn judged_days(&self) -> usize {
        self.days.values().map(|days| self.judged(days).count()).max().unwrap_or_default()
    }

    /// One line for each series that grows, with the lowest sample of each day.
    pub fn growing(&self) -> Vec<String> {
        let growing = self.days.iter().filter(|((_, unit), days)| self.grows(*unit, days));
        let describe = |((name, unit), days): (&(String, SeriesUnit), &Vec<DayRange>)| {
            let floors: Vec<u64> = days.iter().map(|day| day.lowest).collect();
            format!("{name} ({unit:?}) grows beyond {}: {floors:?}", self.reference(days))
        };
        growing.map(describe).collect()
    }

    fn reference(&self, days: &[DayRange]) -> u64 {
        let warm_up = days.iter().take(self.rule.warm_up_days());
        warm_up.skip(self.rule.warm_up_days() / 2).map(|day| day.highest).max().unwrap_or_default()
    }

    fn judged<'a>(&self, days: &'a [DayRange]) -> impl Iterator<Item = &'a DayRange> {
        let day_hours = self.rule.day_hours;
        days.iter().skip(self.rule.warm_up_days()).filter(move |day| day.samples == day_hours)
    }

    fn grows(&self, unit: SeriesUnit, days: &[DayRange]) -> bool {
        let reference = self.reference(days);
        let allowed = reference + reference * TOLERANCE_PERCENT / 100 + unit.slack();
        self.judged(days).any(|day| day.lowest > allowed)
    }
}

/// A table of the series that were ever above zero.
impl fmt::Display for SoakSeries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let titles = ["first day", "reference", "last low", "last high"];
        write!(f, "{:<72} {:<5}", "series", "unit")?;
        titles.iter().try_for_each(|title| write!(f, " {title:>10}"))?;
        for ((name, unit), days) in &self.days {
            let (Some(first), Some(last)) = (days.first(), days.last()) else { continue };
            if days.iter().all(|day| day.highest == 0) {
                continue;
            }
            write!(f, "\n{name:<72} {unit:?}")?;
            for value in [first.highest, self.reference(days), last.lowest, last.highest] {
                write!(f, " {value:>10}")?;
            }
            if self.grows(*unit, days) {
                write!(f, " GROWS")?;
            }
        }
        Ok(())
    }
}

//! The position of a read in the partitions of a topic, and its text.
//!
//! A range is `PARTITION.NEXT`, or `PARTITION.NEXT.COUNT` with an end, and `_` joins ranges. The text comes from a
//! client, so it is checked against the present bounds.

use std::collections::BTreeSet;

use ottla_control_api::PartitionBounds;

/// The partitions of a cursor, which has to fit into a URL.
pub(super) const CURSOR_PARTITIONS_MAX: usize = 1_000;

/// The offsets of one partition that a read has not seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct UnreadRange {
    pub index: i32,
    pub next: i64,
    /// `None`: the read follows the partition.
    pub end: Option<i64>,
}

impl UnreadRange {
    /// The committed offsets that are left.
    pub fn remaining(&self, bounds: &[PartitionBounds]) -> i64 {
        let last_stable = bounds[self.index as usize].last_stable.0;
        (self.end.unwrap_or(last_stable).min(last_stable) - self.next).max(0)
    }

    /// A position without an end.
    pub fn at(&self, offset: i64) -> Self {
        Self { index: self.index, next: offset, end: None }
    }
}

pub(super) fn ranges_text(ranges: impl Iterator<Item = UnreadRange>) -> String {
    let texts = ranges.map(|UnreadRange { index, next, end }| match end {
        Some(end) => format!("{index}.{next}.{}", (end - next).max(0)),
        None => format!("{index}.{next}"),
    });
    texts.collect::<Vec<_>>().join("_")
}

/// Retention may have passed a range, which then continues at the log start.
pub(super) fn parse_ranges(text: &str, bounds: &[PartitionBounds]) -> Option<Vec<UnreadRange>> {
    let mut seen = BTreeSet::new();
    let ranges = text.split('_').map(|range| {
        let (index, next, end) = match numbers_of(range)?[..] {
            [index, next] => (index, next, None),
            [index, next, count] if count >= 0 => (index, next, Some(next.checked_add(count)?)),
            _ => return None,
        };
        let bounds = bounds.get(usize::try_from(index).ok()?)?;
        let is_valid = end.unwrap_or(next) <= bounds.high_watermark.0
            && seen.insert(index)
            && seen.len() <= CURSOR_PARTITIONS_MAX;
        let next = next.max(bounds.log_start.0);
        let end = end.map(|end| end.max(next));
        is_valid.then_some(UnreadRange { index: index as i32, next, end })
    });
    ranges.collect()
}

/// The numbers between dots.
pub(super) fn numbers_of(text: &str) -> Option<Vec<i64>> {
    text.split('.').map(|number| number.parse().ok()).collect()
}

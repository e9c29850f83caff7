//! The newest records of several partitions, by the rule of `ottla topic consume --last`.
//!
//! Any partition may have all of them, so the ranking reads the last `count` offsets of each. It keeps only places.
//! Its result is the offset in each partition from which a plain read returns exactly those records. A ranking that
//! outlasts a request continues from its cursor.

use std::collections::{BTreeMap, BTreeSet};

use ottla_control_api::PartitionBounds;

use super::record_cursor::{UnreadRange, numbers_of, parse_ranges, ranges_text};

/// The most records that are ranked.
pub(super) const RANKED_MAX: u64 = 10_000;

/// The most places in a cursor, which has to fit into a URL.
const CURSOR_PLACES_MAX: usize = 500;

/// Separates the parts of a ranking's cursor. No other cursor has it.
pub(super) const RANKING_MARK: char = '~';

/// The order of records. A partition keeps its own order, whatever its timestamps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct RecordRank {
    /// The largest timestamp of its partition so far.
    time: i64,
    offset: i64,
    partition: i32,
}

/// The state of one ranking, which a cursor carries between requests.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct NewestRanking {
    count: usize,
    /// Whether the read of the result ends where the ranking does.
    is_bounded: bool,
    newest: BTreeSet<RecordRank>,
    latest: BTreeMap<i32, i64>,
}

impl NewestRanking {
    pub fn new(count: usize, is_bounded: bool) -> Self {
        Self { count, is_bounded, newest: BTreeSet::new(), latest: BTreeMap::new() }
    }

    /// Adds the next record of a partition.
    pub fn add(&mut self, partition: i32, offset: i64, timestamp: i64) {
        let latest = self.latest.entry(partition).or_insert(timestamp);
        *latest = timestamp.max(*latest);
        self.newest.insert(RecordRank { time: *latest, offset, partition });
        if self.newest.len() > self.count {
            self.newest.pop_first();
        }
    }

    /// The ranges that have the newest records, from those that were ranked to their ends.
    pub fn finish(self, ranked: &[UnreadRange], bounds: &[PartitionBounds]) -> Vec<UnreadRange> {
        let mut firsts = BTreeMap::new();
        for rank in &self.newest {
            firsts.entry(rank.partition).or_insert(rank.offset);
        }
        let range_of = |range: &UnreadRange| {
            let end = range.end.unwrap_or(range.next);
            // Ranges without enough records are passed whole, so that an earlier page advances.
            let passed = if self.newest.len() < self.count { self.count as i64 } else { 0 };
            let first = firsts.get(&range.index).copied().unwrap_or(end);
            let next = first.min(end - passed).max(bounds[range.index as usize].log_start.0);
            UnreadRange { index: range.index, next, end: self.is_bounded.then_some(end) }
        };
        ranked.iter().map(range_of).collect()
    }

    /// `None` if the ranking is too large for a cursor.
    pub fn cursor(&self, ranges: &[UnreadRange]) -> Option<String> {
        let head = format!("{}.{}", self.count, u8::from(self.is_bounded));
        let places = self
            .newest
            .iter()
            .map(|RecordRank { time, offset, partition }| format!("_{time}.{offset}.{partition}"));
        let ranges = ranges_text(ranges.iter().copied());
        (self.newest.len() <= CURSOR_PLACES_MAX)
            .then(|| format!("{ranges}{RANKING_MARK}{head}{}", places.collect::<String>()))
    }

    pub fn parse(cursor: &str, bounds: &[PartitionBounds]) -> Option<(Self, Vec<UnreadRange>)> {
        let (ranges, ranking) = cursor.split_once(RANKING_MARK)?;
        let ranges = parse_ranges(ranges, bounds)?;
        let mut parts = ranking.split('_').map(numbers_of);
        let [count, is_bounded] = parts.next()??[..] else { return None };
        let count = u64::try_from(count).ok().filter(|count| *count <= RANKED_MAX)?;
        let mut ranking = Self::new(count as usize, is_bounded == 1);
        for place in parts {
            let [time, offset, partition] = place?[..] else { return None };
            ranking.add(i32::try_from(partition).ok()?, offset, time);
        }
        ranges.iter().all(|range| range.end.is_some()).then_some((ranking, ranges))
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::Offset;

    use super::*;

    fn bounds() -> [PartitionBounds; 3] {
        let end = Offset(10);
        [PartitionBounds { log_start: Offset(2), high_watermark: end, last_stable: end }; 3]
    }

    fn ranked() -> Vec<UnreadRange> {
        (0..3).map(|index| UnreadRange { index, next: 10, end: Some(10) }).collect()
    }

    fn starts(ranking: NewestRanking) -> Vec<i64> {
        ranking.finish(&ranked(), &bounds()).iter().map(|range| range.next).collect()
    }

    #[test]
    fn a_ranking_that_continues_from_its_cursor_finds_the_same_records() {
        let records = [(0, 7, 10), (0, 8, 40), (0, 9, 5), (1, 8, 20), (1, 9, 30), (2, 9, -1)];
        let mut ranking = NewestRanking::new(3, true);
        for (partition, offset, time) in records {
            ranking.add(partition, offset, time);
            let cursor = ranking.cursor(&ranked()).unwrap();
            ranking = NewestRanking::parse(&cursor, &bounds()).unwrap().0;
        }
        assert_eq!(starts(ranking), [8, 9, 10]);
    }

    #[test]
    fn offsets_without_records_are_passed() {
        assert_eq!(starts(NewestRanking::new(3, true)), [7, 7, 7]);
        assert_eq!(starts(NewestRanking::new(50, true)), [2, 2, 2]);
    }

    #[test]
    fn a_damaged_cursor_is_refused() {
        for cursor in [
            "0.5~3.1",
            "0.5.6~3.1",
            "0.5.-1~3.1",
            "0.5.9223372036854775807~3.1",
            "3.5.1~3.1",
            "0.5.1_0.5.1~3.1",
            "0.5.1~",
            "0.5.1~-3.1",
            "0.5.1~3.1_1.2",
        ] {
            assert_eq!(NewestRanking::parse(cursor, &bounds()), None, "{cursor}");
        }
    }
}

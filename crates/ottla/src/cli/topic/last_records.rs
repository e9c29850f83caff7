//! Where the last records of each partition begin.
//!
//! Transaction markers, aborted records and key compaction leave offsets without a record. So the search reads backward
//! from the end, in steps that double, until it has seen enough records.

use std::collections::{BTreeMap, VecDeque};

use ottla_client::cluster::ClusterClient;
use ottla_client::failure::Failure;
use ottla_client::reader::TopicReader;
use ottla_client::topics::OffsetRanges;

/// The search in one partition.
struct BackwardSearch {
    log_start: i64,
    /// All offsets from this one on are read.
    start: i64,
    /// The records that are still to be found.
    missing: usize,
    /// The offsets of the last records in the present step, `missing` at most.
    found: VecDeque<i64>,
}

/// The offset in each range from which it has `count` records, or its start if it has fewer.
pub async fn starts_of_last(
    client: &mut ClusterClient,
    topic: &str,
    ranges: &OffsetRanges,
    count: u32,
) -> Result<BTreeMap<i32, i64>, Failure> {
    let mut searches = BTreeMap::new();
    for (partition, range) in ranges {
        let search = BackwardSearch {
            log_start: range.start,
            start: range.end,
            missing: count as usize,
            found: VecDeque::new(),
        };
        searches.insert(*partition, search);
    }
    let mut step = i64::from(count);
    loop {
        let mut unread = OffsetRanges::new();
        for (partition, search) in searches.iter_mut().filter(|(_, search)| search.missing > 0) {
            let end = search.start;
            search.start = end.saturating_sub(step).max(search.log_start);
            // A whole range with no more offsets than wanted records need not be read.
            let is_all_needed =
                search.start == search.log_start && end - search.start <= search.missing as i64;
            unread.extend((!is_all_needed).then_some((*partition, search.start..end)));
        }
        if unread.is_empty() {
            return Ok(searches.into_iter().map(|(at, search)| (at, search.start)).collect());
        }
        let mut reader = TopicReader::new(client, topic, unread).without_notes();
        while !reader.is_done() {
            let polled = reader.poll(client, |partition, record| {
                searches.entry(partition).and_modify(|search| search.add(record.offset));
                Ok(true)
            });
            polled.await?;
        }
        searches.values_mut().for_each(BackwardSearch::end_step);
        step = step.saturating_mul(2);
    }
}

impl BackwardSearch {
    fn add(&mut self, offset: i64) {
        self.found.push_back(offset);
        if self.found.len() > self.missing {
            self.found.pop_front();
        }
    }

    fn end_step(&mut self) {
        let found = std::mem::take(&mut self.found);
        self.missing -= found.len();
        if let Some(first) = found.front().filter(|_| self.missing == 0) {
            self.start = *first;
        }
    }
}

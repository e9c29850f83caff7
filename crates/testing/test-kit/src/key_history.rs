//! The model of a compacted partition: a writer's records, and what a reader of all of it may see.

use std::collections::{BTreeMap, BTreeSet};

use ottla_env::Random;

use crate::keyed::KeyedRecord;

/// See the module.
#[derive(Debug, Default)]
pub struct KeyHistory {
    drawn: u64,
    /// The acknowledged records, by offset.
    pub acknowledged: BTreeMap<i64, KeyedRecord>,
    /// The keys of tombstones without a response, which may be stored at any offset.
    maybe_deleted: BTreeSet<Option<String>>,
}

impl KeyHistory {
    /// The next batch. Each key is in use for a while; the empty one always. No two values with bytes are the same.
    pub fn draw(&mut self, random: &Random, now: i64) -> Vec<KeyedRecord> {
        let record = |_| {
            self.drawn += 1;
            let key = if random.chance(0.05) {
                String::new()
            } else {
                format!("k{}", self.drawn / 8 + random.below(8))
            };
            let value =
                if random.chance(0.1) { String::new() } else { format!("<value {}>", self.drawn) };
            let header = |at: u64| {
                (["b", "a"][at as usize % 2].to_owned(), (at > 0).then(|| at.to_string()))
            };
            let headers = (0..random.below(4)).map(header).collect();
            KeyedRecord {
                time: now - random.below(200) as i64,
                key: Some(key),
                value: random.chance(0.75).then_some(value),
                headers,
            }
        };
        (0..=random.below(5)).map(record).collect()
    }

    /// Notes the base offset of a batch; `None`: its outcome is unknown.
    pub fn sent(&mut self, records: Vec<KeyedRecord>, offset: Option<i64>) {
        match offset {
            Some(offset) => self.acknowledged.extend((offset..).zip(records)),
            None => self
                .maybe_deleted
                .extend(records.into_iter().filter(|one| one.value.is_none()).map(|one| one.key)),
        }
    }

    /// The offset after the last acknowledged record.
    #[must_use]
    pub fn end(&self) -> i64 {
        self.acknowledged.keys().next_back().map_or(0, |last| last + 1)
    }

    /// The last acknowledged record of each key, in order.
    #[must_use]
    pub fn latest(&self) -> Vec<(i64, KeyedRecord)> {
        let by_key: BTreeMap<_, _> =
            self.acknowledged.iter().map(|(offset, one)| (&one.key, offset)).collect();
        let latest = self.acknowledged.iter().filter(|(offset, one)| by_key[&one.key] == *offset);
        latest.map(|(offset, one)| (*offset, one.clone())).collect()
    }

    /// The values that later records have replaced.
    #[must_use]
    pub fn replaced(&self) -> BTreeSet<String> {
        let latest: BTreeMap<_, _> = self.latest().into_iter().collect();
        let replaced = self.acknowledged.iter().filter(|(offset, _)| !latest.contains_key(offset));
        replaced
            .filter_map(|(_, one)| one.value.clone())
            .filter(|value| !value.is_empty())
            .collect()
    }

    /// Checks a read up to the end that took less than `delete.retention.ms`.
    ///
    /// # Errors
    /// K1: a record has changed, the last value of a key is lost, or an earlier one is back.
    pub fn check(&self, read: &[(i64, KeyedRecord)]) -> Result<(), String> {
        if let Some((offset, one)) =
            read.iter().find(|(at, one)| self.acknowledged.get(at).is_some_and(|sent| sent != one))
        {
            return Err(format!(
                "K1: {one:?} is read at {offset}, and was {:?}",
                self.acknowledged[offset]
            ));
        }
        let last_read: BTreeMap<_, _> =
            read.iter().map(|(offset, one)| (&one.key, *offset)).collect();
        for (offset, one) in self.latest() {
            let (found, may_be_gone) = (
                last_read.get(&one.key),
                one.value.is_none() || self.maybe_deleted.contains(&one.key),
            );
            if !found.map_or(may_be_gone, |found| *found >= offset) {
                return Err(format!(
                    "K1: {one:?} was stored at {offset}, and its key is last read at {found:?}"
                ));
            }
        }
        Ok(())
    }
}

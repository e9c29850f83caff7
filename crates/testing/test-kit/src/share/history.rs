//! The deliveries of a share group as its consumers see them, and the promises about them.
//!
//! | Promise | Holds |
//! | --- | --- |
//! | Q1 | no record is lost: its last delivery is accepted, or it has a dead letter. Both have its value |
//! | Q2 | no record is accepted twice: none returns after a confirmed acceptance or rejection |
//! | Q3 | no record has two holders |
//! | Q4 | delivery counts only rise, up to the limit |
//! | Q5 | a record has at most one dead letter, for a true reason |
//!
//! A late acknowledgement of a finished record succeeds. So a consumer has certainly held a record only if it got a verdict
//! on the same connection, within half of the lock's duration.

use std::collections::BTreeMap;

use kafka_protocol::messages::DescribeShareGroupOffsetsResponse;
use ottla_env::Random;

use super::requests::{ACCEPT, REJECT, RELEASE};
use super::{DELIVERY_LIMIT, LOCK_MS};
use crate::keyed::KeyedRecord;

/// A partition and an offset.
pub(super) type RecordPlace = (i32, i64);

/// One delivery. Times are in milliseconds.
#[derive(Clone, Debug, Default)]
pub(super) struct SeenDelivery {
    pub count: i16,
    pub value: Option<String>,
    pub requested: i64,
    pub received: i64,
    /// The time and the type of its acknowledgement.
    pub acknowledged: Option<(i64, i8)>,
    /// The time of a definite response to that, and whether it has succeeded.
    pub answered: Option<(i64, bool)>,
}

impl SeenDelivery {
    fn may_have(&self, kind: i8) -> bool {
        self.acknowledged.is_some_and(|(_, sent)| sent == kind)
            && self.answered.is_none_or(|(_, is_done)| is_done)
    }

    fn was_held(&self) -> bool {
        self.answered.is_some_and(|(at, _)| at.abs_diff(self.requested) < LOCK_MS / 2)
    }

    /// The promises that another delivery of the record breaks.
    fn conflicts(&self, other: &Self) -> [(&'static str, bool); 3] {
        let follows_hold = self.was_held() && other.count > self.count;
        let finished = self.answered.filter(|(_, is_done)| *is_done && !self.may_have(RELEASE));
        let has_fallen = other.requested > self.received && other.count < self.count;
        [
            (
                "Q2: a finished record has returned",
                finished.is_some_and(|(at, _)| follows_hold || other.requested > at),
            ),
            (
                "Q3: a record has two holders",
                follows_hold && self.acknowledged.is_some_and(|(at, _)| other.received < at),
            ),
            (
                "Q4: a count is wrong",
                has_fallen || other.count == self.count || other.count > DELIVERY_LIMIT,
            ),
        ]
    }
}

/// See the module.
#[derive(Debug, Default)]
pub struct DeliveryHistory {
    /// The value of each record whose write was acknowledged.
    stored: BTreeMap<RecordPlace, Option<String>>,
    pub(super) deliveries: BTreeMap<RecordPlace, Vec<SeenDelivery>>,
    /// Known after all stored records are finished.
    letters: Option<BTreeMap<RecordPlace, Vec<KeyedRecord>>>,
}

fn header<'a>(letter: &'a KeyedRecord, name: &str) -> &'a str {
    let found =
        letter.headers.iter().find(|(full, _)| full.strip_prefix("__dlq.errors.") == Some(name));
    found.and_then(|(_, value)| value.as_deref()).expect("a dead letter has all its headers")
}

impl DeliveryHistory {
    /// The records of a producer's next batch.
    pub fn draw(random: &Random, time: i64) -> Vec<KeyedRecord> {
        let record = |_| KeyedRecord {
            time,
            value: Some(random.u64().to_string()),
            ..KeyedRecord::default()
        };
        (0..=random.below(8)).map(record).collect()
    }

    /// Notes an acknowledged batch.
    pub fn stored(&mut self, partition: i32, base_offset: i64, records: Vec<KeyedRecord>) {
        self.stored.extend(
            (base_offset..)
                .zip(records)
                .map(|(offset, record)| ((partition, offset), record.value)),
        );
    }

    /// The number of deliveries.
    pub fn delivered(&self) -> u64 {
        self.deliveries.values().map(|all| all.len() as u64).sum()
    }

    /// Whether these start offsets are after all stored records.
    pub fn is_finished(&self, described: &DescribeShareGroupOffsetsResponse) -> bool {
        let partitions = described
            .groups
            .iter()
            .flat_map(|group| &group.topics)
            .flat_map(|topic| &topic.partitions);
        let starts: BTreeMap<_, _> =
            partitions.map(|one| (one.partition_index, one.start_offset)).collect();
        self.stored.keys().all(|(partition, offset)| starts.get(partition) > Some(offset))
    }

    /// Notes the content of the dead-letter topic, after all stored records are finished.
    pub fn finish(&mut self, letters: Vec<(i64, KeyedRecord)>) {
        let by_origin = self.letters.insert(BTreeMap::new());
        for (_, letter) in letters {
            let origin = header(&letter, "partition")
                .parse()
                .ok()
                .zip(header(&letter, "offset").parse().ok());
            by_origin.entry(origin.expect("an origin has numbers")).or_default().push(letter);
        }
    }

    /// The number of records with a dead letter, after [`Self::finish`].
    pub fn letters(&self) -> Option<u64> {
        self.letters.as_ref().map(|all| all.len() as u64)
    }

    /// One example for each broken promise.
    pub fn anomalies(&self) -> Vec<String> {
        let mut found = BTreeMap::new();
        for place in self.stored.keys().chain(self.deliveries.keys()) {
            let all = self.deliveries.get(place).map_or(&[][..], Vec::as_slice);
            let letters =
                self.letters.as_ref().map(|all| all.get(place).map_or(&[][..], Vec::as_slice));
            let pairs = all
                .iter()
                .enumerate()
                .flat_map(|(at, one)| all[..at].iter().map(move |other| (one, other)));
            let conflicts =
                pairs.flat_map(|(one, other)| [one.conflicts(other), other.conflicts(one)]);
            let ends = self
                .stored
                .get(place)
                .zip(letters)
                .map(|(value, letters)| check_end(value, all, letters));
            for (promise, _) in conflicts.chain(ends).flatten().filter(|(_, is_broken)| *is_broken)
            {
                found
                    .entry(promise)
                    .or_insert_with(|| format!("{promise}: {place:?} has {all:?} and {letters:?}"));
            }
        }
        found.into_values().collect()
    }
}

/// The promises that the end of a record breaks.
fn check_end(
    value: &Option<String>,
    all: &[SeenDelivery],
    letters: &[KeyedRecord],
) -> [(&'static str, bool); 3] {
    let last = all.iter().max_by_key(|one| one.count);
    let accepted = last.filter(|last| last.may_have(ACCEPT));
    let mut values = all.iter().map(|one| &one.value).chain(letters.iter().map(|one| &one.value));
    let is_due = |letter: &KeyedRecord| {
        let count = match header(letter, "message").contains("rejected") {
            true => last.filter(|last| last.may_have(REJECT)).map(|last| last.count),
            false => (!accepted.is_some_and(SeenDelivery::was_held)).then_some(DELIVERY_LIMIT),
        };
        count.is_some_and(|count| count.to_string() == header(letter, "delivery.count"))
    };
    [
        ("Q1: a record is lost", accepted.is_none() && letters.is_empty()),
        ("Q1: a record has another value", values.any(|seen| seen != value)),
        ("Q5: a dead letter is not due", letters.len() > 1 || !letters.iter().all(is_due)),
    ]
}

//! The checker's index of references: which extent refers to which range of which object.
//!
//! A merge replaces a few extents of a long history. The index keeps the others, so that only new ranges are
//! read again.

use std::collections::{BTreeMap, BTreeSet};

use ottla_control_api::view::{Extent, ObjectRange};
use ottla_model::{ObjectName, Offset, PartitionId, TopicId};

use crate::protocol::bucket::Bucket;
use crate::protocol::checker::Violation;

/// A range of an object that an extent refers to.
#[derive(Clone, Debug)]
pub struct ReferencedRange {
    partition: PartitionId,
    base: Offset,
    last: Offset,
    object: ObjectName,
    key: String,
    position: usize,
    length: usize,
    crc: u32,
}

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct References {
    /// By partition and base offset.
    ranges: BTreeMap<PartitionId, BTreeMap<Offset, ReferencedRange>>,
    /// The ranges in each object, by its key.
    users: BTreeMap<String, BTreeSet<(PartitionId, Offset)>>,
    /// The earliest time at which each object can have lost its last reference.
    unused_since: BTreeMap<String, i64>,
    /// The objects that were deleted.
    deleted: BTreeSet<String>,
    /// Objects without a reference that nobody may delete: those at the time of a restore, whose writer the state
    /// may not know, and uploads that another history may have acknowledged.
    foreign: BTreeSet<String>,
    /// The index has every change until this time. The next one came later, maybe long before it was seen.
    pub seen_until_ms: i64,
}

impl ReferencedRange {
    /// The range of an extent, with its bytes.
    pub(crate) fn new(
        partition: PartitionId,
        extent: &Extent,
        (key, range): (String, &ObjectRange),
        run: &[u8],
    ) -> Self {
        Self {
            partition,
            base: extent.base_offset,
            last: extent.last_offset,
            object: range.object.name,
            key,
            position: range.position.0 as usize,
            length: run.len(),
            crc: crc32c::crc32c(run),
        }
    }

    fn is_of(&self, extent: &Extent, range: &ObjectRange) -> bool {
        self.last == extent.last_offset
            && self.object == range.object.name
            && self.position == range.position.0 as usize
            && self.length == range.length as usize
    }

    /// I-LIVE, I-ONE: the range exists unchanged.
    pub(crate) fn check(&self, bucket: &Bucket) -> Result<(), Violation> {
        let Some(bytes) = bucket.get(&self.key) else {
            return Err(format!("I-LIVE: {} is gone and in use", self.key));
        };
        match bytes.get(self.position..self.position + self.length) {
            Some(run) if crc32c::crc32c(run) == self.crc => Ok(()),
            _ => Err(format!("I-ONE: {} was changed", self.key)),
        }
    }
}

impl References {
    /// Whether the index has this extent with this range already.
    pub fn has(&self, partition: PartitionId, extent: &Extent, range: &ObjectRange) -> bool {
        let known = self.ranges.get(&partition).and_then(|of| of.get(&extent.base_offset));
        known.is_some_and(|known| known.is_of(extent, range))
    }

    /// Adds the range of an extent, instead of the one that it had before. O2: an object that was given up is never
    /// committed, not even when a late upload arrives after its deletion.
    pub fn insert(&mut self, range: ReferencedRange) -> Result<(), Violation> {
        if self.unused_since.contains_key(&range.key) || self.deleted.contains(&range.key) {
            return Err(format!("O2: {} was given up, and is referenced", range.key));
        }
        let place = (range.partition, range.base);
        self.remove(place);
        self.unused_since.remove(&range.key);
        self.users.entry(range.key.clone()).or_default().insert(place);
        self.ranges.entry(range.partition).or_default().insert(range.base, range);
        Ok(())
    }

    fn remove(&mut self, place: (PartitionId, Offset)) {
        let removed = self.ranges.get_mut(&place.0).and_then(|of| of.remove(&place.1));
        let Some(ReferencedRange { key, .. }) = removed else { return };
        if let Some(users) = self.users.get_mut(&key) {
            users.remove(&place);
            if users.is_empty() {
                self.users.remove(&key);
                self.unused_since.insert(key, self.seen_until_ms);
            }
        }
    }

    /// Keeps only some extents of a partition.
    pub fn retain(&mut self, partition: PartitionId, is_kept: impl Fn(Offset, Offset) -> bool) {
        let of_partition = self.ranges.get(&partition).into_iter().flat_map(BTreeMap::values);
        let gone = of_partition.filter(|range| !is_kept(range.base, range.last));
        let gone: Vec<Offset> = gone.map(|range| range.base).collect();
        gone.into_iter().for_each(|base| self.remove((partition, base)));
    }

    /// Forgets the partitions of topics that do not exist any more.
    pub fn retain_topics(&mut self, topics: &BTreeSet<TopicId>) {
        let partitions = self.ranges.keys().filter(|partition| !topics.contains(&partition.topic));
        let gone: Vec<PartitionId> = partitions.copied().collect();
        gone.into_iter().for_each(|partition| self.retain(partition, |_, _| false));
    }

    /// Whether an extent refers to the object with this key.
    pub fn is_used(&self, key: &str) -> bool {
        self.users.contains_key(key)
    }

    /// Whether an extent refers to the object with this key, or has done so.
    pub fn was_used(&self, key: &str) -> bool {
        self.is_used(key) || self.unused_since.contains_key(key)
    }

    /// Whether the object with this key may stay: an extent refers to it, or it is foreign.
    pub fn allows(&self, key: &str) -> bool {
        self.is_used(key) || self.foreign.contains(key)
    }

    /// Whether the object with this key has lost its last reference after this time.
    pub fn was_used_after(&self, key: &str, ms: i64) -> bool {
        self.unused_since.get(key).is_some_and(|since| *since > ms)
    }

    /// The bytes of all ranges.
    pub fn bytes(&self) -> u64 {
        self.all().map(|range| range.length as u64).sum()
    }

    /// The index of a restored state, before it is read.
    pub fn before_restore(&self) -> Self {
        Self { seen_until_ms: self.seen_until_ms, ..Self::default() }
    }

    /// The state was restored, and all its references are known.
    pub fn note_restore(&mut self, bucket: &Bucket) {
        let unused = bucket.objects.keys().filter(|key| !self.users.contains_key(*key));
        self.foreign = unused.cloned().collect();
    }

    /// These objects may stay without a reference.
    pub fn note_foreign(&mut self, keys: impl Iterator<Item = String>) {
        self.foreign.extend(keys);
    }

    /// Notes that an object was deleted. Returns the earliest time at which it can have lost its last reference.
    /// `None`: it never had one, or still has some.
    pub fn delete(&mut self, key: &str) -> Option<i64> {
        self.deleted.insert(key.to_owned());
        self.unused_since.remove(key)
    }

    /// I-LIVE, I-ONE: checks the ranges in an object that has changed.
    pub fn check_object(&self, key: &str, bucket: &Bucket) -> Result<(), Violation> {
        let places = self.users.get(key).into_iter().flatten();
        let mut ranges =
            places.filter_map(|(partition, base)| self.ranges.get(partition)?.get(base));
        ranges.try_for_each(|range| range.check(bucket))
    }

    /// All ranges, by partition and offset.
    pub fn all(&self) -> impl Iterator<Item = &ReferencedRange> {
        self.ranges.values().flat_map(BTreeMap::values)
    }
}

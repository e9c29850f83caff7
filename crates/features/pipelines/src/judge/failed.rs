//! The failed instances that late results ask for.
//!
//! They never expire, so a judge cannot keep them all. The engine scans their partition for those that its results name.
//! The scan also fills a Bloom filter, so that the duplicate results of completed instances cause no further one.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::MissingState;
use crate::limits::{FAILED_FILTER_BITS_MAX, FAILED_FILTER_BITS_MIN, FILTER_BITS_PER_INSTANCE};
use crate::messages::LogRecord;
use crate::stored::InstanceId;

#[derive(Default)]
pub(super) struct FailedInstances {
    /// `None` before the first scan.
    filter: Option<InstanceFilterBits>,
    /// The records that the last scan was asked for. `None`: that instance has not failed.
    scanned: BTreeMap<InstanceId, Option<Bytes>>,
    /// The same for those that this round has written.
    changed: BTreeMap<InstanceId, Option<Bytes>>,
}

/// One pass over the failed partition.
pub(crate) struct FailedScan {
    filter: InstanceFilterBits,
    wanted: BTreeMap<InstanceId, Option<Bytes>>,
}

struct InstanceFilterBits(Vec<u64>);

impl InstanceFilterBits {
    /// The word and the mask of an instance.
    fn place(&self, key: InstanceId) -> (usize, u64) {
        let mix = |hash: u64, part: u64| {
            let product = (hash ^ part).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            product ^ (product >> 32)
        };
        let parts = [key.topic.0 as u64, key.partition as u64, key.offset as u64, 0];
        let hash = parts.into_iter().fold(0, mix);
        let mask = [0, 6, 12, 18].into_iter().fold(0, |mask, at| mask | (1 << ((hash >> at) & 63)));
        ((hash >> 32) as usize % self.0.len(), mask)
    }

    fn add(&mut self, key: InstanceId) {
        let (word, mask) = self.place(key);
        self.0[word] |= mask;
    }

    fn may_have(&self, key: InstanceId) -> bool {
        let (word, mask) = self.place(key);
        self.0[word] & mask == mask
    }
}

impl FailedScan {
    /// A scan for some of so many `failed` instances.
    pub fn new(failed: u64, wanted: impl IntoIterator<Item = InstanceId>) -> Self {
        let bits = failed.saturating_mul(FILTER_BITS_PER_INSTANCE);
        let words = bits.clamp(FAILED_FILTER_BITS_MIN, FAILED_FILTER_BITS_MAX) / 64;
        let wanted = wanted.into_iter().map(|key| (key, None)).collect();
        Self { filter: InstanceFilterBits(vec![0; words as usize]), wanted }
    }

    pub fn add(&mut self, record: &LogRecord) {
        let Some(key) = record.key.as_deref().and_then(InstanceId::decode) else { return };
        if record.value.is_some() {
            self.filter.add(key);
        }
        if let Some(found) = self.wanted.get_mut(&key) {
            *found = record.value.as_deref().map(Bytes::copy_from_slice);
        }
    }
}

impl FailedInstances {
    /// The record of an instance, if it has failed.
    pub fn get(&self, key: InstanceId) -> Result<Option<&Bytes>, MissingState> {
        match self.changed.get(&key).or_else(|| self.scanned.get(&key)) {
            Some(known) => Ok(known.as_ref()),
            None if self.filter.as_ref().is_some_and(|filter| !filter.may_have(key)) => Ok(None),
            None => Err(MissingState::Failed(key)),
        }
    }

    /// Notes a record of this round. `None` is a tombstone.
    pub fn note_written(&mut self, key: InstanceId, value: Option<Bytes>) {
        self.changed.insert(key, value);
    }

    pub fn note_scan(&mut self, FailedScan { filter, wanted }: FailedScan) {
        self.filter = Some(filter);
        self.scanned = wanted;
    }

    /// Keeps only the filter.
    pub fn end_round(&mut self) {
        self.scanned.clear();
        for key in std::mem::take(&mut self.changed).into_keys() {
            if let Some(filter) = &mut self.filter {
                filter.add(key);
            }
        }
    }

    pub fn bytes(&self) -> usize {
        self.filter.as_ref().map_or(0, |filter| size_of_val(&filter.0[..]))
    }
}

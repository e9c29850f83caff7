//! The tracker that records every change of the state.
//!
//! A function that changes a table takes the tracker, so that no entry changes unrecorded. Each
//! change adjusts the state digest, marks its key for the next checkpoint, and keeps the number of
//! entries.

pub(crate) mod digest;
mod dirty_keys;
mod inline_index;
mod staged_index;

pub use dirty_keys::DirtyKeys;
pub(crate) use dirty_keys::{CheckpointPeriod, DirtyTracker};
pub use staged_index::StagedExtent;

use ottla_format::state::{
    Counters, EXTENT_INLINE_OVERHEAD_BYTES, ExtentEntry, StateKey, StoredValue, put_value,
};
use ottla_model::{PartitionId, TimestampMs};

use super::assertions::assert_invariant;
use digest::StateDigest;
use inline_index::InlineIndex;
use staged_index::StagedIndex;

/// See the module.
#[derive(Clone, Debug)]
pub(crate) struct ChangeTracker {
    /// The cluster's counters. A command that changes them records that once, at its end.
    pub(crate) counters: Counters,
    pub(crate) digest: StateDigest,
    pub(crate) dirty: DirtyTracker,
    pub(crate) counts: EntryCounts,
    pub(crate) inline: InlineIndex,
    pub(crate) staged: StagedIndex,
}

/// Numbers of entries that no table knows by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct EntryCounts {
    pub(crate) extents: u64,
    pub(crate) objects: u64,
    pub(crate) producers: u64,
    pub(crate) group_offsets: u64,
    pub(crate) aborted_ranges: u64,
    /// Bytes that extents hold by value.
    pub(crate) inline_bytes: u64,
    /// Bytes of texts that clients chose.
    pub(crate) text_bytes: u64,
}

impl ChangeTracker {
    /// The tracker of a cluster in which nothing has happened.
    pub(crate) fn new() -> Self {
        let counters = Counters::START;
        let mut digest = StateDigest::default();
        digest.add(&StateKey::Counters, |out| counters.put(out));
        let (dirty, counts, inline) = Default::default();
        Self { counters, digest, dirty, counts, inline, staged: StagedIndex::default() }
    }

    /// Records that a key has this value. A changed value is removed first.
    pub(crate) fn added(&mut self, key: StateKey, value: &impl StoredValue) {
        self.digest.add(&key, |out| put_value(out, value));
        self.dirty.mark(key);
    }

    /// Records that a key loses this value.
    pub(crate) fn removed(&mut self, key: StateKey, value: &impl StoredValue) {
        self.digest.remove(&key, |out| put_value(out, value));
        self.dirty.mark(key);
    }

    /// Records that a key has a new value, instead of the one before, if any.
    pub(crate) fn replaced<V: StoredValue>(&mut self, key: StateKey, before: Option<&V>, new: &V) {
        if let Some(before) = before {
            self.removed(key.clone(), before);
        }
        self.added(key, new);
    }

    /// Records a new extent, and returns its hash. The caller marks its chunk.
    pub(crate) fn extent_added(&mut self, id: PartitionId, extent: &ExtentEntry) -> u128 {
        let key = StateKey::Extents(id, extent.base_offset);
        let hash = self.digest.add(&key, |out| extent.put(out));
        self.counts.extents += 1;
        self.counts.inline_bytes += extent.inline_bytes();
        if extent.is_inline() {
            self.inline.add((id, extent.base_offset), hash);
        }
        self.staged.add(id, extent);
        hash
    }

    /// Records an inline extent that a splice is about to put in the place of a staged one.
    pub(crate) fn extent_unstaged(&mut self, id: PartitionId, extent: &ExtentEntry) {
        let key = StateKey::Extents(id, extent.base_offset);
        self.inline.add((id, extent.base_offset), self.digest.hash(&key, |out| extent.put(out)));
        self.counts.inline_bytes += extent.inline_bytes();
    }

    /// Removes former extents of a partition from the indexes of inline and staged ones.
    pub(crate) fn extents_removed(&mut self, id: PartitionId, extents: &[ExtentEntry]) {
        self.inline.remove(id, extents);
        self.staged.remove(extents);
    }

    /// The hash of an extent in the state digest. An inline one is part of the state.
    pub(crate) fn extent_hash(&mut self, id: PartitionId, extent: &ExtentEntry) -> u128 {
        if extent.is_inline() {
            let known = self.inline.hash((id, extent.base_offset));
            return known.expect("the index has every inline extent");
        }
        self.digest.hash(&StateKey::Extents(id, extent.base_offset), |out| extent.put(out))
    }

    /// The bytes of all inline extents, each with its overhead.
    pub(crate) fn inline_weight(&self) -> u64 {
        self.counts.inline_bytes + self.inline.count() * EXTENT_INLINE_OVERHEAD_BYTES as u64
    }

    /// Moves replicated time forward to `time`; never back.
    pub(crate) fn advance_time(&mut self, time: TimestampMs) {
        self.counters.time = self.counters.time.max(time);
    }

    /// Adjusts the digest after the counters changed from `before`.
    pub(crate) fn record_counters(&mut self, before: Counters) {
        let Self { counters, digest, .. } = self;
        if *counters != before {
            assert_invariant("I-ONE", never_decreased(&before, counters), || {
                format!("the counters went from {before:?} to {counters:?}")
            });
            digest.remove(&StateKey::Counters, |out| before.put(out));
            digest.add(&StateKey::Counters, |out| counters.put(out));
        }
    }
}

/// Time never goes back, and no number is assigned twice.
fn never_decreased(before: &Counters, after: &Counters) -> bool {
    before.time <= after.time
        && before.next_broker_epoch <= after.next_broker_epoch
        && before.next_object <= after.next_object
        && before.next_producer_id <= after.next_producer_id
        && before.next_group <= after.next_group
}

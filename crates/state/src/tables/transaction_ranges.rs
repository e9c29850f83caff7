//! The open and the aborted transactions of one partition.
//!
//! The first open range begins at the last stable offset. An aborted range stays while an extent in it is
//! [`TRANSACTIONAL`](ExtentFlags::TRANSACTIONAL). A merge writes the outcome into the batches and removes that flag.

use std::ops::RangeInclusive;

use imbl::OrdMap;
use ottla_format::state::{AbortedRangeEntry, OpenRangeEntry, StateKey, put_value};
use ottla_model::{AbortedRange, ExtentFlags, Offset, PartitionId, ProducerId};

use super::extents::Extents;
use super::table::{Contradiction, RecordBytes, record};
use crate::change_tracker::ChangeTracker;

/// See the module. A clone copies the open ranges.
#[derive(Clone, Debug, Default)]
pub struct TransactionRanges {
    /// Ascending by first offset. Few producers share a partition, and a tree would cost each partition kilobytes.
    open: Vec<(Offset, OpenRangeEntry)>,
    /// By the offset of the marker.
    aborted: OrdMap<Offset, AbortedRangeEntry>,
}

/// The offsets from the first to the last transactional one of extents, each given as flags, base and last offset.
pub(crate) fn transactional_span(
    extents: impl DoubleEndedIterator<Item = (ExtentFlags, Offset, Offset)>,
) -> Option<RangeInclusive<Offset>> {
    let mut flagged = extents.filter(|(flags, ..)| flags.contains(ExtentFlags::TRANSACTIONAL));
    let (_, first, last) = flagged.next()?;
    Some(first..=flagged.next_back().map_or(last, |(.., last)| last))
}

impl TransactionRanges {
    /// The producers of open transactions with their first offsets, the oldest first.
    pub fn open(&self) -> impl Iterator<Item = (ProducerId, Offset)> {
        self.open.iter().map(|(first, entry)| (entry.producer, *first))
    }

    /// The first offset of the oldest open transaction.
    pub fn first_open(&self) -> Option<Offset> {
        self.open.first().map(|(first, _)| *first)
    }

    /// Whether a producer has records of an open transaction here.
    pub fn is_open(&self, producer: ProducerId) -> bool {
        self.open().any(|(open, _)| open == producer)
    }

    /// The number of aborted ranges.
    pub fn aborted_count(&self) -> usize {
        self.aborted.len()
    }

    /// The aborted ranges that overlap these offsets, in the order of their markers.
    pub fn aborted(&self, offsets: RangeInclusive<Offset>) -> impl Iterator<Item = AbortedRange> {
        let (from, until) = offsets.into_inner();
        let mut are_later_ones_behind = false;
        let near = self.aborted.range(from..).take_while(move |(_, entry)| {
            !std::mem::replace(&mut are_later_ones_behind, entry.later_from > until)
        });
        near.filter(move |(_, entry)| entry.first <= until).map(|(last, entry)| AbortedRange {
            producer: entry.producer,
            first: entry.first,
            last: *last,
        })
    }

    /// Notes a transactional batch at the end of the partition.
    pub(crate) fn append(
        &mut self,
        id: PartitionId,
        (producer, offset): (ProducerId, Offset),
        tracker: &mut ChangeTracker,
    ) {
        if !self.is_open(producer) {
            let entry = OpenRangeEntry { producer };
            tracker.added(StateKey::OpenRange(id, offset), &entry);
            self.open.push((offset, entry));
        }
    }

    /// Ends the open range of a producer, if it has one, with a marker at the end of the partition. Returns the range
    /// if it is aborted.
    pub(crate) fn end(
        &mut self,
        id: PartitionId,
        (producer, marker): (ProducerId, Offset),
        commits: bool,
        tracker: &mut ChangeTracker,
    ) -> Option<AbortedRange> {
        let at = self.open().position(|(open, _)| open == producer)?;
        let (first, entry) = self.open.remove(at);
        tracker.removed(StateKey::OpenRange(id, first), &entry);
        if commits {
            return None;
        }
        let later_from = self.first_open().unwrap_or(marker.plus(1));
        let entry = AbortedRangeEntry { producer, first, later_from };
        tracker.added(StateKey::AbortedRange(id, marker), &entry);
        tracker.counts.aborted_ranges += 1;
        self.aborted.insert(marker, entry);
        Some(AbortedRange { producer, first, last: marker })
    }

    /// Forgets the aborted ranges that end below the log start.
    pub(crate) fn trim(&mut self, id: PartitionId, log_start: Offset, tracker: &mut ChangeTracker) {
        while let Some(&(marker, _)) = self.aborted.get_min().filter(|(last, _)| *last < log_start)
        {
            self.forget(id, marker, tracker);
        }
    }

    /// Forgets the aborted ranges that no extent needs any more, after a merge of these offsets.
    pub(crate) fn forget_merged(
        &mut self,
        id: PartitionId,
        (extents, merged): (&Extents, RangeInclusive<Offset>),
        tracker: &mut ChangeTracker,
    ) {
        let is_unneeded = |range: &AbortedRange| {
            let within = extents.from_offset(range.first);
            let mut within = within.take_while(|extent| extent.base_offset <= range.last);
            !within.any(|extent| extent.flags.contains(ExtentFlags::TRANSACTIONAL))
        };
        let unneeded: Vec<AbortedRange> = self.aborted(merged).filter(is_unneeded).collect();
        unneeded.into_iter().for_each(|range| self.forget(id, range.last, tracker));
    }

    fn forget(&mut self, id: PartitionId, marker: Offset, tracker: &mut ChangeTracker) {
        let entry = self.aborted.remove(&marker).expect("the caller has found the range");
        tracker.removed(StateKey::AbortedRange(id, marker), &entry);
        tracker.counts.aborted_ranges -= 1;
    }

    /// Records that the partition is deleted. The checkpoint removes all records of its topic by their prefix.
    pub(crate) fn deleted(&self, id: PartitionId, tracker: &mut ChangeTracker) {
        for (first, entry) in &self.open {
            tracker.digest.remove(&StateKey::OpenRange(id, *first), |out| put_value(out, entry));
        }
        for (last, entry) in &self.aborted {
            tracker.digest.remove(&StateKey::AbortedRange(id, *last), |out| put_value(out, entry));
        }
        tracker.counts.aborted_ranges -= self.aborted.len() as u64;
    }

    pub(crate) fn open_records(&self, id: PartitionId) -> impl Iterator<Item = RecordBytes> {
        self.open.iter().map(move |(first, entry)| record(&StateKey::OpenRange(id, *first), entry))
    }

    pub(crate) fn aborted_records(&self, id: PartitionId) -> impl Iterator<Item = RecordBytes> {
        let aborted = self.aborted.iter();
        aborted.map(move |(last, entry)| record(&StateKey::AbortedRange(id, *last), entry))
    }

    pub(crate) fn open_entry(&self, first: Offset) -> Option<&OpenRangeEntry> {
        let at = self.open.binary_search_by_key(&first, |(first, _)| *first).ok()?;
        self.open.get(at).map(|(_, entry)| entry)
    }

    pub(crate) fn aborted_entry(&self, marker: Offset) -> Option<&AbortedRangeEntry> {
        self.aborted.get(&marker)
    }

    pub(crate) fn load_open(
        &mut self,
        first: Offset,
        entry: OpenRangeEntry,
    ) -> Result<(), Contradiction> {
        if self.open.last().is_some_and(|(last, _)| *last >= first) {
            return Err("an open transaction out of place");
        }
        self.open.push((first, entry));
        Ok(())
    }

    pub(crate) fn load_aborted(&mut self, marker: Offset, entry: AbortedRangeEntry) {
        self.aborted.insert(marker, entry);
    }
}

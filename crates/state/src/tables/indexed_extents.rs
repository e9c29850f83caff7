//! The exchange between a partition's extents and the indexed extent that stands for them.

use ottla_format::state::ExtentEntry;
use ottla_model::{ExtentFlags, ObjectId, Offset, PartitionId};

use super::partition::Partition;
use crate::change_tracker::ChangeTracker;

impl Partition {
    /// Replaces the extents of the same offsets by an indexed one, and returns them. Nothing changes unless they are
    /// still exactly the listed ones: all of inputs, as long together, and without deleted records.
    pub(crate) fn replace_by_indexed(
        &mut self,
        id: PartitionId,
        indexed: &ExtentEntry,
        is_input: impl Fn(ObjectId) -> bool,
        tracker: &mut ChangeTracker,
    ) -> Option<Vec<ExtentEntry>> {
        let present = self.extents.from_offset(indexed.base_offset);
        let mut bytes = 0;
        for extent in present.take_while(|extent| extent.base_offset <= indexed.last_offset()) {
            extent.object().filter(|object| is_input(*object) && can_be_listed(extent))?;
            bytes += extent.length();
        }
        if bytes != indexed.length() || indexed.base_offset < self.log_start {
            return None;
        }
        self.exchange(id, indexed.base_offset, std::slice::from_ref(indexed), tracker)
    }

    /// The extent of an index object that has exactly the offsets of a list.
    pub(crate) fn indexed_extent(
        &self,
        index: ObjectId,
        listed: &[ExtentEntry],
    ) -> Option<&ExtentEntry> {
        let (first, last) = listed.first().zip(listed.last())?;
        self.extents.from_offset(first.base_offset).next().filter(|extent| {
            extent.object() == Some(index)
                && extent.base_offset == first.base_offset
                && extent.last_offset() == last.last_offset()
        })
    }

    /// Puts extents in the place of those from an offset up to their own end, and returns the removed ones. New extents
    /// that end before the log start are left out by the caller.
    pub(crate) fn exchange(
        &mut self,
        id: PartitionId,
        first: Offset,
        new: &[ExtentEntry],
        tracker: &mut ChangeTracker,
    ) -> Option<Vec<ExtentEntry>> {
        let last = new.last()?.last_offset();
        let before = (self.entry(), self.extents.digest());
        let hash = |extent: &ExtentEntry| tracker.extent_hash(id, extent);
        let spliced = if first < self.log_start {
            self.extents.replace_front(last, new, hash)
        } else {
            self.extents.replace(first, last, new, hash)
        };
        let spliced = spliced.ok()?;
        self.record_splice(id, before, &spliced, tracker);
        Some(spliced.removed)
    }
}

/// Whether a reader needs nothing but the extent itself. The outcomes of undecided transactions are only in the state.
pub(crate) fn can_be_listed(extent: &ExtentEntry) -> bool {
    extent.flags.contains(ExtentFlags::FINAL_HEADERS)
        && !extent.flags.contains(ExtentFlags::TRANSACTIONAL)
        && !extent.is_indexed()
        && extent.length() > 0
}

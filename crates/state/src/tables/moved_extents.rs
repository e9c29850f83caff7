//! The replacement of many inline extents of a partition in one step.
//!
//! Markers lie between extents in objects, so a move has many short runs in each partition. A splice for each run would
//! copy the same chunk again and again.

use ottla_format::state::ExtentEntry;
use ottla_model::PartitionId;

use super::partition::Partition;
use super::released_extents::ReleasedExtents;
use crate::change_tracker::ChangeTracker;

impl Partition {
    /// Has the effect of [`Self::replace_by_merged`] on each run of `moved`, if they ascend, lie above the log start and
    /// replace whole inline extents. Otherwise it changes nothing, and returns `false`.
    pub(crate) fn replace_inline(
        &mut self,
        id: PartitionId,
        moved: &[ExtentEntry],
        released: &mut ReleasedExtents,
        tracker: &mut ChangeTracker,
    ) -> bool {
        let Some((first, last)) = moved.first().zip(moved.last()) else { return false };
        let Some(InlineSplice { new, replaced }) = self.inline_splice(moved) else { return false };
        let before = (self.entry(), self.extents.digest());
        let hash = |extent: &ExtentEntry| tracker.extent_hash(id, extent);
        let spliced = self.extents.replace(first.base_offset, last.last_offset(), &new, hash);
        let mut spliced = spliced.expect("I-DENSE: the new extents cover the range");
        spliced.removed = replaced;
        self.record_splice(id, before, &spliced, tracker);
        released.add(&spliced.removed);
        for extent in moved {
            let offsets = extent.base_offset..=extent.last_offset();
            self.ranges.forget_merged(id, (&self.extents, offsets), tracker);
        }
        true
    }

    fn inline_splice(&self, moved: &[ExtentEntry]) -> Option<InlineSplice> {
        let first = moved.first().filter(|first| first.base_offset > self.log_start)?;
        let mut present = self.extents.from_offset(first.base_offset).peekable();
        let mut splice = InlineSplice::default();
        for extent in moved {
            while let Some(kept) = present.next_if(|kept| kept.last_offset() < extent.base_offset) {
                splice.new.push(kept.clone());
            }
            present.peek().filter(|next| next.base_offset == extent.base_offset)?;
            let mut end = None;
            while end < Some(extent.last_offset()) {
                let inline = present.next().filter(|next| next.object().is_none())?;
                end = Some(inline.last_offset());
                splice.replaced.push(inline.clone());
            }
            if end != Some(extent.last_offset()) {
                return None;
            }
            splice.new.push(extent.clone());
        }
        Some(splice)
    }
}

#[derive(Default)]
struct InlineSplice {
    /// The moved extents, with those that stay between them.
    new: Vec<ExtentEntry>,
    replaced: Vec<ExtentEntry>,
}

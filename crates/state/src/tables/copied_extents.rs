//! Extents that bring their own offsets into a partition: from a link, or from the topic that a reversal divides.

use ottla_format::command::{CopiedPartition, TransactionEdge};
use ottla_format::state::ExtentEntry;
use ottla_model::{AbortedRange, Offset, PartitionId};

use super::partition::Partition;
use crate::change_tracker::ChangeTracker;

impl Partition {
    /// Whether the extents continue this partition (I-DENSE), and hold the edges of their transactions.
    pub(crate) fn accepts_copies(&self, terms: &CopiedPartition, extents: &[ExtentEntry]) -> bool {
        let Some((first, last)) = extents.first().zip(extents.last()) else { return false };
        let may_skip = self.extents.is_empty() && first.base_offset > self.next_offset;
        let offsets = first.base_offset..=last.last_offset();
        terms.expected_end == self.next_offset
            && (first.base_offset == self.next_offset || may_skip)
            && last.last_offset().0 < i64::MAX
            && extents
                .is_sorted_by(|a, b| a.last_offset().0.checked_add(1) == Some(b.base_offset.0))
            && terms.transactions.is_sorted_by(|a, b| a.offset < b.offset)
            && terms.transactions.iter().all(|edge| offsets.contains(&edge.offset))
    }

    /// Appends extents that it accepts. Returns the transactions that they abort.
    pub(crate) fn append_copies(
        &mut self,
        terms: &CopiedPartition,
        extents: &[ExtentEntry],
        tracker: &mut ChangeTracker,
    ) -> Vec<AbortedRange> {
        let log_start =
            if self.extents.is_empty() { extents[0].base_offset } else { self.log_start };
        self.extend(terms.partition, log_start, extents, tracker);
        self.follow_edges(terms.partition, &terms.transactions, tracker)
    }

    /// Fills a new partition with the extents of another that end before an offset. An aborted transaction whose marker
    /// stays behind is open again.
    pub(crate) fn take_before(
        &mut self,
        id: PartitionId,
        other: &Self,
        end: Offset,
        tracker: &mut ChangeTracker,
    ) {
        let extents = || other.extents.iter().take_while(|extent| extent.last_offset() < end);
        if extents().next().is_some() || other.next_offset <= end {
            self.extend(id, other.log_start, extents(), tracker);
            self.take_aborted(id, other, tracker);
        }
    }

    /// Fills a new partition with all other extents. Its log start is that offset.
    pub(crate) fn take_from(
        &mut self,
        id: PartitionId,
        other: &Self,
        start: Offset,
        tracker: &mut ChangeTracker,
    ) {
        let start = start.clamp(other.log_start, other.next_offset);
        let extents = other.extents.iter().skip_while(|extent| extent.last_offset() < start);
        self.extend(id, start, extents, tracker);
        self.take_aborted(id, other, tracker);
    }

    fn take_aborted(&mut self, id: PartitionId, other: &Self, tracker: &mut ChangeTracker) {
        let mut edges = Vec::new();
        let ranges = other.ranges.aborted(self.log_start..=self.next_offset);
        for AbortedRange { producer, first, last } in ranges {
            edges.push(TransactionEdge { offset: first, producer, commits: None });
            edges.push(TransactionEdge { offset: last, producer, commits: Some(false) });
        }
        edges.retain(|edge| edge.offset < self.next_offset);
        edges.sort_by_key(|edge| edge.offset);
        self.follow_edges(id, &edges, tracker);
    }

    fn extend<'a>(
        &mut self,
        id: PartitionId,
        log_start: Offset,
        extents: impl IntoIterator<Item = &'a ExtentEntry>,
        tracker: &mut ChangeTracker,
    ) {
        let before = self.entry();
        self.mark_changed(id, tracker);
        self.log_start = log_start;
        self.next_offset = self.next_offset.max(log_start);
        for extent in extents {
            self.next_offset = extent.last_offset().plus(1);
            self.push_extent(id, Some(extent.clone()), tracker);
        }
        self.assert_dense(id);
        self.record_entry(id, before, tracker);
    }

    fn follow_edges(
        &mut self,
        id: PartitionId,
        edges: &[TransactionEdge],
        tracker: &mut ChangeTracker,
    ) -> Vec<AbortedRange> {
        let mut aborted = Vec::new();
        for TransactionEdge { offset, producer, commits } in edges.iter().copied() {
            match commits {
                None => self.ranges.append(id, (producer, offset), tracker),
                Some(commits) => {
                    aborted.extend(self.ranges.end(id, (producer, offset), commits, tracker));
                }
            }
        }
        aborted
    }
}

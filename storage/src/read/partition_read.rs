//! One partition of a fetch, from the request to the response.
//!
//! A [`PartitionRead`] passes through the stages of a pass and keeps the result of each. *Locate* adds
//! the extents, *plan* the range of each, *assemble* their batches. *Select* counts the batches that go
//! into the response.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::PartitionBounds;
use ottla_model::{AbortedRange, Offset};

use super::aborted::AbortedRanges;
use super::extent_read::{ExtentRead, Incomplete};
use super::loaded::LoadedObjects;
use super::plan::{ReadRange, ResponseLimit};
use super::stored_batch::StoredBatch;
use super::{FetchPartition, FetchedPartition, IsolationLevel, ReadError};
use crate::budget::MemoryScale;
use crate::cache::ReadClass;
use crate::limits::{COPY_BATCH_BYTES_MAX, PASS_PARTITION_BYTES, PINNED_SHARE};

/// The read of one partition.
#[derive(Debug)]
pub(super) struct PartitionRead {
    pub requested: FetchPartition,
    /// The partition's offsets, as the client gets them.
    pub bounds: PartitionBounds,
    /// One past the last offset that may be read.
    pub end: Offset,
    /// `None` for a read of uncommitted records.
    pub aborted: Option<AbortedRanges>,
    pub class: ReadClass,
    /// In offset order; the first holds the requested offset, or follows the gap that it is in. Empty
    /// at the end of the partition, and after an error.
    pub extents: Vec<ExtentRead>,
    planned_bytes: u64,
    /// How many of the batches go into the response, counted from the first.
    selected: usize,
    /// There is more to read than was read.
    pub is_truncated: bool,
    /// It has records, but the fetch had no room to locate them.
    pub is_deferred: bool,
    pub error: Option<ReadError>,
}

const _: () = assert!(
    size_of::<PartitionRead>() + size_of::<ExtentRead>() + size_of::<FetchedPartition>()
        <= PASS_PARTITION_BYTES
);

impl PartitionRead {
    /// A read without extents: nothing is located, or the offset is at the partition's end.
    pub fn new(
        requested: FetchPartition,
        bounds: PartitionBounds,
        isolation: IsolationLevel,
    ) -> Self {
        Self {
            requested,
            bounds,
            end: isolation.end(&bounds),
            aborted: (isolation == IsolationLevel::ReadCommitted).then(AbortedRanges::default),
            class: ReadClass::Tail,
            extents: Vec::new(),
            planned_bytes: 0,
            selected: 0,
            is_truncated: false,
            is_deferred: false,
            error: None,
        }
    }

    /// A read whose records are not located.
    pub fn deferred(
        requested: FetchPartition,
        bounds: PartitionBounds,
        isolation: IsolationLevel,
    ) -> Self {
        Self { is_truncated: true, is_deferred: true, ..Self::new(requested, bounds, isolation) }
    }

    /// Adds the aborted ranges that were located with extents.
    pub fn add_aborted(&mut self, located: Vec<AbortedRange>) {
        if let Some(aborted) = &mut self.aborted {
            aborted.add(located);
        }
    }

    /// Plans as many bytes as the limit allows.
    pub fn plan(&mut self, limit: &mut ResponseLimit) {
        let available = self.extents.iter().map(ExtentRead::available_bytes).sum();
        self.planned_bytes = limit.bytes_to_read(available, self.requested.max_bytes);
        self.plan_extents();
    }

    /// Divides the planned bytes among the extents. An extent that must be scanned for the requested
    /// offset is read whole, if it is read at all.
    pub fn plan_extents(&mut self) {
        let mut left = self.planned_bytes;
        for extent in &mut self.extents {
            if left == 0 {
                extent.end = extent.start;
                continue;
            }
            let bytes = extent.available_bytes().min(left);
            left -= bytes;
            extent.end = extent.end.max(extent.start + bytes);
        }
    }

    /// Reads nothing of the extent at this index and of those behind it.
    pub fn truncate_plan(&mut self, at: usize) {
        for extent in self.extents.iter_mut().skip(at) {
            extent.end = extent.start;
        }
    }

    /// Whether any bytes are planned.
    pub fn is_planned(&self) -> bool {
        self.extents.iter().any(ExtentRead::is_planned)
    }

    /// Reads nothing, although there may be something to read.
    pub fn skip(&mut self) {
        self.is_truncated |= !self.extents.is_empty();
        self.extents.clear();
    }

    pub fn planned_ranges(&self) -> impl Iterator<Item = ReadRange> {
        self.extents.iter().filter_map(ExtentRead::planned_range)
    }

    /// The located ranges behind the planned ones, in order.
    pub fn unplanned_ranges(&self) -> impl Iterator<Item = ReadRange> {
        self.extents.iter().filter_map(ExtentRead::unplanned_range)
    }

    /// Assembles the batches of all extents. On an error, it keeps the batches before it and returns the
    /// index of the extent. An extent that was located again may begin before the end of the previous
    /// one: its first batches are then left out.
    pub fn assemble(&mut self, loaded: &LoadedObjects) -> Result<(), (usize, Incomplete)> {
        self.extents.iter_mut().for_each(|extent| extent.batches.clear());
        let mut next = self.requested.offset;
        for (at, extent) in self.extents.iter_mut().enumerate() {
            let assembled = extent.assemble(loaded);
            extent.batches.retain(|b| next <= b.last_offset() && b.last_offset() < self.end);
            next = extent.batches.last().map_or(next, |batch| batch.last_offset().plus(1));
            assembled.map_err(|incomplete| (at, incomplete))?;
        }
        Ok(())
    }

    pub fn has_batches(&self) -> bool {
        self.extents.iter().any(|extent| !extent.batches.is_empty())
    }

    /// Selects the batches that go into the response.
    pub fn select(&mut self, limit: &mut ResponseLimit) {
        let batches = self.extents.iter().flat_map(|extent| &extent.batches);
        let readable =
            self.aborted.as_ref().map_or(usize::MAX, |ranges| ranges.readable(batches.clone()));
        let lengths = batches.map(StoredBatch::length);
        self.selected =
            limit.select_batches(lengths.clone().take(readable), self.requested.max_bytes);
        self.is_truncated |= self.selected < lengths.count();
    }

    /// The selected batches, by extent. Extents without any are left out.
    pub fn selected(&self) -> impl Iterator<Item = (&ExtentRead, &[StoredBatch])> {
        let mut left = self.selected;
        let by_extent = self.extents.iter().map(move |extent| {
            let selected = &extent.batches[..left.min(extent.batches.len())];
            left -= selected.len();
            (extent, selected)
        });
        by_extent.filter(|(_, selected)| !selected.is_empty())
    }

    /// The offset behind the selected batches; `None` without any.
    pub fn next_offset(&self) -> Option<Offset> {
        let (_, batches) = self.selected().last()?;
        Some(batches.last()?.last_offset().plus(1))
    }

    /// The ranges of objects that hold the selected batches.
    pub fn selected_ranges(&self) -> impl Iterator<Item = ReadRange> {
        self.selected().filter_map(|(extent, selected)| {
            extent.object_range(selected.first()?.position..selected.last()?.end_position())
        })
    }

    /// Ends the read at an extent. The response has the batches before it; the next fetch, which begins
    /// there, gets the error.
    pub fn fail(&mut self, at: usize, error: ReadError) {
        let object = &self.extents[at].extent.bytes;
        tracing::warn!(
            partition = %self.requested.partition, %object, %error,
            "cannot read a partition"
        );
        self.error = Some(error);
    }
}

/// Whether the selected batches would keep much larger buffers in memory than they fill.
pub(super) fn pins_too_much(
    reads: &[PartitionRead],
    loaded: &LoadedObjects,
    memory: MemoryScale,
) -> bool {
    let mut buffers = BTreeMap::new();
    let mut bytes = 0;
    for (extent, selected) in reads.iter().flat_map(PartitionRead::selected) {
        let object = extent.extent.object().and_then(|object| loaded.object(object));
        let Some(object) = object else { continue };
        // Small batches are copied anyway and pin nothing.
        for batch in selected.iter().filter(|batch| batch.length() >= COPY_BATCH_BYTES_MAX) {
            for buffer in object.buffers(&(batch.position..batch.end_position())) {
                buffers.insert(Arc::as_ptr(buffer), buffer.length());
            }
            bytes += batch.length() as u64;
        }
    }
    bytes.saturating_mul(PINNED_SHARE.at(memory) as u64) < buffers.into_values().sum()
}

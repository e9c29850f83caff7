//! All staged extents in the order of their commits, so that nobody has to visit partitions for them.

use std::sync::Arc;

use imbl::OrdMap;
use ottla_format::staged::StagedBatch;
use ottla_format::state::ExtentEntry;
use ottla_model::{AppliedIndex, Offset, PartitionId};

/// An extent whose batch is in the journals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StagedExtent {
    /// Its partition.
    pub partition: PartitionId,
    /// Offset of its first record.
    pub base_offset: Offset,
    /// Its batch.
    pub batch: Arc<StagedBatch>,
}

/// The staged extents by log entry and position in the flush. It is no part of the records: a load rebuilds it. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct StagedIndex(OrdMap<(AppliedIndex, u32), StagedExtent>);

impl StagedIndex {
    /// Adds an extent, if it is staged.
    pub(super) fn add(&mut self, partition: PartitionId, extent: &ExtentEntry) {
        let Some(batch) = extent.staged().cloned() else { return };
        let base_offset = extent.base_offset;
        self.0.insert(key_of(&batch), StagedExtent { partition, base_offset, batch });
    }

    /// Removes those of the former extents that were staged.
    pub(super) fn remove(&mut self, extents: &[ExtentEntry]) {
        for batch in extents.iter().filter_map(ExtentEntry::staged) {
            self.0.remove(&key_of(batch));
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    /// The entry of the oldest one.
    pub(crate) fn oldest(&self) -> Option<AppliedIndex> {
        self.0.get_min().map(|((entry, _), _)| *entry)
    }

    /// The oldest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &StagedExtent> {
        self.0.values()
    }
}

fn key_of(batch: &StagedBatch) -> (AppliedIndex, u32) {
    (batch.entry, batch.place.index)
}

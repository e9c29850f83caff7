//! The places of all inline extents, so that a move visits no other extent or partition.

use std::ops::Bound::{Excluded, Unbounded};

use imbl::OrdSet;
use ottla_format::state::ExtentEntry;
use ottla_model::{Offset, PartitionId};

/// A partition and the base offset of an extent in it.
pub(crate) type ExtentPlace = (PartitionId, Offset);

/// See the module. It is no part of the records: a load rebuilds it. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct InlineIndex(OrdSet<ExtentPlace>);

impl InlineIndex {
    /// Adds those of a partition's new extents that are inline.
    pub(crate) fn add(&mut self, partition: PartitionId, extents: &[ExtentEntry]) {
        for extent in extents.iter().filter(|extent| extent.object().is_none()) {
            self.0.insert((partition, extent.base_offset));
        }
    }

    /// Removes those of a partition's former extents that were inline.
    pub(crate) fn remove(&mut self, partition: PartitionId, extents: &[ExtentEntry]) {
        for extent in extents.iter().filter(|extent| extent.object().is_none()) {
            self.0.remove(&(partition, extent.base_offset));
        }
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.len() as u64
    }

    /// The places behind one, in order.
    pub(crate) fn after(&self, after: Option<ExtentPlace>) -> impl Iterator<Item = ExtentPlace> {
        self.0.range((after.map_or(Unbounded, Excluded), Unbounded)).copied()
    }
}

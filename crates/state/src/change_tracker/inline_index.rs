//! The places of all inline extents, so that a move visits no other extent or partition. Each has its hash in the state
//! digest, so that its bytes are hashed only once.

use std::ops::Bound::{Excluded, Unbounded};

use imbl::OrdMap;
use ottla_format::state::ExtentEntry;
use ottla_model::{Offset, PartitionId};

/// A partition and the base offset of an extent in it.
pub(crate) type ExtentPlace = (PartitionId, Offset);

/// See the module. It is no part of the records: a load rebuilds it. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct InlineIndex(OrdMap<ExtentPlace, u128>);

impl InlineIndex {
    pub(super) fn add(&mut self, place: ExtentPlace, hash: u128) {
        self.0.insert(place, hash);
    }

    pub(crate) fn last(&self) -> Option<ExtentPlace> {
        self.0.get_max().map(|(place, _)| *place)
    }

    pub(crate) fn hash(&self, place: ExtentPlace) -> Option<u128> {
        self.0.get(&place).copied()
    }

    /// Removes those of a partition's former extents that were inline.
    pub(super) fn remove(&mut self, partition: PartitionId, extents: &[ExtentEntry]) {
        for extent in extents.iter().filter(|extent| extent.is_inline()) {
            self.0.remove(&(partition, extent.base_offset));
        }
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.len() as u64
    }

    /// The places behind one, in order.
    pub(crate) fn after(&self, after: Option<ExtentPlace>) -> impl Iterator<Item = ExtentPlace> {
        self.0.range((after.map_or(Unbounded, Excluded), Unbounded)).map(|(place, _)| *place)
    }
}

//! The rules by which extents become the lists of an index object.

use ottla_format::command::{ListedExtent, MergedExtent};
use ottla_model::{ExtentFlags, ObjectId};

use super::{MergeAssignment, MergePlan, PlannedExtent, TopicLayout};

/// An index object lists about this many extents at most, in 1 MB. The state machine replaces them with one command.
pub const INDEX_EXTENTS_MAX: usize = 65_536;

/// The longest indexed extent.
pub const INDEXED_EXTENT_BYTES: u64 = 1 << 30;

/// The longest list. A fetch decodes all of it.
pub const LISTED_EXTENTS_MAX: usize = 512;

/// Consecutive extents that become one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndexedRun {
    /// The indexed extent. Its position is still that of the first listed one.
    pub extent: MergedExtent,
    /// The number of its listed extents.
    pub listed: usize,
}

impl TopicLayout {
    /// Divides extents into runs, in their order. A run ends where a [joined](Self::join) extent would.
    pub fn indexed_runs(
        self,
        extents: impl Iterator<Item = MergedExtent>,
    ) -> impl Iterator<Item = IndexedRun> {
        let mut extents = extents.peekable();
        std::iter::from_fn(move || {
            let mut extent = extents.next()?;
            let mut listed = 1;
            while listed < LISTED_EXTENTS_MAX
                && let Some(joined) = extents.peek().and_then(|next| self.join(&extent, next))
                && u64::from(joined.length) <= self.extent_bytes
            {
                extents.next();
                extent = joined;
                listed += 1;
            }
            extent.flags = extent.flags.without(ExtentFlags::LONG).with(ExtentFlags::INDEXED);
            Some(IndexedRun { extent, listed })
        })
    }
}

impl MergePlan {
    /// A planned extent as an index object lists it. A plan names all its inputs.
    pub fn listed(&self, planned: &PlannedExtent) -> ListedExtent {
        let extent = planned.as_merged();
        ListedExtent {
            base_offset: extent.base_offset,
            last_offset_delta: extent.last_offset_delta,
            max_timestamp: extent.max_timestamp,
            flags: extent.flags,
            object: self.inputs.get(planned.input as usize).map_or(ObjectId(0), |input| input.id),
            position: extent.position,
            length: extent.length,
        }
    }
}

impl MergeAssignment {
    /// The indexed extents of an index object, each with the planned extents that it lists.
    pub fn indexed_extents(&self) -> Vec<(MergedExtent, &[PlannedExtent])> {
        let mut indexed = Vec::new();
        for mut rest in self.plan.extents.chunk_by(|a, b| a.partition == b.partition) {
            let layout = self.layout(rest[0].partition);
            for run in layout.indexed_runs(rest.iter().map(PlannedExtent::as_merged)) {
                indexed.extend(rest.split_off(..run.listed).map(|listed| (run.extent, listed)));
            }
        }
        indexed
    }
}

//! A range of partitions, with as many extents as one merge can rewrite.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use ottla_control_api::{MERGED_OBJECT_BYTES, MERGED_OBJECT_EXTENTS};
use ottla_format::state::ExtentEntry;
use ottla_model::{ObjectId, PartitionId};

use super::goal::ExtentGoal;
use super::{INPUTS_MAX, INPUTS_MIN, MergePlanner, PASS_INPUTS_MAX};

/// A range with this many bytes and [`INPUTS_MIN`] objects gets no further partition, and with twice as many no further
/// object. Lower levels wait for its merge.
const RANGE_BYTES_MAX: u64 = 2 << 30;

/// A range ends after the partition in which it has looked up the objects of this many extents.
pub(super) const LOOK_UPS_MAX: usize = 4_000_000;

/// A compactor can read this many times the objects that it asks for, in smaller windows. The pass may be that of a larger one.
const INPUTS_STRETCH: usize = 8;

/// Objects are small when this many of them fit into one output.
const SMALL_INPUTS_PER_OUTPUT: usize = 16;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct MergeRange<'a> {
    /// Ascending by partition and offset.
    pub extents: Vec<(PartitionId, &'a ExtentEntry)>,
    /// The inputs of the partition that has most.
    pub deepest: BTreeSet<ObjectId>,
    /// The first partition that may have further extents.
    pub next: Option<PartitionId>,
    inputs: BTreeSet<ObjectId>,
    partitions: u64,
    bytes: u64,
    inputs_max: usize,
}

impl<'a> MergeRange<'a> {
    /// Collects the extents of the inputs among these objects, from a partition on.
    pub fn collect(
        MergePlanner { state, claims, expiring, extents_max, inputs_max, .. }: MergePlanner<'a>,
        from: PartitionId,
        objects: RangeInclusive<ObjectId>,
        is_input: impl Fn(ObjectId) -> bool,
    ) -> Self {
        let inputs_max = (INPUTS_STRETCH * inputs_max).clamp(INPUTS_MAX, PASS_INPUTS_MAX);
        let mut range = Self { inputs_max, ..Self::default() };
        let mut look_ups = 0;
        let partitions = state.topics.from(from.topic).flat_map(|topic| topic.partitions());
        for (id, partition) in partitions.skip_while(|(id, _)| *id < from) {
            let is_full = range.bytes >= RANGE_BYTES_MAX && range.inputs.len() >= INPUTS_MIN;
            let may_continue = look_ups < LOOK_UPS_MAX && !is_full;
            let claimed = claims.of(id);
            let expires = expiring.map(|expiring| expiring.in_partition(id));
            let near = partition.extents().near_objects(*objects.start(), *objects.end());
            let extents = near.filter_map(|extent| {
                let object = extent.object().filter(|object| objects.contains(object))?;
                look_ups += 1;
                let is_worthless = expires.as_ref().is_some_and(|expires| expires(extent));
                (is_input(object) && !claimed.has(extent) && !is_worthless)
                    .then_some((object, extent))
            });
            if !(may_continue && range.add(id, extents, extents_max)) {
                range.next = Some(id);
                break;
            }
        }
        range
    }

    /// Whether its merge would join many extents, make extents of the full length, or replace many small objects.
    pub fn is_due(&self, goal: ExtentGoal) -> bool {
        let runs = self.partitions * self.deepest.len() as u64;
        let depth = goal.depth(self.bytes / runs.max(1));
        let outputs = self.extents.len().div_ceil(MERGED_OBJECT_EXTENTS);
        let outputs = outputs.max(self.bytes.div_ceil(MERGED_OBJECT_BYTES) as usize);
        let has_gain = self.deepest.len() >= depth.objects
            || self.bytes >= self.partitions * depth.bytes
            || self.inputs.len() >= outputs * SMALL_INPUTS_PER_OUTPUT;
        self.inputs.len() >= INPUTS_MIN && has_gain
    }

    /// Adds extents of the next partition. Returns whether all of them fit.
    fn add(
        &mut self,
        id: PartitionId,
        mut extents: impl Iterator<Item = (ObjectId, &'a ExtentEntry)>,
        extents_max: usize,
    ) -> bool {
        let mut own = BTreeSet::new();
        let have_fitted = extents.all(|(object, extent)| {
            let inputs_max =
                if self.bytes < 2 * RANGE_BYTES_MAX { self.inputs_max } else { INPUTS_MIN };
            let fits = self.extents.len() < extents_max
                && (self.inputs.len() < inputs_max || self.inputs.contains(&object));
            if fits {
                own.insert(object);
                self.inputs.insert(object);
                self.extents.push((id, extent));
                self.bytes += extent.length();
            }
            fits
        });
        self.partitions += u64::from(!own.is_empty());
        if own.len() > self.deepest.len() {
            self.deepest = own;
        }
        have_fitted
    }
}

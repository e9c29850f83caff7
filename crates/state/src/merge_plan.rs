//! Planning merges: which objects are rewritten together, as a pure function of the state.
//!
//! # Costs
//!
//! A reader of one partition makes one request for each extent, and a controller holds each extent in
//! memory. Brokers write objects with a little of every partition, so a partition of a busy cluster gets
//! four extents a second, of a few KiB each. A merge replaces the extents of many objects by one for each
//! partition. It reads and writes every byte once more.
//!
//! # Levels
//!
//! An object's level counts the merges behind its records: 0 for what a broker wrote. Objects of one
//! level are merged with each other only, [`INPUTS_MIN`] or more at a time. Each merge therefore makes the
//! runs of a partition many times longer, and a byte is written once for each level: three times in all
//! with [`LEVEL_MAX`] 2. Outputs are sorted by partition. So a partition with much data ends up in
//! objects of its own, and one with little shares its objects with neighbours.
//!
//! An object of the last level is finished when it has half the bytes or half the extents of a full
//! output. A smaller one is merged with others like it: a cluster with little traffic would otherwise
//! collect small objects for ever. Of the outputs of a merge only the last can be so small, so this ends,
//! too.
//!
//! # Dead bytes
//!
//! Retention takes extents out of shared objects. An object of which less than half is needed is merged
//! again whatever its level. What remains is all needed, so the next time needs as many new dead bytes.
//!
//! Without new data the plan is empty after a few merges: see the tests.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_control_api::view::ObjectRef;
use ottla_control_api::{
    MERGED_OBJECT_BYTES, MERGED_OBJECT_EXTENTS, MergePlan, PlanMerge, PlannedExtent,
};
use ottla_format::state::{ExtentLocation, ObjectEntry, ObjectStatus};
use ottla_model::{ObjectId, PartitionId};

use super::State;
use super::tables::partition::Partition;

/// Objects of the last level are finished unless they are small.
pub const LEVEL_MAX: u8 = 2;

/// The fewest objects of a merge, unless they have this many bytes or extents. Fewer ones wait for company.
pub const INPUTS_MIN: usize = 32;

/// The most objects of a merge: bounds the buffers of the process that reads them.
pub const INPUTS_MAX: usize = 1_024;

/// A merge of brokers' objects ends with the one that reaches this many bytes, at [`INPUTS_MIN`] at least.
pub const BYTES_MAX: u64 = 256 << 20;

/// A merge of merged objects may have more: their runs are already long, and only many of them make much
/// longer ones.
pub const MERGED_BYTES_MAX: u64 = 2 << 30;

/// A merge of two objects or more ends before the one that brings more extents than this: bounds the plan's
/// size in memory and in a message. Two objects always fit: one has 65,536 at most.
pub const EXTENTS_MAX: u64 = 100_000;

/// An object below this size is not rewritten for its dead bytes.
pub const DEAD_BYTES_MIN: u64 = 8 << 20;

/// The objects of one level that can be merged, in order of number.
#[derive(Clone, Debug, Default)]
struct Candidates {
    objects: Vec<(ObjectId, ObjectEntry)>,
    bytes: u64,
    extents: u64,
    /// No further object fits.
    is_full: bool,
}

impl Candidates {
    fn add(&mut self, id: ObjectId, object: &ObjectEntry) {
        let extents = self.extents + u64::from(object.references);
        if self.is_full || (extents > EXTENTS_MAX && self.objects.len() > 1) {
            self.is_full = true;
            return;
        }
        self.objects.push((id, *object));
        self.extents = extents;
        self.bytes += object.live_bytes;
        let bytes_max = if object.level == 0 { BYTES_MAX } else { MERGED_BYTES_MAX };
        let has_enough = self.objects.len() >= INPUTS_MIN && self.bytes >= bytes_max;
        let has_many_extents = self.extents > EXTENTS_MAX && self.objects.len() > 1;
        self.is_full = has_enough || has_many_extents || self.objects.len() == INPUTS_MAX;
    }

    fn is_worth_it(&self) -> bool {
        let is_half_dead = |(_, object): &(ObjectId, ObjectEntry)| is_half_dead(object);
        self.objects.len() >= INPUTS_MIN
            || (self.is_full && self.objects.len() > 1)
            || self.objects.iter().any(is_half_dead)
    }
}

impl State {
    /// The next merge: that of the lowest level that has one. Visits every object, and the partitions'
    /// extents in the chosen ones.
    pub fn plan_merge(&self, request: &PlanMerge) -> MergePlan {
        let mut levels: [Candidates; LEVEL_MAX as usize + 1] = Default::default();
        for (id, object) in self.objects.iter().take_while(|(id, _)| *id < request.before) {
            let level = object.level.min(LEVEL_MAX);
            if is_mergeable(object) && request.except.binary_search(&id).is_err() {
                levels.get_mut(usize::from(level)).into_iter().for_each(|l| l.add(id, object));
            }
        }
        let chosen = (1u8..).zip(levels).find(|(_, candidates)| candidates.is_worth_it());
        let Some((level, Candidates { objects, .. })) = chosen else {
            return self.plan_of(0, Vec::new());
        };
        self.plan_of(level.min(LEVEL_MAX), objects)
    }

    /// The live extents in these objects, which may be in any order. Visits the partitions' extents in them.
    pub fn extents_in(&self, objects: &[ObjectId]) -> MergePlan {
        let numbers: BTreeSet<ObjectId> = objects.iter().copied().collect();
        let entry = |id| Some((id, *self.objects.get(id).filter(|object| object.references > 0)?));
        let objects: Vec<_> = numbers.into_iter().filter_map(entry).collect();
        let level = objects.iter().map(|(_, object)| object.level).max().unwrap_or_default();
        self.plan_of(level, objects)
    }

    /// The plan that merges all of these objects, which are in order.
    fn plan_of(&self, level: u8, objects: Vec<(ObjectId, ObjectEntry)>) -> MergePlan {
        let numbers: Vec<ObjectId> = objects.iter().map(|(id, _)| *id).collect();
        let partitions = self.topics.partitions();
        let extents = partitions.flat_map(|(id, partition)| planned(id, partition, &numbers));
        let extents = extents.collect();
        let inputs = objects.iter().map(|(id, object)| {
            Arc::new(ObjectRef { id: *id, name: object.name, size: object.size })
        });
        let next_object = self.tracker.counters.next_object;
        MergePlan { level, inputs: inputs.collect(), extents, next_object }
    }
}

fn is_mergeable(object: &ObjectEntry) -> bool {
    let is_small = object.size < MERGED_OBJECT_BYTES / 2
        && (object.references as usize) < MERGED_OBJECT_EXTENTS / 2;
    object.status == ObjectStatus::Live
        && (object.level < LEVEL_MAX || is_small || is_half_dead(object))
}

fn is_half_dead(object: &ObjectEntry) -> bool {
    object.size >= DEAD_BYTES_MIN && object.live_bytes < object.size / 2
}

/// The extents of a partition in these objects, which are in order.
fn planned<'a>(
    partition: PartitionId,
    extents: &'a Partition,
    objects: &'a [ObjectId],
) -> impl Iterator<Item = PlannedExtent> + 'a {
    let span = objects.first().copied().zip(objects.last().copied());
    let near = span.map(|(first, last)| extents.extents().near_objects(first, last));
    near.into_iter().flatten().filter_map(move |extent| {
        let ExtentLocation::Object { object, position, length } = extent.location else {
            return None;
        };
        let input = objects.binary_search(&object).ok()?;
        Some(PlannedExtent {
            partition,
            base_offset: extent.base_offset,
            last_offset: extent.last_offset(),
            max_timestamp: extent.max_timestamp,
            flags: extent.flags,
            input: u32::try_from(input).ok()?,
            position,
            length,
        })
    })
}

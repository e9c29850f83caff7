//! The growing outputs of a merge: one for each retention class, so that an object expires as a whole.

use std::collections::{BTreeMap, BTreeSet};

use ottla_control_api::{
    LARGE_OBJECT_BYTES, MERGED_OBJECT_BYTES, MergePlan, OUTPUT_EXCESS_BYTES, OutputLimit,
    PlannedExtent,
};
use ottla_model::{ObjectId, StorageClass};

use super::output::MergedObject;
use super::uploads::OutputUploads;
use super::{MergeError, MergeLease, input_of};

/// The level of the small remainder of a transition. Merges can still join it with others.
const REMAINDER_LEVEL: u8 = 1;

/// See the module.
pub(super) struct OpenOutputs<'a> {
    plan: &'a MergePlan,
    lease: &'a mut MergeLease,
    uploads: &'a mut OutputUploads,
    is_large: bool,
    /// The memory of all outputs, those in flight included.
    room: u64,
    /// Each with its inputs.
    by_class: BTreeMap<u8, (MergedObject, BTreeSet<ObjectId>)>,
}

impl<'a> OpenOutputs<'a> {
    pub fn new(
        (plan, is_large): (&'a MergePlan, bool),
        lease: &'a mut MergeLease,
        uploads: &'a mut OutputUploads,
        room: usize,
    ) -> Self {
        uploads.begin_merge(plan.inputs.len());
        Self { plan, lease, uploads, is_large, room: room as u64, by_class: BTreeMap::new() }
    }

    /// The object for the next extent, once there is memory for that. The state replaces whole extents, so all of it
    /// goes into this object.
    pub async fn for_extent(
        &mut self,
        planned: &PlannedExtent,
        class: u8,
    ) -> Result<&mut MergedObject, MergeError> {
        let size = if self.is_large { LARGE_OBJECT_BYTES } else { MERGED_OBJECT_BYTES };
        let limit = OutputLimit(size.min(self.room - OUTPUT_EXCESS_BYTES));
        if self
            .by_class
            .get(&class)
            .is_some_and(|(object, _)| limit.ends_before(object.content(), planned))
        {
            self.close(class).await?;
        }
        let length = u64::from(planned.length);
        while self.bytes() + length > self.room
            && let Some(largest) = self.largest()
        {
            self.close(largest).await?;
        }
        // Only an output that refers to windows can make them exceed their part of the memory.
        while !self.uploads.until_free(self.copied_bytes() + length).await?
            && self.copied_bytes() < self.bytes()
            && let Some(largest) = self.largest()
        {
            self.close(largest).await?;
        }
        self.uploads.until_within(self.room.saturating_sub(self.bytes() + length)).await?;
        let (object, inputs) = self
            .by_class
            .entry(class)
            .or_insert_with(|| (MergedObject::new(self.is_large), BTreeSet::new()));
        inputs.insert(input_of(self.plan, planned));
        Ok(object)
    }

    /// Starts the uploads of all outputs.
    pub async fn close_all(mut self) -> Result<(), MergeError> {
        while let Some(&class) = self.by_class.keys().next() {
            self.close(class).await?;
        }
        Ok(())
    }

    /// The uploads of this merge and of earlier ones.
    pub fn uploads(&self) -> &OutputUploads {
        self.uploads
    }

    fn largest(&self) -> Option<u8> {
        self.by_class.iter().max_by_key(|(_, (object, _))| object.bytes()).map(|(class, _)| *class)
    }

    fn copied_bytes(&self) -> u64 {
        self.by_class.values().map(|(object, _)| object.copied_bytes()).sum()
    }

    fn bytes(&self) -> u64 {
        self.by_class.values().map(|(object, _)| object.bytes()).sum()
    }

    async fn close(&mut self, class: u8) -> Result<(), MergeError> {
        match self.by_class.remove(&class).filter(|(object, _)| !object.is_empty()) {
            Some((object, inputs)) => {
                let level = level_of(self.plan.level, object.bytes());
                self.uploads.start(self.lease, object, (level, inputs)).await
            }
            None => Ok(()),
        }
    }
}

/// The level of an output. One that is too small for the storage class of its plan stays in the standard class.
fn level_of(planned: u8, bytes: u64) -> u8 {
    let is_standard = StorageClass::of_level(planned) == StorageClass::Standard;
    if is_standard || bytes >= StorageClass::OBJECT_BYTES_MIN { planned } else { REMAINDER_LEVEL }
}

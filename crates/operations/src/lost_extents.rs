//! Extents whose records are lost: the control plane needs them, and their object does not return them.
//!
//! A check reads a page of objects for minutes or hours. Meanwhile merges and retention take extents out of these
//! objects, and the sweep deletes what nothing refers to any more. So a failed read alone says nothing. It counts when the
//! leader, asked after the read, still has the extent in the same object.

use std::collections::BTreeMap;

use ottla_control_api::{KnownObject, MergePlan, PlannedExtent};
use ottla_model::{ObjectId, ObjectName};
use ottla_object_io::bucket_cluster;
use ottla_storage::merge::DamagedExtent;

use crate::access::{ClusterAccess, bytes_of_plan, pages};
use crate::error::OperationError;
use crate::object_extents::{BrokenIndex, ObjectExtents, find_object_extents, retain_unmoved};
use crate::offset_gaps::SeenOffsets;
use crate::progress::{self, StepUnit};

/// Reads of records that look lost. Bytes can change on their way, and a repair gives up what is damaged.
const READS_MAX: usize = 3;

/// See the module.
#[derive(Debug, Default)]
pub struct LostExtents {
    /// The extents for a repair, by page of objects.
    pub plans: Vec<MergePlan>,
    /// Each extent with its object and the reason.
    pub damage: Vec<(ObjectName, DamagedExtent)>,
    /// The index objects whose lists could not be read, so that their records are not checked.
    pub broken: BTreeMap<ObjectId, BrokenIndex>,
}

/// Reads all extents in these objects, and notes their offsets.
///
/// # Errors
/// When the control plane or the store does not answer.
pub async fn find_lost_extents(
    access: &ClusterAccess,
    objects: &[KnownObject],
    seen: &mut SeenOffsets,
) -> Result<LostExtents, OperationError> {
    let mut found = LostExtents::default();
    begin_verifying(objects);
    for objects in pages(objects) {
        let objects = objects.iter().map(|object| object.id).collect();
        let ObjectExtents { mut plan, broken } = find_object_extents(access, &objects).await?;
        found.broken.extend(broken.into_iter().map(|index| (index.object.id, index)));
        plan.extents.iter().for_each(|extent| seen.add(extent));
        let bytes = bytes_of_plan(&plan);
        let lost =
            progress::reading(&access.metrics, bytes, retain_lost(access, &mut plan)).await?;
        if lost.is_empty() {
            continue;
        }
        for damaged in lost {
            let input = plan.inputs.get(damaged.extent.input as usize);
            found.damage.extend(input.map(|input| (input.name, damaged)));
        }
        found.plans.push(plan);
    }
    Ok(found)
}

/// Begins the step that reads the records in these objects.
pub fn begin_verifying(objects: &[KnownObject]) {
    let bytes = objects.iter().map(|object| object.live_bytes).sum();
    progress::begin_counted("verifying records", StepUnit::Bytes, bytes);
}

/// Reads the extents of a plan, and leaves only those in it whose records are lost. Returns them with the reasons.
///
/// # Errors
/// When the control plane or the store does not answer.
pub async fn retain_lost(
    access: &ClusterAccess,
    plan: &mut MergePlan,
) -> Result<Vec<DamagedExtent>, OperationError> {
    let merger = access.merger();
    let mut lost = Vec::new();
    for _ in 0..READS_MAX {
        lost = merger.verify(plan).await?;
        plan.extents = lost.iter().map(|damaged| damaged.extent).collect();
        retain_unmoved(access, plan).await?;
        if plan.extents.is_empty() {
            return Ok(Vec::new());
        }
    }
    // A store that refuses everything, as with credentials that have expired, says nothing of an object.
    let owner = bucket_cluster(&*access.store).await?;
    if owner != Some(access.cluster) {
        return Err(OperationError::MarkerLost);
    }
    // Plans are sorted by partition and offset.
    lost.retain(|DamagedExtent { extent: wanted, .. }| {
        let place = (wanted.partition, wanted.base_offset);
        let of = |extent: &PlannedExtent| (extent.partition, extent.base_offset);
        plan.extents.binary_search_by_key(&place, of).is_ok()
    });
    Ok(lost)
}

//! Records that are lost, because their object is missing in the store or damaged there.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_format::command::PartitionTrim;
use ottla_model::{ObjectId, Offset, PartitionId};

use crate::view::ObjectRef;
use crate::{CallError, ControlPlane, MergePlan, PlannedExtent, TypedCalls as _, queries};

/// Removes the extents from a plan that have left their objects since it was made.
///
/// Merges and retention take extents out of an object, and the sweep deletes it some minutes later. So records that a
/// process cannot read are lost only when the leader, asked **after** the read, still has their extent in the same
/// object. No extent returns to an object that it has left.
///
/// # Errors
/// When no leader answers. The plan is unchanged then.
pub async fn retain_unmoved(
    control: &(impl ControlPlane + ?Sized),
    plan: &mut MergePlan,
) -> Result<(), CallError> {
    let inputs = &plan.inputs;
    let objects = plan.extents.iter().filter_map(|extent| place(inputs, extent));
    let objects: BTreeSet<ObjectId> = objects.map(|(object, ..)| object).collect();
    if objects.is_empty() {
        return Ok(());
    }
    let present = control.ask(queries::extents_in(objects.into_iter().collect())).await?;
    let present: BTreeSet<_> =
        present.extents.iter().filter_map(|extent| place(&present.inputs, extent)).collect();
    plan.extents.retain(|extent| place(inputs, extent).is_some_and(|at| present.contains(&at)));
    Ok(())
}

/// The object of a planned extent, and its first record.
fn place(
    inputs: &[Arc<ObjectRef>],
    extent: &PlannedExtent,
) -> Option<(ObjectId, PartitionId, Offset)> {
    let object = inputs.get(extent.input as usize)?;
    Some((object.id, extent.partition, extent.base_offset))
}

/// The later log starts of the partitions that begin with some of these extents. They are sorted by partition and
/// offset.
///
/// # Errors
/// When no leader answers.
pub async fn trims_behind(
    control: &(impl ControlPlane + ?Sized),
    lost: &[PlannedExtent],
) -> Result<Vec<PartitionTrim>, CallError> {
    let mut trims = Vec::new();
    for extents in lost.chunk_by(|one, next| one.partition == next.partition) {
        let Some(partition) = extents.first().map(|extent| extent.partition) else { continue };
        let bounds = control.ask(queries::partition_bounds(partition)).await?;
        let Some(before) = bounds.map(|bounds| bounds.log_start) else { continue };
        let mut log_start = before;
        for extent in extents {
            if extent.base_offset <= log_start {
                log_start = log_start.max(extent.last_offset.plus(1));
            }
        }
        if log_start > before {
            trims.push(PartitionTrim { partition, log_start });
        }
    }
    Ok(trims)
}

//! Records that are lost, because their object is missing in the store or damaged there.

use ottla_format::command::PartitionTrim;

use crate::{CallError, ControlPlane, PlannedExtent, TypedCalls as _, queries};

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

//! Replacing damaged extents by the batches that a repair has saved from them.

use bytes::Bytes;
use ottla_control_api::{MergePlan, PlannedExtent};

use super::outputs::OpenOutputs;
use super::uploads::OutputUploads;
use super::{MergeError, MergeLease, MergeResult, Merger};
use crate::limits::MERGE_OUTPUTS_BYTES;

/// Consecutive offsets of a damaged extent, which are all saved, all lost, or a gap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SalvagedPart {
    /// The damaged extent, with the offsets and the length of this part.
    pub extent: PlannedExtent,
    /// The batch with these offsets. `None`: the records are lost, or there were none.
    pub batch: Option<Bytes>,
    /// Whether key compaction had removed these offsets, so that nothing is lost.
    pub is_gap: bool,
}

impl Merger {
    /// Commits objects that replace extents of a plan. Each extent is given as its parts, which cover its offsets in
    /// order. A lost part becomes a batch without records.
    ///
    /// # Errors
    /// When it ended early. What was committed before stays.
    pub async fn replace(
        &self,
        plan: &MergePlan,
        extents: &[Vec<SalvagedPart>],
        lease: &mut MergeLease,
    ) -> Result<MergeResult, MergeError> {
        let (mut uploads, room) =
            (OutputUploads::new(self), MERGE_OUTPUTS_BYTES.at(self.parts.memory));
        let mut outputs = OpenOutputs::new((plan, false), lease, &mut uploads, room);
        for parts in extents {
            let Some(first) = parts.first() else { continue };
            let length =
                parts.iter().flat_map(|part| &part.batch).map(|batch| batch.len() as u32).sum();
            let object = outputs.for_extent(&PlannedExtent { length, ..first.extent }, 0).await?;
            for SalvagedPart { extent, batch, .. } in parts {
                match batch {
                    Some(batch) => object
                        .push(extent, batch)
                        .map_err(|reason| MergeError::of_input(plan, extent, reason))?,
                    None => object.push_without_records(extent),
                }
            }
        }
        outputs.close_all().await?;
        Ok(MergeResult { replaced: extents.len() as u64, ..uploads.finish().await? })
    }

    /// Gives up the records of the planned extents, which are lost: commits objects whose batches cover
    /// the same offsets and have no records. Consumers continue behind them.
    ///
    /// # Errors
    /// When it ended early. What was committed before stays.
    pub async fn give_up(
        &self,
        plan: &MergePlan,
        lease: &mut MergeLease,
    ) -> Result<MergeResult, MergeError> {
        let lost: Vec<_> = plan
            .extents
            .iter()
            .map(|&extent| vec![SalvagedPart { extent, batch: None, is_gap: false }])
            .collect();
        self.replace(plan, &lost, lease).await
    }
}

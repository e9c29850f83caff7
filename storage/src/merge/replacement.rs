//! Replacing damaged extents by the batches that a repair has saved from them.

use bytes::Bytes;
use ottla_control_api::{MergePlan, PlannedExtent};
use ottla_model::ObjectOrigin;

use super::output::MergedObject;
use super::{MergeError, MergeLease, MergeResult, Merger};

/// Consecutive offsets of a damaged extent, which are either all saved or all lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SalvagedPart {
    /// The damaged extent, with the offsets and the length of this part.
    pub extent: PlannedExtent,
    /// The batch with these offsets. `None`: the records are lost.
    pub batch: Option<Bytes>,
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
        let mut result = MergeResult { inputs: plan.inputs.len() as u64, ..Default::default() };
        let mut output: Option<(ObjectOrigin, MergedObject)> = None;
        // The state replaces whole extents, so all parts of one go into the same object.
        for parts in extents {
            if let Some((origin, full)) = output.take_if(|(_, object)| object.is_full()) {
                self.commit(plan, lease, origin, full, &mut result).await?;
            }
            let (_, object) = output.get_or_insert_with(|| self.begin(lease));
            for SalvagedPart { extent, batch } in parts {
                let pushed = match batch {
                    Some(batch) => object.push(extent, batch, None),
                    None => object.push_without_records(extent),
                };
                pushed.map_err(|reason| MergeError::of_input(plan, extent, reason))?;
            }
            result.replaced += 1;
        }
        if let Some((origin, last)) = output.filter(|(_, object)| !object.is_empty()) {
            self.commit(plan, lease, origin, last, &mut result).await?;
        }
        Ok(result)
    }
}

//! Checking that objects hold what the control plane says: the reading half of a merge.

use std::collections::BTreeMap;

use ottla_control_api::{MergePlan, PlannedExtent};
use ottla_object_io::StoreErrorKind;

use super::batches::final_batches;
use super::input::Inputs;
use super::outcomes::Outcomes;
use super::{MergeError, Merger, is_damage};

/// An extent whose records are lost, or cannot be told from wrong ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamagedExtent {
    /// The extent. Its input is an index into the plan's.
    pub extent: PlannedExtent,
    /// What is wrong.
    pub reason: String,
}

impl Merger {
    /// Reads the planned extents from their objects, and returns those that are not there as the plan
    /// says, in its order.
    ///
    /// An object can also be missing because its extents have moved since the plan was made. The caller asks the
    /// leader again after this call. No planned extent is indexed.
    ///
    /// # Errors
    /// When the store does not answer, so that nothing is known.
    pub async fn verify(&self, plan: &MergePlan) -> Result<Vec<DamagedExtent>, MergeError> {
        let mut inputs = Inputs::new(&self.parts, plan, &plan.extents);
        let mut missing: BTreeMap<u32, String> = BTreeMap::new();
        let mut damaged = Vec::new();
        for planned in &plan.extents {
            let verified = match missing.get(&planned.input) {
                Some(reason) => Err(reason.clone()),
                None => match inputs.read(planned).await {
                    Ok(bytes) => final_batches(planned, bytes, None, Outcomes::UNKNOWN).map(drop),
                    Err(error) if is_damage(&error) => {
                        if error.kind() == StoreErrorKind::NotFound {
                            missing.insert(planned.input, error.to_string());
                        }
                        Err(error.to_string())
                    }
                    Err(error) => return Err(MergeError::Read(error)),
                },
            };
            if let Err(reason) = verified {
                damaged.push(DamagedExtent { extent: *planned, reason });
            }
        }
        Ok(damaged)
    }
}

//! The leases of jobs in the naive model.

use ottla_format::command::*;
use ottla_model::*;

use super::{Lease, Model};

impl Model {
    pub(super) fn holds_lease(&mut self, job: JobId, lease: LeaseEpoch) -> bool {
        let Some(held) = self.leases.get(&job).copied() else { return false };
        held.epoch == lease && self.unfenced(held.holder).is_some()
    }

    pub(super) fn lease(&mut self, acquire: &AcquireLease) -> Result<LeaseEpoch, LeaseRefusal> {
        self.unfenced(acquire.author).ok_or(LeaseRefusal::Fenced)?;
        let AcquireLease { author: holder, job, nonce } = *acquire;
        if let Some(held) = self.leases.get(&job).copied()
            && self.unfenced(held.holder).is_some()
        {
            if held.holder != holder {
                return Err(LeaseRefusal::Held(held.holder));
            }
            if held.nonce == nonce {
                return Ok(held.epoch);
            }
        }
        let epoch = LeaseEpoch(self.applied);
        self.leases.insert(job, Lease { epoch, holder, nonce, next: 0 });
        Ok(epoch)
    }
}

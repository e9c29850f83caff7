//! Leases of background jobs.
//!
//! One process at a time runs a job, under a lease. Every command of the job carries the epoch of the
//! lease, and is refused when the lease is over. A lease ends with its holder's broker epoch, or
//! when the holder releases it.

use ottla_format::command::{AcquireLease, Fenced, LeaseRefusal, ReleaseLease};
use ottla_model::{JobId, LeaseEpoch};

use crate::State;
use crate::view_changes::ViewChanges;

impl State {
    /// Grants a lease, whose epoch is the index of the command. The holder of a lease gets it again:
    /// the first reply was lost.
    pub(super) fn acquire_lease(
        &mut self,
        &acquire: &AcquireLease,
        _: &mut ViewChanges,
    ) -> Result<LeaseEpoch, LeaseRefusal> {
        let AcquireLease { author, job, nonce } = acquire;
        self.check_not_fenced(author).map_err(|Fenced| LeaseRefusal::Fenced)?;
        let held = self.leases.get(job).filter(|lease| !self.is_fenced(lease.holder));
        if let Some(lease) = held {
            if lease.holder != author {
                return Err(LeaseRefusal::Held(lease.holder));
            }
            if lease.outputs.as_ref().map(|outputs| outputs.nonce) == nonce {
                return Ok(lease.epoch);
            }
        }
        let epoch = LeaseEpoch(self.applied.0);
        self.leases.grant(job, (epoch, author), nonce, &mut self.tracker);
        Ok(epoch)
    }

    pub(super) fn release_lease(&mut self, release: &ReleaseLease, _: &mut ViewChanges) {
        if self.check_lease(release.job, release.lease).is_ok() {
            self.leases.release(release.job, &mut self.tracker);
        }
    }

    /// I-FENCE: the first check of every command that belongs to a job.
    pub(super) fn check_lease(&self, job: JobId, epoch: LeaseEpoch) -> Result<(), Fenced> {
        let is_current = self.lease(job).is_some_and(|lease| lease.epoch == epoch);
        if is_current { Ok(()) } else { Err(Fenced) }
    }
}

//! Leases of background jobs, and the stored jobs.
//!
//! One process at a time runs a job, under a lease. Every command of the job carries the epoch of the
//! lease, and is refused when the lease is over. A lease ends with its holder's broker epoch, or
//! when the holder releases it.

use std::sync::Arc;

use ottla_format::command::{
    AcquireLease, Fenced, JobChange, JobCheckpoint, JobDefinition, JobRefusal, JobUpdate,
    LeaseRefusal, ReleaseLease, ReportJob,
};
use ottla_format::state::JobEntry;
use ottla_model::{JobId, LeaseEpoch};

use crate::State;
use crate::semantics::STORED_JOBS_MAX;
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
        if job.is_stored() && self.jobs.get(job).is_none_or(|entry| entry.is_paused) {
            return Err(LeaseRefusal::Stopped);
        }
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

    pub(super) fn change_job(
        &mut self,
        change: &JobChange,
        _: &mut ViewChanges,
    ) -> Result<JobId, JobRefusal> {
        let job = match change {
            JobChange::Create(definition) => return self.create_job(definition),
            JobChange::Pause(job) | JobChange::Resume(job) | JobChange::Delete(job) => *job,
        };
        let before = self.jobs.get(job).cloned().ok_or(JobRefusal::Unknown)?;
        let after = match change {
            JobChange::Pause(_) => {
                self.leases.release(job, &mut self.tracker);
                Some(JobEntry { is_paused: true, ..before })
            }
            JobChange::Delete(_) => {
                self.leases.set(job, None, &mut self.tracker);
                None
            }
            _ => Some(JobEntry { is_paused: false, ..before }),
        };
        self.jobs.set(job, after, &mut self.tracker);
        Ok(job)
    }

    /// A repetition gets the number of the first command.
    fn create_job(&mut self, definition: &Arc<JobDefinition>) -> Result<JobId, JobRefusal> {
        let namesake = self.jobs.iter().find(|(_, entry)| {
            entry.definition.kind == definition.kind && entry.definition.name == definition.name
        });
        if let Some((job, entry)) = namesake {
            return (entry.definition == *definition).then_some(job).ok_or(JobRefusal::Exists);
        }
        // It would outlive the deletion. The job that deletes a table's files has no owner, and must do so.
        if definition.owner.is_some() && !self.is_open(&definition.name) {
            return Err(JobRefusal::ClosedNamespace);
        }
        if self.jobs.iter().len() >= STORED_JOBS_MAX {
            return Err(JobRefusal::Full);
        }
        let job = JobId::stored_at(self.applied);
        let entry = JobEntry {
            definition: Arc::clone(definition),
            is_paused: false,
            checkpoint: JobCheckpoint::default(),
            failure: None,
        };
        self.jobs.set(job, Some(entry), &mut self.tracker);
        Ok(job)
    }

    pub(super) fn report_job(
        &mut self,
        report: &ReportJob,
        _: &mut ViewChanges,
    ) -> Result<(), Fenced> {
        self.check_lease(report.job, report.lease)?;
        let before = self.jobs.get(report.job).cloned().ok_or(Fenced)?;
        let after = match &report.update {
            JobUpdate::Checkpoint(late) if late.revision <= before.checkpoint.revision => before,
            JobUpdate::Checkpoint(checkpoint) => {
                JobEntry { checkpoint: checkpoint.clone(), failure: None, ..before }
            }
            JobUpdate::Failure(failure) => JobEntry { failure: failure.clone(), ..before },
        };
        self.jobs.set(report.job, Some(after), &mut self.tracker);
        Ok(())
    }

    /// I-FENCE: the first check of every command that belongs to a job.
    pub(super) fn check_lease(&self, job: JobId, epoch: LeaseEpoch) -> Result<(), Fenced> {
        let is_current = self.lease(job).is_some_and(|lease| lease.epoch == epoch);
        if is_current { Ok(()) } else { Err(Fenced) }
    }
}

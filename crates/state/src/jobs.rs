//! Queries about background jobs.

use std::sync::Arc;

use ottla_control_api::{HeldLease, JobStatus, JobSummary};
use ottla_format::state::JobEntry;
use ottla_model::JobId;

use crate::State;

impl State {
    /// The lease of a job; `None` when it was released, or its holder's broker epoch is over.
    pub fn lease(&self, job: JobId) -> Option<HeldLease> {
        let lease = self.leases.get(job).filter(|lease| !self.is_fenced(lease.holder))?;
        Some(HeldLease { epoch: lease.epoch, holder: lease.holder })
    }

    /// A stored job.
    pub fn job_status(&self, job: JobId) -> Option<JobStatus> {
        Some(JobStatus { entry: self.jobs.get(job)?.clone(), lease: self.lease(job) })
    }

    pub(crate) fn job_summaries(&self) -> Vec<JobSummary> {
        let summary = |(job, entry): (JobId, &JobEntry)| {
            let owner = entry.definition.owner.as_ref().filter(|owner| owner.is_stored_user);
            JobSummary {
                job,
                kind: Arc::clone(&entry.definition.kind),
                name: Arc::clone(&entry.definition.name),
                stored_user: owner.map(|owner| owner.principal.clone()),
                is_paused: entry.is_paused,
            }
        };
        self.jobs.iter().map(summary).collect()
    }
}

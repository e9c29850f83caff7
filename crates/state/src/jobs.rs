//! Queries about background jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_control_api::{HeldLease, JobStatus, JobSummary};
use ottla_format::state::JobEntry;
use ottla_model::{BrokerAuthor, BrokerId, JobId};

use crate::State;

impl State {
    /// The lease of a job; `None` when it was released, or its holder's broker epoch is over.
    pub fn lease(&self, job: JobId) -> Option<HeldLease> {
        let lease = self.leases.get(job).filter(|lease| !self.is_fenced(lease.holder))?;
        Some(HeldLease { epoch: lease.epoch, holder: lease.holder })
    }

    /// The node that holds the lease of each running stored job.
    pub fn job_holders(&self) -> BTreeMap<JobId, BrokerId> {
        let holder = |(job, _)| Some((job, self.lease(job)?.holder.broker));
        self.jobs.iter().filter_map(holder).collect()
    }

    /// The registrations that are neither fenced nor draining.
    pub fn available_authors(&self) -> BTreeSet<BrokerAuthor> {
        self.living_brokers().filter(|info| !info.draining).map(|info| info.author).collect()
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

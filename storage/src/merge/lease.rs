//! The lease of the merge, or of the move: of all processes that could run the job, one does.

use ottla_control_api::{AssignMerge, CallError, JobLeases, MergeMode, PlanMerge};
use ottla_env::Random;
use ottla_format::command::AcquireLease;
use ottla_jobs::{JobLease, JobRun};
use ottla_model::{BrokerAuthor, JobId, JobOutput, LeaseEpoch, LeaseNonce};

/// A lease, with the names that its objects get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MergeLease {
    /// The merge, one of its assistants, or the move.
    pub job: JobId,
    /// The registration that holds it.
    pub author: BrokerAuthor,
    /// In every command.
    pub epoch: LeaseEpoch,
    /// In the name of every object.
    pub nonce: LeaseNonce,
    /// The number of the next object.
    pub next: JobOutput,
}

impl MergeLease {
    /// Acquires the lease; `None` while another process holds it, the author has to register again, or
    /// the cluster's feature level allows no merges.
    ///
    /// # Errors
    /// When the control plane does not answer.
    pub async fn acquire(
        leases: &(impl JobLeases + ?Sized),
        author: BrokerAuthor,
        random: &Random,
    ) -> Result<Option<Self>, CallError> {
        Self::acquire_of(JobId::MERGE, leases, author, random).await
    }

    /// The same for any job that writes objects.
    ///
    /// # Errors
    /// When the control plane does not answer.
    pub async fn acquire_of(
        job: JobId,
        leases: &(impl JobLeases + ?Sized),
        author: BrokerAuthor,
        random: &Random,
    ) -> Result<Option<Self>, CallError> {
        let request = AcquireLease { author, job, nonce: Some(LeaseNonce(random.u64())) };
        Ok(JobLease::acquire(leases, request).await?.lease().and_then(Self::new))
    }

    fn new(lease: JobLease) -> Option<Self> {
        let JobLease { job, author, epoch, nonce } = lease;
        Some(Self { job, author, epoch, nonce: nonce?, next: JobOutput(0) })
    }

    /// The present lease of a worker. `known` keeps the numbers of its objects, also while the lease is unusable: the
    /// same one can return, and a repeated number would overwrite a live object.
    pub fn of_run<'a>(run: &JobRun, known: &'a mut Option<Self>) -> Option<&'a mut Self> {
        let present = Self::new(run.lease()?)?;
        known.take_if(|lease| lease.nonce != present.nonce);
        Some(known.get_or_insert(present))
    }

    /// The request for the next merge, when the earlier ones are finished.
    pub fn request(&self, objects: PlanMerge, mode: MergeMode) -> AssignMerge {
        AssignMerge {
            job: self.job,
            lease: self.epoch,
            objects,
            unfinished: 0,
            extents_max: usize::MAX,
            mode,
            inputs_max: None,
        }
    }

    /// The number of the next object. No two objects of a lease have the same one.
    pub fn take_output(&mut self) -> JobOutput {
        let output = self.next;
        self.next = JobOutput(output.0.saturating_add(1));
        output
    }
}

//! The lease of the merge, or of the move: of all processes that could run the job, one does.

use ottla_control_api::{AssignMerge, CallError, JobLeases, MergeMode, OpError, PlanMerge};
use ottla_env::Random;
use ottla_format::command::{AcquireLease, ReleaseLease};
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
        let nonce = LeaseNonce(random.u64());
        let command = AcquireLease { author, job, nonce: Some(nonce) };
        match leases.acquire_lease(command).await {
            Ok(epoch) => Ok(Some(Self { job, author, epoch, nonce, next: JobOutput(0) })),
            Err(OpError::Refused(_)) | Err(OpError::Call(CallError::FeatureLevel { .. })) => {
                Ok(None)
            }
            Err(OpError::Call(error)) => Err(error),
        }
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
        }
    }

    /// The number of the next object. No two objects of a lease have the same one.
    pub(super) fn take_output(&mut self) -> JobOutput {
        let output = self.next;
        self.next = JobOutput(output.0.saturating_add(1));
        output
    }

    /// Releases the lease, so that another process can merge.
    pub(super) async fn release(self, leases: &(impl JobLeases + ?Sized)) {
        let release = ReleaseLease { job: self.job, lease: self.epoch };
        if let Err(error) = leases.release_lease(release).await {
            tracing::debug!(%error, job = %self.job, "a lease was not released");
        }
    }
}

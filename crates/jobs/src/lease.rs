//! A lease, as its holder knows it.

use ottla_control_api::{CallError, JobLeases, OpError};
use ottla_format::command::{AcquireLease, ReleaseLease};
use ottla_model::{BrokerAuthor, JobId, LeaseEpoch, LeaseNonce};

/// The right to run a job. It may be over without its holder's knowledge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JobLease {
    /// The job.
    pub job: JobId,
    /// The registration that holds it.
    pub author: BrokerAuthor,
    /// In every command of the job.
    pub epoch: LeaseEpoch,
    /// In the name of every object, for a job that writes some.
    pub nonce: Option<LeaseNonce>,
}

/// The answer to a request for a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseAnswer {
    /// The author holds it.
    Granted(JobLease),
    /// Another process holds it, the job is stopped, or the author has to register again.
    Refused,
    /// The cluster's feature level allows no such lease.
    Unsupported,
}

impl LeaseAnswer {
    /// The lease, if it is granted.
    pub fn lease(self) -> Option<JobLease> {
        match self {
            Self::Granted(lease) => Some(lease),
            Self::Refused | Self::Unsupported => None,
        }
    }
}

impl JobLease {
    /// Asks for a lease. Its holder gets the same one again, unless it sends a nonce.
    ///
    /// # Errors
    /// When the control plane does not answer.
    pub async fn acquire(
        leases: &(impl JobLeases + ?Sized),
        request: AcquireLease,
    ) -> Result<LeaseAnswer, CallError> {
        let AcquireLease { author, job, nonce } = request;
        match leases.acquire_lease(request).await {
            Ok(epoch) => Ok(LeaseAnswer::Granted(Self { job, author, epoch, nonce })),
            Err(OpError::Refused(_)) => Ok(LeaseAnswer::Refused),
            Err(OpError::Call(CallError::FeatureLevel { .. })) => Ok(LeaseAnswer::Unsupported),
            Err(OpError::Call(error)) => Err(error),
        }
    }

    pub(crate) async fn release(self, leases: &dyn JobLeases) -> Result<(), CallError> {
        leases.release_lease(ReleaseLease { job: self.job, lease: self.epoch }).await
    }
}

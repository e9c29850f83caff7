//! The lease of the sweep: of all processes that could sweep, one does.
//!
//! The others ask for it before each of their passes, which costs one query and no log entry. A
//! holder that leaves or dies loses the lease with its broker epoch. One whose pass fails releases
//! it: another process may reach the store.

use ottla_control_api::{CallError, JobLeases, OpError};
use ottla_format::command::{AcquireLease, ReleaseLease};
use ottla_model::{BrokerAuthor, JobId, LeaseEpoch};

/// The answer to a process that wants to sweep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SweepLease {
    /// This process sweeps. `None`: the cluster's feature level allows no leases, and every process
    /// sweeps.
    Held(Option<LeaseEpoch>),
    /// Another process sweeps, or this one has to register again first.
    NotHeld,
}

impl SweepLease {
    /// Acquires the lease, or finds out that the author still holds it.
    pub(super) async fn acquire(
        leases: &(impl JobLeases + ?Sized),
        author: BrokerAuthor,
    ) -> Result<Self, CallError> {
        match leases.acquire_lease(AcquireLease { author, job: JobId::SWEEP, nonce: None }).await {
            Ok(lease) => Ok(Self::Held(Some(lease))),
            Err(OpError::Refused(_)) => Ok(Self::NotHeld),
            Err(OpError::Call(CallError::FeatureLevel { .. })) => Ok(Self::Held(None)),
            Err(OpError::Call(error)) => Err(error),
        }
    }
}

/// Releases a lease after a failed pass.
pub(super) async fn release(leases: &(impl JobLeases + ?Sized), lease: LeaseEpoch) {
    if let Err(error) = leases.release_lease(ReleaseLease { job: JobId::SWEEP, lease }).await {
        tracing::debug!(%error, "the lease of the sweep was not released");
    }
}

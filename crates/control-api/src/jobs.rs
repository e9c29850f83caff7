//! Leases of background jobs: one process of the cluster runs a job at a time.

use std::sync::Arc;

use async_trait::async_trait;
use ottla_format::command::{AcquireLease, ConfigEntity, EntityKind, LeaseRefusal, ReleaseLease};
use ottla_format::state::JobEntry;
use ottla_format::wire_value::wire_struct;
use ottla_model::{BrokerAuthor, JobId, LeaseEpoch, Principal};

use crate::{CallError, ControlPlane, OpError, TypedCalls as _, commands, queries};

/// A lease that a process holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldLease {
    /// Its epoch.
    pub epoch: LeaseEpoch,
    /// The process that runs the job.
    pub holder: BrokerAuthor,
}

wire_struct!(HeldLease { epoch, holder });

/// A stored job in the list of all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobSummary {
    /// Its number.
    pub job: JobId,
    /// Its kind.
    pub kind: Arc<str>,
    /// Its name.
    pub name: Arc<str>,
    /// Its owner, if that is a user with stored credentials.
    pub stored_user: Option<Principal>,
    /// No process gets its lease.
    pub is_paused: bool,
}

wire_struct!(JobSummary { job, kind, name, stored_user, is_paused });

/// All that the control plane knows of a stored job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobStatus {
    /// Its definition and its progress.
    pub entry: JobEntry,
    /// `None`: no process runs it.
    pub lease: Option<HeldLease>,
}

wire_struct!(JobStatus { entry, lease });

/// The config of all brokers that pauses a job while it is `true`.
pub fn pause_config(job: JobId) -> Option<&'static str> {
    match job {
        JobId::MERGE => Some("ottla.merge.paused"),
        JobId::SWEEP => Some("ottla.sweep.paused"),
        _ => None,
    }
}

/// Grants leases to processes that run background jobs.
#[async_trait]
pub trait JobLeases: Send + Sync + 'static {
    /// Acquires the lease of a job, or finds out that the author still holds it. Costs no log entry
    /// while any process holds the lease, so that others may ask again and again.
    ///
    /// # Errors
    /// [`CallError::FeatureLevel`] in a cluster whose jobs have no leases yet.
    async fn acquire_lease(
        &self,
        command: AcquireLease,
    ) -> Result<LeaseEpoch, OpError<LeaseRefusal>>;

    /// Releases a lease before its holder's broker epoch ends, so that another process can continue.
    async fn release_lease(&self, command: ReleaseLease) -> Result<(), CallError>;

    /// The lease of a job, if a process holds it.
    async fn held_lease(&self, job: JobId) -> Result<Option<HeldLease>, CallError>;

    /// Whether an operator has paused a job, with its [config](pause_config).
    async fn is_paused(&self, job: JobId) -> Result<bool, CallError>;
}

#[async_trait]
impl<C: ControlPlane> JobLeases for C {
    async fn acquire_lease(
        &self,
        command: AcquireLease,
    ) -> Result<LeaseEpoch, OpError<LeaseRefusal>> {
        match self.held_lease(command.job).await? {
            Some(lease) if lease.holder != command.author => {
                return Err(OpError::Refused(LeaseRefusal::Held(lease.holder)));
            }
            Some(lease) if command.nonce.is_none() => return Ok(lease.epoch),
            // Free, or its holder wants another nonce.
            _ => {}
        }
        self.apply(commands::acquire_lease(command)).await?.reply.map_err(OpError::Refused)
    }

    async fn release_lease(&self, command: ReleaseLease) -> Result<(), CallError> {
        self.apply(commands::release_lease(command)).await.map(drop)
    }

    async fn held_lease(&self, job: JobId) -> Result<Option<HeldLease>, CallError> {
        self.ask(queries::lease(job)).await
    }

    async fn is_paused(&self, job: JobId) -> Result<bool, CallError> {
        let Some(config) = pause_config(job) else { return Ok(false) };
        let configs = self.entity_configs().await?;
        let of_all = configs.get(&ConfigEntity::from([(EntityKind::Broker, None)]));
        Ok(of_all.and_then(|set| set.get(config)).is_some_and(|value| value == "true"))
    }
}

//! Leases of background jobs: one process of the cluster runs a job at a time.

use async_trait::async_trait;
use ottla_format::command::{
    AcquireLease, CommandBody, CommandReply, ConfigEntity, EntityKind, LeaseRefusal, ReleaseLease,
};
use ottla_format::wire_value::wire_struct;
use ottla_model::{BrokerAuthor, JobId, LeaseEpoch};

use crate::{CallError, ControlPlane, OpError, Query, QueryResult};

/// A lease that a process holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldLease {
    /// Its epoch.
    pub epoch: LeaseEpoch,
    /// The process that runs the job.
    pub holder: BrokerAuthor,
}

wire_struct!(HeldLease { epoch, holder });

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

    /// Whether an operator has paused a job, with its [config](pause_config).
    async fn is_paused(&self, job: JobId) -> Result<bool, CallError>;
}

#[async_trait]
impl<C: ControlPlane> JobLeases for C {
    async fn acquire_lease(
        &self,
        command: AcquireLease,
    ) -> Result<LeaseEpoch, OpError<LeaseRefusal>> {
        match self.query(Query::Lease(command.job)).await? {
            QueryResult::Lease(Some(lease))
                if lease.holder == command.author && command.nonce.is_none() =>
            {
                return Ok(lease.epoch);
            }
            QueryResult::Lease(Some(lease)) if lease.holder != command.author => {
                return Err(OpError::Refused(LeaseRefusal::Held(lease.holder)));
            }
            // Free, or its holder wants another nonce.
            QueryResult::Lease(_) => {}
            other => return Err(CallError::unexpected(&other).into()),
        }
        match self.propose(CommandBody::AcquireLease(command)).await?.reply {
            CommandReply::LeaseGranted(result) => result.map_err(OpError::Refused),
            other => Err(CallError::unexpected(&other).into()),
        }
    }

    async fn release_lease(&self, command: ReleaseLease) -> Result<(), CallError> {
        match self.propose(CommandBody::ReleaseLease(command)).await?.reply {
            CommandReply::Done => Ok(()),
            other => Err(CallError::unexpected(&other)),
        }
    }

    async fn is_paused(&self, job: JobId) -> Result<bool, CallError> {
        let Some(config) = pause_config(job) else { return Ok(false) };
        let configs = self.entity_configs().await?;
        let of_all = configs.get(&ConfigEntity::from([(EntityKind::Broker, None)]));
        Ok(of_all.and_then(|set| set.get(config)).is_some_and(|value| value == "true"))
    }
}

//! A worker's lease, and the stored part of its job.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_control_api::{CallError, ControlPlane, OpError, TypedCalls as _, commands, queries};
use ottla_env::compiled_once;
use ottla_format::command::{
    AcquireLease, Fenced, JobChange, JobCheckpoint, JobDefinition, JobUpdate, ReportJob,
};
use ottla_format::limits::{JOB_DATA_BYTES_MAX, JOB_FAILURE_BYTES_MAX};
use ottla_format::state::JobEntry;
use ottla_model::{BrokerAuthor, JobId, LeaseEpoch, LeaseNonce, NamespaceName};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::LIST_INTERVAL;
use crate::placement::JobPlace;
use crate::{
    JobError, JobHost, JobLease, JobMemoryAccount, JobProgress, JobTenant, JobTerms, LeaseAnswer,
};

/// One job on one node. It outlasts the job's workers.
pub(crate) struct JobSlot {
    pub host: JobHost,
    pub job: JobId,
    pub terms: JobTerms,
    /// `None` for a built-in job.
    pub table: Option<Arc<dyn ControlPlane>>,
    /// The jobs whose leases a worker has asked for: `job`, and its assistants.
    pub requested: Mutex<BTreeSet<JobId>>,
    pub place: JobPlace,
}

impl JobSlot {
    /// Stores news of a stored job.
    pub async fn report(
        &self,
        lease: LeaseEpoch,
        update: JobUpdate,
    ) -> Result<(), OpError<Fenced>> {
        let Some(table) = &self.table else { return Ok(()) };
        let command = commands::report_job(ReportJob { job: self.job, lease, update });
        table.apply(command).await?.reply.map_err(OpError::Refused)
    }
}

/// The state of one worker that the runner keeps.
pub struct JobRun {
    pub(crate) slot: Arc<JobSlot>,
    pub(crate) progress: JobProgress,
    /// With the time at which it was acquired.
    lease: Option<(JobLease, Instant)>,
    /// As read at the start of the lease, with the reports since. `None` for a built-in job.
    stored: Option<JobEntry>,
    /// Charged to the owner in `stored`.
    memory: JobMemoryAccount,
    /// The time since which this worker has left a free lease to another node.
    free_since: Option<Instant>,
}

impl JobRun {
    pub(crate) fn new(slot: Arc<JobSlot>, progress: JobProgress) -> Self {
        let cluster = JobTenant::of_namespace(NamespaceName::default_namespace());
        let memory = slot.host.memory.account(cluster, progress.clone());
        Self { slot, progress, lease: None, stored: None, memory, free_since: None }
    }

    /// The job.
    pub fn job(&self) -> JobId {
        self.slot.job
    }

    /// The registration under which it asks for leases; `None` while the node's broker has stepped aside.
    pub fn author(&self) -> Option<BrokerAuthor> {
        self.slot.host.holder()
    }

    /// The terms of its kind.
    pub fn terms(&self) -> &JobTerms {
        &self.slot.terms
    }

    /// The lease, unless this worker knows that it is over.
    pub fn lease(&self) -> Option<JobLease> {
        let (lease, _) = self.lease?;
        (self.author() == Some(lease.author)).then_some(lease)
    }

    /// The definition of a stored job, from its first lease on.
    pub fn definition(&self) -> Option<&JobDefinition> {
        self.stored.as_ref().map(|entry| &*entry.definition)
    }

    /// The worker's account in the node's memory budget, which is charged to the job's owner. A new lease has a new one.
    pub fn memory(&self) -> JobMemoryAccount {
        self.memory.clone()
    }

    /// A new account, for a job that works for several owners.
    pub fn memory_for(&self, tenant: JobTenant) -> JobMemoryAccount {
        self.memory.for_tenant(tenant)
    }

    /// The last checkpoint that is known to be stored; empty before the first.
    pub fn checkpoint(&self) -> &[u8] {
        self.stored.as_ref().map_or(&[], |entry| &entry.checkpoint.bytes)
    }

    /// Stores a checkpoint, from which any later worker continues.
    ///
    /// # Errors
    /// When the lease is over, the checkpoint is too large, or the control plane does not answer. In the last case it
    /// may be stored.
    ///
    /// # Panics
    /// For a built-in job.
    #[compiled_once]
    pub async fn save(&mut self, bytes: Bytes) -> Result<(), JobError> {
        let (lease, _) = self.lease.ok_or(JobError::LeaseOver)?;
        if bytes.len() > JOB_DATA_BYTES_MAX {
            let size = bytes.len();
            return Err(JobError::BadInput(format!(
                "the checkpoint has {size} bytes; at most {JOB_DATA_BYTES_MAX} are allowed"
            )));
        }
        let entry = self.stored.as_mut().expect("only a stored job has checkpoints");
        // Also when the command fails: it can still arrive, and must not replace a later one.
        entry.checkpoint.revision += 1;
        let checkpoint = JobCheckpoint { revision: entry.checkpoint.revision, bytes };
        self.slot.report(lease.epoch, JobUpdate::Checkpoint(checkpoint.clone())).await?;
        entry.checkpoint = checkpoint;
        entry.failure = None;
        self.progress.note();
        Ok(())
    }

    /// Deletes a stored job that has nothing left to do. Its workers stop within seconds.
    ///
    /// # Errors
    /// When the control plane does not answer.
    pub async fn delete_job(&mut self) -> Result<(), JobError> {
        if let Some(table) = &self.slot.table {
            // A refusal says that it is deleted already.
            let _applied =
                table.apply(commands::change_job(JobChange::Delete(self.slot.job))).await?;
        }
        self.forget_lease();
        Ok(())
    }

    /// Asks for the lease of the job, or of one of its assistants. A granted one replaces the present lease.
    ///
    /// # Errors
    /// When the control plane does not answer.
    #[compiled_once]
    pub async fn acquire(&mut self, job: JobId) -> Result<LeaseAnswer, CallError> {
        let slot = Arc::clone(&self.slot);
        let Some(author) = self.author().filter(|_| !self.progress.is_abandoned()) else {
            self.set_lease(None);
            return Ok(LeaseAnswer::Refused);
        };
        let present = self.lease();
        let same_job = present.filter(|lease| lease.job == job);
        if let Some(lease) = same_job.filter(|_| slot.terms.writes_objects) {
            // Another request would begin another lease. The job's commands notice the end of this one.
            return Ok(LeaseAnswer::Granted(lease));
        }
        if present.is_none() && self.leaves_to_another_node(author).await? {
            self.set_lease(None);
            return Ok(LeaseAnswer::Refused);
        }
        slot.requested.lock().insert(job);
        let nonce = slot.terms.writes_objects.then(|| LeaseNonce(slot.host.random.u64()));
        let leases = &*slot.host.leases;
        let answer = JobLease::acquire(leases, AcquireLease { author, job, nonce }).await?;
        let other_job = present.filter(|lease| lease.job != job);
        match answer.lease() {
            Some(lease) if Some(lease) == present => {}
            Some(lease) => {
                self.load().await?;
                self.set_lease(Some(lease));
                if let Some(replaced) = other_job {
                    drop(replaced.release(leases).await);
                }
            }
            None if other_job.is_none() => self.set_lease(None),
            None => {}
        }
        Ok(answer)
    }

    /// Releases the lease, so that another node can continue.
    ///
    /// # Errors
    /// When the control plane does not answer. The worker keeps the lease.
    pub async fn release(&mut self) -> Result<(), CallError> {
        if let Some((lease, _)) = self.lease {
            lease.release(&*self.slot.host.leases).await?;
            self.set_lease(None);
        }
        Ok(())
    }

    /// A command has shown that the lease is over.
    pub fn forget_lease(&mut self) {
        self.set_lease(None);
    }

    pub(crate) fn lease_age(&self) -> Option<Duration> {
        self.lease.map(|(_, since)| since.elapsed())
    }

    /// Stores why a stored job fails, or that it works again. A repeated reason costs no command.
    pub(crate) async fn report_failure(&mut self, reason: Option<&str>) {
        let (Some((lease, _)), Some(entry)) = (self.lease, &mut self.stored) else { return };
        let reason = reason.map(|text| &text[..text.floor_char_boundary(JOB_FAILURE_BYTES_MAX)]);
        if entry.failure.as_deref() != reason {
            let failure: Option<Arc<str>> = reason.map(Arc::from);
            if self.slot.report(lease.epoch, JobUpdate::Failure(failure.clone())).await.is_ok() {
                entry.failure = failure;
            }
        }
    }

    /// Reads a stored job. Its earlier workers are fenced by now.
    async fn load(&mut self) -> Result<(), CallError> {
        let Some(table) = &self.slot.table else { return Ok(()) };
        let status = table.ask(queries::job(self.slot.job)).await?;
        let deleted = || CallError::Internal("the job is deleted".to_owned());
        let entry = status.ok_or_else(deleted)?.entry;
        if let Some(owner) = &entry.definition.owner {
            self.memory = self.memory_for(JobTenant::of_user(&owner.principal));
        }
        self.stored = Some(entry);
        Ok(())
    }

    /// Whether the job is planned for another node, and that node has its lease or still has time to take it.
    async fn leaves_to_another_node(&mut self, own: BrokerAuthor) -> Result<bool, CallError> {
        let free_since = self.free_since.take();
        if !self.slot.place.is_planned_elsewhere(own.broker) {
            return Ok(false);
        }
        if let Some(held) = self.slot.host.leases.held_lease(self.slot.job).await? {
            return Ok(held.holder != own);
        }
        // The other node learns of a new job at its next look, and its worker asks one interval later.
        let grace = LIST_INTERVAL + 2 * self.slot.terms.interval;
        let free_since = free_since.unwrap_or_else(Instant::now);
        self.free_since = Some(free_since).filter(|since| since.elapsed() < grace);
        Ok(self.free_since.is_some())
    }

    fn set_lease(&mut self, lease: Option<JobLease>) {
        let change = i64::from(lease.is_some()) - i64::from(self.lease.is_some());
        self.slot.host.metrics.jobs().leases.with([self.slot.terms.kind]).add(change);
        if change < 0 {
            self.memory.keep(0);
        }
        self.lease = lease.map(|lease| (lease, Instant::now()));
    }
}

impl Drop for JobRun {
    fn drop(&mut self) {
        self.set_lease(None);
    }
}

//! The stored jobs: their creation, pause, deletion and status.
//!
//! These operations need a right on the cluster. A job runs with the rights of its owner: see `owners`.

use bytes::Bytes;
use ottla_control_api::{JobStatus, JobSummary, TypedCalls as _, commands, queries};
use ottla_format::command::{JobChange, JobDefinition, JobRefusal};
use ottla_format::feature_level::STORED_JOBS_FROM;
use ottla_format::limits::STORED_JOBS_MAX;
use ottla_model::{AclOperation, JobId};

use super::{Caller, Service, ServiceError, ServiceErrorKind as Kind};
use crate::configs::topic::has_level;

impl Service {
    /// Stores a job that the caller owns. A repetition returns the same job. Needs ALTER on the cluster.
    pub async fn create_job(
        &self,
        caller: &Caller,
        kind: &str,
        name: &str,
        spec: Bytes,
    ) -> Result<JobId, ServiceError> {
        let owner = Some(self.work_owner(caller));
        let definition = JobDefinition { kind: kind.into(), name: name.into(), spec, owner };
        self.change_job(caller, "CreateJob", JobChange::Create(definition.into())).await
    }

    /// Pauses a job on all nodes, or resumes it. Needs ALTER on the cluster.
    pub async fn set_job_paused(
        &self,
        caller: &Caller,
        job: JobId,
        is_paused: bool,
    ) -> Result<(), ServiceError> {
        match is_paused {
            true => self.change_job(caller, "PauseJob", JobChange::Pause(job)).await.map(drop),
            false => self.change_job(caller, "ResumeJob", JobChange::Resume(job)).await.map(drop),
        }
    }

    /// Deletes a job with its checkpoint. Needs ALTER on the cluster.
    pub async fn delete_job(&self, caller: &Caller, job: JobId) -> Result<(), ServiceError> {
        self.change_job(caller, "DeleteJob", JobChange::Delete(job)).await.map(drop)
    }

    /// All stored jobs. Needs DESCRIBE on the cluster.
    pub async fn list_jobs(&self, caller: &Caller) -> Result<Vec<JobSummary>, ServiceError> {
        self.access(caller).cluster(AclOperation::Describe).map_err(ServiceError::explained)?;
        self.stored_jobs().await
    }

    /// A stored job. Its specification may hold secrets, so this needs ALTER on the cluster.
    pub async fn job_status(&self, caller: &Caller, job: JobId) -> Result<JobStatus, ServiceError> {
        self.access(caller).cluster(AclOperation::Alter).map_err(ServiceError::explained)?;
        let status = self.context.control.ask(queries::job(job)).await?;
        status.ok_or_else(|| refusal(JobRefusal::Unknown))
    }

    pub(super) async fn stored_jobs(&self) -> Result<Vec<JobSummary>, ServiceError> {
        if !has_level(&self.context, STORED_JOBS_FROM).await? {
            return Ok(Vec::new());
        }
        Ok(self.context.control.ask(queries::jobs()).await?)
    }

    pub(super) async fn change_job(
        &self,
        caller: &Caller,
        action: &'static str,
        change: JobChange,
    ) -> Result<JobId, ServiceError> {
        let access = self.access(caller);
        access.cluster(AclOperation::Alter).map_err(ServiceError::explained)?;
        let subject = match &change {
            JobChange::Create(job) => format!("{}/{}", job.kind, job.name),
            JobChange::Pause(job) | JobChange::Resume(job) | JobChange::Delete(job) => {
                job.to_string()
            }
        };
        let audit = self.security.audit(caller, action).with("job", subject);
        let applied = self.control_for(caller).apply(commands::change_job(change)).await;
        let mut result =
            applied.map_err(ServiceError::from).and_then(|applied| applied.reply.map_err(refusal));
        audit.finish(&result);
        self.confirm_deletions(vec![&mut result], None).await;
        result
    }
}

pub(super) fn refusal(refusal: JobRefusal) -> ServiceError {
    match refusal {
        JobRefusal::Unknown => {
            ServiceError::fixed(Kind::ResourceNotFound, "the job does not exist")
        }
        JobRefusal::Exists => ServiceError::fixed(
            Kind::InvalidRequest,
            "a job of this kind and name has another definition: delete it, or choose another name",
        ),
        JobRefusal::ClosedNamespace => ServiceError::fixed(
            Kind::ResourceNotFound,
            "the namespace does not exist, or is being deleted",
        ),
        JobRefusal::Full => ServiceError::new(
            Kind::InvalidRequest,
            format!("the cluster has {STORED_JOBS_MAX} jobs, which is the limit: delete one"),
        ),
    }
}

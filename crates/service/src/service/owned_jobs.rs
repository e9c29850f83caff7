//! The stored jobs that write under a transactional id, such as the engines of pipelines.
//!
//! Such a job has the stored name of its id. So it belongs to a namespace and ends with it, and the rights on the id
//! are those on the job: DESCRIBE to see it, and WRITE to change it.

use bytes::Bytes;
use ottla_control_api::{JobStatus, JobSummary, TypedCalls as _, commands, queries};
use ottla_format::command::{DocumentRange, JobChange, JobDefinition};
use ottla_format::owned::{OwnerHead, OwnerKeys};
use ottla_model::{AclOperation, JobId, NamespaceName, ResourceType};

use super::jobs::refusal;
use super::resolver::transactional_id;
use super::{Caller, Service, ServiceError, ServiceErrorKind as Kind};
use crate::limits::OWNED_JOBS_MAX;

/// A change of the job of a transactional id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnedJobChange {
    /// Creates it, with the caller as its owner.
    Create,
    /// Pauses it, or resumes it.
    SetPaused(bool),
    /// Deletes it, if it exists.
    Delete,
    /// Deletes it, unless it is a later one than this.
    DeleteOnly(JobId),
}

/// The jobs of one kind.
#[derive(Clone, Copy)]
struct JobCounts {
    all: usize,
    of_namespace: usize,
    /// `None` for a caller without a share of its own.
    of_user: Option<usize>,
}

impl JobCounts {
    /// Checks that one more fits.
    fn check(self, kind: &str) -> Result<(), ServiceError> {
        let Self { all, of_namespace, of_user } = self;
        let free = OWNED_JOBS_MAX.saturating_sub(all);
        // Each further job of the namespace is also one free job less.
        let left_to_namespace = free.saturating_sub(of_namespace) / 2;
        let message = match of_user {
            _ if of_namespace >= free => format!(
                "the namespace has {of_namespace} jobs of the kind {kind}, which is its share of the \
                 cluster's {OWNED_JOBS_MAX}: delete one"
            ),
            Some(own) if own >= left_to_namespace => format!(
                "the user has {own} jobs of the kind {kind}, which is its share of the namespace's \
                 room: delete one"
            ),
            _ => return Ok(()),
        };
        Err(ServiceError::new(Kind::PolicyViolation, message))
    }
}

impl Service {
    /// The job of this kind that a transactional id has.
    pub async fn owned_job(
        &self,
        caller: &Caller,
        kind: &str,
        id: &str,
    ) -> Result<Option<JobStatus>, ServiceError> {
        let Some(job) = self.owned_job_id(caller, kind, id).await? else { return Ok(None) };
        Ok(self.context.control.ask(queries::job(job)).await?)
    }

    /// Its number, which no later job has.
    pub async fn owned_job_id(
        &self,
        caller: &Caller,
        kind: &str,
        id: &str,
    ) -> Result<Option<JobId>, ServiceError> {
        let stored = transactional_id(self.access(caller), AclOperation::Describe, id)?;
        Ok(find(&self.stored_jobs().await?, kind, stored.as_str()))
    }

    /// Checks that the caller's namespace has room for one more job of this kind. A user of `default` also has a share
    /// of that room: as many jobs as it leaves free.
    pub async fn check_owned_job_room(
        &self,
        caller: &Caller,
        kind: &str,
    ) -> Result<(), ServiceError> {
        let namespace = caller.namespace();
        let mut jobs = self.stored_jobs().await?;
        jobs.retain(|job| *job.kind == *kind);
        let all = jobs.len();
        jobs.retain(|job| is_in(job, &namespace));
        let of_user = match self.user_with_share(caller).filter(|_| namespace.is_default()) {
            Some(user) => Some(self.count_jobs_of(caller, user, &jobs).await?),
            None => None,
        };
        JobCounts { all, of_namespace: jobs.len(), of_user }.check(kind)
    }

    /// The number of these jobs whose ids are in the share of a user.
    async fn count_jobs_of(
        &self,
        caller: &Caller,
        user: u64,
        jobs: &[JobSummary],
    ) -> Result<usize, ServiceError> {
        let keys = jobs.iter().map(|job| DocumentRange::Key(OwnerKeys(&job.name).head()));
        let heads = self.documents(caller).read(keys.collect()).await?.concat();
        let heads = heads.iter().filter_map(|head| OwnerHead::decode(&head.value).ok());
        Ok(heads.filter(|head| head.user == user).count())
    }

    /// Changes the job of this kind that a transactional id has.
    pub async fn change_owned_job(
        &self,
        caller: &Caller,
        kind: &str,
        id: &str,
        change: OwnedJobChange,
    ) -> Result<(), ServiceError> {
        let access = self.access(caller);
        let stored = transactional_id(access, AclOperation::Write, id)?;
        let present = find(&self.stored_jobs().await?, kind, stored.as_str());
        let (action, change) = match (change, present) {
            (OwnedJobChange::Create, _) => {
                let definition = JobDefinition {
                    kind: kind.into(),
                    name: stored.as_str().into(),
                    spec: Bytes::new(),
                    owner: Some(self.work_owner(caller)),
                };
                ("CreateJob", JobChange::Create(definition.into()))
            }
            (OwnedJobChange::SetPaused(true), Some(job)) => ("PauseJob", JobChange::Pause(job)),
            (OwnedJobChange::SetPaused(false), Some(job)) => ("ResumeJob", JobChange::Resume(job)),
            (OwnedJobChange::Delete, Some(job)) => ("DeleteJob", JobChange::Delete(job)),
            (OwnedJobChange::DeleteOnly(known), Some(job)) if known == job => {
                ("DeleteJob", JobChange::Delete(job))
            }
            (OwnedJobChange::Delete | OwnedJobChange::DeleteOnly(_), _) => return Ok(()),
            (OwnedJobChange::SetPaused(_), None) => {
                return Err(ServiceError::fixed(Kind::ResourceNotFound, "the job does not exist"));
            }
        };
        let audit = access.audit(action, ResourceType::TransactionalId, id).with("job", kind);
        let applied = self.control_for(caller).apply(commands::change_job(change)).await;
        let mut result =
            applied.map_err(ServiceError::from).and_then(|applied| applied.reply.map_err(refusal));
        audit.finish(&result);
        self.confirm_deletions(vec![&mut result], None).await;
        result.map(drop)
    }

    /// Deletes the jobs of a namespace. It can be repeated.
    pub(super) async fn delete_namespace_jobs(
        &self,
        caller: &Caller,
        namespace: &NamespaceName,
    ) -> Result<(), ServiceError> {
        assert!(!namespace.is_default(), "the default namespace is never deleted");
        for job in self.stored_jobs().await? {
            if is_in(&job, namespace) && *job.kind != *ottla_control_api::TABLE_JOB_KIND {
                // A refusal says that it is deleted already.
                let deletion = commands::change_job(JobChange::Delete(job.job));
                let _applied = self.control_for(caller).apply(deletion).await?;
            }
        }
        Ok(())
    }
}

fn find(jobs: &[JobSummary], kind: &str, name: &str) -> Option<JobId> {
    jobs.iter().find(|job| *job.kind == *kind && *job.name == *name).map(|job| job.job)
}

fn is_in(job: &JobSummary, namespace: &NamespaceName) -> bool {
    NamespaceName::prefix_in(&job.name) == namespace.prefix()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of jobs that a caller can add to those of its namespace.
    fn room(present: usize, has_share: bool) -> usize {
        let fits = |own: &usize| {
            let all = present + own;
            JobCounts { all, of_namespace: all, of_user: has_share.then_some(*own) }
                .check("k")
                .is_ok()
        };
        (0..).take_while(fits).count()
    }

    #[test]
    fn a_user_leaves_room_for_the_next_user_and_for_an_administrator() {
        assert_eq!(room(0, false), 250);
        assert_eq!(room(0, true), 125);
        assert_eq!(room(125, true), 63);
        assert_eq!(room(125 + 63, false), 62);
    }
}

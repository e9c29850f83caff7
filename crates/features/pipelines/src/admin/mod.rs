//! The operations of administrators. Any broker serves them.
//!
//! A look needs DESCRIBE on the pipeline's transactional id, and a change WRITE. Topics and groups keep their own rights.
//! A change of the documents takes the id over from the engine, which then starts again.
//!
//! | Module | Operations |
//! | --- | --- |
//! | this one | pause, resume and delete |
//! | `apply`, `topics` | create and update; the pipeline's own topics and groups |
//! | `status` | list and describe |
//! | `failed`, `overrule` | retry and discard; fail and rerun |
//! | `change` | the transaction of those four |
//! | `instances` | lists and histories of instances |

mod apply;
mod change;
mod failed;
mod instances;
mod overrule;
mod status;
mod topics;

use ottla_env::{compiled_once, delay};
use ottla_service::owned::OwnedVersion;
use ottla_service::{Caller, OwnedJobChange, Service, ServiceErrorKind};

use crate::definition::PipelineDefinition;
use crate::error::{PipelineError, PipelineErrorKind, PipelineResult};
use crate::limits::{TAKEOVER_ATTEMPTS_MAX, TAKEOVER_PAUSE};
use crate::log::{PipelineAccess, PipelineWriter};
use crate::stored::{PipelineDocuments, WRITER_KEY, WriterMark};
use ottla_format::owned::{PIPELINE_KIND, PipelineNames};

/// The pipelines of a cluster, through one of its brokers. Cheap to clone.
#[derive(Clone)]
pub struct Pipelines {
    service: Service,
}

impl Pipelines {
    /// The operations through a broker.
    pub fn new(service: Service) -> Self {
        Self { service }
    }

    /// Pauses a pipeline, or resumes it. Once a pause has returned, its engine commits nothing more.
    #[compiled_once]
    pub async fn set_paused(
        &self,
        caller: &Caller,
        name: &str,
        is_paused: bool,
    ) -> Result<(), PipelineError> {
        let access = self.access(caller, name)?;
        access.documents().await?;
        change_job(access, OwnedJobChange::SetPaused(is_paused)).await?;
        if is_paused {
            Box::pin(fence_engine(access)).await?;
        }
        Ok(())
    }

    /// Deletes a pipeline with its instances, and its topics apart from those of outputs. It can be repeated.
    ///
    /// Its parts are deleted by their ids, so a call that has stalled leaves a later pipeline of the name alone.
    #[compiled_once]
    pub async fn delete(&self, caller: &Caller, name: &str) -> Result<(), PipelineError> {
        let access = self.access(caller, name)?;
        let documents = access.documents().await?;
        Box::pin(topics::check_deletable(access, &documents)).await?;
        let id = access.names.transactional_id();
        let job = self.service.owned_job_id(caller, PIPELINE_KIND, &id).await?;
        let own_topics = Box::pin(topics::find_deleted(access, &documents)).await;
        if version_of(access, &documents).await?.is_none() {
            return Ok(());
        }
        if let Some(job) = job {
            change_job(access, OwnedJobChange::DeleteOnly(job)).await?;
        }
        Box::pin(fence_engine(access)).await?;
        Box::pin(topics::delete(access, &own_topics)).await?;
        if version_of(access, &documents).await?.is_some() {
            Box::pin(topics::delete_groups(access, &documents)).await;
        }
        // Last, so that a deletion that was interrupted stays visible.
        for _ in 0..TAKEOVER_ATTEMPTS_MAX {
            let Some(version) = version_of(access, &documents).await? else { return Ok(()) };
            if Box::pin(self.service.delete_owned_at(caller, &id, version)).await? {
                return Ok(());
            }
        }
        Err(as_conflict(PipelineError::fenced()))
    }

    fn access<'a>(
        &'a self,
        caller: &'a Caller,
        name: &'a str,
    ) -> PipelineResult<PipelineAccess<'a>> {
        PipelineDefinition::check_name(name)?;
        Ok(PipelineAccess { service: &self.service, caller, names: PipelineNames(name) })
    }
}

/// The present version of a pipeline's documents; `None` once it is deleted. A later one has another state topic.
async fn version_of(
    access: PipelineAccess<'_>,
    known: &PipelineDocuments,
) -> PipelineResult<Option<OwnedVersion>> {
    let owned = access.read_owned("").await?;
    let present = PipelineDocuments::decode(&owned)?;
    let is_known =
        present.is_some_and(|present| present.progress.state_topic == known.progress.state_topic);
    Ok(is_known.then_some(owned.version))
}

async fn change_job(access: PipelineAccess<'_>, change: OwnedJobChange) -> PipelineResult<()> {
    let id = access.names.transactional_id();
    let changed =
        Box::pin(access.service.change_owned_job(access.caller, PIPELINE_KIND, &id, change)).await;
    changed.map_err(|error| match error.kind {
        ServiceErrorKind::ResourceNotFound => PipelineError::conflict(status::NO_JOB),
        kind @ ServiceErrorKind::TransactionalIdDenied => PipelineError {
            kind: PipelineErrorKind::Service(kind),
            message: format!("this needs WRITE on the transactional id {id}"),
        },
        _ => PipelineError::during(&format!("change the job of {id}"), error),
    })
}

/// Ends the engine's session, and aborts its open transaction.
async fn fence_engine(access: PipelineAccess<'_>) -> PipelineResult<()> {
    let (mut writer, _) = take_over(access).await?;
    writer.change(writer.next_change().remove(WRITER_KEY)).await
}

/// Becomes the writer of a pipeline. Others wait until its next change removes the mark.
async fn take_over(
    access: PipelineAccess<'_>,
) -> PipelineResult<(PipelineWriter<'_>, PipelineDocuments)> {
    let mark = WriterMark::Administrator(access.service.random().u64());
    let mut attempts = 1;
    loop {
        match Box::pin(PipelineWriter::take_over(access, mark)).await {
            Ok(taken) => return taken.ok_or_else(|| access.unknown()),
            Err(error) if error.is_fenced() && attempts < TAKEOVER_ATTEMPTS_MAX => {
                attempts += 1;
                delay(access.service.random().jitter(TAKEOVER_PAUSE)).await;
            }
            Err(error) => return Err(as_conflict(error)),
        }
    }
}

/// Lets other writers continue after a failure, and returns that. Without success, they wait for some seconds.
async fn give_up(mut writer: PipelineWriter<'_>, error: PipelineError) -> PipelineError {
    writer.abort().await;
    if let Err(error) = writer.change(writer.next_change().remove(WRITER_KEY)).await {
        tracing::debug!(%error, "the mark of an administrator stays in a pipeline");
    }
    as_conflict(error)
}

fn as_conflict(error: PipelineError) -> PipelineError {
    match error.is_fenced() {
        true => PipelineError { kind: PipelineErrorKind::Conflict, ..PipelineError::fenced() },
        false => error,
    }
}

//! The counts of a pipeline: those of its last commit, with its engine's last report about the workers.

use ottla_control_api::JobStatus;
use ottla_service::Caller;
use ottla_service::owned::OwnerQuery;

use super::Pipelines;
use crate::error::{PipelineError, PipelineErrorKind};
use crate::reports::{EngineHealth, PipelineState, PipelineStatus, StageHealth, StageStatus};
use crate::stored::{PipelineDocuments, StageProgress};
use ottla_format::owned::{PIPELINE_KIND, PipelineNames};

pub(super) const NO_JOB: &str =
    "the pipeline has no job, because an apply or a deletion was interrupted: repeat that";

impl Pipelines {
    /// The pipelines that the caller may describe, in the order of their names.
    pub async fn list(&self, caller: &Caller) -> Result<Vec<PipelineStatus>, PipelineError> {
        let mut query = OwnerQuery { kind: PIPELINE_KIND.to_owned(), ..OwnerQuery::default() };
        let mut pipelines = Vec::new();
        loop {
            let owners = Box::pin(self.service.list_owners(caller, &query)).await?;
            let Some(last) = owners.last() else { break };
            query.after.clone_from(&last.id);
            for owner in &owners {
                let Some(names) = PipelineNames::of_transactional_id(&owner.id) else { continue };
                match Box::pin(self.describe(caller, names.0)).await {
                    Ok(status) => pipelines.push(status),
                    Err(error) if is_outage(&error) => return Err(error),
                    // It is deleted or hidden, or its documents are not those of a pipeline.
                    Err(_) => {}
                }
            }
        }
        pipelines.sort_by(|first, second| first.definition.name.cmp(&second.definition.name));
        Ok(pipelines)
    }

    /// A pipeline with its counts.
    pub async fn describe(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<PipelineStatus, PipelineError> {
        let access = self.access(caller, name)?;
        let documents = access.documents().await?;
        let job =
            self.service.owned_job(caller, PIPELINE_KIND, &access.names.transactional_id()).await?;
        let source = access.bounds(&documents.present().definition.source).await.ok();
        let source_lag =
            source.map(|(topic, bounds)| documents.progress.source.lag(topic.id, &bounds));
        Ok(PipelineStatus { source_lag, ..status_of(&documents, job.as_ref()) })
    }
}

fn is_outage(error: &PipelineError) -> bool {
    let denied = ottla_service::ServiceErrorKind::TransactionalIdDenied;
    matches!(error.kind, PipelineErrorKind::Service(kind) if kind != denied)
}

fn status_of(documents: &PipelineDocuments, job: Option<&JobStatus>) -> PipelineStatus {
    let progress = &documents.progress;
    let checkpoint = job.and_then(|job| serde_json::from_slice(&job.entry.checkpoint.bytes).ok());
    let health: EngineHealth = checkpoint.unwrap_or_default();
    let (state, error) = match job {
        None => (PipelineState::Failing, Some(NO_JOB.to_owned())),
        Some(job) if job.entry.is_paused => (PipelineState::Paused, None),
        Some(job) => match (job.entry.failure.as_deref(), job.lease) {
            (Some(failure), _) => (PipelineState::Failing, Some(failure.to_owned())),
            (None, Some(_)) => (PipelineState::Running, health.source_error.clone()),
            (None, None) => (PipelineState::Starting, None),
        },
    };
    let present = &documents.present().slots;
    let removed =
        (0..progress.stages.len()).filter(|slot| !present.contains(slot) && documents.uses(*slot));
    let stages = present.iter().copied().chain(removed).map(|slot| {
        let stage = &progress.stages[slot];
        let reported = health.stages.iter().find(|reported| reported.name == stage.name);
        let status = stage_status(stage, reported.filter(|_| state == PipelineState::Running));
        StageStatus { is_removed: !present.contains(&slot), ..status }
    });
    let owner = job.and_then(|job| job.entry.definition.owner.as_ref());
    PipelineStatus {
        definition: documents.present().definition.clone(),
        version: progress.version,
        earlier_versions: progress
            .versions
            .range(..progress.version)
            .map(|(version, _)| *version)
            .collect(),
        state,
        owner: owner.map(|owner| owner.principal.local().to_string()),
        broker: job.and_then(|job| job.lease).map(|lease| lease.holder.broker.0),
        error,
        last_loss: progress.last_loss.clone(),
        counts: progress.counts,
        source_lag: None,
        stages: stages.collect(),
    }
}

fn stage_status(stage: &StageProgress, health: Option<&StageHealth>) -> StageStatus {
    let workers = health.map_or(0, |health| health.workers);
    let withheld = health.map_or(0, |health| health.withheld);
    let health = health.filter(|_| stage.issued > 0);
    let working = health.map_or(0, |health| health.working.min(stage.issued));
    StageStatus {
        name: stage.name.clone(),
        is_removed: false,
        waiting: (stage.issued - working).saturating_add(withheld),
        working,
        retrying: stage.retrying,
        failed: stage.failed,
        completed: stage.completed,
        refused: stage.refused,
        ignored: stage.ignored,
        last_refusal: stage.last_refusal.clone(),
        workers,
        unserved_since: health.and_then(|health| health.unserved_since),
    }
}

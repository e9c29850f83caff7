//! The job of a pipeline. One step is one *session*: it takes the transactional id over, loads the running instances, and
//! works until something fails or changes.
//!
//! | Module | Task |
//! | --- | --- |
//! | `session` | the loop of fetches, decisions and commits |
//! | `committer` | the transaction of a round |
//! | `inputs` | the fetched records of the source and of the result topics |
//! | `round_memory` | the part of the node's memory budget that one round holds |
//! | `watch` | beside that loop: the lease, the topics, the groups of the workers, and the checkpoint |
//! | `layout` | the topics of a session. A change of one ends the session |

mod committer;
mod inputs;
mod layout;
mod round_memory;
mod session;
mod watch;

use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

use async_trait::async_trait;
use ottla_jobs::{Job, JobError, JobKind, JobProgress, JobRun, JobStep, JobTerms};
use ottla_model::{NamespaceName, Principal};
use ottla_service::Service;

use self::committer::RoundCommitter;
use self::layout::EngineLayout;
use self::session::EngineSession;
use self::watch::{EngineBoard, EngineWatch};
use crate::error::{PipelineError, PipelineErrorKind, PipelineResult};
use crate::judge::ResultPlace;
use crate::limits::{FRUITLESS_SESSIONS_MAX, JOB_INTERVAL};
use crate::log::{PipelineAccess, PipelineWriter};
use crate::stored::{PipelineProgress, WriterMark};
use ottla_format::owned::{PIPELINE_KIND, PipelineNames};

/// The client id of engines, for quotas.
pub(crate) const CLIENT_ID: &str = "ottla-pipeline";

/// The job of pipelines, on a node with a broker.
pub fn pipeline_job(service: Weak<Service>) -> JobKind {
    let terms = JobTerms {
        back_off_max: Duration::from_secs(5),
        step_bytes: 0,
        ..JobTerms::new(PIPELINE_KIND, JOB_INTERVAL)
    };
    JobKind::new(terms, move |progress| PipelineJob {
        service: Weak::clone(&service),
        lasting: LastingParts {
            progress,
            rejected: BTreeMap::new(),
            fences: FruitlessFences::default(),
        },
    })
}

struct PipelineJob {
    service: Weak<Service>,
    lasting: LastingParts,
}

/// The parts that outlast a session.
struct LastingParts {
    progress: JobProgress,
    /// The results with an output that its topic has rejected, each with the reason.
    rejected: BTreeMap<ResultPlace, String>,
    fences: FruitlessFences,
}

/// The sessions that were fenced since the stored progress has last changed.
#[derive(Default)]
struct FruitlessFences {
    progress: Option<PipelineProgress>,
    count: u32,
}

impl FruitlessFences {
    fn note_start(&mut self, progress: &PipelineProgress) {
        if self.progress.as_ref() != Some(progress) {
            *self = Self { progress: Some(progress.clone()), count: 0 };
        }
    }

    /// Returns whether the engine counts as failing.
    fn note_fence(&mut self) -> bool {
        self.count = self.count.saturating_add(1);
        self.count >= FRUITLESS_SESSIONS_MAX
    }
}

#[async_trait]
impl Job for PipelineJob {
    fn stand_by(&mut self) {
        self.lasting.rejected.clear();
        self.lasting.fences = FruitlessFences::default();
    }

    async fn step(&mut self, run: &mut JobRun) -> Result<JobStep, JobError> {
        let Some(service) = self.service.upgrade() else { return Ok(JobStep::Idle) };
        let definition = run.definition().expect("a pipeline is a stored job").clone();
        let names = PipelineNames::of_transactional_id(NamespaceName::split(&definition.name).1);
        let (Some(names), Some(owner)) = (names, &definition.owner) else {
            return Err(JobError::BadInput("the job is not that of a pipeline".to_owned()));
        };
        let caller = service
            .caller_for(owner, CLIENT_ID)
            .map_err(|error| JobError::BadInput(error.to_string()))?;
        let access = PipelineAccess { service: &service, caller: &caller, names };
        match Box::pin(work(access, &owner.principal, run, &mut self.lasting)).await {
            Ok(()) => Ok(JobStep::Idle),
            // The runner asks for the lease before the next step, so a replaced engine does not fence its successor.
            Err(error) if error.is_fenced() => {
                tracing::info!(job = %definition.name, %error, "the engine of a pipeline was fenced");
                if !self.lasting.fences.note_fence() {
                    return Ok(JobStep::Idle);
                }
                Err(JobError::Failed(format!(
                    "the engine keeps restarting without a commit ({error}): check the latency of writes, \
                     and that no other producer uses the transactional id {}",
                    names.transactional_id()
                )))
            }
            Err(PipelineError { kind: PipelineErrorKind::Service(_), message }) => {
                Err(JobError::Failed(message))
            }
            Err(error) => Err(JobError::BadInput(error.message)),
        }
    }
}

/// One session.
async fn work(
    access: PipelineAccess<'_>,
    owner: &Principal,
    run: &mut JobRun,
    lasting: &mut LastingParts,
) -> PipelineResult<()> {
    let mark = WriterMark::Engine(access.service.random().u64());
    let Some((writer, documents)) = Box::pin(PipelineWriter::take_over(access, mark)).await? else {
        // An operator has deleted its documents. The next step repeats a deletion that fails.
        drop(run.delete_job().await);
        return Ok(());
    };
    // A pause ends the lease and then fences the writer. It may have done both just before this takeover.
    if !run.acquire(run.job()).await.is_ok_and(|answer| answer.lease().is_some()) {
        return Ok(());
    }
    if !documents.may_run_as(owner) {
        return Err(PipelineError::conflict(
            "a change of its owner was interrupted: apply the pipeline again",
        ));
    }
    lasting.fences.note_start(&documents.progress);
    // First, because its error has another remedy than those of the other topics.
    access.state(&documents).await?;
    let layout = EngineLayout::find(access, &documents).await?;
    let board = EngineBoard::default();
    let watch = EngineWatch {
        access,
        board: &board,
        documents: documents.clone(),
        layout: layout.clone(),
        mark,
        progress: lasting.progress.clone(),
    };
    let PipelineAccess { service, caller, .. } = access;
    let topics = layout.targets.topics.clone();
    let mut committer = RoundCommitter::new(access, writer, topics, documents.progress.clone());
    let start = EngineSession::start(access, documents, layout, lasting, run.memory());
    let mut session = service.timed(caller, Box::pin(start)).await?;
    tokio::select! {
        biased;
        never = Box::pin(watch.run(run)) => never,
        ended = service.timed(caller, Box::pin(session.run(&mut committer, &board))) => ended,
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::TopicId;

    use super::*;
    use crate::stored::TopicPositions;

    #[test]
    fn an_engine_that_is_fenced_again_and_again_fails_until_it_commits() {
        let mut progress = PipelineProgress::new(TopicId(1), TopicPositions::new(TopicId(2)));
        let mut fences = FruitlessFences::default();
        for (floor, is_failing) in [(0, false), (0, false), (0, true), (0, true), (1, false)] {
            progress.floor = floor;
            fences.note_start(&progress);
            assert_eq!(fences.note_fence(), is_failing);
        }
    }
}

//! A sample of a stored job. It counts in its checkpoint, and hangs once at the count in its specification.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ottla_format::command::{JobChange, JobDefinition};
use ottla_jobs::{Job, JobError, JobKind, JobRun, JobStep, JobTerms};

const TERMS: JobTerms = JobTerms {
    stall_max: Duration::from_secs(3),
    ..JobTerms::new("count", Duration::from_millis(200))
};

struct CountingJob;

#[async_trait]
impl Job for CountingJob {
    async fn step(&mut self, run: &mut JobRun) -> Result<JobStep, JobError> {
        let count = count_of(run.checkpoint()) + 1;
        run.save(count.to_string().into()).await?;
        if run.definition().is_some_and(|definition| count_of(&definition.spec) == count) {
            std::future::pending::<()>().await;
        }
        Ok(JobStep::Idle)
    }
}

/// The kind, for the options of a node.
pub fn kind() -> JobKind {
    JobKind::new(TERMS, |_| CountingJob)
}

/// The change that creates such a job.
pub fn creation(hangs_at: u64) -> JobChange {
    let spec = hangs_at.to_string().into();
    let definition =
        JobDefinition { kind: TERMS.kind.into(), name: "sample".into(), spec, owner: None };
    JobChange::Create(Arc::new(definition))
}

/// The count in a checkpoint.
pub fn count_of(checkpoint: &[u8]) -> u64 {
    str::from_utf8(checkpoint).ok().and_then(|text| text.parse().ok()).unwrap_or(0)
}

//! The job of one timer. Its checkpoint has one byte for each step, up to the last.

use std::time::Duration;

use async_trait::async_trait;
use ottla_jobs::{Job, JobError, JobKind, JobRun, JobStep, JobTerms};

pub const TIMER_KIND: &str = "timer";

/// The steps after which a timer has expired.
pub const STEPS: usize = 3;

const STEP_INTERVAL: Duration = Duration::from_millis(100);

struct TimerJob;

pub fn timer_job() -> JobKind {
    JobKind::new(JobTerms::new(TIMER_KIND, STEP_INTERVAL), |_| TimerJob)
}

#[async_trait]
impl Job for TimerJob {
    async fn step(&mut self, run: &mut JobRun) -> Result<JobStep, JobError> {
        let steps = run.checkpoint().len();
        if steps < STEPS {
            run.save(vec![0; steps + 1].into()).await?;
        }
        Ok(JobStep::Idle)
    }
}

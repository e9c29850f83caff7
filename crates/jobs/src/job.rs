//! The trait of a job, its terms and its errors.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::{CallError, OpError};
use ottla_format::command::Fenced;

use crate::limits::STEP_BYTES_DEFAULT;
use crate::{JobProgress, JobRun};

/// The worker of a job on one node. It is dropped at any `await` when the node stops, when it hangs, or when
/// its job is handed to another node.
#[async_trait]
pub trait Job: Send + 'static {
    /// Does the next piece of work. A step that can take longer than [`JobTerms::stall_max`] notes its [`JobProgress`].
    async fn step(&mut self, run: &mut JobRun) -> Result<JobStep, JobError>;

    /// Runs before each step, and returns whether this worker should do it: usually, whether it has the lease.
    async fn acquire(&mut self, run: &mut JobRun) -> Result<bool, JobError> {
        Ok(run.acquire(run.job()).await?.lease().is_some())
    }

    /// The job is paused, or another node has it.
    fn stand_by(&mut self) {}

    /// Reports a failure, which the runner has counted.
    fn failed(&mut self, run: &JobRun, error: &JobError) {
        let kind = run.terms().kind;
        tracing::warn!(kind, job = %run.job(), %error, "a background job failed; retrying");
    }
}

/// The result of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobStep {
    /// The next step follows at once.
    More,
    /// The next step follows after the interval.
    Idle,
}

/// Why a step failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JobError {
    /// Another node has the job now, or will.
    #[error("this node has lost the lease of the job")]
    LeaseOver,
    /// Another node may succeed, and gets its turn.
    #[error("{0}")]
    Failed(String),
    /// Every node would fail, so this one keeps the lease.
    #[error("{0}")]
    BadInput(String),
}

impl From<CallError> for JobError {
    fn from(error: CallError) -> Self {
        Self::Failed(format!("cannot reach the control plane: {error}"))
    }
}

impl From<OpError<Fenced>> for JobError {
    fn from(error: OpError<Fenced>) -> Self {
        match error {
            OpError::Refused(Fenced) => Self::LeaseOver,
            OpError::Call(error) => error.into(),
        }
    }
}

/// The rules under which the jobs of one kind run.
#[derive(Clone, Copy, Debug)]
pub struct JobTerms {
    /// The kind, as in definitions and metrics.
    pub kind: &'static str,
    /// The pause before the first step, after an idle one, and between two requests for the lease.
    pub interval: Duration,
    /// The pause doubles with each failure, up to this.
    pub back_off_max: Duration,
    /// A worker without progress for this time is replaced, and loses its lease.
    pub stall_max: Duration,
    /// A worker keeps its lease for this time although its steps fail.
    pub lease_min: Duration,
    /// Each lease gets a nonce for the names of objects.
    pub writes_objects: bool,
    /// The steps continue during a pause, and look at it themselves. Only for a built-in job.
    pub runs_while_paused: bool,
    /// The memory that the runner reserves for each step of a stored job. A kind whose steps last, or whose need follows
    /// its records, states 0 and reserves from [`JobRun::memory`] instead.
    pub step_bytes: usize,
}

impl JobTerms {
    /// The terms of most jobs.
    pub const fn new(kind: &'static str, interval: Duration) -> Self {
        Self {
            kind,
            interval,
            back_off_max: Duration::from_secs(60),
            stall_max: Duration::from_secs(300),
            lease_min: Duration::ZERO,
            writes_objects: false,
            runs_while_paused: false,
            step_bytes: STEP_BYTES_DEFAULT,
        }
    }

    /// The pause after this many failures in a row.
    pub(crate) fn back_off(&self, failures: u32) -> Duration {
        let doubled = self.interval.saturating_mul(2_u32.saturating_pow(failures));
        doubled.min(self.back_off_max).max(self.interval)
    }
}

/// The code of one kind of job. Cheap to clone.
#[derive(Clone)]
pub struct JobKind {
    pub(crate) terms: JobTerms,
    pub(crate) new_worker: Arc<dyn Fn(JobProgress) -> Box<dyn Job> + Send + Sync>,
    pub(crate) is_needed: Option<Arc<dyn Fn() -> bool + Send + Sync>>,
}

impl JobKind {
    /// `new_worker` is called for each job of the kind, and again after a hang or a panic.
    pub fn new<J: Job>(
        terms: JobTerms,
        new_worker: impl Fn(JobProgress) -> J + Send + Sync + 'static,
    ) -> Self {
        Self {
            terms,
            new_worker: Arc::new(move |progress| Box::new(new_worker(progress))),
            is_needed: None,
        }
    }

    /// Makes it a kind with one stored job, which a node creates while `is_needed` holds. That is called at each look at
    /// the list of jobs, so it must be cheap. The worker ends the job with [`JobRun::delete_job`].
    #[must_use]
    pub fn on_demand(self, is_needed: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self { is_needed: Some(Arc::new(is_needed)), ..self }
    }

    /// The kind, as in definitions and metrics.
    pub fn name(&self) -> &'static str {
        self.terms.kind
    }
}

impl fmt::Debug for JobKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.terms.fmt(f)
    }
}

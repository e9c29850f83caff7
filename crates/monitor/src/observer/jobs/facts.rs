//! The facts that every job reports.

use std::borrow::Cow;
use std::time::Duration;

use ottla_control_api::JobStatus;
use ottla_format::owned::ProgressUnit;
use serde::{Deserialize, Serialize};

/// The words and the finding ids of one kind of job. A new kind takes the ids of [`JobRules::new`].
#[derive(Clone, Debug)]
pub struct JobRules {
    /// The kind, as `ottla job list` and the metrics show it.
    pub kind: Cow<'static, str>,
    /// The finding of a job that fails.
    pub failing_id: &'static str,
    /// The operator's next step for that finding.
    pub failing_remedy: &'static str,
    /// The finding of a job that is far behind its input.
    pub behind_id: &'static str,
    /// The operator's next step for a job that is behind, or makes no progress.
    pub behind_remedy: &'static str,
    /// The finding of a job with an unacknowledged loss.
    pub loss_id: &'static str,
    /// The notice about rejected records; `None` if the feature has a check of its own for them.
    pub rejected_id: Option<&'static str>,
    /// Whether the worker reports only failures that have lasted. Other failures wait for `monitoring.stall_time`.
    pub reports_lasting_failures: bool,
    /// The least time for which a job may be without a node, if that exceeds `monitoring.stall_time`.
    pub unassigned_time: Duration,
}

impl JobRules {
    /// The general findings.
    pub fn new(kind: impl Into<Cow<'static, str>>) -> Self {
        Self {
            kind: kind.into(),
            failing_id: "job_failing",
            failing_remedy: "remove the cause; the job continues where it has stopped",
            behind_id: "job_lagging",
            behind_remedy: "check that its worker runs, and that no quota holds it back",
            loss_id: "job_lost_records",
            rejected_id: Some("job_rejected_records"),
            reports_lasting_failures: false,
            unassigned_time: Duration::ZERO,
        }
    }
}

/// The resource on which a user needs DESCRIBE to see a job. Names are stored names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum JobGuard {
    /// The cluster.
    #[default]
    Cluster,
    /// A topic.
    Topic(String),
    /// A transactional id.
    TransactionalId(String),
}

/// What a job does at the moment, as far as its worker and its lease tell.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum JobActivity {
    /// It should be working, and reports no failure.
    #[default]
    Working,
    /// An operator has paused it.
    Paused,
    /// No node has its lease.
    Unassigned,
    /// It cannot do its work, or a part of it.
    Failing {
        /// The cause.
        reason: String,
        /// The beginning of the failure, if that is known.
        since_ms: Option<i64>,
    },
    /// A part of it has stopped for good, for this reason. Its feature has a finding of its own for that.
    PartlyStopped(String),
    /// It has no more input.
    Stopped,
}

impl JobActivity {
    /// A failure whose beginning is unknown.
    pub fn failing(reason: impl Into<String>) -> Self {
        Self::Failing { reason: reason.into(), since_ms: None }
    }

    /// The activity of a stored job.
    pub fn of_stored(status: &JobStatus) -> Self {
        match (&status.entry.failure, status.lease) {
            _ if status.entry.is_paused => Self::Paused,
            (Some(failure), _) => Self::failing(&**failure),
            (None, None) => Self::Unassigned,
            (None, Some(_)) => Self::Working,
        }
    }
}

/// How far a job's input reaches. It is measured whether or not the worker succeeds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InputEnd {
    /// For topics, the sum of the ends of their partitions.
    pub end: u64,
    /// The part before the end that the job lacks, and can still get.
    pub lag: u64,
    /// The offsets behind the job's position that are deleted. They become a loss if the job does not pass them.
    pub overtaken: u64,
    /// The wait of the oldest part of the lag, if the job measures that for each partition.
    pub waited: Option<Duration>,
}

/// The records that a job has handled.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobCounts {
    /// Differs whenever `lost` has begun at 0 again.
    pub series: u64,
    /// The records that it has passed on.
    pub accepted: u64,
    /// The records that it has put aside. The count falls when they are retried or discarded.
    pub rejected: u64,
    /// The records that it will never handle. The count never falls within a series.
    pub lost: u64,
    /// The last loss in words, if the job knows more than its size.
    pub last_loss: Option<String>,
    /// The time of that loss, if the job stores it. A new time without a higher count is a loss of unknown size.
    pub last_loss_ms: Option<i64>,
}

/// One job at one moment.
#[derive(Clone, Debug)]
pub struct JobFacts {
    /// Its kind.
    pub rules: JobRules,
    /// Its name behind the prefix of its namespace.
    pub stored_name: String,
    /// The right that shows it.
    pub guard: JobGuard,
    /// The command that shows its details.
    pub command: String,
    /// The user whose rights it has.
    pub owner: Option<String>,
    /// The node that runs it.
    pub node: Option<i32>,
    /// What it does.
    pub activity: JobActivity,
    /// The unit of `position` and `input`.
    pub unit: ProgressUnit,
    /// How far it has got; `None` if that is unknown.
    pub position: Option<u64>,
    /// `None` if the end of its input is unknown.
    pub input: Option<InputEnd>,
    /// Whether its input was deleted as a whole, so that the job can no longer count what it has missed.
    pub is_input_deleted: bool,
    /// The time of its last progress, if the job stores that.
    pub progress_ms: Option<i64>,
    /// The time for which it lets input wait by design.
    pub usual_delay: Duration,
    /// Whether it reads no input on purpose, because later parts of its work are busy.
    pub is_held_back: bool,
    /// Its counts.
    pub counts: JobCounts,
}

impl JobFacts {
    /// A working job of the cluster, of which nothing is known.
    pub fn new(rules: JobRules, stored_name: &str) -> Self {
        Self {
            rules,
            stored_name: stored_name.to_owned(),
            guard: JobGuard::Cluster,
            command: "ottla job list".to_owned(),
            owner: None,
            node: None,
            activity: JobActivity::Working,
            unit: ProgressUnit::Records,
            position: None,
            input: None,
            is_input_deleted: false,
            progress_ms: None,
            usual_delay: Duration::ZERO,
            is_held_back: false,
            counts: JobCounts::default(),
        }
    }

    /// The same with the owner, the node and the activity of a stored job.
    pub fn of_stored(rules: JobRules, stored_name: &str, status: &JobStatus) -> Self {
        let owner = status.entry.definition.owner.as_ref();
        Self {
            owner: owner.map(|owner| owner.principal.local().to_string()),
            node: status.lease.map(|lease| lease.holder.broker.0),
            activity: JobActivity::of_stored(status),
            ..Self::new(rules, stored_name)
        }
    }

    /// The input that the job lacks; `None` if that is unknown.
    pub(super) fn lag(&self) -> Option<u64> {
        self.input.map(|input| input.lag)
    }
}

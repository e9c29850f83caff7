//! A job as `ottla job list` and the console show it. The JSON keys are part of the admin API.

use ottla_format::owned::ProgressUnit;
use ottla_model::NamespaceName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{JobGuard, TrackedJob};

/// The state of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum JobState {
    /// It reports an error, or its worker outside the cluster has stopped reporting.
    Failing,
    /// Input waits, and the job makes no progress.
    Stalled,
    /// It has rejected most of its latest records.
    Rejecting,
    /// No node runs it.
    Unassigned,
    /// It makes progress, but input has waited for more than five minutes.
    Behind,
    /// None of the other states applies.
    Running,
    /// An operator has paused it.
    Paused,
    /// It has no more input.
    Stopped,
    /// Only its unacknowledged loss is left.
    Deleted,
}

impl JobState {
    /// Its name in JSON and in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Failing => "failing",
            Self::Stalled => "stalled",
            Self::Rejecting => "rejecting",
            Self::Unassigned => "unassigned",
            Self::Behind => "behind",
            Self::Running => "running",
            Self::Paused => "paused",
            Self::Stopped => "stopped",
            Self::Deleted => "deleted",
        }
    }
}

/// A background job at the leader's last observation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JobFigures {
    /// Its kind, such as `link`, `table`, `pipeline`, `outbox`, `step-input` or `step-output`.
    pub kind: String,
    /// Its name.
    pub name: String,
    /// Its namespace.
    pub namespace: String,
    /// Its state.
    pub state: JobState,
    /// The reason why it does not work.
    pub error: Option<String>,
    /// The user whose rights it has. Not set for the cluster's own jobs, and for workers that log in themselves.
    pub owner: Option<String>,
    /// The node that runs it.
    pub node: Option<i32>,
    /// How far it has got.
    pub progress: JobProgressFigures,
    /// The records that it has not passed on.
    pub losses: JobLossFigures,
    /// The command that shows its details.
    pub command: String,
}

/// The progress of a job. A value that is unknown is not set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JobProgressFigures {
    /// The unit of `end`, `position` and `lag`: `records`, `bytes` or `steps`.
    pub unit: String,
    /// How far its input reaches. For topics it is the sum over their partitions.
    pub end: Option<u64>,
    /// How far it has got.
    pub position: Option<u64>,
    /// The input that it has not processed, without the input that is deleted.
    pub lag: Option<u64>,
    /// The time for which the oldest of that input has been known.
    pub lag_seconds: Option<u64>,
    /// The time of its last progress, in milliseconds since 1970.
    pub last_progress_ms: Option<i64>,
}

/// The lost and the rejected records of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JobLossFigures {
    /// The records that it will never handle, usually because they were deleted first.
    pub lost: u64,
    /// The part of `lost` that no operator has acknowledged.
    pub unacknowledged_lost: u64,
    /// Whether it also has an unacknowledged loss of unknown size, as after the deletion of its input topic.
    pub has_uncounted_loss: bool,
    /// The records that it has put aside: error rows, dead letters and failed instances.
    pub rejected: u64,
    /// The part of `rejected` that no operator has acknowledged.
    pub unacknowledged_rejected: u64,
    /// The time at which the last loss was noticed, in milliseconds since 1970.
    pub last_loss_ms: Option<i64>,
    /// The last loss in words, if more than its size is known.
    pub last_loss: Option<String>,
}

/// A job on its way from the observer to a node, which checks the user's right.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GuardedJob {
    /// The key of its [`LossLedger`](super::LossLedger).
    pub key: String,
    /// The resource that the user must be allowed to describe.
    pub guard: JobGuard,
    /// The job.
    pub figures: JobFigures,
}

pub(super) fn unit_name(unit: ProgressUnit) -> &'static str {
    match unit {
        ProgressUnit::Records => "records",
        ProgressUnit::Bytes => "bytes",
        ProgressUnit::Steps => "steps",
    }
}

impl TrackedJob {
    pub fn guarded(&self, key: &str) -> GuardedJob {
        GuardedJob { key: key.to_owned(), guard: self.facts.guard.clone(), figures: self.figures() }
    }

    pub fn figures(&self) -> JobFigures {
        let Self { facts, ledger, .. } = self;
        let (namespace, name) = NamespaceName::split(&facts.stored_name);
        JobFigures {
            kind: facts.rules.kind.to_string(),
            name: name.to_owned(),
            namespace: namespace.as_str().to_owned(),
            state: self.state,
            error: self.error().map(str::to_owned),
            owner: facts.owner.clone(),
            node: facts.node,
            progress: JobProgressFigures {
                unit: unit_name(facts.unit).to_owned(),
                end: facts.input.map(|input| input.end),
                position: facts.position,
                lag: facts.lag(),
                lag_seconds: self.waited().map(|waited| waited.as_secs()),
                last_progress_ms: facts.progress_ms.or(self.clocks.moved_ms),
            },
            losses: JobLossFigures {
                lost: ledger.lost,
                unacknowledged_lost: ledger.unacknowledged_lost(),
                has_uncounted_loss: ledger.has_uncounted_loss(),
                rejected: ledger.rejected,
                unacknowledged_rejected: ledger.unacknowledged_rejected(),
                last_loss_ms: ledger.last_loss_ms,
                last_loss: ledger.last_loss.clone(),
            },
            command: facts.command.clone(),
        }
    }
}

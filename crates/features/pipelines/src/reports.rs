//! The requests and the results of operations on pipelines. Times are milliseconds since 1970.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::definition::PipelineDefinition;

/// The effect of an apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum PipelineChange {
    /// The pipeline is new.
    Created,
    /// It has a new version.
    Updated,
    /// The definition is the same. Missing topics were created, or the caller has become the owner.
    Repaired,
    /// Nothing has changed.
    Unchanged,
}

/// The result of an apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AppliedPipeline {
    /// Its effect.
    pub change: PipelineChange,
    /// The version of new instances, from 1.
    pub version: u32,
}

/// The state of a pipeline's engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum PipelineState {
    /// No broker has its job yet.
    Starting,
    /// A broker runs it.
    Running,
    /// An operator has paused it.
    Paused,
    /// It cannot work, and keeps trying. `error` has the reason.
    Failing,
}

/// A pipeline with its counts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PipelineStatus {
    /// Its present definition.
    pub definition: PipelineDefinition,
    /// The version of that definition.
    pub version: u32,
    /// The earlier versions that running or failed instances have.
    pub earlier_versions: Vec<u32>,
    /// The state of its engine.
    pub state: PipelineState,
    /// The user with whose rights the engine works.
    pub owner: Option<String>,
    /// The broker that runs the engine.
    pub broker: Option<i32>,
    /// The reason why the engine cannot work, or cannot read the source.
    pub error: Option<String>,
    /// The last loss of unread records.
    pub last_loss: Option<PipelineNotice>,
    /// Its instances and records.
    pub counts: PipelineCounts,
    /// The offsets of the source that it has not read; `None` if the caller cannot see the source.
    pub source_lag: Option<u64>,
    /// The stages of the definition in its order, then removed ones that instances still have.
    pub stages: Vec<StageStatus>,
}

/// The instances and the records of a pipeline.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PipelineCounts {
    /// The instances that run now.
    pub running: u64,
    /// The retried instances that wait for room below `maxRunning`.
    pub queued: u64,
    /// The instances that have failed, and are neither retried nor discarded.
    pub failed: u64,
    /// The instances that have completed so far.
    pub completed: u64,
    /// The source records of other event types so far.
    pub filtered: u64,
    /// The offsets of the source that were deleted before the pipeline had read them.
    pub lost: u64,
}

/// Something that an operator should know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PipelineNotice {
    /// When it happened.
    pub time: i64,
    /// One line. It may quote a worker.
    pub message: String,
}

/// A stage with its counts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StageStatus {
    /// Its name.
    pub name: String,
    /// Only earlier versions have it.
    pub is_removed: bool,
    /// The tasks that wait for a worker.
    pub waiting: u64,
    /// The tasks that a worker has.
    pub working: u64,
    /// The instances that wait for their next attempt.
    pub retrying: u64,
    /// The instances in which it has failed, and that are neither retried nor discarded.
    pub failed: u64,
    /// The results that have counted so far.
    pub completed: u64,
    /// The results so far that were malformed, or had the wrong outputs.
    pub refused: u64,
    /// The results so far that were duplicates, or too late.
    pub ignored: u64,
    /// The last refusal, with its reason.
    pub last_refusal: Option<PipelineNotice>,
    /// The members of its two groups, while it has tasks. Workers of a REST queue are no members.
    pub workers: u32,
    /// Since when it has had tasks, and no sign of a worker.
    pub unserved_since: Option<i64>,
}

/// The state of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum PipelineInstanceState {
    /// A stage can still complete.
    Running,
    /// A stage has failed, and all stages that do not need it have ended.
    Failed,
    /// All stages have completed.
    Completed,
}

/// The state of one stage of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum InstanceStageState {
    /// It has no task yet.
    Pending,
    /// Its task has no result yet.
    Running,
    /// An attempt has failed, and the next one follows.
    Retrying,
    /// Its last attempt has failed.
    Failed,
    /// A result has counted.
    Completed,
}

/// One page of instances: the running ones by id, the failed ones by id, then the completed ones, the newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct PipelineInstanceQuery {
    /// Only instances in this state.
    pub state: Option<PipelineInstanceState>,
    /// Only instances in which this stage is running, retrying or failed.
    pub stage: Option<String>,
    /// `next` of the page before.
    pub cursor: Option<String>,
    /// The most instances: 100 by default, and at most 1,000.
    pub limit: Option<usize>,
}

/// A page of instances.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PipelineInstancePage {
    /// The instances, without their histories.
    pub instances: Vec<PipelineInstance>,
    /// The cursor of the next page, which may be empty; `None` after the last one.
    pub next: Option<String>,
}

/// The work on one source record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PipelineInstance {
    /// `PARTITION-OFFSET-TOPICID`. Requests may leave out the id of the present source topic.
    pub id: String,
    /// The partition of its source record.
    pub partition: i32,
    /// The offset of that record.
    pub offset: i64,
    /// The version of the pipeline that it began with.
    pub version: u32,
    /// 1, and one more after each retry by an operator.
    pub run: u32,
    /// Its state.
    pub state: PipelineInstanceState,
    /// When it began.
    pub started: i64,
    /// The time of its last event.
    pub updated: i64,
    /// The stages of its version.
    pub stages: Vec<InstanceStage>,
    /// Its last events, the oldest first. Lists leave them out.
    pub history: Vec<InstanceEvent>,
}

/// One stage of an instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InstanceStage {
    /// Its name.
    pub name: String,
    /// Its state.
    pub state: InstanceStageState,
    /// Its tasks in this run.
    pub attempts: u32,
    /// The reason why its last attempt has failed. It may quote a worker.
    pub error: Option<String>,
}

/// One line of an instance's history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InstanceEvent {
    /// When it happened.
    pub time: i64,
    /// Its kind.
    pub kind: InstanceEventKind,
    /// Its stage.
    pub stage: String,
    /// Its attempt; 0 for none.
    pub attempt: u32,
    /// The reason of a failure. Only the last few events keep theirs.
    pub detail: Option<String>,
}

/// The kinds of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum InstanceEventKind {
    /// The engine has written a task.
    Issued,
    /// A worker has reported that it has begun.
    Started,
    /// A result has counted.
    Completed,
    /// A worker has reported an error, or has crashed with the task.
    Error,
    /// A result was refused, or has come too late to count.
    Refused,
    /// A worker has not answered in time.
    TimedOut,
    /// The stage has failed for good.
    Failed,
    /// An operator has reset the stage.
    Retried,
}

/// The failed instances that a retry or a discard applies to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct FailedSelection {
    /// The id of one. `None`: all, of which one call takes at most 10,000.
    pub instance: Option<String>,
    /// A retry also repeats this stage and all after it. The failed stages are always repeated.
    pub from_stage: Option<String>,
    /// `next` of the call before.
    pub cursor: Option<String>,
}

/// The result of a retry or a discard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailedHandled {
    /// The instances that were retried or discarded.
    pub instances: u64,
    /// The instances that cannot be retried: their version lacks the stage, or their source record was too large.
    pub skipped: u64,
    /// The cursor of the next call; `None` after the last one.
    pub next: Option<String>,
}

/// The checkpoint of a pipeline's job, as JSON. The engine stores it every two seconds while it changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct EngineHealth {
    pub counts: PipelineCounts,
    pub source_lag: u64,
    /// The reason why the source, or a part of it, is not read.
    pub source_error: Option<String>,
    pub last_loss: Option<PipelineNotice>,
    pub stages: Vec<StageHealth>,
}

/// One stage in that checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct StageHealth {
    pub name: String,
    pub waiting: u64,
    pub working: u64,
    pub retrying: u64,
    pub failed: u64,
    pub workers: u32,
    pub unserved_since: Option<i64>,
    /// The part of `waiting` that is not written, because the stage is isolated.
    pub withheld: u64,
    /// The members of its consumer group that have left in a row with the same tasks.
    pub lost_workers: u32,
    /// Since when tasks have waited for a member that is silent after a time-out.
    pub overdue_since: Option<i64>,
    /// The instance that is the likely cause of either.
    pub suspect: Option<String>,
}

//! The admin API for the pipelines of the request's namespace. Their operations are those of [`Pipelines`], which checks the user's rights.

use ottla_admin::api::ApiRight::{ByAcl, Operate, Search};
use ottla_admin::api::{
    ApiCall, ApiError, ApiList, ApiResult, ListQuery, NoFields, StatusCode, UpTo,
};
use ottla_admin::api_operations;
use ottla_service::{Caller, FairSemaphore};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    AppliedPipeline, FailedHandled, FailedSelection, PipelineDefinition, PipelineError,
    PipelineErrorKind, PipelineInstance, PipelineInstancePage, PipelineInstanceQuery,
    PipelineInstanceState, PipelineStatus, Pipelines,
};

api_operations! {
    /// The pipelines whose transactional ids the user may describe.
    "GET /v1/pipelines", Namespace, ByAcl => self::list_pipelines
        as LIST_PIPELINES: ListQuery => ApiList<PipelineStatus>;
    /// A pipeline with its counts. Needs DESCRIBE on its transactional id, `pipeline.NAME.engine`.
    "GET /v1/pipeline", Namespace, ByAcl => self::get_pipeline
        as GET_PIPELINE: NamedPipeline => PipelineStatus;
    /// Creates a pipeline, or gives it a new version. The user becomes its owner, and needs the rights of its engine.
    "PUT /v1/pipeline", Namespace, Operate("ApplyPipeline") => self::apply_pipeline
        as APPLY_PIPELINE: PipelineDeclaration => AppliedPipeline;
    /// Deletes a pipeline with its instances. Its outputs stay. Needs WRITE on its transactional id, and DELETE on its topics.
    "DELETE /v1/pipeline", Namespace, Operate("DeletePipeline") => self::delete_pipeline
        as DELETE_PIPELINE: NamedPipeline => NoFields;
    /// Pauses a pipeline. Needs WRITE on its transactional id.
    "POST /v1/pipeline-pause", Namespace, Operate("PausePipeline") => self::pause_pipeline
        as PAUSE_PIPELINE: NamedPipeline => NoFields;
    /// Resumes a pipeline. Needs WRITE on its transactional id.
    "POST /v1/pipeline-resume", Namespace, Operate("ResumePipeline") => self::resume_pipeline
        as RESUME_PIPELINE: NamedPipeline => NoFields;
    /// Running, then failed, then completed instances. Repeat it while `next` is set. Needs READ on the pipeline's state and history topics.
    "GET /v1/pipeline-instances", Namespace, Search => self::list_instances
        as LIST_INSTANCES: InstanceSearch => PipelineInstancePage;
    /// An instance with its history. Needs READ on the pipeline's state and history topics.
    "GET /v1/pipeline-instance", Namespace, Search => self::get_instance
        as GET_INSTANCE: NamedInstance => PipelineInstance;
    /// Runs failed instances again. Repeat it while `next` is set. Needs WRITE on the pipeline's transactional id, and READ and WRITE on its state topic.
    "POST /v1/pipeline-retry", Namespace, Operate("RetryInstances") => self::retry_instances
        as RETRY_INSTANCES: InstanceRetry => FailedHandled;
    /// Forgets failed instances. Repeat it while `next` is set. Needs the rights of a retry.
    "POST /v1/pipeline-discard", Namespace, Operate("DiscardInstances") => self::discard_instances
        as DISCARD_INSTANCES: InstanceDiscard => FailedHandled;
    /// Fails a running instance. Needs the rights of a retry.
    "POST /v1/pipeline-fail", Namespace, Operate("FailInstance") => self::fail_instance
        as FAIL_INSTANCE: InstanceFailure => NoFields;
    /// Runs a completed instance again, in the present version. Needs the rights of a retry, and READ on the source and the history topic.
    "POST /v1/pipeline-rerun", Namespace, Operate("RerunInstance") => self::rerun_instance
        as RERUN_INSTANCE: NamedInstance => NoFields;
}

/// The turns of changes of instances, which bound the memory of their scans.
pub(crate) struct HandlingTurns(pub FairSemaphore);

/// One pipeline.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NamedPipeline {
    /// The pipeline's name.
    pub pipeline: String,
}

/// A new pipeline, or a new version.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct PipelineDeclaration {
    /// The pipeline.
    pub definition: PipelineDefinition,
    /// Whether to report the effect, and change nothing. The topics that it names need not exist then.
    #[serde(default)]
    pub validate_only: bool,
}

/// A page of instances.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InstanceSearch {
    /// The pipeline's name.
    pub pipeline: String,
    /// Only instances in this state.
    pub state: Option<PipelineInstanceState>,
    /// Only instances in which this stage is running, retrying or failed.
    pub stage: Option<String>,
    /// The `next` of the page before.
    pub cursor: Option<String>,
    /// The most instances of the page.
    #[serde(default)]
    pub limit: UpTo<1_000, 100>,
}

/// One instance.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NamedInstance {
    /// The pipeline's name.
    pub pipeline: String,
    /// The instance's id, or `PARTITION-OFFSET` of its source record.
    pub instance: String,
}

/// The failed instances to run again.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct InstanceRetry {
    /// The pipeline's name.
    pub pipeline: String,
    /// One failed instance. Not set: all.
    pub instance: Option<String>,
    /// A stage to repeat with all after it. The failed stages are always repeated.
    pub from_stage: Option<String>,
    /// The `next` of the call before.
    pub cursor: Option<String>,
}

/// The failed instances to forget.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InstanceDiscard {
    /// The pipeline's name.
    pub pipeline: String,
    /// One failed instance. Not set: all.
    pub instance: Option<String>,
    /// The `next` of the call before.
    pub cursor: Option<String>,
}

/// The running instance to fail.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InstanceFailure {
    /// The pipeline's name.
    pub pipeline: String,
    /// The instance's id, or `PARTITION-OFFSET` of its source record.
    pub instance: String,
    /// A text for its history.
    pub reason: Option<String>,
}

async fn list_pipelines(call: &ApiCall, query: ListQuery) -> ApiResult<ApiList<PipelineStatus>> {
    let (pipelines, caller) = pipelines_of(call)?;
    let all = Box::pin(pipelines.list(&caller)).await?;
    Ok(query.page(all, |status| [&status.definition.name, &status.definition.source]))
}

async fn get_pipeline(call: &ApiCall, named: NamedPipeline) -> ApiResult<PipelineStatus> {
    let (pipelines, caller) = pipelines_of(call)?;
    Ok(Box::pin(pipelines.describe(&caller, &named.pipeline)).await?)
}

async fn apply_pipeline(call: &ApiCall, body: PipelineDeclaration) -> ApiResult<AppliedPipeline> {
    let (pipelines, caller) = pipelines_of(call)?;
    if body.validate_only {
        call.mark_as_dry_run();
    }
    Ok(Box::pin(pipelines.apply(&caller, &body.definition, body.validate_only)).await?)
}

async fn delete_pipeline(call: &ApiCall, named: NamedPipeline) -> ApiResult<NoFields> {
    let (pipelines, caller) = pipelines_of(call)?;
    Box::pin(pipelines.delete(&caller, &named.pipeline)).await?;
    Ok(NoFields {})
}

async fn pause_pipeline(call: &ApiCall, named: NamedPipeline) -> ApiResult<NoFields> {
    let (pipelines, caller) = pipelines_of(call)?;
    Box::pin(pipelines.set_paused(&caller, &named.pipeline, true)).await?;
    Ok(NoFields {})
}

async fn resume_pipeline(call: &ApiCall, named: NamedPipeline) -> ApiResult<NoFields> {
    let (pipelines, caller) = pipelines_of(call)?;
    Box::pin(pipelines.set_paused(&caller, &named.pipeline, false)).await?;
    Ok(NoFields {})
}

async fn list_instances(call: &ApiCall, search: InstanceSearch) -> ApiResult<PipelineInstancePage> {
    let InstanceSearch { pipeline, state, stage, cursor, limit } = search;
    let query = PipelineInstanceQuery { state, stage, cursor, limit: Some(limit.0) };
    let (pipelines, caller) = pipelines_of(call)?;
    Ok(Box::pin(pipelines.instances(&caller, &pipeline, &query)).await?)
}

async fn get_instance(call: &ApiCall, named: NamedInstance) -> ApiResult<PipelineInstance> {
    let (pipelines, caller) = pipelines_of(call)?;
    Ok(Box::pin(pipelines.instance(&caller, &named.pipeline, &named.instance)).await?)
}

async fn retry_instances(call: &ApiCall, retry: InstanceRetry) -> ApiResult<FailedHandled> {
    let InstanceRetry { pipeline, instance, from_stage, cursor } = retry;
    let selection = FailedSelection { instance, from_stage, cursor };
    let (pipelines, caller) = pipelines_of(call)?;
    let _turn = call.state::<HandlingTurns>().0.acquire(call.key()).await;
    Ok(Box::pin(pipelines.retry(&caller, &pipeline, &selection)).await?)
}

async fn discard_instances(call: &ApiCall, discard: InstanceDiscard) -> ApiResult<FailedHandled> {
    let InstanceDiscard { pipeline, instance, cursor } = discard;
    let selection = FailedSelection { instance, from_stage: None, cursor };
    let (pipelines, caller) = pipelines_of(call)?;
    let _turn = call.state::<HandlingTurns>().0.acquire(call.key()).await;
    Ok(Box::pin(pipelines.discard(&caller, &pipeline, &selection)).await?)
}

async fn fail_instance(call: &ApiCall, failure: InstanceFailure) -> ApiResult<NoFields> {
    let InstanceFailure { pipeline, instance, reason } = failure;
    let (pipelines, caller) = pipelines_of(call)?;
    let _turn = call.state::<HandlingTurns>().0.acquire(call.key()).await;
    Box::pin(pipelines.fail(&caller, &pipeline, &instance, reason.as_deref())).await?;
    Ok(NoFields {})
}

async fn rerun_instance(call: &ApiCall, named: NamedInstance) -> ApiResult<NoFields> {
    let (pipelines, caller) = pipelines_of(call)?;
    let _turn = call.state::<HandlingTurns>().0.acquire(call.key()).await;
    Box::pin(pipelines.rerun(&caller, &named.pipeline, &named.instance)).await?;
    Ok(NoFields {})
}

fn pipelines_of(call: &ApiCall) -> ApiResult<(Pipelines, Caller)> {
    let (service, caller) = call.caller()?;
    Ok((Pipelines::new((*service).clone()), caller))
}

impl From<PipelineError> for ApiError {
    fn from(error: PipelineError) -> Self {
        let status = match error.kind {
            PipelineErrorKind::Invalid => StatusCode::BAD_REQUEST,
            PipelineErrorKind::NotFound => StatusCode::NOT_FOUND,
            PipelineErrorKind::Conflict => StatusCode::CONFLICT,
            PipelineErrorKind::Service(kind) => Self::from(kind).status,
        };
        Self::new(status, error.message)
    }
}

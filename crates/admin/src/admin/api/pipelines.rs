//! The pipelines of the request's namespace. Their operations are those of [`Pipelines`], which checks the user's rights.

use axum::http::StatusCode;
use ottla_pipelines::{
    AppliedPipeline, FailedHandled, FailedSelection, PipelineDefinition, PipelineError,
    PipelineErrorKind, PipelineInstance, PipelineInstancePage, PipelineInstanceQuery,
    PipelineInstanceState, PipelineStatus, Pipelines,
};
use ottla_service::Caller;
use schemars::JsonSchema;
use serde::Deserialize;

use super::list::{ApiList, ListQuery, UpTo};
use super::operation::NoFields;
use super::{ApiCall, ApiError, ApiResult};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NamedPipeline {
    /// The pipeline's name.
    pipeline: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct PipelineDeclaration {
    /// The pipeline.
    definition: PipelineDefinition,
    /// Whether to report the effect, and change nothing. The topics that it names need not exist then.
    #[serde(default)]
    validate_only: bool,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct InstanceSearch {
    /// The pipeline's name.
    pipeline: String,
    /// Only instances in this state.
    state: Option<PipelineInstanceState>,
    /// Only instances in which this stage is running, retrying or failed.
    stage: Option<String>,
    /// The `next` of the page before.
    cursor: Option<String>,
    /// The most instances of the page.
    #[serde(default)]
    limit: UpTo<1_000, 100>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NamedInstance {
    /// The pipeline's name.
    pipeline: String,
    /// The instance's id, or `PARTITION-OFFSET` of its source record.
    instance: String,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct InstanceRetry {
    /// The pipeline's name.
    pipeline: String,
    /// One failed instance. Not set: all.
    instance: Option<String>,
    /// A stage to repeat with all after it. The failed stages are always repeated.
    from_stage: Option<String>,
    /// The `next` of the call before.
    cursor: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct InstanceDiscard {
    /// The pipeline's name.
    pipeline: String,
    /// One failed instance. Not set: all.
    instance: Option<String>,
    /// The `next` of the call before.
    cursor: Option<String>,
}

pub(super) async fn list_pipelines(
    call: &ApiCall,
    query: ListQuery,
) -> ApiResult<ApiList<PipelineStatus>> {
    let (pipelines, caller) = call.pipelines()?;
    let all = Box::pin(pipelines.list(&caller)).await?;
    Ok(query.page(all, |status| [&status.definition.name, &status.definition.source]))
}

pub(super) async fn get_pipeline(
    call: &ApiCall,
    named: NamedPipeline,
) -> ApiResult<PipelineStatus> {
    let (pipelines, caller) = call.pipelines()?;
    Ok(Box::pin(pipelines.describe(&caller, &named.pipeline)).await?)
}

pub(super) async fn apply_pipeline(
    call: &ApiCall,
    body: PipelineDeclaration,
) -> ApiResult<AppliedPipeline> {
    let (pipelines, caller) = call.pipelines()?;
    Ok(Box::pin(pipelines.apply(&caller, &body.definition, body.validate_only)).await?)
}

pub(super) async fn delete_pipeline(call: &ApiCall, named: NamedPipeline) -> ApiResult<NoFields> {
    let (pipelines, caller) = call.pipelines()?;
    Box::pin(pipelines.delete(&caller, &named.pipeline)).await?;
    Ok(NoFields {})
}

pub(super) async fn pause_pipeline(call: &ApiCall, named: NamedPipeline) -> ApiResult<NoFields> {
    let (pipelines, caller) = call.pipelines()?;
    Box::pin(pipelines.set_paused(&caller, &named.pipeline, true)).await?;
    Ok(NoFields {})
}

pub(super) async fn resume_pipeline(call: &ApiCall, named: NamedPipeline) -> ApiResult<NoFields> {
    let (pipelines, caller) = call.pipelines()?;
    Box::pin(pipelines.set_paused(&caller, &named.pipeline, false)).await?;
    Ok(NoFields {})
}

pub(super) async fn list_instances(
    call: &ApiCall,
    search: InstanceSearch,
) -> ApiResult<PipelineInstancePage> {
    let InstanceSearch { pipeline, state, stage, cursor, limit } = search;
    let query = PipelineInstanceQuery { state, stage, cursor, limit: Some(limit.0) };
    let (pipelines, caller) = call.pipelines()?;
    Ok(Box::pin(pipelines.instances(&caller, &pipeline, &query)).await?)
}

pub(super) async fn get_instance(
    call: &ApiCall,
    named: NamedInstance,
) -> ApiResult<PipelineInstance> {
    let (pipelines, caller) = call.pipelines()?;
    Ok(Box::pin(pipelines.instance(&caller, &named.pipeline, &named.instance)).await?)
}

pub(super) async fn retry_instances(
    call: &ApiCall,
    retry: InstanceRetry,
) -> ApiResult<FailedHandled> {
    let InstanceRetry { pipeline, instance, from_stage, cursor } = retry;
    let selection = FailedSelection { instance, from_stage, cursor };
    let (pipelines, caller) = call.pipelines()?;
    Ok(Box::pin(pipelines.retry(&caller, &pipeline, &selection)).await?)
}

pub(super) async fn discard_instances(
    call: &ApiCall,
    discard: InstanceDiscard,
) -> ApiResult<FailedHandled> {
    let InstanceDiscard { pipeline, instance, cursor } = discard;
    let selection = FailedSelection { instance, from_stage: None, cursor };
    let (pipelines, caller) = call.pipelines()?;
    Ok(Box::pin(pipelines.discard(&caller, &pipeline, &selection)).await?)
}

impl ApiCall {
    fn pipelines(&self) -> ApiResult<(Pipelines, Caller)> {
        let (service, caller) = self.caller()?;
        Ok((Pipelines::new((*service).clone()), caller))
    }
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

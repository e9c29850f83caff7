//! The pipelines of a namespace, through the admin listener of a broker.

use ottla_admin::api::{AdminOperation, UpTo, all_pages};
use ottla_client::admin::NodeClient;
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::limits::LONG_ANSWER_WITHIN;
use ottla_env::compiled_once;
use ottla_model::counted;
use ottla_operations::progress;
use serde::Serialize;

use crate::api::{
    self, InstanceDiscard, InstanceFailure, InstanceRetry, InstanceSearch, NamedInstance,
    NamedPipeline, PipelineDeclaration,
};
use crate::{
    AppliedPipeline, FailedHandled, PipelineDefinition, PipelineInstance, PipelineInstancePage,
    PipelineInstanceState, PipelineStatus,
};

/// The instances of a pipeline in one response: the most that a node sends.
const PIPELINE_PAGE_INSTANCES: usize = 1_000;

/// The operations on pipelines, at one node.
#[derive(Clone)]
pub struct PipelineClient(NodeClient);

/// The instances of a list.
#[derive(Clone, Copy, Debug)]
pub struct InstanceChoice<'a> {
    /// Only those in this state.
    pub state: Option<PipelineInstanceState>,
    /// Only those in which this stage is running, retrying or failed.
    pub stage: Option<&'a str>,
    /// The most instances.
    pub limit: usize,
}

impl PipelineClient {
    /// The client of this node's admin listener.
    pub fn new(node: NodeClient) -> Self {
        Self(node.waiting_up_to(LONG_ANSWER_WITHIN))
    }

    /// The pipelines that the user may describe.
    pub async fn list(&self) -> Result<Vec<PipelineStatus>, Failure> {
        all_pages(&self.0, api::LIST_PIPELINES).await
    }

    /// A pipeline with its counts.
    pub async fn describe(&self, name: &str) -> Result<PipelineStatus, Failure> {
        self.0.ask(api::GET_PIPELINE, &named(name)).await
    }

    /// Creates a pipeline, or gives it a new version. With `validate_only`, it only reports the effect.
    pub(crate) async fn apply(
        &self,
        definition: &PipelineDefinition,
        validate_only: bool,
    ) -> Result<AppliedPipeline, Failure> {
        let body = PipelineDeclaration { definition: definition.clone(), validate_only };
        self.0.ask(api::APPLY_PIPELINE, &body).await
    }

    /// Deletes a pipeline with its instances. The topics of its outputs stay.
    pub async fn delete(&self, name: &str) -> Result<(), Failure> {
        self.0.perform(api::DELETE_PIPELINE, &named(name)).await
    }

    /// Pauses a pipeline, or resumes it.
    pub async fn set_paused(&self, name: &str, is_paused: bool) -> Result<(), Failure> {
        let operation = if is_paused { api::PAUSE_PIPELINE } else { api::RESUME_PIPELINE };
        self.0.perform(operation, &named(name)).await
    }

    /// The first instances that pass a filter. `next` is set if the limit has ended the list.
    pub async fn instances(
        &self,
        name: &str,
        filter: InstanceChoice<'_>,
    ) -> Result<PipelineInstancePage, Failure> {
        let mut all = PipelineInstancePage::default();
        loop {
            let limit = (filter.limit - all.instances.len()).min(PIPELINE_PAGE_INSTANCES);
            let search = InstanceSearch {
                pipeline: name.to_owned(),
                state: filter.state,
                stage: filter.stage.map(str::to_owned),
                cursor: all.next.take(),
                limit: UpTo(limit),
            };
            let page = self.0.ask(api::LIST_INSTANCES, &search).await?;
            all.instances.extend(page.instances);
            all.next = page.next;
            if all.next.is_none() || all.instances.len() >= filter.limit {
                return Ok(all);
            }
        }
    }

    /// An instance with its history.
    pub async fn instance(&self, name: &str, id: &str) -> Result<PipelineInstance, Failure> {
        let named = NamedInstance { pipeline: name.to_owned(), instance: id.to_owned() };
        self.0.ask(api::GET_INSTANCE, &named).await
    }

    /// Runs a failed instance again, or all.
    #[compiled_once]
    pub async fn retry(
        &self,
        name: &str,
        instance: Option<&str>,
        from_stage: Option<&str>,
    ) -> Result<FailedHandled, Failure> {
        let body = |cursor| InstanceRetry {
            pipeline: name.to_owned(),
            instance: instance.map(str::to_owned),
            from_stage: from_stage.map(str::to_owned),
            cursor,
        };
        self.handle_failed(api::RETRY_INSTANCES, body).await
    }

    /// Forgets a failed instance, or all.
    #[compiled_once]
    pub async fn discard(
        &self,
        name: &str,
        instance: Option<&str>,
    ) -> Result<FailedHandled, Failure> {
        let body = |cursor| InstanceDiscard {
            pipeline: name.to_owned(),
            instance: instance.map(str::to_owned),
            cursor,
        };
        self.handle_failed(api::DISCARD_INSTANCES, body).await
    }

    /// Fails a running instance.
    pub async fn fail(&self, name: &str, id: &str, reason: Option<&str>) -> Result<(), Failure> {
        let body = InstanceFailure {
            pipeline: name.to_owned(),
            instance: id.to_owned(),
            reason: reason.map(str::to_owned),
        };
        self.0.perform(api::FAIL_INSTANCE, &body).await
    }

    /// Runs a completed instance again.
    pub async fn rerun(&self, name: &str, id: &str) -> Result<(), Failure> {
        let named = NamedInstance { pipeline: name.to_owned(), instance: id.to_owned() };
        self.0.perform(api::RERUN_INSTANCE, &named).await
    }

    /// Repeats a request until its cursor ends, and returns the sum.
    async fn handle_failed<I: Serialize>(
        &self,
        operation: AdminOperation<I, FailedHandled>,
        body: impl Fn(Option<String>) -> I,
    ) -> Result<FailedHandled, Failure> {
        let mut sum = FailedHandled::default();
        let mut cursor = None;
        loop {
            let done = format!("done with {}", counted(sum.instances, "instance"));
            let step: FailedHandled = match self.0.ask(operation, &body(cursor.take())).await {
                Err(failure) if sum.instances > 0 => {
                    let advice = format!("{done}; rerun the command");
                    return Err(failure.with_advice(&advice).with_kind(FailureKind::Partial));
                }
                step => step?,
            };
            sum.instances = sum.instances.saturating_add(step.instances);
            sum.skipped = sum.skipped.saturating_add(step.skipped);
            let Some(next) = step.next else { return Ok(sum) };
            cursor = Some(next);
            progress::begin(format!("done with {}", counted(sum.instances, "instance")));
        }
    }
}

fn named(name: &str) -> NamedPipeline {
    NamedPipeline { pipeline: name.to_owned() }
}

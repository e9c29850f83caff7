//! The pipelines of a namespace, through the admin listener of a broker.

use ottla_client::admin::NodeClient;
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::http::percent_encoded;
use ottla_env::compiled_once;
use ottla_model::counted;
use ottla_pipelines::AppliedPipeline;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use crate::limits::{LINK_ANSWER_WITHIN, PIPELINE_PAGE_INSTANCES};
use crate::progress;

pub use ottla_pipelines::{
    FailedHandled, InstanceStageState, PipelineCounts, PipelineDefinition, PipelineInstance,
    PipelineInstancePage, PipelineNotice, PipelineState, PipelineStatus, StageStatus,
};

/// The operations on pipelines, at one node.
#[derive(Clone)]
pub struct PipelineClient(NodeClient);

/// The instances of a list.
#[derive(Clone, Copy, Debug)]
pub struct InstanceChoice<'a> {
    /// Only those that are `running`, `failed` or `completed`.
    pub state: Option<&'a str>,
    /// Only those in which this stage is running, retrying or failed.
    pub stage: Option<&'a str>,
    /// The most instances.
    pub limit: usize,
}

impl PipelineClient {
    /// The client of this node's admin listener.
    pub fn new(node: NodeClient) -> Self {
        Self(node.waiting_up_to(LINK_ANSWER_WITHIN))
    }

    /// The pipelines that the user may describe.
    pub async fn list(&self) -> Result<Vec<PipelineStatus>, Failure> {
        self.0.all_pages("/v1/pipelines").await
    }

    /// A pipeline with its counts.
    pub async fn describe(&self, name: &str) -> Result<PipelineStatus, Failure> {
        self.0.get(&path_of("pipeline", name)).await
    }

    /// Creates a pipeline, or gives it a new version. With `validate_only`, it only reports the effect.
    pub(crate) async fn apply(
        &self,
        definition: &PipelineDefinition,
        validate_only: bool,
    ) -> Result<AppliedPipeline, Failure> {
        let body = json!({"definition": definition, "validateOnly": validate_only});
        self.0.put("/v1/pipeline", &body).await
    }

    /// Deletes a pipeline with its instances. The topics of its outputs stay.
    pub async fn delete(&self, name: &str) -> Result<(), Failure> {
        self.0.delete::<IgnoredAny>(&path_of("pipeline", name)).await.map(drop)
    }

    /// Pauses a pipeline, or resumes it.
    pub async fn set_paused(&self, name: &str, is_paused: bool) -> Result<(), Failure> {
        let path = if is_paused { "/v1/pipeline-pause" } else { "/v1/pipeline-resume" };
        self.0.post::<IgnoredAny>(path, &json!({"pipeline": name})).await.map(drop)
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
            let mut path = format!("{}&limit={limit}", path_of("pipeline-instances", name));
            let cursor = all.next.as_deref();
            for (key, value) in
                [("state", filter.state), ("stage", filter.stage), ("cursor", cursor)]
            {
                path.extend(value.map(|value| format!("&{key}={}", percent_encoded(value))));
            }
            let page: PipelineInstancePage = self.0.get(&path).await?;
            all.instances.extend(page.instances);
            all.next = page.next;
            if all.next.is_none() || all.instances.len() >= filter.limit {
                return Ok(all);
            }
        }
    }

    /// An instance with its history.
    pub async fn instance(&self, name: &str, id: &str) -> Result<PipelineInstance, Failure> {
        let path = path_of("pipeline-instance", name);
        self.0.get(&format!("{path}&instance={}", percent_encoded(id))).await
    }

    /// Runs a failed instance again, or all.
    #[compiled_once]
    pub async fn retry(
        &self,
        name: &str,
        instance: Option<&str>,
        from_stage: Option<&str>,
    ) -> Result<FailedHandled, Failure> {
        let body = json!({"pipeline": name, "instance": instance, "fromStage": from_stage});
        self.handle_failed("/v1/pipeline-retry", body).await
    }

    /// Forgets a failed instance, or all.
    #[compiled_once]
    pub async fn discard(
        &self,
        name: &str,
        instance: Option<&str>,
    ) -> Result<FailedHandled, Failure> {
        let body = json!({"pipeline": name, "instance": instance});
        self.handle_failed("/v1/pipeline-discard", body).await
    }

    /// Repeats a request until its cursor ends, and returns the sum.
    async fn handle_failed(&self, path: &str, mut body: Value) -> Result<FailedHandled, Failure> {
        let mut sum = FailedHandled::default();
        loop {
            let done = format!("done with {}", counted(sum.instances, "instance"));
            let step: FailedHandled = match self.0.post(path, &body).await {
                Err(failure) if sum.instances > 0 => {
                    let advice = format!("{done}; rerun the command");
                    return Err(failure.with_advice(&advice).with_kind(FailureKind::Partial));
                }
                step => step?,
            };
            sum.instances = sum.instances.saturating_add(step.instances);
            sum.skipped = sum.skipped.saturating_add(step.skipped);
            let Some(next) = step.next else { return Ok(sum) };
            body["cursor"] = next.into();
            progress::begin(format!("done with {}", counted(sum.instances, "instance")));
        }
    }
}

fn path_of(resource: &str, name: &str) -> String {
    format!("/v1/{resource}?pipeline={}", percent_encoded(name))
}

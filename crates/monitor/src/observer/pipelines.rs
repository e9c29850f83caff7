//! The pipelines of the cluster, from the checkpoints of their jobs.
//!
//! Only the engine knows whether a stage has workers, because those of a REST queue are members of no group.

use std::collections::BTreeMap;

use ottla_control_api::{CallError, ControlPlane, JobStatus, JobSummary, TypedCalls as _, queries};
use ottla_model::NamespaceName;
use ottla_telemetry::metrics::{ClusterMetrics, PipelineGauges};
use serde::Deserialize;

use super::seconds_since;

/// The kind of the jobs, and the parts of their names. `ottla_pipelines`, which is above this crate, defines them.
const JOB_KIND: &str = "pipeline";
const NAME_PREFIX: &str = "pipeline.";
const ENGINE_SUFFIX: &str = ".engine";

/// The checkpoint of a pipeline's job.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct PipelineFigures {
    pub counts: InstanceFigures,
    source_lag: i64,
    source_error: Option<String>,
    pub last_loss: Option<PipelineLoss>,
    pub stages: Vec<StageFigures>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct InstanceFigures {
    running: i64,
    queued: i64,
    pub failed: i64,
    completed: i64,
    lost: i64,
}

#[derive(Debug, Deserialize)]
pub(super) struct PipelineLoss {
    pub time: i64,
    pub message: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct StageFigures {
    pub name: String,
    pub waiting: i64,
    pub working: i64,
    retrying: i64,
    pub failed: i64,
    unserved_since: Option<i64>,
}

#[derive(Debug, Default)]
pub(super) struct ObservedPipeline {
    pub namespace: NamespaceName,
    pub name: String,
    pub figures: PipelineFigures,
    pub is_paused: bool,
    /// The reason why its engine should work and does not.
    pub outage: Option<String>,
    /// The first of the consecutive observations with an error.
    pub failing_since_ms: Option<i64>,
    /// The last observation in which its engine did not work.
    stopped_at_ms: Option<i64>,
}

/// By the stored name of the job.
#[derive(Debug, Default)]
pub(super) struct ObservedPipelines(pub BTreeMap<String, ObservedPipeline>);

impl ObservedPipeline {
    fn of_job(JobStatus { entry, lease }: &JobStatus) -> Self {
        let (namespace, id) = NamespaceName::split(&entry.definition.name);
        let name = id.strip_prefix(NAME_PREFIX).and_then(|rest| rest.strip_suffix(ENGINE_SUFFIX));
        let unassigned = lease.is_none().then_some("no broker runs its engine");
        let outage = entry.failure.as_deref().or(unassigned).filter(|_| !entry.is_paused);
        Self {
            namespace,
            name: name.unwrap_or(id).to_owned(),
            figures: serde_json::from_slice(&entry.checkpoint.bytes).unwrap_or_default(),
            is_paused: entry.is_paused,
            outage: outage.map(str::to_owned),
            ..Self::default()
        }
    }

    /// The reason why it does not work, or does not read its source. A paused one has none.
    pub fn error(&self) -> Option<&str> {
        self.outage.as_deref().or(self.figures.source_error.as_deref()).filter(|_| !self.is_paused)
    }

    /// The time for which a stage has had tasks and no worker. The time of a pause or an outage does not count.
    pub fn unserved_seconds(&self, stage: &StageFigures, now_ms: i64) -> i64 {
        let since = stage.unserved_since.and(stage.unserved_since.max(self.stopped_at_ms));
        seconds_since(since, now_ms)
    }

    fn add_series(&self, metrics: &PipelineGauges, now_ms: i64) {
        let labels @ [namespace, name] = [self.namespace.as_str(), self.name.as_str()];
        let InstanceFigures { running, queued, failed, completed, lost } = self.figures.counts;
        for (state, count) in
            [("running", running), ("queued", queued), ("failed", failed), ("completed", completed)]
        {
            metrics.instances.with([namespace, name, state]).set(count);
        }
        metrics.lost.with(labels).set(lost);
        metrics.source_lag.with(labels).set(self.figures.source_lag);
        metrics.paused.with(labels).set(self.is_paused.into());
        metrics.failing.with(labels).set(self.error().is_some().into());
        for stage in &self.figures.stages {
            for (state, count) in [
                ("waiting", stage.waiting),
                ("working", stage.working),
                ("retrying", stage.retrying),
                ("failed", stage.failed),
            ] {
                metrics.tasks.with([namespace, name, &stage.name, state]).set(count);
            }
            let seconds = self.unserved_seconds(stage, now_ms);
            metrics.unserved_seconds.with([namespace, name, &stage.name]).set(seconds);
        }
    }
}

impl ObservedPipelines {
    pub async fn survey(
        control: &dyn ControlPlane,
        jobs: &[JobSummary],
    ) -> Result<Self, CallError> {
        let mut pipelines = Self::default();
        for listed in jobs.iter().filter(|listed| *listed.kind == *JOB_KIND) {
            if let Some(status) = control.ask(queries::job(listed.job)).await? {
                pipelines.0.insert(listed.name.to_string(), ObservedPipeline::of_job(&status));
            }
        }
        Ok(pipelines)
    }

    /// Continues the pauses and the errors of the previous observation.
    pub fn follow(&mut self, previous: &Self, time_ms: i64) {
        for (job, pipeline) in &mut self.0 {
            let earlier = previous.0.get(job);
            let failing_since = earlier.and_then(|earlier| earlier.failing_since_ms);
            pipeline.failing_since_ms = pipeline.error().map(|_| failing_since.unwrap_or(time_ms));
            pipeline.stopped_at_ms = match pipeline.is_paused || pipeline.outage.is_some() {
                true => Some(time_ms),
                false => earlier.and_then(|earlier| earlier.stopped_at_ms),
            };
        }
    }

    /// Whether a stored id is that of a stage's consumer group or share group. Workers use only one of the two, so the
    /// other would seem stalled.
    pub fn has_group(&self, id: &str) -> bool {
        let stage = id.strip_suffix(".workers").or(id.strip_suffix(".queue"));
        let pipeline =
            stage.filter(|_| !self.0.is_empty()).and_then(|stage| stage.rsplit_once('.'));
        pipeline.is_some_and(|(prefix, _)| self.0.contains_key(&format!("{prefix}{ENGINE_SUFFIX}")))
    }

    /// The series of the pipelines whose stages fit into this number.
    pub fn add_series(&self, metrics: &ClusterMetrics, now_ms: i64, mut stages_left: usize) {
        for pipeline in self.0.values() {
            match stages_left.checked_sub(pipeline.figures.stages.len()) {
                Some(rest) => {
                    stages_left = rest;
                    pipeline.add_series(&metrics.pipelines, now_ms);
                }
                None => metrics.own.omitted.with(["pipeline"]).inc(),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const JOB: &str = "pipeline.p.engine";

    fn observed(is_paused: bool, previous: &ObservedPipelines, second: i64) -> ObservedPipelines {
        let checkpoint = r#"{"stages": [{"name": "s", "waiting": 1, "unservedSince": 1000}]}"#;
        let figures = serde_json::from_str(checkpoint).unwrap();
        let pipeline = ObservedPipeline { figures, is_paused, ..ObservedPipeline::default() };
        let mut seen = ObservedPipelines([(JOB.to_owned(), pipeline)].into());
        seen.follow(previous, second * 1_000);
        seen
    }

    #[test]
    fn a_pause_is_no_time_without_workers() {
        let mut seen = ObservedPipelines::default();
        for (second, is_paused, expected) in [(61, false, 60), (100, true, 0), (110, false, 10)] {
            seen = observed(is_paused, &seen, second);
            let pipeline = &seen.0[JOB];
            let seconds = pipeline.unserved_seconds(&pipeline.figures.stages[0], second * 1_000);
            assert_eq!(seconds, expected);
        }
    }

    #[test]
    fn only_the_groups_of_existing_pipelines_are_theirs() {
        let seen = observed(false, &ObservedPipelines::default(), 0);
        assert!(seen.has_group("pipeline.p.s.workers") && seen.has_group("pipeline.p.s.queue"));
        for id in ["pipeline.q.s.workers", "pipeline.p.s.auditors", "~ottla~red~pipeline.p.s.queue"]
        {
            assert!(!seen.has_group(id), "{id}");
        }
    }
}

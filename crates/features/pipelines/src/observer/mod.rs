//! The pipelines of the cluster, from the checkpoints of their jobs, their stored progress and the offsets of their sources.
//!
//! Only the engine knows whether a stage has workers, because those of a REST queue are members of no group.

mod checks;

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use ottla_control_api::{CallError, JobStatus, TypedCalls as _, queries};
use ottla_format::command::DocumentRange;
use ottla_format::owned::OwnerKeys;
use ottla_model::NamespaceName;
use ottla_monitor::health::Finding;
use ottla_monitor::observer::{
    FeatureSurvey, JobActivity, JobCounts, JobFacts, JobGuard, JobRules, ObservedFeature,
    ObserverOptions, SeriesBasis, seconds_since,
};
use ottla_telemetry::metrics::{ClusterMetrics, PipelineGauges};

use crate::definition::PipelineDefinition;
use crate::limits::RUNNING_GUARANTEED;
use crate::reports::{EngineHealth, PipelineCounts, StageHealth};
use crate::stored::{self, PROGRESS_KEY, PipelineProgress, version_key};
use crate::{PIPELINE_KIND, PipelineNames};

#[derive(Debug, Default)]
pub(super) struct ObservedPipeline {
    pub namespace: NamespaceName,
    pub name: String,
    pub figures: EngineHealth,
    pub is_paused: bool,
    /// The reason why its engine should work and does not.
    pub outage: Option<String>,
    facts: Option<JobFacts>,
    /// The last observation in which its engine did not work.
    stopped_at_ms: Option<i64>,
}

/// By the stored name of the job.
#[derive(Debug, Default)]
pub(super) struct ObservedPipelines(pub BTreeMap<String, ObservedPipeline>);

impl ObservedPipeline {
    fn of_job(JobStatus { entry, lease }: &JobStatus) -> Self {
        let (namespace, id) = NamespaceName::split(&entry.definition.name);
        let name = PipelineNames::of_transactional_id(id).map(|names| names.0);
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

    /// `progress` is stored with each commit, so the lag and the losses do not depend on a report of the engine.
    fn measure(
        &self,
        status: &JobStatus,
        progress: Option<&PipelineProgress>,
        survey: FeatureSurvey<'_>,
    ) -> JobFacts {
        let rules = JobRules {
            failing_id: "pipeline_failing",
            failing_remedy: "remove the cause; it continues by itself",
            behind_remedy: "add workers, raise maxRunning, or raise the quotas of its owner",
            loss_id: "pipeline_loses_records",
            rejected_id: None,
            ..JobRules::new(PIPELINE_KIND)
        };
        let stored_name = format!("{}{}", self.namespace.prefix(), self.name);
        let mut facts = JobFacts {
            guard: JobGuard::TransactionalId(status.entry.definition.name.to_string()),
            command: checks::command("describe", self),
            ..JobFacts::of_stored(rules, &stored_name, status)
        };
        if let (JobActivity::Working, Some(error)) = (&facts.activity, self.error()) {
            facts.activity = JobActivity::failing(error);
        }
        let Some(PipelineProgress { state_topic, source, counts, last_loss, .. }) = progress else {
            return facts;
        };
        let offsets = source.offsets.iter().map(|offset| offset.unsigned_abs());
        facts.position = Some(offsets.fold(0, u64::saturating_add));
        facts.input = survey.offsets(source.topic).map(|topic| topic.input_from(&source.offsets));
        // The view is newer than the offsets, so it tells a deleted topic from a new one.
        facts.is_input_deleted = facts.input.is_none()
            && survey.view.topics.iter().all(|topic| topic.id != source.topic);
        facts.counts = JobCounts {
            series: state_topic.0 as u64,
            accepted: counts.completed,
            rejected: counts.failed,
            lost: counts.lost,
            last_loss: last_loss.as_ref().map(|loss| loss.message.clone()),
            last_loss_ms: last_loss.as_ref().map(|loss| loss.time),
        };
        facts
    }

    /// The reason why it does not work, or does not read its source. A paused one has none.
    pub fn error(&self) -> Option<&str> {
        self.outage.as_deref().or(self.figures.source_error.as_deref()).filter(|_| !self.is_paused)
    }

    /// The time for which a stage has had tasks and no worker. The time of a pause or an outage does not count.
    pub fn unserved_seconds(&self, stage: &StageHealth, now_ms: i64) -> i64 {
        let since = stage.unserved_since.and(stage.unserved_since.max(self.stopped_at_ms));
        seconds_since(since, now_ms)
    }

    fn add_series(&self, metrics: &PipelineGauges, now_ms: i64) {
        let gauge = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
        let labels @ [namespace, name] = [self.namespace.as_str(), self.name.as_str()];
        let PipelineCounts { running, queued, failed, completed, lost, .. } = self.figures.counts;
        for (state, count) in
            [("running", running), ("queued", queued), ("failed", failed), ("completed", completed)]
        {
            metrics.instances.with([namespace, name, state]).set(gauge(count));
        }
        metrics.lost.with(labels).set(gauge(lost));
        if let Some(input) = self.facts.as_ref().and_then(|facts| facts.input) {
            metrics.source_lag.with(labels).set(gauge(input.lag));
        }
        metrics.paused.with(labels).set(self.is_paused.into());
        metrics.failing.with(labels).set(self.error().is_some().into());
        for stage in &self.figures.stages {
            for (state, count) in [
                ("waiting", stage.waiting),
                ("working", stage.working),
                ("retrying", stage.retrying),
                ("failed", stage.failed),
            ] {
                metrics.tasks.with([namespace, name, &stage.name, state]).set(gauge(count));
            }
            let seconds = self.unserved_seconds(stage, now_ms);
            metrics.unserved_seconds.with([namespace, name, &stage.name]).set(seconds);
        }
    }
}

impl ObservedPipelines {
    pub async fn survey(survey: FeatureSurvey<'_>) -> Result<Self, CallError> {
        let listed: Vec<_> =
            survey.jobs.iter().filter(|listed| *listed.kind == *PIPELINE_KIND).collect();
        let keys = listed.iter().map(|listed| OwnerKeys(&listed.name).document(PROGRESS_KEY));
        let documents = survey.documents(keys.map(DocumentRange::Key).collect()).await?;
        let mut pipelines = Self::default();
        for (listed, document) in listed.into_iter().zip(documents) {
            let Some(status) = survey.control.ask(queries::job(listed.job)).await? else {
                continue;
            };
            let progress: Option<PipelineProgress> =
                document.first().and_then(|entry| stored::decode(&entry.value, "progress").ok());
            let mut pipeline = ObservedPipeline::of_job(&status);
            let mut facts = pipeline.measure(&status, progress.as_ref(), survey);
            if let Some(progress) =
                progress.filter(|_| facts.input.is_some_and(|input| input.lag > 0))
            {
                facts.is_held_back = is_full(survey, OwnerKeys(&listed.name), &progress).await?;
            }
            pipeline.facts = Some(facts);
            pipelines.0.insert(listed.name.to_string(), pipeline);
        }
        Ok(pipelines)
    }

    /// Continues the pauses of the previous observation.
    pub fn follow(&mut self, previous: &Self, time_ms: i64) {
        for (job, pipeline) in &mut self.0 {
            let earlier = previous.0.get(job);
            pipeline.stopped_at_ms = match pipeline.is_paused || pipeline.outage.is_some() {
                true => Some(time_ms),
                false => earlier.and_then(|earlier| earlier.stopped_at_ms),
            };
        }
    }
}

/// Whether an engine may be starting no instance because too many run. `stage_without_workers` reports those that cannot end.
async fn is_full(
    survey: FeatureSurvey<'_>,
    keys: OwnerKeys<'_>,
    progress: &PipelineProgress,
) -> Result<bool, CallError> {
    let key = keys.document(&version_key(progress.version));
    let documents = survey.documents(vec![DocumentRange::Key(key)]).await?.concat();
    let definition: Option<PipelineDefinition> =
        documents.first().and_then(|entry| serde_json::from_slice(&entry.value).ok());
    let max_running = definition.map_or(u64::MAX, |definition| definition.max_running.into());
    Ok(progress.counts.running >= max_running.min(RUNNING_GUARANTEED))
}

#[async_trait]
impl ObservedFeature for ObservedPipelines {
    async fn next(&self, survey: FeatureSurvey<'_>) -> Result<Arc<dyn ObservedFeature>, CallError> {
        let mut pipelines = Self::survey(survey).await?;
        pipelines.follow(self, survey.time_ms);
        Ok(Arc::new(pipelines))
    }

    fn jobs(&self) -> Vec<JobFacts> {
        self.0.values().filter_map(|pipeline| pipeline.facts.clone()).collect()
    }

    fn stored_kind(&self) -> Option<&'static str> {
        Some(PIPELINE_KIND)
    }

    fn findings(&self, options: &ObserverOptions, now_ms: i64) -> Vec<Finding> {
        [
            checks::blocked_stages(self, options, now_ms),
            checks::stages_without_workers(self, options, now_ms),
            checks::with_failed_instances(self),
        ]
        .concat()
    }

    /// A stage has a consumer group and a share group. Workers use only one of the two, so the other would seem stalled.
    fn watches_group(&self, id: &str) -> bool {
        let (namespace, group) = NamespaceName::split(id);
        let names =
            PipelineNames::of_consumer_group(group).or(PipelineNames::of_share_group(group));
        names.is_some_and(|names| {
            self.0.contains_key(&format!("{}{}", namespace.prefix(), names.transactional_id()))
        })
    }

    /// Only the pipelines whose stages fit into the limit of topics have series.
    fn add_series(&self, metrics: &ClusterMetrics, basis: SeriesBasis<'_>) {
        let SeriesBasis { options, now_ms, .. } = basis;
        let mut stages_left = options.topics_max;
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
    fn a_stage_whose_workers_keep_crashing_or_stay_silent_is_reported() {
        let time = std::time::Duration::from_secs(50);
        let options = ObserverOptions {
            interval: time,
            stall_time: time,
            ignored_groups: Vec::new(),
            transaction_time: time,
            topics_max: 0,
            groups_max: 0,
            partitions_max: 0,
        };
        for (stage, findings) in [
            (r#""lostWorkers": 1, "overdueSince": 999000"#, 0),
            (r#""lostWorkers": 2"#, 1),
            (r#""overdueSince": 1000"#, 1),
        ] {
            let checkpoint = format!(r#"{{"stages": [{{"name": "s", "waiting": 1, {stage}}}]}}"#);
            let figures = serde_json::from_str(&checkpoint).unwrap();
            let pipeline = ObservedPipeline { figures, ..ObservedPipeline::default() };
            let seen = ObservedPipelines([(JOB.to_owned(), pipeline)].into());
            let found = seen.findings(&options, 1_000_000);
            assert_eq!(found.len(), findings, "{found:?}");
        }
    }

    #[test]
    fn only_the_groups_of_existing_pipelines_are_theirs() {
        let seen = observed(false, &ObservedPipelines::default(), 0);
        assert!(
            seen.watches_group("pipeline.p.s.workers") && seen.watches_group("pipeline.p.s.queue")
        );
        for id in ["pipeline.q.s.workers", "pipeline.p.s.auditors", "~ottla~red~pipeline.p.s.queue"]
        {
            assert!(!seen.watches_group(id), "{id}");
        }
    }
}

//! The part of a feature in an observation.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use ottla_control_api::view::ClusterView;
use ottla_control_api::{
    CallError, ControlPlane, DocumentRead, JobSummary, TypedCalls as _, queries,
};
use ottla_format::command::DocumentRange;
use ottla_format::state::DocumentEntry;
use ottla_model::TopicId;
use ottla_telemetry::Metrics;
use ottla_telemetry::metrics::ClusterMetrics;

use super::jobs::ObservedJobs;
use super::topics::ObservedTopics;
use super::{InputEnd, JobFacts, JobFigures, ObservedAdditions, ObserverOptions};
use crate::health::Finding;
use crate::limits::{DOCUMENT_READS_MAX, FINDINGS_PER_ID_MAX};

/// The sources of a feature's figures. The leader may have no broker, so there is no service layer among them.
#[derive(Clone, Copy)]
pub struct FeatureSurvey<'a> {
    /// The leading controller.
    pub control: &'a dyn ControlPlane,
    /// The topics with their configs. It is older than `jobs`.
    pub view: &'a ClusterView,
    /// All stored jobs.
    pub jobs: &'a [JobSummary],
    /// The time of the observation.
    pub time_ms: i64,
    /// They are older than all that a feature reads, so a position is never too low for them.
    pub(super) topics: &'a ObservedTopics,
}

/// The offsets of one topic at an observation.
#[derive(Clone, Copy, Debug)]
pub struct SurveyedEnds<'a> {
    /// The stored name of the topic.
    pub name: &'a str,
    bounds: &'a [[i64; 2]],
    stable_ends: &'a [i64],
}

impl SurveyedEnds<'_> {
    /// The log start of each partition.
    pub fn log_starts(self) -> impl Iterator<Item = i64> {
        self.bounds.iter().map(|[log_start, _]| *log_start)
    }

    /// The input of a job that reads committed records from these offsets on. Further partitions are read from their start.
    pub fn input_from(self, positions: &[i64]) -> InputEnd {
        let distance = |from: i64, to: i64| to.saturating_sub(from).max(0).unsigned_abs();
        let mut input = InputEnd::default();
        for (index, (log_start, end)) in self.log_starts().zip(self.stable_ends).enumerate() {
            let position = positions.get(index).copied().unwrap_or(log_start);
            input.end = input.end.saturating_add(distance(0, position.max(*end)));
            input.lag = input.lag.saturating_add(distance(position.max(log_start), *end));
            input.overtaken = input.overtaken.saturating_add(distance(position, log_start));
        }
        input
    }
}

impl<'a> FeatureSurvey<'a> {
    /// The offsets of a topic; `None` if it is deleted, or newer than the observation.
    pub fn offsets(self, topic: TopicId) -> Option<SurveyedEnds<'a>> {
        let name = self.topics.names.get(&topic)?;
        let topic = self.topics.by_name.get(name)?;
        Some(SurveyedEnds { name, bounds: &topic.bounds, stable_ends: &topic.stable_ends })
    }

    /// The documents of each range.
    pub async fn documents(
        self,
        ranges: Vec<DocumentRange>,
    ) -> Result<Vec<Vec<DocumentEntry>>, CallError> {
        let mut found = vec![Vec::<DocumentEntry>::new(); ranges.len()];
        let mut next = 0;
        while next < ranges.len() {
            let read = |(range, so_far): (&DocumentRange, &Vec<DocumentEntry>)| DocumentRead {
                range: range.clone(),
                after: so_far.last().map(|entry| Arc::clone(&entry.key)),
            };
            let reads = ranges.iter().zip(&found).skip(next).take(DOCUMENT_READS_MAX).map(read);
            let reads = reads.collect();
            let page = self.control.ask(queries::documents(reads)).await?;
            let complete = page.found.len().saturating_sub(usize::from(page.is_cut));
            for (so_far, more) in found[next..].iter_mut().zip(page.found) {
                so_far.extend(more);
            }
            next += complete;
        }
        Ok(found)
    }
}

/// The sources of a feature's series.
#[derive(Clone, Copy)]
pub struct SeriesBasis<'a> {
    /// The limits of series.
    pub options: &'a ObserverOptions,
    /// The time of the observation.
    pub now_ms: i64,
    pub(super) jobs: &'a ObservedJobs,
}

impl SeriesBasis<'_> {
    /// The figures that the observer has derived from the facts of a job.
    pub fn figures(self, facts: &JobFacts) -> Option<JobFigures> {
        self.jobs.figures(facts)
    }
}

/// The figures of one feature at one moment. A new leader begins with empty figures.
#[async_trait]
pub trait ObservedFeature: Debug + Send + Sync {
    /// The figures of the next observation. They continue the outages and waits in these.
    async fn next(&self, survey: FeatureSurvey<'_>) -> Result<Arc<dyn ObservedFeature>, CallError>;

    /// The facts of each of its jobs. The observer derives their state, findings and series, and stores their losses.
    fn jobs(&self) -> Vec<JobFacts> {
        Vec::new()
    }

    /// The kind of the stored jobs behind [`jobs`](Self::jobs). The observer itself lists the stored jobs of other kinds.
    fn stored_kind(&self) -> Option<&'static str> {
        None
    }

    /// Its further findings, the worst of each id first. [The catalog](crate::health::CATALOG) has their ids.
    fn findings(&self, options: &ObserverOptions, now_ms: i64) -> Vec<Finding>;

    /// Adds its series to `/metrics/cluster`.
    fn add_series(&self, _metrics: &ClusterMetrics, _basis: SeriesBasis<'_>) {}

    /// Sets its gauges among the leader's own metrics.
    fn set_gauges(&self, _metrics: &Metrics, _now_ms: i64) {}

    /// Removes those gauges, when the node no longer observes.
    fn clear_gauges(&self, _metrics: &Metrics) {}

    /// Whether the feature judges the progress of the group with this stored id. The observer then never calls it stalled.
    fn watches_group(&self, _id: &str) -> bool {
        false
    }
}

/// The findings of all jobs and features, as many of each id as the core's checks report.
pub(super) fn findings(
    added: &ObservedAdditions,
    options: &ObserverOptions,
    now_ms: i64,
) -> Vec<Finding> {
    let mut found = added.jobs.findings(options);
    found.extend(added.features.iter().flat_map(|feature| feature.findings(options, now_ms)));
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    found.retain(|finding| {
        let count = counts.entry(finding.id.clone()).or_default();
        *count += 1;
        *count <= FINDINGS_PER_ID_MAX
    });
    found
}

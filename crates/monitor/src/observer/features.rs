//! The part of a feature in an observation.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use ottla_control_api::view::ClusterView;
use ottla_control_api::{CallError, ControlPlane, JobSummary};
use ottla_telemetry::Metrics;
use ottla_telemetry::metrics::ClusterMetrics;

use super::ObserverOptions;
use crate::health::Finding;
use crate::limits::FINDINGS_PER_ID_MAX;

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
}

/// The figures of one feature at one moment. A new leader begins with empty figures.
#[async_trait]
pub trait ObservedFeature: Debug + Send + Sync {
    /// The figures of the next observation. They continue the outages and waits in these.
    async fn next(&self, survey: FeatureSurvey<'_>) -> Result<Arc<dyn ObservedFeature>, CallError>;

    /// Its findings, the worst of each id first. [The catalog](crate::health::CATALOG) has their ids.
    fn findings(&self, options: &ObserverOptions, now_ms: i64) -> Vec<Finding>;

    /// Adds its series to `/metrics/cluster`.
    fn add_series(&self, _metrics: &ClusterMetrics, _options: &ObserverOptions, _now_ms: i64) {}

    /// Sets its gauges among the leader's own metrics.
    fn set_gauges(&self, _metrics: &Metrics, _now_ms: i64) {}

    /// Removes those gauges, when the node no longer observes.
    fn clear_gauges(&self, _metrics: &Metrics) {}

    /// Whether the feature judges the progress of the group with this stored id. The observer then never calls it stalled.
    fn watches_group(&self, _id: &str) -> bool {
        false
    }
}

/// The findings of all features, as many of each id as the core's checks report.
pub(super) fn findings(
    features: &[Arc<dyn ObservedFeature>],
    options: &ObserverOptions,
    now_ms: i64,
) -> Vec<Finding> {
    let mut found: Vec<Finding> =
        features.iter().flat_map(|feature| feature.findings(options, now_ms)).collect();
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    found.retain(|finding| {
        let count = counts.entry(finding.id.clone()).or_default();
        *count += 1;
        *count <= FINDINGS_PER_ID_MAX
    });
    found
}

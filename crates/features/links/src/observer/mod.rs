//! The links of the cluster, from their stored jobs and the configs of their topics.
//!
//! The age of a checkpoint says nothing: an idle link renews it only every ten minutes.

mod checks;

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use ottla_control_api::view::{ClusterView, TopicInfo};
use ottla_control_api::{
    CallError, ControlPlane, JobStatus, JobSummary, LINK_JOB_KIND, LinkHealth, MirrorConfigs,
    TypedCalls as _, queries,
};
use ottla_monitor::health::Finding;
use ottla_monitor::observer::{FeatureSurvey, ObservedFeature, ObserverOptions, seconds_since};
use ottla_telemetry::Metrics;

/// The state of a link's job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum LinkJobState {
    /// Only its mirrors are left.
    #[default]
    Deleted,
    /// By an operator, or by the switch of all its topics.
    Paused,
    /// No node has its lease.
    Unassigned,
    Running,
}

#[derive(Debug, Default)]
pub(super) struct ObservedLink {
    pub job: LinkJobState,
    pub health: LinkHealth,
    /// The last failure of its job, unless that has worked since.
    pub failure: Option<String>,
    /// The names of its mirrors.
    pub mirrors: Vec<String>,
    /// The mirrors that do not follow, each with its reason.
    pub stopped: BTreeMap<String, String>,
    /// The first of the consecutive observations in which its job should work and does not.
    pub down_since_ms: Option<i64>,
}

#[derive(Debug, Default)]
pub(super) struct ObservedLinks {
    pub by_name: BTreeMap<String, ObservedLink>,
    /// Whether a link was created or deleted since the previous observation.
    has_other_jobs: bool,
}

impl ObservedLink {
    /// The reason why it copies nothing, unless it is paused.
    pub fn error(&self) -> Option<&str> {
        let error = self.failure.as_deref().or(self.health.source_error.as_deref());
        error.filter(|_| self.job != LinkJobState::Paused)
    }

    fn is_switched(&self) -> bool {
        self.job == LinkJobState::Paused && self.mirrors.is_empty()
    }

    /// The reported lag, or the time for which the link has not reached its source.
    fn lag_seconds(&self, now_ms: i64) -> i64 {
        let is_cut_off = self.health.source_error.is_some() && self.job != LinkJobState::Paused;
        let contact = Some(self.health.contact.0).filter(|time| is_cut_off && *time > 0);
        let reported = (self.health.lag_ms / 1_000).cast_signed();
        let down = seconds_since(self.down_since_ms, now_ms);
        reported.saturating_add(down).max(seconds_since(contact, now_ms))
    }
}

impl ObservedLinks {
    /// The view is older than the list of jobs, so that a mirror is never newer than it.
    pub async fn survey(
        control: &dyn ControlPlane,
        view: &ClusterView,
        jobs: &[JobSummary],
    ) -> Result<Self, CallError> {
        let mut links = Self::default();
        view.topics.iter().for_each(|topic| links.add_topic(topic));
        for listed in jobs {
            if *listed.kind == *LINK_JOB_KIND
                && let Some(status) = control.ask(queries::job(listed.job)).await?
            {
                links.add_job(&status);
            }
        }
        Ok(links)
    }

    fn add_topic(&mut self, topic: &TopicInfo) {
        let Some(name) = topic.configs.get(MirrorConfigs::LINK) else { return };
        let link = self.by_name.entry(name.clone()).or_default();
        link.mirrors.push(topic.name.to_string());
        if let Some(reason) = topic.configs.get(MirrorConfigs::STOPPED) {
            link.stopped.insert(topic.name.to_string(), reason.clone());
        }
    }

    fn add_job(&mut self, JobStatus { entry, lease }: &JobStatus) {
        let link = self.by_name.entry(entry.definition.name.to_string()).or_default();
        link.job = match lease {
            _ if entry.is_paused => LinkJobState::Paused,
            None => LinkJobState::Unassigned,
            Some(_) => LinkJobState::Running,
        };
        link.health = LinkHealth::decode(&entry.checkpoint.bytes);
        link.failure = entry.failure.as_deref().map(str::to_owned);
    }

    /// Continues the outages of the previous observation.
    pub fn follow(&mut self, previous: &Self, time_ms: i64) {
        for (name, link) in &mut self.by_name {
            let is_down = match link.job {
                LinkJobState::Deleted | LinkJobState::Unassigned => true,
                LinkJobState::Paused => false,
                LinkJobState::Running => link.failure.is_some(),
            };
            let earlier = previous.by_name.get(name).and_then(|link| link.down_since_ms);
            link.down_since_ms = is_down.then(|| earlier.unwrap_or(time_ms));
        }
        let earlier_names = previous.with_jobs().map(|(name, _)| name);
        self.has_other_jobs = !self.with_jobs().map(|(name, _)| name).eq(earlier_names);
    }

    fn with_jobs(&self) -> impl Iterator<Item = (&String, &ObservedLink)> {
        self.by_name.iter().filter(|(_, link)| link.job != LinkJobState::Deleted)
    }
}

#[async_trait]
impl ObservedFeature for ObservedLinks {
    async fn next(&self, survey: FeatureSurvey<'_>) -> Result<Arc<dyn ObservedFeature>, CallError> {
        let mut links = Self::survey(survey.control, survey.view, survey.jobs).await?;
        links.follow(self, survey.time_ms);
        Ok(Arc::new(links))
    }

    fn findings(&self, _: &ObserverOptions, now_ms: i64) -> Vec<Finding> {
        checks::all(self, now_ms)
    }

    fn set_gauges(&self, metrics: &Metrics, now_ms: i64) {
        // A scrape between the two steps misses the series, so they are cleared only for a reason.
        if self.has_other_jobs {
            self.clear_gauges(metrics);
        }
        let metrics = metrics.jobs();
        for (name, link) in self.with_jobs() {
            let set = |value: i64| if link.is_switched() { 0 } else { value };
            let problems = usize::from(link.error().is_some())
                + link.stopped.len()
                + link.health.problems.len();
            let lag = i64::try_from(link.health.lag_records).unwrap_or(i64::MAX);
            metrics.link_lag.with([name]).set(set(lag));
            metrics.link_lag_seconds.with([name]).set(set(link.lag_seconds(now_ms)));
            metrics.link_problems.with([name]).set(set(problems as i64));
            metrics.link_paused.with([name]).set((link.job == LinkJobState::Paused).into());
        }
    }

    fn clear_gauges(&self, metrics: &Metrics) {
        let metrics = metrics.jobs();
        metrics.link_lag.clear();
        metrics.link_lag_seconds.clear();
        metrics.link_problems.clear();
        metrics.link_paused.clear();
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::TimestampMs;

    use super::*;

    fn links(job: LinkJobState, health: LinkHealth) -> ObservedLinks {
        let link = ObservedLink { job, health, mirrors: vec!["t".into()], ..Default::default() };
        ObservedLinks { by_name: [("east".to_owned(), link)].into(), ..Default::default() }
    }

    #[test]
    fn the_lag_grows_only_without_the_source_and_a_deleted_link_has_no_series() {
        let metrics = Metrics::new();
        let lag_seconds = || metrics.jobs().link_lag_seconds.with(["east"]).get();
        let health = LinkHealth { contact: TimestampMs(1_000), ..LinkHealth::default() };
        let idle = links(LinkJobState::Running, health.clone());
        idle.set_gauges(&metrics, 501_000);
        assert_eq!(lag_seconds(), 0);

        let health = LinkHealth { source_error: Some("refused".into()), ..health };
        let failing = links(LinkJobState::Running, health);
        failing.set_gauges(&metrics, 501_000);
        assert_eq!(lag_seconds(), 500);
        assert_eq!(metrics.jobs().link_problems.with(["east"]).get(), 1);

        let mut deleted = links(LinkJobState::Deleted, LinkHealth::default());
        deleted.follow(&failing, 511_000);
        deleted.set_gauges(&metrics, 511_000);
        assert!(!metrics.render().contains("link=\"east\""));
    }
}

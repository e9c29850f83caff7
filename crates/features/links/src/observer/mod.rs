//! The links of the cluster, from their stored jobs and the configs of their topics.
//!
//! The age of a checkpoint says nothing: an idle link renews it only every ten minutes.

mod checks;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::view::{ClusterView, TopicInfo};
use ottla_control_api::{
    CallError, ControlPlane, JobStatus, JobSummary, LINK_JOB_KIND, LINK_PART_SEPARATOR,
    MirrorConfigs, TypedCalls as _, queries,
};
use ottla_model::counted;
use ottla_monitor::health::Finding;
use ottla_monitor::observer::{
    FeatureSurvey, InputEnd, JobActivity, JobCounts, JobFacts, JobRules, ObservedFeature,
    ObserverOptions, seconds_since, suggested_command,
};
use ottla_telemetry::Metrics;

use crate::checkpoint::LinkCheckpoint;
use crate::limits::{LINK_UNASSIGNED_MAX, PARTITION_BYTES};
use crate::reports::EXPIRED;
use crate::settings::StoredLink;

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
    pub checkpoint: LinkCheckpoint,
    /// The facts that its stored job has by itself.
    pub stored: Option<JobFacts>,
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
    /// The reason why it does not copy everything, unless it is paused.
    pub fn error(&self) -> Option<&str> {
        let error = self.failure.as_deref().or(self.checkpoint.error());
        error.filter(|_| self.job != LinkJobState::Paused)
    }

    /// The things that it should copy and cannot. The gaps of its source are losses, which an operator acknowledges.
    pub fn problems(&self) -> impl Iterator<Item = &String> {
        let is_counted = self.checkpoint.progress.is_some();
        self.checkpoint
            .health
            .problems
            .iter()
            .filter(move |line| !(is_counted && line.ends_with(EXPIRED)))
    }

    fn knows_lag(&self) -> bool {
        self.job == LinkJobState::Running && self.failure.is_none() && self.checkpoint.knows_lag()
    }

    fn facts(&self) -> Option<JobFacts> {
        let mut facts = self.stored.clone()?;
        let LinkCheckpoint { health, progress, .. } = &self.checkpoint;
        match self.error() {
            _ if self.is_switched() => facts.activity = JobActivity::Stopped,
            Some(error) => facts.activity = JobActivity::failing(error),
            None if facts.activity == JobActivity::Working && !self.stopped.is_empty() => {
                let reason =
                    format!("it has stopped copying {}", counted(self.stopped.len(), "topic"));
                facts.activity = JobActivity::PartlyStopped(reason);
            }
            None => {}
        }
        // A worker of 0.4.0 reports no position, so nothing shows whether it moves.
        facts.is_held_back = progress.is_none();
        let progress = progress.clone();
        // Nothing measures the source of a stopped topic.
        facts.input = (self.knows_lag() && self.stopped.is_empty()).then(|| InputEnd {
            end: progress.as_ref().and_then(|progress| progress.end).unwrap_or(health.lag_records),
            lag: health.lag_records,
            overtaken: 0,
            waited: Some(Duration::from_millis(health.lag_ms)),
        });
        if let Some(progress) = progress {
            facts.position = Some(progress.position);
            facts.progress_ms = progress.moved.map(|time| time.0);
            facts.counts = JobCounts {
                series: progress.series,
                lost: progress.lost,
                last_loss: progress.last_loss(),
                last_loss_ms: progress.orphaned.map(|time| time.0),
                ..JobCounts::default()
            };
        }
        Some(facts)
    }

    fn is_switched(&self) -> bool {
        self.job == LinkJobState::Paused && self.mirrors.is_empty()
    }

    /// The reported lag, or the time for which the link has not reached its source.
    fn lag_seconds(&self, now_ms: i64) -> i64 {
        let is_cut_off =
            self.checkpoint.health.source_error.is_some() && self.job != LinkJobState::Paused;
        let contact = Some(self.checkpoint.health.contact.0).filter(|time| is_cut_off && *time > 0);
        let reported = (self.checkpoint.health.lag_ms / 1_000).cast_signed();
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
                && !listed.name.contains(LINK_PART_SEPARATOR)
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

    fn add_job(&mut self, status: &JobStatus) {
        let JobStatus { entry, lease } = status;
        let link = self.by_name.entry(entry.definition.name.to_string()).or_default();
        link.job = match lease {
            _ if entry.is_paused => LinkJobState::Paused,
            None => LinkJobState::Unassigned,
            Some(_) => LinkJobState::Running,
        };
        link.checkpoint = LinkCheckpoint::decode(&entry.checkpoint.bytes);
        link.stored = Some(stored_facts(status));
        link.failure = entry.failure.as_deref().map(str::to_owned);
    }

    /// Continues the outages of the previous observation.
    pub fn follow(&mut self, previous: &Self, time_ms: i64) {
        for (name, link) in &mut self.by_name {
            let is_down = match link.job {
                LinkJobState::Deleted | LinkJobState::Unassigned => true,
                LinkJobState::Paused => false,
                LinkJobState::Running => {
                    let is_blind = link.error().is_some() && !link.knows_lag();
                    // The time without contact counts by itself.
                    link.failure.is_some()
                        || (is_blind && link.checkpoint.health.source_error.is_none())
                }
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

fn stored_facts(status: &JobStatus) -> JobFacts {
    let definition = &status.entry.definition;
    let rules = JobRules {
        failing_id: "link_failing",
        failing_remedy: "repair the access to its source, or fail over if the source is lost",
        behind_id: "link_lagging",
        behind_remedy: "unless this is its first copy, raise its rate and its quota at the source, or add brokers",
        reports_lasting_failures: true,
        unassigned_time: LINK_UNASSIGNED_MAX,
        ..JobRules::new(LINK_JOB_KIND)
    };
    // Under a rate limit, one large response is followed by a long pause.
    let rate = StoredLink::decode(&definition.spec).ok().and_then(|link| link.settings.rate);
    let pause_seconds = rate.and_then(|rate| (PARTITION_BYTES as u64).checked_div(rate));
    JobFacts {
        command: suggested_command("link status", &definition.name, "link list"),
        usual_delay: Duration::from_secs(pause_seconds.unwrap_or(0)),
        ..JobFacts::of_stored(rules, &definition.name, status)
    }
}

#[async_trait]
impl ObservedFeature for ObservedLinks {
    async fn next(&self, survey: FeatureSurvey<'_>) -> Result<Arc<dyn ObservedFeature>, CallError> {
        let mut links = Self::survey(survey.control, survey.view, survey.jobs).await?;
        links.follow(self, survey.time_ms);
        Ok(Arc::new(links))
    }

    fn jobs(&self) -> Vec<JobFacts> {
        self.by_name.values().filter_map(ObservedLink::facts).collect()
    }

    fn stored_kind(&self) -> Option<&'static str> {
        Some(LINK_JOB_KIND)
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
            let problems =
                usize::from(link.error().is_some()) + link.stopped.len() + link.problems().count();
            let lag = i64::try_from(link.checkpoint.health.lag_records).unwrap_or(i64::MAX);
            match lag > 0 || link.knows_lag() || link.is_switched() {
                true => metrics.link_lag.with([name]).set(set(lag)),
                false => metrics.link_lag.remove([name]),
            }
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
    use ottla_control_api::LinkHealth;
    use ottla_model::TimestampMs;

    use super::*;

    fn links(job: LinkJobState, health: LinkHealth) -> ObservedLinks {
        let checkpoint = LinkCheckpoint { health, ..LinkCheckpoint::default() };
        let link =
            ObservedLink { job, checkpoint, mirrors: vec!["t".into()], ..Default::default() };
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
        assert!(!metrics.render().contains("ottla_link_lag_records{"), "it is unknown");
        assert_eq!(metrics.jobs().link_problems.with(["east"]).get(), 1);

        let mut deleted = links(LinkJobState::Deleted, LinkHealth::default());
        deleted.follow(&failing, 511_000);
        deleted.set_gauges(&metrics, 511_000);
        assert!(!metrics.render().contains("link=\"east\""));
    }
}

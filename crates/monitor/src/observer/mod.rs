//! The observer: the one place that measures lag, rates and cost.
//!
//! Every controller runs it, and it works while that controller leads. An observation surveys the state, takes the
//! activity of all nodes, and compares both with the previous observation.
//!
//! # One place
//!
//! The survey asks this controller alone, which answers only while a majority confirms it. So a controller that has lost
//! its term withdraws its figures when it learns that, and at the latest when its next observation fails.
//!
//! # Only losses are stored
//!
//! A new leader begins anew: plots are empty, counters start at 0, and a group or a job has to stall for the whole time
//! again. The records that jobs have lost or rejected are counted in documents.
//!
//! | Module | Job |
//! | --- | --- |
//! | `topics`, `skew`, `groups`, `namespaces`, `purge`, `totals` | the figures |
//! | `features` | the figures, findings and series that a feature adds |
//! | `jobs` | the status of all background jobs, from the facts that features report |
//! | `checks` | the findings, as pure functions of the figures |
//! | `series` | the metrics, within their bounds |

mod checks;
mod commands;
mod features;
mod groups;
mod jobs;
mod namespaces;
mod purge;
mod series;
mod skew;
#[cfg(test)]
mod tests;
mod topics;
mod totals;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_control_api::namespace_limits::{CrowdedShare, MetadataReport, NamespaceUsage};
use ottla_control_api::view::WatchEvent;
use ottla_control_api::watch::WatchStart;
use ottla_control_api::{
    CallError, ControlPlane, CrowdedTable, MirrorConfigs, SurveyedObjects, TransactionSummary,
    TypedCalls as _, queries,
};
use ottla_env::{Clock, compiled_once, delay, spawn_blocking};
use ottla_model::TopicId;
use ottla_telemetry::Metrics;
use ottla_telemetry::metrics::ClusterMetrics;
use serde::Serialize;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::{Instant, timeout};

use self::groups::ObservedGroups;
use self::jobs::{JobBasis, ObservedJobs};
use self::namespaces::ObservedNamespaces;
use self::purge::ObservedPurge;
use self::topics::ObservedTopics;
use crate::activity::NodeActivity;
use crate::health::{Diagnosis, Finding, NodeAnswer};
use crate::inspection::{InspectionReply, ObservedPage, ObservedPart, reply};
use crate::limits::{
    FIRST_OBSERVATION_WAIT, HISTORY_POINTS_MAX, LEADERSHIP_POLL, OBSERVATION_TIME_MAX, PAGE_BYTES,
};
use crate::prices::zone_crossings;
use crate::{BrokerReport, ClusterReporter};

pub use self::checks::is_notable;
pub use self::commands::command as suggested_command;
pub use self::features::{FeatureSurvey, ObservedFeature, SeriesBasis, SurveyedEnds};
pub use self::groups::{GroupFigures, GroupPast, LagPoint, TopicLagFigures, seconds_since};
pub use self::jobs::{
    GuardedJob, InputEnd, JobActivity, JobCounts, JobFacts, JobFigures, JobGuard, JobLossFigures,
    JobProgressFigures, JobRules, JobState, LossLedger,
};
pub use self::namespaces::{NamespaceFigures, RecordFigures, TagFigures};
pub use self::topics::TopicFigures;
pub use self::totals::{HistoryPoint, LevelFigures, StorageFigures};

/// The settings of the observer; see `[monitoring]`.
#[derive(Clone, Debug)]
pub struct ObserverOptions {
    /// The pause between two observations.
    pub interval: Duration,
    /// The least time after which a group is stalled.
    pub stall_time: Duration,
    /// Groups that never are, and jobs as `job:KIND/NAME`; a final `*` matches any rest.
    pub ignored_groups: Vec<String>,
    /// The age at which a transaction is stuck.
    pub transaction_time: Duration,
    /// Topics with series of their own.
    pub topics_max: usize,
    /// Pairs of a group and a topic with series.
    pub groups_max: usize,
    /// Partitions with series of their own, and as many committed offsets.
    pub partitions_max: usize,
}

/// The cluster at one moment.
#[derive(Debug, Default)]
struct Observation {
    time_ms: i64,
    /// Those that serve clients.
    brokers: Vec<BrokerReport>,
    /// How often an inline byte changes its zone.
    inline_crossings: f64,
    /// By node id.
    activities: BTreeMap<i32, NodeActivity>,
    topics: ObservedTopics,
    groups: ObservedGroups,
    namespaces: ObservedNamespaces,
    added: ObservedAdditions,
    objects: SurveyedObjects,
    purge: ObservedPurge,
    tables: Vec<CrowdedTable>,
    transactions: Vec<TransactionSummary>,
    request_rates: BTreeMap<&'static str, f64>,
    history: VecDeque<HistoryPoint>,
    findings: Vec<Finding>,
}

/// The figures about the work that is built on topics.
#[derive(Debug, Default)]
struct ObservedAdditions {
    features: Vec<Arc<dyn ObservedFeature>>,
    /// The shares of the metadata that are nearly used up.
    shares: Vec<CrowdedShare>,
    /// The topics that links write.
    mirrors: BTreeSet<TopicId>,
    jobs: ObservedJobs,
}

impl ObservedAdditions {
    /// The features and their jobs at the next observation.
    async fn next(
        &self,
        survey: FeatureSurvey<'_>,
        namespaces: &NamespaceUsage,
        options: &ObserverOptions,
    ) -> Result<Self, CallError> {
        let mut features = Vec::new();
        for feature in &self.features {
            features.push(feature.next(survey).await?);
        }
        let basis = JobBasis { previous: &self.jobs, namespaces, options, time_ms: survey.time_ms };
        let jobs = ObservedJobs::survey(survey, &features, basis).await?;
        Ok(Self { features, shares: Vec::new(), mirrors: BTreeSet::new(), jobs })
    }
}

/// Measures the cluster while this node's controller leads.
pub struct Observer {
    /// The empty figures of each feature.
    features: Vec<Arc<dyn ObservedFeature>>,
    options: ObserverOptions,
    clock: Clock,
    metrics: Arc<Metrics>,
    /// Tells whether the controller of this node leads. Empty on a node without one.
    leadership: OnceLock<Box<dyn Fn() -> bool + Send + Sync>>,
    latest: watch::Sender<Option<Arc<Observation>>>,
    /// One set of series is in memory at a time, however many scrapers ask.
    rendering: Arc<Semaphore>,
    /// Ends the pause before the next observation.
    is_renewal_wanted: Notify,
}

impl Observer {
    /// An observer without an observation.
    pub fn new(
        options: ObserverOptions,
        features: Vec<Arc<dyn ObservedFeature>>,
        clock: Clock,
        metrics: Arc<Metrics>,
    ) -> Arc<Self> {
        let latest = watch::Sender::new(None);
        let rendering = Arc::new(Semaphore::new(1));
        Arc::new(Self {
            features,
            options,
            clock,
            metrics,
            leadership: OnceLock::new(),
            latest,
            rendering,
            is_renewal_wanted: Notify::new(),
        })
    }

    /// Follows the leadership of this node's controller from now on.
    pub fn follow(&self, leadership: Box<dyn Fn() -> bool + Send + Sync>) {
        self.leadership.get_or_init(|| leadership);
    }

    /// Observes whenever `local`, the controller of this node, leads. Never returns.
    #[compiled_once]
    pub async fn run(&self, local: Arc<dyn ControlPlane>, reporter: ClusterReporter) {
        let reporter = ClusterReporter { control: local, ..reporter };
        loop {
            self.until_leading(true).await;
            tokio::select! {
                biased;
                () = self.until_leading(false) => {}
                () = Box::pin(self.observe_repeatedly(&reporter)) => {}
            }
            self.withdraw();
        }
    }

    fn is_leading(&self) -> bool {
        self.leadership.get().is_some_and(|leads| leads())
    }

    async fn until_leading(&self, is_leading: bool) {
        while self.is_leading() != is_leading {
            delay(LEADERSHIP_POLL).await;
        }
    }

    async fn observe_repeatedly(&self, reporter: &ClusterReporter) {
        let added = ObservedAdditions { features: self.features.clone(), ..Default::default() };
        let mut previous = Arc::new(Observation { added, ..Observation::default() });
        loop {
            let observed = timeout(OBSERVATION_TIME_MAX, self.observe(reporter, &previous)).await;
            match observed.unwrap_or_else(|_| Err(CallError::Unavailable("timed out".to_owned()))) {
                Ok(observation) => {
                    previous = Arc::new(observation);
                    self.latest.send_replace(Some(Arc::clone(&previous)));
                }
                Err(error) => {
                    tracing::debug!(%error, "cannot observe the cluster");
                    self.withdraw();
                }
            }
            // At a start, the leader is a moment ahead of the brokers.
            let is_early = previous.brokers.is_empty() && previous.history.len() < 3;
            let pause = if is_early { LEADERSHIP_POLL } else { self.options.interval };
            // Renewals can shorten the pause only this far.
            delay(LEADERSHIP_POLL).await;
            let rest = pause.saturating_sub(LEADERSHIP_POLL);
            let _elapsed = timeout(rest, self.is_renewal_wanted.notified()).await;
        }
    }

    async fn observe(
        &self,
        reporter: &ClusterReporter,
        previous: &Observation,
    ) -> Result<Observation, CallError> {
        let (control, options) = (&*reporter.control, &self.options);
        let mut facts = reporter.facts_with_activity().await?;
        let mut seen = Observation { time_ms: self.clock.now().0, ..Observation::default() };
        for answer in facts.answers.values_mut() {
            if let NodeAnswer::Report(report) = answer {
                seen.activities.extend(report.activity.take().map(|taken| (report.node, *taken)));
            }
        }
        if let Ok(leader) = &facts.leader {
            let zones = seen.activities.values().map(|activity| activity.zone.as_str());
            seen.inline_crossings = zone_crossings(leader.cluster.controllers.len(), zones);
            seen.brokers.clone_from(&leader.cluster.brokers);
            seen.brokers.retain(|one| one.state == "serving" && !one.endpoints.is_empty());
        }
        seen.topics = ObservedTopics::survey(control).await?;
        seen.topics.add_traffic(&previous.topics, &seen.activities, options.topics_max);
        // Only a view has the configs of topics.
        let Some(WatchEvent::Reset(view)) = control.watch(WatchStart::default()).next().await
        else {
            return Err(CallError::ShuttingDown);
        };
        let jobs = control.ask(queries::jobs()).await?;
        let MetadataReport { usage, crowded } = control.ask(queries::metadata_report()).await?;
        let time_ms = seen.time_ms;
        let survey =
            FeatureSurvey { control, view: &view, jobs: &jobs, time_ms, topics: &seen.topics };
        seen.added = previous.added.next(survey, &usage, options).await?;
        seen.topics.hot_partitions = skew::hot_partitions(&seen, previous);
        for mirror in
            view.topics.iter().filter(|topic| topic.configs.contains_key(MirrorConfigs::LINK))
        {
            seen.added.mirrors.insert(mirror.id);
            // Its link chooses the partitions that it copies first.
            seen.topics.hot_partitions.remove(mirror.name.as_str());
        }
        let basis = groups::GroupBasis {
            topics: &seen.topics,
            mirrors: &seen.added.mirrors,
            features: &seen.added.features,
            previous: &previous.groups,
            options,
            time_ms: seen.time_ms,
            now: Instant::now(),
        };
        seen.groups = ObservedGroups::survey(control, &basis).await?;
        seen.objects = control.survey_objects().await?;
        seen.purge = previous.purge.survey(control).await?;
        seen.tables = control.crowded_tables().await?;
        seen.transactions = control.transactions(None, true).await?;
        seen.average_requests(previous);
        seen.added.shares = crowded;
        let topics = view.topics.iter().map(Arc::as_ref);
        seen.namespaces =
            ObservedNamespaces::of(&seen, topics, usage, &previous.namespaces, options.topics_max);
        seen.namespaces
            .add_charges(namespaces::survey_charges(control).await?, seen.has_local_store());
        seen.history = extended(&previous.history, seen.history_point());
        seen.findings = checks::all(&seen, options);
        facts.observed.clone_from(&seen.findings);
        series::set_gauges(self.metrics.monitor(), &seen, &Diagnosis::of(&facts));
        for feature in &seen.added.features {
            feature.set_gauges(&self.metrics, seen.time_ms);
        }
        Ok(seen)
    }

    fn withdraw(&self) {
        self.latest.send_replace(None);
        series::clear_gauges(self.metrics.monitor());
        self.features.iter().for_each(|feature| feature.clear_gauges(&self.metrics));
    }

    /// Converts the series of topics and groups, off the serving threads. `None` unless this node observes.
    pub async fn series<T: Send + 'static>(&self, convert: fn(&ClusterMetrics) -> T) -> Option<T> {
        let turn = Arc::clone(&self.rendering).acquire_owned().await.ok()?;
        let seen = self.latest.borrow().clone().filter(|_| self.is_leading())?;
        let options = self.options.clone();
        let work = move || {
            let _turn = turn;
            convert(&series::named(&seen, &options))
        };
        spawn_blocking(work).await.ok()
    }

    /// Answers from the last observation.
    pub async fn answer(&self, part: ObservedPart) -> InspectionReply {
        let mut latest = self.latest.subscribe();
        let first = timeout(FIRST_OBSERVATION_WAIT, latest.wait_for(Option::is_some)).await;
        let seen = first.ok().and_then(|seen| seen.ok()?.clone());
        let seen = seen.ok_or("the leader has not observed the cluster yet")?;
        match part {
            ObservedPart::Findings => reply(&seen.findings),
            ObservedPart::History => reply(&seen.history),
            ObservedPart::Storage => reply(&seen.storage()),
            ObservedPart::Topics(from) => {
                page(seen.topics.by_name.range(from..).map(|(name, one)| (name, &one.figures, 0)))
            }
            ObservedPart::Topic(name) => {
                reply(&seen.topics.by_name.get(&name).map(|one| &one.figures))
            }
            ObservedPart::Groups(from) => page(
                seen.groups
                    .by_id
                    .range(from..)
                    .map(|(id, one)| (id, &one.figures, one.figures.topics.len())),
            ),
            ObservedPart::Group(id) => reply(&seen.groups.past(&id)),
            ObservedPart::Jobs(from) => {
                // The texts of a job weigh as much as this many topics of a group.
                page(seen.added.jobs.from(from).map(|(key, job)| (key, job, 20)))
            }
            ObservedPart::Renewal => {
                let asked_ms = self.clock.now().0;
                self.is_renewal_wanted.notify_one();
                let is_new = |seen: &Option<Arc<Observation>>| {
                    seen.as_ref().is_some_and(|seen| seen.time_ms >= asked_ms)
                };
                drop(timeout(FIRST_OBSERVATION_WAIT, latest.wait_for(is_new)).await);
                reply(&())
            }
            ObservedPart::Namespaces(from) => {
                let namespaces = seen.namespaces.by_name.range(from..);
                page(namespaces.map(|(name, observed)| {
                    (name, &observed.figures, 2 + 4 * observed.figures.tags.len())
                }))
            }
            ObservedPart::Namespace { name, id } => {
                let named = seen.namespaces.by_name.get(&name);
                reply(
                    &named
                        .filter(|observed| observed.standing.id.to_string() == id)
                        .map(|observed| &observed.figures),
                )
            }
        }
    }
}

/// The first items of a list. Each comes with its key, and the number of topics in it.
fn page<'a, T: Serialize>(items: impl Iterator<Item = (&'a String, T, usize)>) -> InspectionReply {
    const ITEM_BYTES: usize = 200;
    let mut page: ObservedPage<T> = (Vec::new(), None);
    let mut bytes = 0;
    for (key, item, topics) in items {
        if bytes >= PAGE_BYTES {
            page.1 = Some(key.clone());
            break;
        }
        bytes += key.len() + ITEM_BYTES * (1 + topics);
        page.0.push(item);
    }
    reply(&page)
}

/// Whether a name is that of a pattern. A final `*` in the pattern matches any rest.
fn matches_name(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == name, |start| name.starts_with(start))
}

/// A plot with one more point.
fn extended<T: Clone>(points: &VecDeque<T>, point: T) -> VecDeque<T> {
    let surplus = (points.len() + 1).saturating_sub(HISTORY_POINTS_MAX);
    points.iter().skip(surplus).cloned().chain([point]).collect()
}

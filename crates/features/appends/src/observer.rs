//! The jobs that run outside the cluster, and store their position in it: outbox relays, and the endpoints of steps.
//!
//! Each stores a [`WorkerReport`] with its position. The end of a step input is that of its topics. The cluster cannot see
//! the database of a relay, so a relay reports that end itself, and must keep reporting.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ottla_control_api::CallError;
use ottla_format::command::DocumentRange;
use ottla_format::owned::{
    DocumentEntry, OwnerHead, OwnerKeys, ProgressUnit, STEP_HEAD_KEY, STEP_INPUT_KIND,
    STEP_OUTPUT_KIND, WorkerReport,
};
use ottla_model::AppliedIndex;
use ottla_monitor::health::Finding;
use ottla_monitor::observer::{
    FeatureSurvey, InputEnd, JobActivity, JobCounts, JobFacts, JobGuard, JobRules, ObservedFeature,
    ObserverOptions, suggested_command,
};

use crate::api::epoch_of_head;
use crate::limits::{RELAY_SILENCE_MAX, STEP_INPUT_DELAY};
use crate::{SOURCE_KEY, SOURCE_KIND, listed_summary, step_losses};

const SILENT: &str =
    "its relay has stopped reporting: it has ended, hangs, or cannot reach the cluster";

/// A transactional id of one of those kinds.
#[derive(Clone, Debug)]
struct ObservedOwner {
    revision: AppliedIndex,
    /// The time of its last change: by the observer's own clock, unless that change is older than the leader.
    changed_ms: i64,
    report: Option<WorkerReport>,
    /// Whether the present writer has stored the report.
    is_current: bool,
}

#[derive(Debug, Default)]
pub(super) struct ObservedWorkers {
    /// By stored id. The documents of an id are read again only after a change.
    owners: BTreeMap<String, ObservedOwner>,
    jobs: Vec<JobFacts>,
    findings: Vec<Finding>,
}

/// The head of an id.
struct ListedOwner<'a> {
    keys: OwnerKeys<'a>,
    revision: AppliedIndex,
    head: OwnerHead,
}

impl<'a> ListedOwner<'a> {
    fn of(entry: &'a DocumentEntry) -> Option<Self> {
        let head = OwnerHead::decode(&entry.value).ok()?;
        let is_wanted = [SOURCE_KIND, STEP_INPUT_KIND, STEP_OUTPUT_KIND].contains(&&*head.kind);
        let keys = OwnerKeys::of_head(&entry.key).filter(|_| is_wanted)?;
        Some(Self { keys, revision: entry.revision, head })
    }

    /// The documents with its epoch, and with its report.
    fn ranges(&self) -> [DocumentRange; 2] {
        let first = if *self.head.kind == *SOURCE_KIND { SOURCE_KEY } else { STEP_HEAD_KEY };
        [first, WorkerReport::KEY].map(|key| DocumentRange::Key(self.keys.document(key)))
    }

    fn observed(&self, documents: &[Vec<DocumentEntry>], changed_ms: i64) -> ObservedOwner {
        let value = |index: usize| Some(&*documents.get(index)?.first()?.value);
        let (epoch, report) = match listed_summary(self.keys.0, value(0)) {
            Some(source) if *self.head.kind == *SOURCE_KIND => {
                (Some(source.epoch), WorkerReport::decode(&source.note))
            }
            _ => (value(0).and_then(epoch_of_head), value(1).and_then(WorkerReport::decode)),
        };
        let is_current = report.as_ref().is_some_and(|report| Some(report.epoch) == epoch);
        ObservedOwner { revision: self.revision, changed_ms, report, is_current }
    }

    /// `None` for the source of an application.
    fn facts(&self, owner: &ObservedOwner, survey: FeatureSurvey<'_>) -> Option<JobFacts> {
        let id = self.keys.0;
        let rules = match &*self.head.kind {
            STEP_INPUT_KIND => JobRules {
                behind_remedy: "check that its engine runs and commits steps, or delete an unused input",
                ..JobRules::new("step-input")
            },
            STEP_OUTPUT_KIND => JobRules::new("step-output"),
            _ if owner.report.is_some() => JobRules {
                failing_remedy: "start or repair the relay; the database keeps its WAL meanwhile",
                ..JobRules::new("outbox")
            },
            _ => return None,
        };
        let mut facts = JobFacts {
            guard: JobGuard::TransactionalId(id.to_owned()),
            command: suggested_command("source describe", id, "source list"),
            counts: owner.report.as_ref().map(counts_of).unwrap_or_default(),
            ..JobFacts::new(rules, id)
        };
        let Some(report) = owner.report.as_ref().filter(|_| owner.is_current) else {
            return Some(JobFacts { progress_ms: Some(self.head.changed.0), ..facts });
        };
        facts.unit = report.unit;
        facts.position = Some(report.position);
        facts.progress_ms = report.progress_time.map(|time| time.0);
        match &*self.head.kind {
            STEP_INPUT_KIND => {
                facts.usual_delay = STEP_INPUT_DELAY;
                facts.input = self.input_of_topics(report, survey);
                // The view is newer than the offsets, so it tells a deleted topic from a new one.
                facts.is_input_deleted = facts.input.is_none()
                    && self
                        .head
                        .held
                        .iter()
                        .any(|id| survey.view.topics.iter().all(|topic| topic.id != *id));
            }
            SOURCE_KIND => {
                let silence_ms = survey.time_ms.saturating_sub(owner.changed_ms).max(0);
                let is_silent =
                    Duration::from_millis(silence_ms.unsigned_abs()) > RELAY_SILENCE_MAX;
                facts.input = report.end.filter(|_| !is_silent).map(|end| input_of(report, end));
                facts.activity = relay_activity(report, is_silent.then_some(owner.changed_ms));
            }
            _ => {}
        }
        Some(facts)
    }

    /// The report has only the sum of its positions, so the deleted offsets ahead of it are a lower bound.
    fn input_of_topics(
        &self,
        report: &WorkerReport,
        survey: FeatureSurvey<'_>,
    ) -> Option<InputEnd> {
        let mut end: u64 = 0;
        let mut start: u64 = 0;
        for topic in &self.head.held {
            let offsets = survey.offsets(*topic)?;
            end = end.saturating_add(offsets.input_from(&[]).end);
            start = offsets.log_starts().map(i64::unsigned_abs).fold(start, u64::saturating_add);
        }
        Some(InputEnd { overtaken: start.saturating_sub(report.position), ..input_of(report, end) })
    }
}

fn counts_of(report: &WorkerReport) -> JobCounts {
    let dropped =
        "its engine has repeated a step with more records, after a later step was written";
    JobCounts {
        series: report.series,
        accepted: report.accepted,
        rejected: report.rejected,
        lost: report.lost,
        last_loss: (report.unit == ProgressUnit::Steps).then(|| dropped.to_owned()),
        last_loss_ms: None,
    }
}

fn input_of(report: &WorkerReport, end: u64) -> InputEnd {
    let end = end.max(report.position);
    InputEnd { end, lag: end - report.position, ..InputEnd::default() }
}

fn relay_activity(report: &WorkerReport, silent_since_ms: Option<i64>) -> JobActivity {
    let reason = match (&report.failure, silent_since_ms) {
        (None, None) => return JobActivity::Working,
        (None, Some(_)) => SILENT.to_owned(),
        (Some(failure), None) => failure.clone(),
        (Some(failure), Some(_)) => {
            format!("its relay has stopped reporting after this error: {failure}")
        }
    };
    JobActivity::Failing { reason, since_ms: silent_since_ms }
}

#[async_trait]
impl ObservedFeature for ObservedWorkers {
    async fn next(&self, survey: FeatureSurvey<'_>) -> Result<Arc<dyn ObservedFeature>, CallError> {
        let heads = survey.documents(vec![OwnerKeys("").heads()]).await?.concat();
        let listed: Vec<ListedOwner<'_>> = heads.iter().filter_map(ListedOwner::of).collect();
        let unchanged = |owner: &ListedOwner<'_>| {
            self.owners.get(owner.keys.0).filter(|known| known.revision == owner.revision)
        };
        let changed = listed.iter().filter(|owner| unchanged(owner).is_none());
        let ranges = changed.flat_map(ListedOwner::ranges).collect();
        let documents = survey.documents(ranges).await?;
        let mut documents = documents.chunks(2);
        let mut next = Self::default();
        for owner in &listed {
            let observed = unchanged(owner).cloned().unwrap_or_else(|| {
                let is_known = self.owners.contains_key(owner.keys.0);
                let changed_ms = if is_known { survey.time_ms } else { owner.head.changed.0 };
                owner.observed(documents.next().expect("each changed id was read"), changed_ms)
            });
            next.jobs.extend(owner.facts(&observed, survey));
            next.owners.insert(owner.keys.0.to_owned(), observed);
        }
        let inputs = listed.iter().filter(|owner| *owner.head.kind == *STEP_INPUT_KIND);
        let inputs: Vec<_> = inputs.map(|owner| (owner.keys, &owner.head)).collect();
        next.findings = step_losses::findings(survey, &inputs).await?;
        Ok(Arc::new(next))
    }

    fn jobs(&self) -> Vec<JobFacts> {
        self.jobs.clone()
    }

    fn findings(&self, _: &ObserverOptions, _: i64) -> Vec<Finding> {
        self.findings.clone()
    }
}

//! The links of a cluster, through the admin listener of one of its brokers.
//!
//! A node answers each request within its time limit. Longer work repeats a request, so the caller can stop at any point.

use std::time::Duration;

use ottla_admin::api::NoFields;
use ottla_client::admin::NodeClient;
use ottla_client::failure::{Failure, FailureKind};
use ottla_client::limits::LONG_ANSWER_WITHIN;
use ottla_config::show_duration;
use ottla_env::{compiled_once, delay};
use ottla_model::{counted, printable};
use ottla_operations::progress::{self, StepUnit};
use serde::de::IgnoredAny;
use tokio::time::Instant;

use crate::LinkDefinition;
use crate::api::{self, LinkCreation, SwitchedTopics, VerifiedTopics};
use crate::reports::{
    CreateLinkOptions, CreatedLink, LinkPhase, LinkPlan, LinkStatus, LinkSummary, LinkedTopicState,
    SwitchReport, VerifyStep,
};

/// The pause between two looks at a link, each of which asks its source.
const LINK_POLL_PAUSE: Duration = Duration::from_secs(1);

/// The differences that the verification of a link describes. It counts all.
const LINK_DIFFERENCES_MAX: usize = 100;

/// The lag at which a link counts as keeping up with running producers.
const LINK_RECENT_LAG_MAX: Duration = Duration::from_secs(5);

/// The operations on links, at one node.
#[derive(Clone)]
pub struct LinkClient(NodeClient);

impl LinkClient {
    /// The client of this node's admin listener.
    pub fn new(node: NodeClient) -> Self {
        Self(node.waiting_up_to(LONG_ANSWER_WITHIN))
    }

    /// All links, the oldest first.
    pub async fn list(&self) -> Result<Vec<LinkSummary>, Failure> {
        Ok(self.0.ask(api::LIST_LINKS, &NoFields {}).await?.links)
    }

    /// The work that a link would do. It changes nothing.
    pub async fn plan(&self, definition: &LinkDefinition) -> Result<LinkPlan, Failure> {
        self.0.ask(api::PLAN_LINK, definition).await
    }

    /// Whether a link with this definition exists, credentials included. The source is not asked.
    pub async fn exists(&self, definition: &LinkDefinition) -> Result<bool, Failure> {
        Ok(self.0.ask(api::COMPARE_LINK, definition).await?.is_equal)
    }

    /// Creates a link. A repetition changes nothing.
    pub async fn create(
        &self,
        definition: &LinkDefinition,
        options: CreateLinkOptions,
    ) -> Result<CreatedLink, Failure> {
        let LinkDefinition { name, settings, client } = definition.clone();
        let CreateLinkOptions { replace, reverse } = options;
        self.0
            .ask(api::CREATE_LINK, &LinkCreation { name, settings, client, replace, reverse })
            .await
    }

    /// A link with its topics and its lag.
    pub async fn status(&self, name: &str) -> Result<LinkStatus, Failure> {
        self.0.ask_about(api::GET_LINK, name, &NoFields {}).await
    }

    /// Pauses a link, or resumes it.
    pub async fn set_paused(&self, name: &str, is_paused: bool) -> Result<(), Failure> {
        let operation = if is_paused { api::PAUSE_LINK } else { api::RESUME_LINK };
        self.0.ask_as::<_, _, IgnoredAny>(operation, Some(name), &NoFields {}).await.map(drop)
    }

    /// Deletes a link, and returns the topics that stay read-only.
    pub async fn delete(&self, name: &str) -> Result<Vec<String>, Failure> {
        Ok(self.0.ask_about(api::DELETE_LINK, name, &NoFields {}).await?.read_only_topics)
    }

    /// Waits until a link has all topics and records of its source, or cannot get them, or `within` has passed.
    /// Returns the last status, and the reason why it is incomplete.
    pub async fn until_copied(
        &self,
        name: &str,
        within: Duration,
    ) -> Result<(LinkStatus, Result<(), Failure>), Failure> {
        let began = Instant::now();
        loop {
            let status = self.status(name).await?;
            let backlog = match backlog(&status, began.elapsed()) {
                Ok(Some(backlog)) => backlog,
                ended => return Ok((status, ended.map(drop))),
            };
            if began.elapsed() + LINK_POLL_PAUSE >= within {
                let waited =
                    show_duration(Duration::from_secs(within.as_secs_f64().round() as u64));
                let failure = Failure::of_lines(&[format!("timed out after {waited}: {backlog}")]);
                return Ok((status, Err(failure.with_kind(FailureKind::TimedOut))));
            }
            if status.is_current {
                progress::begin_counted(&backlog, StepUnit::Records, status.source_records);
                progress::advance(status.source_records.saturating_sub(status.link.lag_records));
            } else {
                progress::begin(backlog);
            }
            delay(LINK_POLL_PAUSE).await;
        }
    }

    /// Makes these topics of a link writable, or all, once the source is quiet and all is copied.
    #[compiled_once]
    pub async fn promote(&self, name: &str, topics: &[String]) -> Result<SwitchReport, Failure> {
        let body = SwitchedTopics { topics: topics.to_vec() };
        let mut reason = "checking that the source is quiet".to_owned();
        let mut sum = SwitchReport::default();
        loop {
            progress::begin(&reason);
            let mut report: SwitchReport = match self
                .0
                .ask_about(api::PROMOTE_LINK, name, &body)
                .await
            {
                Err(failure) if failure.is_timeout() => {
                    let text = format!(
                        "timed out while {reason}; {} switched so far, and the last attempt may have switched more: \
                         repeat the command, or see `ottla link status {name}`",
                        counted(sum.switched.len() + sum.switched_earlier.len(), "topic")
                    );
                    return Err(Failure::of_lines(&[text]).with_kind(FailureKind::TimedOut));
                }
                attempt => attempt?,
            };
            report.switched_earlier.retain(|topic| !sum.switched.contains(topic));
            report.switched.splice(..0, sum.switched);
            sum.may_be_missing.retain(|line| !report.may_be_missing.contains(line));
            report.may_be_missing.splice(..0, sum.may_be_missing);
            let Some(waiting_for) = &report.waiting_for else { return Ok(report) };
            reason = format!("waiting: {waiting_for}");
            sum = report;
            progress::begin(&reason);
            delay(LINK_POLL_PAUSE).await;
        }
    }

    /// Makes these topics of a link writable, or all, without its source.
    #[compiled_once]
    pub async fn fail_over(&self, name: &str, topics: &[String]) -> Result<SwitchReport, Failure> {
        self.0
            .ask_about(api::FAIL_OVER_LINK, name, &SwitchedTopics { topics: topics.to_vec() })
            .await
    }

    /// Compares these topics of a link, or all, with their source. Returns the sum of all steps.
    #[compiled_once]
    pub async fn verify(&self, name: &str, topics: &[String]) -> Result<VerifyStep, Failure> {
        let mut sum = VerifyStep::default();
        progress::begin("comparing");
        loop {
            let body = VerifiedTopics { topics: topics.to_vec(), cursor: sum.next.clone() };
            let step = self.0.ask_about(api::VERIFY_LINK, name, &body).await?;
            add_step(&mut sum, step);
            let Some(next) = &sum.next else { return Ok(sum) };
            let equal = counted(sum.equal_records, "equal record");
            progress::begin(format!("comparing topic {}: {equal} so far", next.topic));
        }
    }
}

/// The work that a link has left, for people. It fails if no wait would end it.
///
/// A link stays a moment behind running producers, so recent records that were written during the wait are no backlog.
fn backlog(status: &LinkStatus, waited: Duration) -> Result<Option<String>, Failure> {
    let LinkSummary { name, state, lag_records, lag_seconds, error, .. } = &status.link;
    let topics = |state| status.topics.iter().filter(move |topic| topic.state == state);
    let unhealthy =
        |text: String| Err(Failure::new(printable(&text)).with_kind(FailureKind::Unhealthy));
    if let Some(topic) = topics(LinkedTopicState::Stopped).next() {
        let reason = topic.reason.as_deref().unwrap_or_default();
        return unhealthy(format!("topic {} has stopped: {reason}", topic.name));
    }
    let pending = topics(LinkedTopicState::Pending).count();
    let recent = waited.min(LINK_RECENT_LAG_MAX).as_secs_f64();
    let keeps_up = *lag_seconds > 0.0 && *lag_seconds < recent;
    Ok(match state {
        LinkPhase::Switched => None,
        LinkPhase::Paused => {
            return unhealthy(format!("link {name} is paused; run `ottla link resume {name}`"));
        }
        _ if !status.is_current => error.clone().or(Some("the source has not answered".to_owned())),
        _ if !status.link.is_lag_known => Some("the source denies DESCRIBE on a topic".to_owned()),
        _ if pending > 0 => Some(format!("{} to create", counted(pending, "topic"))),
        _ if *lag_records == 0 || keeps_up => None,
        _ => Some(format!("{} and {lag_seconds:.1} s behind", counted(lag_records, "record"))),
    })
}

fn add_step(sum: &mut VerifyStep, step: VerifyStep) {
    sum.equal_records = sum.equal_records.saturating_add(step.equal_records);
    sum.different_records = sum.different_records.saturating_add(step.different_records);
    sum.compacted_records = sum.compacted_records.saturating_add(step.compacted_records);
    sum.uncompared_records = sum.uncompared_records.saturating_add(step.uncompared_records);
    sum.differences.extend(step.differences);
    sum.differences.truncate(LINK_DIFFERENCES_MAX);
    sum.next = step.next;
}

//! Promotion and failover: mirrors become writable.
//!
//! Each topic switches with one command, which also has its last offsets of groups. So no late command of the worker
//! replaces them. A switch of all topics then pauses the link.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{JobStatus, LinkHealth, MirrorConfigs};
use ottla_env::{compiled_once, delay};
use ottla_format::command::{CopiedGroup, MirrorChange};
use ottla_model::{AclOperation, Offset, TopicId, printable};
use ottla_service::{Caller, MirrorService, Service};

use super::plan::ONLY_AT_OTTLA;
use super::status::MeasuredLag;
use super::{Links, find, job_of, named_topics};
use crate::checkpoint::LinkCheckpoint;
use crate::configs::copy_configs;
use crate::error::{LinkError, LinkErrorKind, LinkResult};
use crate::extras::{ExtrasTarget, copy_extras};
use crate::groups::copied_groups;
use crate::inventory::{LinkInventory, MirroredTopic, conflict, pending_check, stop_notice};
use crate::limits::{CALLS_AT_ONCE, QUIET_TIME};
use crate::reports::{EXPIRED, SwitchReport};
use crate::source::{LATEST, SourceCluster};

/// All that changes while applications use some topics of the source.
#[derive(PartialEq)]
struct SourceActivity {
    ends: Vec<Offset>,
    groups: Vec<CopiedGroup>,
    /// A group with an open transaction.
    unstable: Option<String>,
    /// The groups that cannot be copied.
    problems: Vec<String>,
}

impl Links {
    /// One attempt to promote these topics of a link, or all. It takes some seconds, and switches all or nothing.
    #[compiled_once]
    pub async fn promote(
        &self,
        caller: &Caller,
        name: &str,
        topics: &[String],
    ) -> Result<SwitchReport, LinkError> {
        let mirrors = self.service.mirrors(caller, AclOperation::Alter)?;
        let found = find(&mirrors, name).await?;
        let mut wanted = named_topics(&mirrors, name, topics).await?;
        let has_topics = !wanted.is_empty();
        wanted.retain(|topic| topic.settings.is_mirrored);
        let is_whole = topics.is_empty();
        let mut report = SwitchReport::default();
        if !wanted.is_empty() || (is_whole && !(has_topics && found.status.entry.is_paused)) {
            let mut source = SourceCluster::new(&self.open(&found)?);
            let promotion = Promotion {
                service: &self.service,
                mirrors: &mirrors,
                wanted: &wanted,
                is_whole,
                job: &found.status,
            };
            report = match Box::pin(promotion.attempt(&mut source)).await {
                Err(error) if error.kind == LinkErrorKind::Source => {
                    waiting(format!("{error}; `ottla link failover` needs no source"))
                }
                attempted => attempted?,
            };
        }
        if report.waiting_for.is_none() {
            if is_whole {
                self.service.set_job_paused(caller, found.job, true).await?;
            }
            mirrors.confirm().await?;
        }
        Ok(report)
    }

    /// Makes these topics of a link writable, or all, without a request to the source. The link may be deleted.
    #[compiled_once]
    pub async fn fail_over(
        &self,
        caller: &Caller,
        name: &str,
        topics: &[String],
    ) -> Result<SwitchReport, LinkError> {
        let mirrors = self.service.mirrors(caller, AclOperation::Alter)?;
        let job = job_of(&mirrors, name).await;
        if let Some((job, _)) = job.as_ref().ok().filter(|_| topics.is_empty()) {
            // First, so that the worker creates no further mirror.
            self.service.set_job_paused(caller, *job, true).await?;
        }
        let mut wanted = named_topics(&mirrors, name, topics).await?;
        let job = match job {
            Ok((_, status)) => Some(status),
            Err(error) if error.kind == LinkErrorKind::NotFound && !wanted.is_empty() => None,
            Err(error) => return Err(error),
        };
        wanted.retain(|topic| topic.settings.is_mirrored);
        let positions = mirrors.positions(&wanted).await?;
        let aborted_transactions = positions.values().map(|position| position.open.len()).sum();
        let switched = switch(&mirrors, &name.into(), &wanted, &[]).await?;
        mirrors.confirm().await?;
        let mut report = SwitchReport { switched, aborted_transactions, ..SwitchReport::default() };
        if !wanted.is_empty() {
            let health = job.map(|job| LinkCheckpoint::decode(&job.entry.checkpoint.bytes));
            report.may_be_missing =
                losses(health.unwrap_or_default(), &wanted, self.service.now().0);
        }
        Ok(report)
    }
}

struct Promotion<'a> {
    service: &'a Service,
    mirrors: &'a MirrorService,
    /// The mirrors to switch.
    wanted: &'a [Arc<TopicInfo>],
    /// Whether it also waits for the topics that the link has not created yet.
    is_whole: bool,
    job: &'a JobStatus,
}

impl Promotion<'_> {
    async fn attempt(&self, source: &mut SourceCluster) -> LinkResult<SwitchReport> {
        let mut inventory = LinkInventory::take(source, self.mirrors).await?;
        let prefix = source.link.settings.prefix.clone();
        let is_wanted =
            |name: &str| self.wanted.binary_search_by(|one| one.name.as_str().cmp(name)).is_ok();
        inventory
            .topics
            .retain(|(topic, _)| self.is_whole || is_wanted(&format!("{prefix}{}", topic.name)));
        let topics = inventory.mirrored();
        self.check_followed(&topics)?;
        let before = SourceActivity::take(source, &topics).await?;
        let lag = MeasuredLag::take(source, self.mirrors, &inventory).await?;
        if let Some(report) = self.backlog(&lag, &topics)? {
            return Ok(report);
        }
        delay(QUIET_TIME).await;
        let denied = copy_configs(source, self.mirrors, &topics).await?;
        let link = &self.job.entry.definition.name;
        let target = ExtrasTarget { link, service: self.service, mirrors: self.mirrors };
        let extras = Box::pin(copy_extras(source, target)).await;
        let later = source.metadata().await?;
        let is_same = |topic: &MirroredTopic| {
            let now = later.topics.get(&topic.source.name);
            now.is_some_and(|now| {
                now.id == topic.source.id && now.leaders.len() == topic.source.leaders.len()
            })
        };
        let after = SourceActivity::take(source, &topics).await?;
        if let Some(reason) = after.change_since(&before, &topics) {
            return Ok(waiting(reason));
        }
        if !topics.iter().all(is_same) {
            return Ok(waiting("the source's topics are changing".to_owned()));
        }
        if let Some(reason) = self.difference(&topics, &after.ends).await? {
            return Ok(waiting(reason));
        }
        // After the ends, because the worker notes a gap before it commits it.
        let mut current = self.mirrors.topics().await?;
        current.retain(|topic| is_wanted(topic.name.as_str()));
        if let Some(reason) = current.iter().find_map(|topic| stop_notice(topic)) {
            return Err(LinkError::invalid(reason));
        }
        if let Some(reason) = current.iter().find_map(|topic| pending_check(topic)) {
            return self.awaiting_worker(reason);
        }
        self.mirrors.change(MirrorChange::FollowEpoch(later.leader_epoch)).await?;
        let switched = switch(self.mirrors, &source.link.name, self.wanted, &after.groups).await?;
        let conflicts =
            inventory.topics.iter().filter_map(|(topic, relation)| conflict(topic, relation));
        let expired = self.health().problems.into_iter().filter(|line| line.ends_with(EXPIRED));
        let may_be_missing =
            conflicts.chain(expired).chain(denied).chain(after.problems).chain(extras).collect();
        Ok(SwitchReport { switched, may_be_missing, ..SwitchReport::default() })
    }

    /// Refuses a mirror that will never have all records.
    fn check_followed(&self, followed: &[MirroredTopic]) -> LinkResult<()> {
        let followed: BTreeSet<TopicId> = followed.iter().map(|one| one.local.id).collect();
        let Some(topic) = self.wanted.iter().find(|topic| !followed.contains(&topic.id)) else {
            return Ok(());
        };
        let reason = topic
            .configs
            .get(MirrorConfigs::STOPPED)
            .map_or("the source does not have it", String::as_str);
        Err(LinkError::invalid(format!(
            "topic {0} does not follow its source: {reason}; run `ottla link failover {1} --topic {0}`, or delete it here",
            topic.name, self.job.entry.definition.name
        )))
    }

    /// The report while topics, partitions or records are missing.
    fn backlog(
        &self,
        lag: &MeasuredLag,
        topics: &[MirroredTopic],
    ) -> LinkResult<Option<SwitchReport>> {
        let lag_records =
            lag.topics.values().map(|topic| topic.records).fold(0, u64::saturating_add);
        let is_grown =
            |topic: &MirroredTopic| topic.local.partitions as usize >= topic.source.leaders.len();
        let reason = match lag.topics.iter().max_by_key(|(_, topic)| topic.records) {
            Some((name, _)) if lag_records > 0 => {
                format!("{lag_records} records are not copied, most of them in {name}")
            }
            _ if lag.topics.len() > self.wanted.len() || !topics.iter().all(is_grown) => {
                "the link has not created all topics and partitions".to_owned()
            }
            _ => return Ok(None),
        };
        Ok(Some(SwitchReport { lag_records, ..self.awaiting_worker(reason)? }))
    }

    /// The report of a wait for the link's work, which a paused link would never do.
    fn awaiting_worker(&self, reason: String) -> LinkResult<SwitchReport> {
        if self.job.entry.is_paused {
            let name = &self.job.entry.definition.name;
            return Err(LinkError::invalid(format!(
                "{reason}, and the link is paused: run `ottla link resume {name}`"
            )));
        }
        let health = self.health();
        let failure = self.job.entry.failure.as_deref().map(str::to_owned);
        let cause = failure.or(health.source_error).or(health.problems.into_iter().next());
        Ok(waiting(cause.into_iter().fold(reason, |reason, cause| format!("{reason}; {cause}"))))
    }

    fn health(&self) -> LinkHealth {
        LinkHealth::decode(&self.job.entry.checkpoint.bytes)
    }

    /// The reason why a mirror does not end like its source.
    async fn difference(
        &self,
        topics: &[MirroredTopic],
        ends: &[Offset],
    ) -> LinkResult<Option<String>> {
        let positions = self.mirrors.positions(self.wanted).await?;
        let mut partitions = topics.iter().flat_map(MirroredTopic::partitions).zip(ends);
        Ok(partitions.find_map(|((id, source), end)| match positions.get(&id) {
            Some(own) if !own.open.is_empty() => Some(format!("{source} has an open transaction")),
            Some(own) if own.bounds.high_watermark == *end => None,
            _ => Some(format!("{source} ends at offset {end} at the source, and elsewhere here")),
        }))
    }
}

impl SourceActivity {
    async fn take(source: &mut SourceCluster, topics: &[MirroredTopic]) -> LinkResult<Self> {
        let all = source.groups().await?;
        let (groups, problems) = copied_groups(&all, topics);
        let is_copied = |id: &str| groups.iter().any(|group| group.group.as_str() == id);
        let unstable = all.iter().find(|group| group.is_unstable && is_copied(&group.id));
        let partitions: Vec<_> =
            topics.iter().flat_map(MirroredTopic::partitions).map(|(_, one)| one).collect();
        let ends = source.offsets(&partitions, LATEST).await?;
        Ok(Self { ends, unstable: unstable.map(|group| group.id.clone()), groups, problems })
    }

    /// The application that is still at work.
    fn change_since(&self, before: &Self, topics: &[MirroredTopic]) -> Option<String> {
        let partitions = topics.iter().flat_map(MirroredTopic::partitions);
        let mut written =
            partitions.zip(self.ends.iter().zip(&before.ends)).filter(|(_, (new, old))| new != old);
        if let Some(((_, partition), _)) = written.next() {
            return Some(format!("producers still write to {partition}"));
        }
        let earlier: BTreeMap<_, _> =
            before.groups.iter().map(|group| (&group.group, group)).collect();
        let moved = self.groups.iter().find(|group| earlier.get(&group.group) != Some(group));
        let busy = moved.map(|group| group.group.as_str()).or(self.unstable.as_deref())?;
        Some(format!("group {:.255} still commits offsets", printable(busy)))
    }
}

fn waiting(reason: String) -> SwitchReport {
    SwitchReport { waiting_for: Some(reason), ..SwitchReport::default() }
}

/// Makes topics writable, and returns their names.
async fn switch(
    mirrors: &MirrorService,
    link: &Arc<str>,
    topics: &[Arc<TopicInfo>],
    groups: &[CopiedGroup],
) -> LinkResult<Vec<String>> {
    let mut by_topic: BTreeMap<TopicId, Vec<CopiedGroup>> = BTreeMap::new();
    for CopiedGroup { group, offsets } in groups {
        let offsets: Vec<_> = offsets.iter().map(|(id, offset)| (*id, offset.clone())).collect();
        for same in offsets.chunk_by(|(a, _), (b, _)| a.topic == b.topic) {
            let part =
                CopiedGroup { group: group.clone(), offsets: same.iter().cloned().collect() };
            by_topic.entry(same[0].0.topic).or_default().push(part);
        }
    }
    let mut changes = Vec::new();
    for topic in topics {
        let groups = by_topic.remove(&topic.id).unwrap_or_default();
        changes.push(mirrors.change(MirrorChange::Switch {
            link: Arc::clone(link),
            topic: topic.id,
            groups,
        }));
    }
    stream::iter(changes).buffered(CALLS_AT_ONCE).try_collect::<()>().await?;
    Ok(topics.iter().map(|topic| topic.name.to_string()).collect())
}

/// The things that a failover may have left at the source.
fn losses(checkpoint: LinkCheckpoint, topics: &[Arc<TopicInfo>], now_ms: i64) -> Vec<String> {
    let blind =
        checkpoint.progress.and_then(|progress| progress.error.filter(|_| progress.end.is_none()));
    let blind = blind.map(|error| {
        format!(
            "an unknown number of further records, because the link's last report says: {error}"
        )
    });
    let health = checkpoint.health;
    let records = match health.contact.0 {
        0 => "all records that are not here: no report of the link tells their number".to_owned(),
        contact => format!(
            "{} records that the link had not copied at its last report of the source, {} s ago, and any that \
             were written since and not copied",
            health.lag_records,
            now_ms.saturating_sub(contact).max(0) / 1_000
        ),
    };
    let stopped = topics.iter().filter_map(|topic| {
        let reason = topic.configs.get(MirrorConfigs::STOPPED)?;
        Some(format!("topic {}: all records since it stopped: {reason}", topic.name))
    });
    let general = [
        records,
        "parts of the last transactions, because partitions are copied independently".to_owned(),
        "the last commits of groups, whose consumers read those records again".to_owned(),
        format!("if the source is Ottla: {ONLY_AT_OTTLA}"),
    ];
    let unchecked = topics.iter().filter_map(|topic| pending_check(topic));
    general
        .into_iter()
        .chain(blind)
        .chain(stopped)
        .chain(unchecked)
        .chain(health.problems)
        .collect()
}

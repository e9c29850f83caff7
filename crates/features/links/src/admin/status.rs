//! The list of links, and the status of one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_control_api::view::TopicInfo;
use ottla_control_api::{LinkHealth, MirrorConfigs};
use ottla_env::compiled_once;
use ottla_model::{AclOperation, TimestampMs};
use ottla_service::{Caller, MirrorService};
use ottla_wire::batch;
use tokio::time::timeout;

use super::{FoundLink, Links, belongs_to, distance, find, topics_of};
use crate::checkpoint::LinkCheckpoint;
use crate::error::{LinkError, LinkResult};
use crate::inventory::{LinkInventory, TopicRelation, conflict, pending_check, stop_notice};
use crate::limits::{AGED_PARTITIONS_MAX, STATUS_TIME_MAX};
use crate::reports::{LinkPhase, LinkStatus, LinkSummary, LinkedTopic, LinkedTopicState};
use crate::settings::StoredLink;
use crate::source::{EARLIEST, LATEST, SourceCluster, SourceFetch, SourcePartition};

/// The distance of a link from its source at this moment.
#[derive(Default)]
pub struct MeasuredLag {
    /// By the name here.
    pub topics: BTreeMap<String, TopicLag>,
    pub source_records: u64,
    /// The first missing offset of each partition that has one, with the timestamp of the records before it.
    behind: Vec<(TimestampMs, SourceFetch)>,
}

/// The distance of one topic.
#[derive(Clone, Copy, Default)]
pub struct TopicLag {
    partitions: i32,
    pub records: u64,
}

impl Links {
    /// All links, the oldest first.
    pub async fn list(&self, caller: &Caller) -> Result<Vec<LinkSummary>, LinkError> {
        let mirrors = self.service.mirrors(caller, AclOperation::Describe)?;
        let links = mirrors.links(None).await?;
        let topics = if links.is_empty() { Vec::new() } else { mirrors.topics().await? };
        let mut summaries = Vec::new();
        for (_, status) in links {
            let stored = StoredLink::decode(&status.entry.definition.spec)?;
            let own =
                topics.iter().filter(|topic| belongs_to(topic, &status.entry.definition.name));
            let own: Vec<_> = own.cloned().collect();
            let link = summary(&FoundLink { status, stored }, &own);
            summaries.push(with_parts(&mirrors, link).await?);
        }
        Ok(summaries)
    }

    /// A link with its topics. It asks the source for the lag, and falls back on the worker's last report.
    #[compiled_once]
    pub async fn status(&self, caller: &Caller, name: &str) -> Result<LinkStatus, LinkError> {
        let mirrors = self.service.mirrors(caller, AclOperation::Describe)?;
        let found = find(&mirrors, name).await?;
        let topics = topics_of(&mirrors, name).await?;
        let link = with_parts(&mirrors, summary(&found, &topics)).await?;
        let topics = topics.iter().map(|topic| linked_topic(topic)).collect();
        let mut status = LinkStatus { link, is_current: false, source_records: 0, topics };
        if status.link.state != LinkPhase::Switched {
            let measured =
                timeout(STATUS_TIME_MAX, Box::pin(self.add_lag(&mirrors, &found, &mut status)))
                    .await;
            let late = || Err(LinkError::of_source("it has not answered in time"));
            if let Err(error) = measured.unwrap_or_else(|_| late()) {
                status.link.error.get_or_insert(error.message);
                status.link.is_lag_known = false;
            }
        }
        Ok(status)
    }

    async fn add_lag(
        &self,
        mirrors: &MirrorService,
        found: &FoundLink,
        status: &mut LinkStatus,
    ) -> LinkResult<()> {
        let mut source = SourceCluster::new(&self.open(found)?);
        let inventory = LinkInventory::take(&mut source, mirrors).await?;
        let mut lag = MeasuredLag::take(&mut source, mirrors, &inventory).await?;
        let missing = inventory.missing(&source.link);
        let denied = source.first_denied(&missing).await?;
        let now = self.service.now();
        let oldest = lag.oldest_missing(&mut source, &mut status.link.problems).await;
        let health = LinkHealth::decode(&found.status.entry.checkpoint.bytes);
        let known_since = health.contact.0.saturating_sub_unsigned(health.lag_ms);
        let is_reported = lag.topics.values().any(|topic| topic.records > 0) && health.lag_ms > 0;
        // A timestamp in the future tells no age.
        let reported = is_reported.then_some(TimestampMs(known_since));
        let oldest = oldest.filter(|oldest| *oldest <= now).or(reported).unwrap_or(now);
        status.is_current = true;
        status.link.is_lag_known = denied.is_none();
        status.source_records = lag.source_records;
        status.link.last_contact_ms = Some(now.0);
        status.link.lag_seconds = now.0.saturating_sub(oldest.0).max(0) as f64 / 1_000.0;
        status.link.lag_records =
            lag.topics.values().map(|topic| topic.records).fold(0, u64::saturating_add);
        let conflicts =
            inventory.topics.iter().filter_map(|(topic, relation)| conflict(topic, relation));
        let unknown: Vec<String> =
            conflicts.filter(|line| !status.link.problems.contains(line)).collect();
        status.link.problems.extend(unknown);
        for topic in &mut status.topics {
            topic.lag_records = lag.topics.remove(&topic.name).map(|lag| lag.records);
        }
        status.topics.extend(lag.topics.into_iter().map(|(name, lag)| LinkedTopic {
            name,
            state: LinkedTopicState::Pending,
            partitions: lag.partitions,
            lag_records: Some(lag.records),
            reason: None,
        }));
        status.topics.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(())
    }
}

impl MeasuredLag {
    /// Measures the mirrors that follow, and the topics that the link is going to create.
    pub async fn take(
        source: &mut SourceCluster,
        mirrors: &MirrorService,
        inventory: &LinkInventory,
    ) -> LinkResult<Self> {
        let own_cluster = mirrors.unrestricted().0.cluster_id().to_string();
        let new = inventory
            .topics
            .iter()
            .filter(|(_, relation)| matches!(relation, TopicRelation::New(_)));
        let new: Vec<Arc<str>> = new.map(|(topic, _)| Arc::clone(&topic.name)).collect();
        let mut pending = source.configs(&new).await?;
        pending.retain(|_, configs| !source.link.would_loop(configs, &own_cluster));
        let mirrored = inventory.mirrored();
        let pending =
            pending.keys().filter_map(|name| inventory.metadata.topics.get(name.as_str()));
        let topics = mirrored.iter().map(|topic| &topic.source).chain(pending);
        let partitions: Vec<SourcePartition> =
            topics.flat_map(|topic| topic.partitions()).collect();
        let starts = source.offsets(&partitions, EARLIEST).await?;
        let ends = source.offsets(&partitions, LATEST).await?;
        let local: Vec<Arc<TopicInfo>> =
            mirrored.iter().map(|topic| Arc::clone(&topic.local)).collect();
        let positions = mirrors.positions(&local).await?;
        let ids = mirrored.iter().flat_map(|topic| topic.partitions());
        let ids: BTreeMap<_, _> =
            ids.map(|(id, one)| ((Arc::clone(&one.topic.name), one.index), id)).collect();
        let mut lag = Self::default();
        for ((partition, start), end) in partitions.into_iter().zip(starts).zip(ends) {
            let id = ids.get(&(Arc::clone(&partition.topic.name), partition.index));
            let position = id.and_then(|id| positions.get(id));
            let copied =
                position.map(|position| position.bounds.high_watermark).unwrap_or_default();
            let offset = copied.max(start);
            // The log start of an empty partition has to be copied, too.
            let records = distance(offset, end).max(u64::from(copied < end));
            let name = format!("{}{}", source.link.settings.prefix, partition.topic.name);
            let topic = lag.topics.entry(name).or_default();
            topic.partitions += 1;
            topic.records = topic.records.saturating_add(records);
            lag.source_records = lag.source_records.saturating_add(distance(start, end));
            if offset < end {
                let time = position.map_or(TimestampMs::NONE, |position| position.last_timestamp);
                lag.behind.push((time, SourceFetch { partition, offset }));
            }
        }
        Ok(lag)
    }

    /// The timestamp of the oldest missing record, among the partitions whose last records are the oldest. Each of them
    /// that cannot be read is a problem.
    async fn oldest_missing(
        &mut self,
        source: &mut SourceCluster,
        problems: &mut Vec<String>,
    ) -> Option<TimestampMs> {
        self.behind.sort_by_key(|(time, _)| *time);
        let mut times = Vec::new();
        for (_, wanted) in self.behind.drain(..).take(AGED_PARTITIONS_MAX) {
            let read = source.read(wanted, 1).await;
            let part =
                read.inspect_err(|error| problems.push(error.to_string())).unwrap_or_default();
            times.extend(batch::parse_head(&part.records).map(|header| header.max_timestamp));
        }
        times.into_iter().filter(|time| *time >= 0).min().map(TimestampMs)
    }
}

/// Adds the nodes that run the link or a part of it.
async fn with_parts(mirrors: &MirrorService, link: LinkSummary) -> LinkResult<LinkSummary> {
    let parts = mirrors.parts(&link.name).await?;
    let holders = parts.iter().filter_map(|(_, part)| Some(part.lease?.holder.broker.0));
    let nodes: BTreeSet<i32> = holders.chain(link.node).collect();
    Ok(LinkSummary { nodes: nodes.into_iter().collect(), ..link })
}

fn summary(found: &FoundLink, topics: &[Arc<TopicInfo>]) -> LinkSummary {
    let entry = &found.status.entry;
    let checkpoint = LinkCheckpoint::decode(&entry.checkpoint.bytes);
    let mirrored_topics = topics.iter().filter(|topic| topic.settings.is_mirrored).count();
    let error = entry.failure.as_deref().or(checkpoint.error()).map(str::to_owned);
    let is_measured =
        checkpoint.knows_lag() && found.status.lease.is_some() && entry.failure.is_none();
    let is_stopped = |topic: &Arc<TopicInfo>| {
        topic.settings.is_mirrored && topic.configs.contains_key(MirrorConfigs::STOPPED)
    };
    let is_measured = is_measured && !topics.iter().any(is_stopped);
    let health = checkpoint.health;
    let state = match entry.is_paused {
        true if mirrored_topics == 0 && !topics.is_empty() => LinkPhase::Switched,
        true => LinkPhase::Paused,
        false if error.is_some() => LinkPhase::Failing,
        false if found.status.lease.is_some() => LinkPhase::Running,
        false => LinkPhase::Starting,
    };
    let notices =
        topics.iter().filter_map(|topic| stop_notice(topic).or_else(|| pending_check(topic)));
    let is_over = state == LinkPhase::Switched;
    LinkSummary {
        name: entry.definition.name.to_string(),
        state,
        settings: found.stored.settings.clone(),
        source_cluster: found.stored.cluster.clone(),
        node: found.status.lease.map(|lease| lease.holder.broker.0),
        nodes: Vec::new(),
        mirrored_topics,
        lag_records: if is_over { 0 } else { health.lag_records },
        lag_seconds: if is_over { 0.0 } else { health.lag_ms as f64 / 1_000.0 },
        is_lag_known: is_over || is_measured,
        last_contact_ms: Some(health.contact.0).filter(|time| *time > 0),
        error: error.filter(|_| !entry.is_paused),
        problems: notices.chain(health.problems.into_iter().filter(|_| !is_over)).collect(),
    }
}

fn linked_topic(topic: &TopicInfo) -> LinkedTopic {
    let reason = topic.configs.get(MirrorConfigs::STOPPED).cloned();
    let state = match topic.settings.is_mirrored {
        false => LinkedTopicState::Switched,
        true if reason.is_some() => LinkedTopicState::Stopped,
        true => LinkedTopicState::Mirroring,
    };
    LinkedTopic {
        name: topic.name.to_string(),
        state,
        partitions: topic.partitions,
        lag_records: None,
        reason,
    }
}

/// A line for each topic that the link selects and has no mirror of.
pub async fn missing_topics(
    source: &mut SourceCluster,
    mirrors: &MirrorService,
) -> LinkResult<Vec<String>> {
    let mut inventory = LinkInventory::take(source, mirrors).await?;
    inventory.topics.retain(|(_, relation)| !matches!(relation, TopicRelation::Mirrored(_)));
    let pending = MeasuredLag::take(source, mirrors, &inventory).await?.topics.into_keys();
    let conflicts =
        inventory.topics.iter().filter_map(|(topic, relation)| conflict(topic, relation));
    Ok(conflicts
        .chain(pending.map(|name| format!("topic {name}: the link has not created it yet")))
        .collect())
}

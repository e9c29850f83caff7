//! One attempt of a promotion: it switches only if the source is quiet, and the mirrors have all of it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_control_api::view::TopicInfo;
use ottla_control_api::{JobStatus, LinkHealth, MirrorConfigs};
use ottla_env::delay;
use ottla_format::point::{ClusterPoint, PointVersion};
use ottla_model::{LeaderEpoch, Offset, TopicId, counted, printable};
use ottla_service::{MirrorService, Service};

use super::losses::{left_at_source, own_validation};
use super::{SwitchedMirrors, skip_identifiers, switch, waiting};
use crate::admin::plan::ONLY_IN_POINTS;
use crate::admin::status::MeasuredLag;
use crate::configs::{copy_configs, generation_of};
use crate::error::{LinkError, LinkResult};
use crate::extras::{ExtrasTarget, copy_extras};
use crate::groups::{CopiedOffsets, store_share_starts};
use crate::inventory::{LinkInventory, MirroredTopic, conflict, pending_check, stop_notice};
use crate::limits::QUIET_TIME;
use crate::log_starts::due_trims;
use crate::points::hand_over;
use crate::reports::{EXPIRED, SwitchReport};
use crate::settings::StoredLink;
use crate::source::{LATEST, SourceCluster};

/// All that changes while applications use some topics of the source.
#[derive(PartialEq)]
struct SourceActivity {
    ends: Vec<Offset>,
    groups: CopiedOffsets,
    /// A group with an open transaction.
    unstable: Option<String>,
}

pub struct Promotion<'a> {
    pub service: &'a Service,
    pub mirrors: &'a MirrorService,
    /// The mirrors to switch.
    pub wanted: &'a [Arc<TopicInfo>],
    /// Those with the topics that are switched already.
    pub all: &'a [Arc<TopicInfo>],
    /// Whether it also waits for the topics that the link has not created yet.
    pub is_whole: bool,
    pub job: &'a JobStatus,
    pub stored: &'a StoredLink,
}

impl Promotion<'_> {
    pub async fn attempt(&self, source: &mut SourceCluster) -> LinkResult<SwitchReport> {
        let mut inventory = LinkInventory::take(source, self.mirrors).await?;
        let prefix = source.link.settings.prefix.clone();
        let is_wanted = |name: &str| {
            self.wanted.binary_search_by(|topic| topic.name.as_str().cmp(name)).is_ok()
        };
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
        let trims = due_trims(source, self.mirrors, &topics).await?;
        // Before the last ends, so that no position is ahead of them.
        let point = Box::pin(self.point(source)).await?;
        let after = SourceActivity::take(source, &topics).await?;
        if let Some(reason) = after.change_since(&before, &topics) {
            return Ok(waiting(reason));
        }
        let is_new = |name: &Arc<str>| {
            !inventory.metadata.topics.contains_key(name) && source.link.topics.has(name)
        };
        if !topics.iter().all(is_same) || (self.is_whole && later.topics.keys().any(is_new)) {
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
        self.mirrors.trim(trims).await?;
        let unfollowed = match &point {
            Some(point) => Box::pin(hand_over(self.mirrors, self.all, point, self.stored)).await?,
            None if self.has_points() => vec![ONLY_IN_POINTS.to_owned()],
            None => Vec::new(),
        };
        let mut report = Box::pin(self.switch(source, after.groups, later.leader_epoch)).await?;
        let conflicts =
            inventory.topics.iter().filter_map(|(topic, relation)| conflict(topic, relation));
        let expired = self.health().problems.into_iter().filter(|line| line.ends_with(EXPIRED));
        report
            .may_be_missing
            .extend(conflicts.chain(expired).chain(denied).chain(extras).chain(unfollowed));
        report.may_be_missing.extend(own_validation(&self.stored.settings, self.wanted));
        Ok(report)
    }

    /// Whether the source is an Ottla, and this cluster can take its points.
    fn has_points(&self) -> bool {
        self.wanted.iter().any(|topic| generation_of(&topic.configs).is_some())
    }

    /// The source's whole point, if this promotion hands it over.
    async fn point(&self, source: &mut SourceCluster) -> LinkResult<Option<ClusterPoint>> {
        if !self.is_whole || !self.has_points() || !source.link.settings.prefix.is_empty() {
            return Ok(None);
        }
        Ok(source.point(PointVersion::default()).await?.map(|found| found.point))
    }

    /// Switches the topics, and then looks for what the source has got meanwhile.
    async fn switch(
        &self,
        source: &mut SourceCluster,
        groups: CopiedOffsets,
        epoch: LeaderEpoch,
    ) -> LinkResult<SwitchReport> {
        let mut may_be_missing = groups.problems;
        for copy in &groups.share_groups {
            may_be_missing.extend(store_share_starts(self.mirrors, copy).await);
        }
        may_be_missing.extend(skip_identifiers(self.mirrors, epoch).await?);
        let link = Arc::clone(&source.link.name);
        let SwitchedMirrors { names, failure } =
            switch(self.mirrors, &link, self.wanted, &groups.consumer_groups).await;
        let left = counted(self.wanted.len() - names.len(), "topic");
        let waiting_for = failure.map(|error| format!("the switch of {left} has failed: {error}"));
        let late = Box::pin(left_at_source(
            source,
            self.mirrors,
            &names,
            self.is_whole && waiting_for.is_none(),
        ))
        .await;
        may_be_missing.extend(late.unwrap_or_else(|error| {
            vec![format!("all that the source has got during the switch: {error}")]
        }));
        Ok(SwitchReport { switched: names, waiting_for, may_be_missing, ..SwitchReport::default() })
    }

    /// Refuses a mirror that will never have all records.
    fn check_followed(&self, followed: &[MirroredTopic]) -> LinkResult<()> {
        let followed: BTreeSet<TopicId> = followed.iter().map(|topic| topic.local.id).collect();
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
        let groups = CopiedOffsets::of(&all, topics);
        let is_copied = |id: &str| groups.all().any(|group| group.group.as_str() == id);
        let unstable = all.iter().find(|group| group.is_unstable && is_copied(&group.id));
        let partitions: Vec<_> =
            topics.iter().flat_map(MirroredTopic::partitions).map(|(_, one)| one).collect();
        let ends = source.offsets(&partitions, LATEST).await?;
        Ok(Self { ends, unstable: unstable.map(|group| group.id.clone()), groups })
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
            before.groups.all().map(|group| (&group.group, group)).collect();
        let moved = self.groups.all().find(|group| earlier.get(&group.group) != Some(group));
        let busy = moved.map(|group| group.group.as_str()).or(self.unstable.as_deref())?;
        Some(format!("group {:.255} still commits offsets", printable(busy)))
    }
}

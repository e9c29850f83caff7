//! The loop that keeps the mirrors like the topics of the source, and publishes the plan for the other loops.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use ottla_control_api::MirrorConfigs;
use ottla_control_api::view::TopicInfo;
use ottla_env::delay;
use ottla_format::command::MirrorChange;
use ottla_model::{TopicId, TopicName};
use ottla_service::{MirrorService, ServiceError};
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use super::health::ProblemSubject;
use super::{CopyPlan, LinkRun, pause_after};
use crate::configs::{copy_configs, followed};
use crate::error::{LinkErrorKind, LinkResult};
use crate::inventory::{
    LinkInventory, MirroredTopic, TopicRelation, check_active, conflict, source_identity,
};
use crate::limits::{CALLS_AT_ONCE, FOLLOW_INTERVAL, RETRY_PAUSE, SETTINGS_INTERVAL};
use crate::source::{SourceCluster, SourceTopic};

struct TopicFollower<'a> {
    shared: &'a LinkRun,
    source: SourceCluster,
    /// The time of the next comparison of configs.
    configs_due: Instant,
    /// The topics that are left out until then, so that their configs are not read in every round.
    postponed: BTreeMap<(Arc<str>, Uuid), Option<String>>,
}

pub async fn follow<Never>(shared: &LinkRun) -> Never {
    let source = SourceCluster::new(&shared.link);
    let mut follower =
        TopicFollower { shared, source, configs_due: Instant::now(), postponed: BTreeMap::new() };
    let mut has_failed = false;
    loop {
        let began = Instant::now();
        let result = follower.round().await;
        match &result {
            // The source closes idle connections, and restarts single brokers.
            Err(error) if !has_failed => tracing::debug!(%error, "a link repeats a request"),
            Err(error) if error.kind == LinkErrorKind::Source => {
                shared.board.set_contact(Err(error.to_string()))
            }
            Err(error) => shared.board.set_problems(ProblemSubject::Topics, [error.to_string()]),
            Ok(true) => continue,
            Ok(false) => {}
        }
        has_failed = result.is_err();
        let pause = pause_after(began, FOLLOW_INTERVAL).saturating_sub(RETRY_PAUSE);
        delay(RETRY_PAUSE).await;
        drop(timeout(pause, shared.is_plan_stale.notified()).await);
    }
}

impl TopicFollower<'_> {
    /// Returns whether it has changed topics, which the next plan has to show.
    async fn round(&mut self) -> LinkResult<bool> {
        let mirrors = self.shared.mirrors()?;
        let inventory = LinkInventory::take(&mut self.source, &mirrors).await?;
        self.shared.board.set_contact(Ok(mirrors.unrestricted().0.now()));
        let topics = inventory.mirrored();
        let planned: BTreeSet<TopicId> = topics.iter().map(|topic| topic.local.id).collect();
        let brokers = inventory.metadata.brokers.clone();
        let missing = inventory.missing(&self.shared.link);
        let plan = CopyPlan { brokers, topics: topics.clone(), missing };
        self.shared.plan.send_replace(Arc::new(plan));
        self.shared.board.retain_stops(|topic| planned.contains(&topic));
        let epoch = inventory.metadata.leader_epoch;
        if epoch > mirrors.leader_epoch() {
            mirrors.change(MirrorChange::FollowEpoch(epoch)).await?;
        }
        if Instant::now() >= self.configs_due {
            let began = Instant::now();
            self.postponed.clear();
            self.follow_configs(&mirrors, &topics).await?;
            self.configs_due = Instant::now() + pause_after(began, SETTINGS_INTERVAL);
        }
        let mut problems = Vec::new();
        let mut has_changed = self.create_new(&mirrors, &inventory).await?;
        for (source, relation) in &inventory.topics {
            problems.extend(conflict(source, relation));
            match self.adjust(&mirrors, source, relation).await {
                Ok(is_adjusted) => has_changed |= is_adjusted,
                Err(error) => problems.push(format!("topic {}: {error}", source.name)),
            }
        }
        problems.extend(self.postponed.values().flatten().cloned());
        problems.extend(inventory.orphans.iter().map(|topic| {
            format!(
                "topic {}: the source does not show it, or the link does not select it; its records stay: \
                 fail it over, or delete it here",
                topic.name
            )
        }));
        self.shared.board.set_problems(ProblemSubject::Topics, problems);
        Ok(has_changed)
    }

    /// Grows or stops a mirror. Returns whether it has.
    async fn adjust(
        &self,
        mirrors: &MirrorService,
        source: &SourceTopic,
        relation: &TopicRelation,
    ) -> Result<bool, ServiceError> {
        let total = source.leaders.len() as i32;
        match relation {
            TopicRelation::Recreated(local) => {
                stop(mirrors, local, "the source has deleted the topic and created it again")
                    .await?;
            }
            TopicRelation::Mirrored(local) => match self.shared.board.stop_of(local.id) {
                Some(reason) => stop(mirrors, local, &reason).await?,
                None if local.partitions < total => mirrors.grow(local.id, total).await?,
                None => return Ok(false),
            },
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Returns whether it has created a mirror.
    async fn create_new(
        &mut self,
        mirrors: &MirrorService,
        inventory: &LinkInventory,
    ) -> LinkResult<bool> {
        let key = |topic: &SourceTopic| (Arc::clone(&topic.name), topic.id);
        let mut new: Vec<(Arc<SourceTopic>, TopicName)> = Vec::new();
        for (topic, relation) in &inventory.topics {
            if let TopicRelation::New(name) = relation
                && !self.postponed.contains_key(&key(topic))
            {
                new.push((Arc::clone(topic), name.clone()));
            }
        }
        let names: Vec<Arc<str>> = new.iter().map(|(topic, _)| Arc::clone(&topic.name)).collect();
        let mut configs = self.source.configs(&names).await?;
        let own_cluster = mirrors.unrestricted().0.cluster_id().to_string();
        let link = &*self.shared.link.name;
        let mut creations = Vec::new();
        for (topic, name) in new {
            let Some(configs) = configs.remove(&*topic.name) else { continue };
            if self.shared.link.would_loop(&configs, &own_cluster) {
                self.postponed.insert(key(&topic), None);
                continue;
            }
            let mut set =
                followed(mirrors, &self.shared.link, name.as_str(), &configs, &BTreeMap::new());
            set.insert(MirrorConfigs::LINK.to_owned(), self.shared.link.name.to_string());
            let identity = source_identity(&inventory.metadata.cluster, topic.id);
            set.insert(MirrorConfigs::SOURCE.to_owned(), identity);
            creations.push(async move {
                let create = async {
                    check_active(mirrors, link).await?;
                    LinkResult::Ok(mirrors.create(name, topic.leaders.len() as i32, set).await?)
                };
                (create.await, topic)
            });
        }
        let mut has_created = false;
        let mut results = stream::iter(creations).buffered(CALLS_AT_ONCE);
        while let Some((result, topic)) = results.next().await {
            has_created |= result.is_ok();
            if let Err(error) = result {
                self.postponed.insert(key(&topic), Some(format!("topic {}: {error}", topic.name)));
            }
        }
        Ok(has_created)
    }

    async fn follow_configs(
        &mut self,
        mirrors: &MirrorService,
        topics: &[MirroredTopic],
    ) -> LinkResult<()> {
        let denied = copy_configs(&mut self.source, mirrors, topics).await?;
        self.shared.board.set_problems(ProblemSubject::Configs, denied);
        Ok(())
    }
}

async fn stop(
    mirrors: &MirrorService,
    topic: &TopicInfo,
    reason: &str,
) -> Result<(), ServiceError> {
    tracing::warn!(topic = %topic.name, reason, "a link stops copying a topic");
    mirrors.configure(topic, [(MirrorConfigs::STOPPED.to_owned(), reason.to_owned())].into()).await
}

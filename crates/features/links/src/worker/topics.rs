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
use super::resumption::{RECREATED, is_source_intact};
use super::{CopyPlan, LinkRun, pause_after};
use crate::configs::{ConfigTerms, copy_configs};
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
    /// `None` until the link has seen the configs of a topic.
    is_source_ottla: Option<bool>,
}

pub async fn follow<Never>(shared: &LinkRun) -> Never {
    let source = SourceCluster::new(&shared.link);
    let mut follower = TopicFollower {
        shared,
        source,
        configs_due: Instant::now(),
        postponed: BTreeMap::new(),
        is_source_ottla: None,
    };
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
        let began = Instant::now();
        let inventory = LinkInventory::take(&mut self.source, &mirrors).await?;
        self.shared.board.set_contact(Ok(mirrors.unrestricted().0.now()));
        let topics = inventory.mirrored();
        self.publish(&inventory, &topics, began);
        if !self.shared.slices.borrow().is_main {
            for topic in &topics {
                if let Some(reason) = self.shared.board.stop_of(topic.local.id) {
                    stop(&mirrors, &topic.local, &reason).await?;
                }
            }
            return Ok(false);
        }
        let epoch = inventory.metadata.leader_epoch;
        if epoch > mirrors.leader_epoch() {
            mirrors.change(MirrorChange::FollowEpoch(epoch)).await?;
        }
        let mut has_changed = false;
        if Instant::now() >= self.configs_due {
            let began = Instant::now();
            self.postponed.clear();
            self.follow_configs(&mirrors, &topics).await?;
            has_changed = Box::pin(self.resume_intact(&mirrors, &inventory)).await?;
            self.configs_due = Instant::now() + pause_after(began, SETTINGS_INTERVAL);
        }
        let mut problems = Vec::new();
        has_changed |= self.create_new(&mirrors, &inventory).await?;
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

    fn publish(&self, inventory: &LinkInventory, topics: &[MirroredTopic], listed_after: Instant) {
        let is_pending = |(source, relation): &(Arc<SourceTopic>, TopicRelation)| match relation {
            TopicRelation::New(_) => {
                !self.postponed.contains_key(&(Arc::clone(&source.name), source.id))
            }
            TopicRelation::Mirrored(local) => (local.partitions as usize) < source.leaders.len(),
            _ => false,
        };
        let mirrors = topics.iter().map(|topic| &topic.local);
        let gated = mirrors.filter(|topic| topic.configs.contains_key(MirrorConfigs::GENERATION));
        let plan = CopyPlan {
            gated: gated.map(|topic| topic.id).collect(),
            brokers: inventory.metadata.brokers.clone(),
            topics: topics.to_vec(),
            missing: inventory.missing(&self.shared.link),
            complete_at: (!inventory.topics.iter().any(is_pending)).then_some(listed_after),
            has_atomic_markers: self.is_source_ottla == Some(true),
        };
        self.shared.plan.send_replace(Arc::new(plan));
        let planned: BTreeSet<TopicId> = topics.iter().map(|topic| topic.local.id).collect();
        self.shared.board.retain_stops(|topic| planned.contains(&topic));
    }

    /// Lets the stopped mirrors continue whose source is intact. Returns whether there was one.
    async fn resume_intact(
        &mut self,
        mirrors: &MirrorService,
        inventory: &LinkInventory,
    ) -> LinkResult<bool> {
        let mut has_resumed = false;
        for (source, relation) in &inventory.topics {
            if let TopicRelation::Stopped(local) = relation
                && is_source_intact(&mut self.source, mirrors, source, local).await == Ok(true)
            {
                tracing::info!(topic = %local.name, "a link continues a topic whose source is intact");
                mirrors
                    .change_configs(local, [(MirrorConfigs::STOPPED.to_owned(), None)].into())
                    .await?;
                has_resumed = true;
            }
        }
        Ok(has_resumed)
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
            TopicRelation::Recreated(local) => stop(mirrors, local, RECREATED).await?,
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
        if names.is_empty() {
            return Ok(false);
        }
        let mut configs = self.source.configs(&names).await?;
        let terms = ConfigTerms::of(mirrors, &self.shared.link).await?;
        let own_cluster = mirrors.unrestricted().0.cluster_id().to_string();
        let link = &*self.shared.link.name;
        let mut creations = Vec::new();
        for (topic, name) in new {
            let Some(configs) = configs.remove(&*topic.name) else { continue };
            if self.shared.link.would_loop(&configs, &own_cluster) {
                self.postponed.insert(key(&topic), None);
                continue;
            }
            self.is_source_ottla =
                self.is_source_ottla.or((!configs.is_denied).then(|| configs.is_of_ottla()));
            let mut set = terms.followed(name.as_str(), &configs, &BTreeMap::new());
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
        if let Some(topic) = topics.first().filter(|_| self.is_source_ottla.is_none()) {
            let configs = self.source.configs(std::slice::from_ref(&topic.source.name)).await?;
            self.is_source_ottla = configs.values().next().map(|configs| configs.is_of_ottla());
        }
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

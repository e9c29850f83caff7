//! The topics of both sides, and the relation of each one that a link selects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_control_api::MirrorConfigs;
use ottla_control_api::view::TopicInfo;
use ottla_model::{PartitionId, PartitionIndex, TopicId, TopicName};
use ottla_service::MirrorService;
use uuid::Uuid;

use crate::error::{LinkError, LinkResult};
use crate::settings::CheckedLink;
use crate::source::{SourceCluster, SourceConfigs, SourceMetadata, SourcePartition, SourceTopic};

/// Internal topics that Metadata does not mark as such.
const INTERNAL_PREFIXES: [&str; 3] = ["__ottla", "__remote_log_metadata", "__cluster_metadata"];

/// A topic whose records follow.
#[derive(Clone, Debug)]
pub struct MirroredTopic {
    pub source: Arc<SourceTopic>,
    pub local: Arc<TopicInfo>,
}

impl MirroredTopic {
    /// The partitions that both sides have.
    pub fn partitions(&self) -> impl Iterator<Item = (PartitionId, SourcePartition)> {
        let topic = self.local.id;
        let ids = (0..self.local.partitions)
            .map(move |index| PartitionId { topic, index: PartitionIndex(index) });
        ids.zip(self.source.partitions())
    }
}

/// The relation between a topic of the source and its name here.
#[derive(Clone, Debug)]
pub enum TopicRelation {
    /// The name is free.
    New(TopicName),
    /// The link mirrors it.
    Mirrored(Arc<TopicInfo>),
    /// The link has mirrored an earlier topic of that name.
    Recreated(Arc<TopicInfo>),
    /// The link has stopped copying it.
    Stopped(Arc<TopicInfo>),
    /// It was promoted, or has failed over.
    Switched(Arc<TopicInfo>),
    /// Another topic has the name.
    Taken(Arc<TopicInfo>),
    /// It cannot have the name, for this reason.
    Unnamed(String),
}

/// Both sides at one time.
pub struct LinkInventory {
    pub metadata: SourceMetadata,
    /// Each topic that the link selects.
    pub topics: Vec<(Arc<SourceTopic>, TopicRelation)>,
    /// The mirrors of the link whose topics the source does not show, or the link does not select any more.
    pub orphans: Vec<Arc<TopicInfo>>,
}

impl LinkInventory {
    pub async fn take(source: &mut SourceCluster, mirrors: &MirrorService) -> LinkResult<Self> {
        // First, so that a mirror is never newer than the metadata of its source.
        let local = mirrors.topics().await?;
        let metadata = source.metadata().await?;
        let link = &*source.link;
        let mut by_name: BTreeMap<String, Arc<TopicInfo>> =
            local.into_iter().map(|topic| (folded(topic.name.as_str()), topic)).collect();
        let mut topics = Vec::new();
        for topic in metadata.topics.values().filter(|topic| link.selects(topic)) {
            let name = format!("{}{}", link.settings.prefix, topic.name);
            let relation = match by_name.remove(&folded(&name)) {
                Some(local) if local.name.as_str() != name => TopicRelation::Taken(local),
                Some(local) => relation(link, comes_from(&local, &metadata.cluster, topic), local),
                None => TopicName::new(&name).map_or_else(
                    |error| TopicRelation::Unnamed(error.to_string()),
                    TopicRelation::New,
                ),
            };
            topics.push((Arc::clone(topic), relation));
        }
        note_replaced(&mut topics, &metadata.cluster);
        exclude_aliases(&mut topics, mirrors).await?;
        let orphans = by_name.into_values().filter(|topic| is_mirror_of(topic, &link.name));
        Ok(Self { metadata, topics, orphans: orphans.collect() })
    }

    /// The names at the source of the orphans that the link still selects.
    pub fn missing(&self, link: &CheckedLink) -> Vec<String> {
        let names = self.orphans.iter().map(|topic| topic.name.as_str());
        let names = names.filter_map(|name| name.strip_prefix(&link.settings.prefix));
        names.filter(|name| link.topics.has(name)).map(str::to_owned).collect()
    }

    /// The topics whose records follow.
    pub fn mirrored(&self) -> Vec<MirroredTopic> {
        let mirrored = self.topics.iter().filter_map(|(source, relation)| match relation {
            TopicRelation::Mirrored(local) => {
                Some(MirroredTopic { source: Arc::clone(source), local: Arc::clone(local) })
            }
            _ => None,
        });
        mirrored.collect()
    }
}

/// An alias takes a name as a topic does.
async fn exclude_aliases(
    topics: &mut [(Arc<SourceTopic>, TopicRelation)],
    mirrors: &MirrorService,
) -> LinkResult<()> {
    if !topics.iter().any(|(_, relation)| matches!(relation, TopicRelation::New(_))) {
        return Ok(());
    }
    let (service, caller) = mirrors.unrestricted();
    let aliases = Box::pin(service.list_aliases(caller)).await?;
    let taken: BTreeSet<String> = aliases.iter().map(|alias| folded(alias.name.as_str())).collect();
    for (_, relation) in topics {
        if let TopicRelation::New(name) = relation
            && taken.contains(&folded(name.as_str()))
        {
            *relation = TopicRelation::Unnamed(format!(
                "an alias has the name {name} here: exclude the topic, use a prefix, or delete the alias"
            ));
        }
    }
    Ok(())
}

pub fn is_internal(topic: &SourceTopic) -> bool {
    topic.is_internal || INTERNAL_PREFIXES.iter().any(|prefix| topic.name.starts_with(prefix))
}

impl CheckedLink {
    fn selects(&self, topic: &SourceTopic) -> bool {
        !is_internal(topic) && self.topics.has(&topic.name)
    }

    /// Whether a topic with these configs would come back to its origin, or reach this site a second time.
    pub fn would_loop(&self, configs: &SourceConfigs, own_cluster: &str) -> bool {
        let origin =
            configs.values.get(MirrorConfigs::SOURCE).and_then(|source| source.rsplit_once('/'));
        let is_from_here = origin.is_some_and(|(cluster, _)| cluster == own_cluster);
        let is_mirror = configs.values.contains_key(MirrorConfigs::LINK);
        match self.settings.prefix.is_empty() {
            true => is_mirror && is_from_here,
            false => is_mirror || is_from_here,
        }
    }
}

fn relation(link: &CheckedLink, is_its_source: bool, local: Arc<TopicInfo>) -> TopicRelation {
    let config = |name: &str| local.configs.get(name).map(String::as_str);
    if !is_mirror_of(&local, &link.name) {
        return match config(MirrorConfigs::FORMER_LINK) {
            Some(former) if *former == *link.name => TopicRelation::Switched(local),
            _ => TopicRelation::Taken(local),
        };
    }
    match config(MirrorConfigs::STOPPED) {
        Some(_) => TopicRelation::Stopped(local),
        None if is_its_source => TopicRelation::Mirrored(local),
        None => TopicRelation::Recreated(local),
    }
}

/// Whether a topic is or was the mirror of this topic of a cluster.
pub fn comes_from(local: &TopicInfo, cluster: &str, source: &SourceTopic) -> bool {
    // A source gets ids with an upgrade. Until then, only the comparison of records shows a new topic.
    let identities = [source.id, Uuid::nil()].map(|id| source_identity(cluster, id));
    local.configs.get(MirrorConfigs::SOURCE).is_some_and(|known| identities.contains(known))
}

/// While a link copies other topics, a switched one is in the way of a later topic of its name.
fn note_replaced(topics: &mut [(Arc<SourceTopic>, TopicRelation)], cluster: &str) {
    if !topics.iter().any(|(_, relation)| matches!(relation, TopicRelation::Mirrored(_))) {
        return;
    }
    for (source, relation) in topics {
        if let TopicRelation::Switched(local) = relation
            && !comes_from(local, cluster, source)
        {
            *relation = TopicRelation::Taken(Arc::clone(local));
        }
    }
}

/// Whether this link mirrors a topic.
pub fn is_mirror_of(topic: &TopicInfo, link: &str) -> bool {
    topic.configs.get(MirrorConfigs::LINK).is_some_and(|name| name == link)
}

/// The value of [`MirrorConfigs::SOURCE`].
pub fn source_identity(cluster: &str, topic: Uuid) -> String {
    format!("{cluster}/{}", topic.simple())
}

/// The id of the topic from which a topic was mirrored.
pub fn source_topic(topic: &TopicInfo) -> Option<TopicId> {
    let (_, id) = topic.configs.get(MirrorConfigs::SOURCE)?.rsplit_once('/')?;
    u128::from_str_radix(id, 16).ok().map(TopicId)
}

/// The id of the cluster from which a topic was mirrored.
pub fn source_cluster(topic: &TopicInfo) -> Option<&str> {
    Some(topic.configs.get(MirrorConfigs::SOURCE)?.rsplit_once('/')?.0)
}

/// Two names that differ only by '.' and '_' collide.
fn folded(name: &str) -> String {
    name.replace('.', "_")
}

/// The line about a topic that a link cannot create.
pub fn conflict(source: &SourceTopic, relation: &TopicRelation) -> Option<String> {
    let name = &source.name;
    match relation {
        TopicRelation::Taken(local) => Some(format!(
            "topic {name}: {} exists here and is not its mirror: exclude the topic, use a prefix, or delete it here with its records",
            local.name
        )),
        TopicRelation::Unnamed(reason) => Some(format!("topic {name:.255}: {reason}")),
        _ => None,
    }
}

/// The line about a mirror that waits for the check of its keys.
pub fn pending_check(topic: &TopicInfo) -> Option<String> {
    let is_pending = topic.settings.is_mirrored
        && topic.configs.get(MirrorConfigs::UNCHECKED).is_some_and(|value| value == "true")
        && !topic.configs.contains_key(MirrorConfigs::STOPPED);
    is_pending.then(|| {
        format!(
            "topic {}: the source has compacted records before they were copied, and the link has not yet checked \
             that no tombstone is missing",
            topic.name
        )
    })
}

/// The line about a mirror that has stopped.
pub fn stop_notice(topic: &TopicInfo) -> Option<String> {
    let reason = topic.configs.get(MirrorConfigs::STOPPED)?;
    Some(format!(
        "topic {} has stopped: {reason}; fail it over, or delete it here to copy it again",
        topic.name
    ))
}

/// Fails unless a link may write. Its worker learns of a pause or a deletion only a moment later.
pub async fn check_active(mirrors: &MirrorService, link: &str) -> LinkResult<()> {
    let job = mirrors.links(Some(link)).await?.pop();
    match job.is_some_and(|(_, status)| !status.entry.is_paused) {
        true => Ok(()),
        false => Err(LinkError::invalid("the link is paused")),
    }
}

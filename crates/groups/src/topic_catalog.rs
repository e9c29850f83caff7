//! The topics of the cluster, as consumer groups see them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use ottla_authorizer::{Authorizer, Requester};
use ottla_control_api::PartitionBounds;
use ottla_control_api::names::{ClientTopic, NameScope};
use ottla_control_api::security::{AliasEntry, SecuritySnapshot, SecurityStore};
use ottla_control_api::view::TopicInfo;
use ottla_control_api::{OFFSETS_TOPIC_ID, initial_offsets_topic};
use ottla_model::{
    AclOperation, PartitionId, PartitionIndex, Principal, ResourceType, TopicId, TopicName,
};
use ottla_storage::view::View;

use super::embedded::NamedPartitions;
use super::streams::ChangelogEnds;

/// The topics that this broker knows: a look-up in memory.
pub trait TopicCatalog: Send + Sync {
    /// Another number after each change of a topic.
    fn revision(&self) -> u64;
    /// An existing topic.
    fn topic(&self, name: &TopicName) -> Option<Arc<TopicInfo>>;
    /// All existing topics but the offsets topic.
    fn topics(&self) -> Vec<Arc<TopicInfo>>;

    /// One of those by its id.
    fn topic_with_id(&self, id: TopicId) -> Option<Arc<TopicInfo>> {
        self.topics().into_iter().find(|topic| topic.id == id)
    }

    /// The tables with the aliases of topics; `None` without any alias.
    fn aliases(&self) -> Option<Arc<SecuritySnapshot>> {
        None
    }

    /// The recent offsets of a changelog partition. After `None`, a later call may have them.
    fn changelog_bounds(&self, _partition: PartitionId) -> Option<PartitionBounds> {
        None
    }
}

/// The topics of a broker, with their aliases.
pub struct AliasedTopics {
    /// The topics.
    pub view: Arc<View>,
    /// The aliases.
    pub store: SecurityStore,
    /// The offsets of changelogs.
    pub changelog_ends: Arc<ChangelogEnds>,
}

impl TopicCatalog for AliasedTopics {
    fn revision(&self) -> u64 {
        let of_aliases = self.aliases().map_or(0, |tables| tables.revisions().aliases);
        self.view.topics_revision() ^ of_aliases.reverse_bits()
    }

    fn topic(&self, name: &TopicName) -> Option<Arc<TopicInfo>> {
        self.view
            .topic_by_name(name)
            .or_else(|| Some(initial_offsets_topic()).filter(|topic| topic.name == *name))
    }

    fn topics(&self) -> Vec<Arc<TopicInfo>> {
        self.view.topics()
    }

    fn topic_with_id(&self, id: TopicId) -> Option<Arc<TopicInfo>> {
        self.view.topic(id)
    }

    fn aliases(&self) -> Option<Arc<SecuritySnapshot>> {
        self.store.with_aliases()
    }

    fn changelog_bounds(&self, partition: PartitionId) -> Option<PartitionBounds> {
        self.changelog_ends.look_up(partition)
    }
}

/// The topics as the members of one group name them. Cheap to clone.
#[derive(Clone)]
pub(super) struct GroupTopics {
    pub catalog: Arc<dyn TopicCatalog>,
    /// That of the group.
    pub scope: NameScope,
}

impl GroupTopics {
    /// An existing topic, by its own name or by an alias.
    pub fn topic(&self, name: &str) -> Option<ClientTopic> {
        let name = self.scope.topic_name(name).ok()?;
        match self.catalog.topic(&name) {
            Some(topic) => self.scope.topic(topic),
            None => self.behind(self.catalog.aliases()?.alias(&name)?),
        }
    }

    /// The topics and aliases that a pattern can match, internal ones included. A group assigns a topic by its id, so
    /// only once.
    pub fn all(&self) -> Vec<ClientTopic> {
        let tables = self.catalog.aliases();
        let namespace = self.scope.namespace();
        let aliases = tables.iter().flat_map(|tables| tables.aliases_in(&namespace));
        let topics = self.catalog.topics().into_iter().filter_map(|topic| self.scope.topic(topic));
        // An ordinary topic with its name hides the offsets topic.
        let offsets = self.topic(initial_offsets_topic().name.as_str());
        let offsets = offsets.filter(|topic| topic.id == OFFSETS_TOPIC_ID);
        topics.chain(offsets).chain(aliases.filter_map(|alias| self.behind(alias))).collect()
    }

    /// All names of a topic that has an alias in this scope, its own one first. None for any other topic.
    pub fn names_of(&self, id: TopicId) -> Vec<ClientTopic> {
        let Some(tables) = self.catalog.aliases() else { return Vec::new() };
        let aliases: Vec<_> =
            tables.aliases_of(id).filter_map(|alias| self.behind(alias)).collect();
        let own = aliases.first().and_then(|_| self.scope.topic(self.catalog.topic_with_id(id)?));
        own.into_iter().chain(aliases).collect()
    }

    /// Whether a member may describe a topic, which need not exist.
    pub fn is_visible(&self, viewer: &TopicViewer, name: &str) -> bool {
        viewer.sees(&self.scope.guarded(name))
    }

    fn behind(&self, alias: &Arc<AliasEntry>) -> Option<ClientTopic> {
        self.scope.alias(alias, self.catalog.topic_with_id(alias.topic)?)
    }
}

/// The facts about a member that decide its rights.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ViewingClient {
    /// Its user.
    pub principal: Principal,
    /// The groups of its login.
    pub groups: Arc<[Principal]>,
    /// Its address.
    pub host: IpAddr,
}

/// A member's right to see topics. The coordinator assigns it no others, so it learns neither their ids nor that they
/// exist.
#[derive(Clone)]
pub struct TopicViewer {
    /// The broker's authorizer.
    pub authorizer: Arc<Authorizer>,
    /// The member's client.
    pub client: ViewingClient,
}

impl TopicViewer {
    /// Whether the member may describe the topic with this stored name.
    pub(super) fn sees(&self, topic: &str) -> bool {
        let ViewingClient { principal, groups, host } = &self.client;
        // Only the audit log reads the other fields.
        let who =
            Requester { principal, groups, host: *host, client_id: "", listener: "", request: "" };
        self.authorizer.allows(who, AclOperation::Describe, ResourceType::Topic, topic)
    }
}

impl fmt::Debug for TopicViewer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.client.fmt(f)
    }
}

/// Partitions of existing topics by the names of these.
pub(super) fn by_id(catalog: &GroupTopics, named: &[NamedPartitions]) -> BTreeSet<PartitionId> {
    let of_topic = |(name, indexes): &NamedPartitions| {
        let id = catalog.topic(name).map(|topic| topic.id);
        let partition =
            move |index: &i32| Some(PartitionId { topic: id?, index: PartitionIndex(*index) });
        indexes.iter().filter_map(partition).collect::<Vec<_>>()
    };
    named.iter().flat_map(of_topic).collect()
}

/// The partitions that belong to one of these topics, with its name.
pub(super) fn by_name(
    catalog: &GroupTopics,
    topics: &BTreeSet<Arc<str>>,
    partitions: &BTreeSet<PartitionId>,
) -> Vec<NamedPartitions> {
    let mut indexes: BTreeMap<_, Vec<i32>> = BTreeMap::new();
    for partition in partitions {
        indexes.entry(partition.topic).or_default().push(partition.index.0);
    }
    let of_topic = |name: &Arc<str>| {
        let topic = catalog.topic(name)?;
        Some((name.clone(), indexes.remove(&topic.id)?))
    };
    topics.iter().filter_map(of_topic).collect()
}

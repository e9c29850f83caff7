//! The topics of the cluster, as consumer groups see them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use ottla_authorizer::{Authorizer, Requester};
use ottla_control_api::initial_offsets_topic;
use ottla_control_api::names::{ClientTopic, NameScope};
use ottla_control_api::view::TopicInfo;
use ottla_model::{AclOperation, PartitionId, PartitionIndex, Principal, ResourceType, TopicName};
use ottla_storage::view::View;

use super::embedded::NamedPartitions;

/// The topics that this broker knows: a look-up in memory.
pub trait TopicCatalog: Send + Sync {
    /// Another number after each change of a topic.
    fn revision(&self) -> u64;
    /// An existing topic.
    fn topic(&self, name: &TopicName) -> Option<Arc<TopicInfo>>;
    /// All existing topics, without internal ones: those that a pattern can match.
    fn topics(&self) -> Vec<Arc<TopicInfo>>;
}

impl TopicCatalog for View {
    fn revision(&self) -> u64 {
        self.topics_revision()
    }

    fn topic(&self, name: &TopicName) -> Option<Arc<TopicInfo>> {
        self.topic_by_name(name)
            .or_else(|| Some(initial_offsets_topic()).filter(|topic| topic.name == *name))
    }

    fn topics(&self) -> Vec<Arc<TopicInfo>> {
        View::topics(self)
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
    /// An existing topic.
    pub fn topic(&self, name: &str) -> Option<ClientTopic> {
        self.scope.topic(self.catalog.topic(&self.scope.topic_name(name).ok()?)?)
    }

    /// The topics that a pattern can match.
    pub fn all(&self) -> Vec<ClientTopic> {
        self.catalog.topics().into_iter().filter_map(|topic| self.scope.topic(topic)).collect()
    }

    /// Whether a member may describe a topic, which need not exist.
    pub fn is_visible(&self, viewer: &TopicViewer, name: &str) -> bool {
        viewer.sees(&self.scope.stored(ResourceType::Topic, name))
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

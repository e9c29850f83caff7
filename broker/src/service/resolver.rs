//! The only way from a client's name or id to a topic or a group.
//!
//! Every function has the caller and the operation, so authorization, aliases and namespaces belong here. None of
//! them exists: a name means the same to every caller, and every caller may do everything.
//!
//! A group's coordinator matches stored subscriptions against all topics by itself (`group::TopicCatalog`). It acts
//! for the whole group, and has no caller. The names that a member sends pass through here first.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use ottla_control_api::view::TopicInfo;
pub(crate) use ottla_model::AclOperation;
use ottla_model::{GroupId, PartitionId, PartitionIndex, TopicId, TopicName};

use super::{Caller, PartitionsOf};
use crate::context::Context;
use crate::group::GroupError;
use crate::limits::VIEW_REFRESH_MAX;
use crate::offsets_topic;
use crate::service_error::{NamedBy, ServiceError, ServiceErrorKind as Kind};

/// A topic as a caller names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TopicKey<'a> {
    /// By its name, which may be illegal.
    Name(&'a str),
    /// By its id.
    Id(TopicId),
}

impl TopicKey<'_> {
    pub(super) fn named_by(self) -> NamedBy {
        match self {
            Self::Name(_) => NamedBy::Name,
            Self::Id(_) => NamedBy::Id,
        }
    }
}

/// The stored topics that this broker knows.
pub(crate) trait TopicLookup: Sync {
    /// A topic by its name.
    fn by_name(&self, name: &TopicName) -> Option<Arc<TopicInfo>>;
    /// A topic by its id.
    fn by_id(&self, id: TopicId) -> Option<Arc<TopicInfo>>;
    /// All topics, in order of their names.
    fn all(&self) -> Vec<Arc<TopicInfo>>;
    /// Waits until the topics are as new as the leader's. Without a leader, they stay as they are.
    fn catch_up(&self) -> BoxFuture<'_, ()>;
}

impl TopicLookup for Context {
    fn by_name(&self, name: &TopicName) -> Option<Arc<TopicInfo>> {
        self.view.topic_by_name(name)
    }

    fn by_id(&self, id: TopicId) -> Option<Arc<TopicInfo>> {
        self.view.topic(id)
    }

    fn all(&self) -> Vec<Arc<TopicInfo>> {
        self.view.topics()
    }

    fn catch_up(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            if !self.placements.session.is_overdue() {
                let _ = self.reader.reach_leader().await;
            }
        })
    }
}

/// Resolves the names of one caller.
#[derive(Clone, Copy)]
pub(super) struct Resolver<'a> {
    pub topics: &'a dyn TopicLookup,
    pub caller: &'a Caller,
}

impl Resolver<'_> {
    /// The existing topic of a name or an id.
    pub fn topic(self, operation: AclOperation, key: TopicKey<'_>) -> Result<Arc<TopicInfo>, Kind> {
        self.trace(operation, &key);
        let topic = match key {
            TopicKey::Name(name) => TopicName::new(name).ok().and_then(|name| {
                let offsets = || offsets_topic::named(&name).map(|_| self.offsets_topic());
                self.topics.by_name(&name).or_else(offsets)
            }),
            TopicKey::Id(id) => self.topics.by_id(id).or_else(|| offsets_topic::with_id(id)),
        };
        topic.ok_or(Kind::unknown_topic(key.named_by()))
    }

    /// All topics, in order of their names.
    pub fn all_topics(self, operation: AclOperation) -> Vec<Arc<TopicInfo>> {
        self.trace(operation, &"all topics");
        let (mut topics, offsets) = (self.topics.all(), self.offsets_topic());
        if let Err(at) = topics.binary_search_by(|topic| topic.name.cmp(&offsets.name)) {
            topics.insert(at, offsets);
        }
        topics
    }

    /// The offsets topic with its present configs and replicas.
    fn offsets_topic(self) -> Arc<TopicInfo> {
        self.topics.by_id(offsets_topic::OFFSETS_TOPIC_ID).unwrap_or_else(offsets_topic::topic)
    }

    /// The name of a topic that is to be created.
    pub fn topic_name(
        self,
        operation: AclOperation,
        name: &str,
    ) -> Result<TopicName, ServiceError> {
        self.trace(operation, &TopicKey::Name(name));
        Ok(TopicName::new(name)?)
    }

    /// The gate of a name that a member of a consumer group subscribes to. It need be neither legal nor a topic's.
    pub fn subscription(self, name: &str) -> Result<(), GroupError> {
        self.trace(AclOperation::Describe, &TopicKey::Name(name));
        Ok(())
    }

    /// The group of an id. It need not exist.
    pub fn group(self, operation: AclOperation, id: GroupId) -> Result<GroupId, GroupError> {
        self.trace(operation, &id);
        Ok(id)
    }

    /// The gate of operations on the cluster itself.
    pub fn cluster(self, operation: AclOperation) -> Result<(), Kind> {
        self.trace(operation, &"the cluster");
        Ok(())
    }

    fn trace(self, operation: AclOperation, resource: &dyn std::fmt::Debug) {
        let Caller { principal, address, .. } = self.caller;
        tracing::trace!(?principal, client = %address, ?operation, ?resource, "access");
    }

    /// [`Self::topic`] by name, for errors with a text.
    pub fn named_topic(
        self,
        operation: AclOperation,
        name: &str,
    ) -> Result<Arc<TopicInfo>, ServiceError> {
        self.topic(operation, TopicKey::Name(name))
            .map_err(|kind| ServiceError::new(kind, format!("The topic '{name}' does not exist.")))
    }

    /// [`Self::topic`] by name, which tells an illegal name from an unknown one.
    pub fn legal_topic(
        self,
        operation: AclOperation,
        name: &str,
    ) -> Result<Arc<TopicInfo>, ServiceError> {
        TopicName::new(name)?;
        Ok(self.topic(operation, TopicKey::Name(name))?)
    }

    /// Whether this broker lacks a topic of this name.
    pub fn lacks(self, operation: AclOperation, name: &str) -> bool {
        self.topic(operation, TopicKey::Name(name)).is_err()
    }

    /// Whether this broker lacks a topic whose id comes from the control plane, not from the caller.
    pub fn is_behind(self, stored: TopicId) -> bool {
        self.topics.by_id(stored).is_none()
    }

    /// Whether this broker lacks one of these topics or partitions.
    pub fn lacks_partitions<T: AsRef<str>, P>(
        self,
        operation: AclOperation,
        requested: &[PartitionsOf<T, P>],
    ) -> bool {
        requested.iter().any(|named| {
            self.topic(operation, TopicKey::Name(named.topic.as_ref())).map_or(true, |topic| {
                named.indexes().any(|index| partition_of(&topic, index).is_err())
            })
        })
    }

    /// Catches up with the leader when this broker lacks something that a request names: another broker
    /// may have created it a moment ago.
    ///
    /// Clients repeat a produce or a fetch by themselves after "unknown topic". Most other requests fail for
    /// good then, so their operations begin with this.
    pub async fn catch_up(self, is_missing: bool) {
        if is_missing {
            self.topics.catch_up().await;
        }
    }

    /// Catches up before topics are described: another broker may have created, grown, configured or deleted one a
    /// moment ago. Unless something that the request names is missing, this waits for [`VIEW_REFRESH_MAX`] at most.
    pub async fn refresh(self, is_missing: bool) {
        if is_missing {
            self.topics.catch_up().await;
        } else {
            let _ = tokio::time::timeout(VIEW_REFRESH_MAX, self.topics.catch_up()).await;
        }
    }
}

/// Whether clients see a topic as internal: they can neither change it nor write to it.
pub(crate) fn is_internal(topic: &TopicInfo) -> bool {
    offsets_topic::with_id(topic.id).is_some()
}

/// Refuses a change of an internal topic.
pub(super) fn check_changeable(topic: &TopicInfo) -> Result<(), ServiceError> {
    if is_internal(topic) {
        let message = format!(
            "'{}' is a read-only view of the committed offsets and cannot be changed.",
            topic.name
        );
        return Err(ServiceError::new(Kind::InvalidTopic, message));
    }
    Ok(())
}

/// A partition of a topic, when it exists.
pub(crate) fn partition_of(topic: &TopicInfo, index: i32) -> Result<PartitionId, Kind> {
    let exists = (0..topic.partitions).contains(&index);
    let partition = PartitionId { topic: topic.id, index: PartitionIndex(index) };
    // A known topic without the partition is "unknown" by name in all APIs.
    if exists { Ok(partition) } else { Err(Kind::UnknownTopic) }
}

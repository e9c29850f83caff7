//! The positions of an instance end with their topic.
//!
//! A commit names its topics, and a name may belong to a new topic by then. An old position would skip its first records.

use std::collections::BTreeSet;

use ottla_http_server::HttpResult;
use ottla_model::{AclOperation, ClientName, Offset, PartitionId, TopicId};
use ottla_service::{OffsetTarget, ServiceErrorKind as Kind};

use super::commands::NamedOffsetV2;
use super::consumer::{InstanceConsumer, InstancePartition};
use crate::errors::{UNKNOWN_TOPIC, failure, quoted};
use crate::metadata::{find_partition, find_topic};

impl InstanceConsumer {
    /// Those of these topics that are deleted.
    async fn deleted_among(&self, topics: BTreeSet<TopicId>) -> BTreeSet<TopicId> {
        let groups = self.backend.service.groups(&self.caller);
        let ids = topics.iter().copied().collect();
        let found = Box::pin(groups.topics_by_id(AclOperation::Describe, ids)).await;
        let deleted = topics.into_iter().zip(found);
        let deleted = deleted.filter(|(_, topic)| matches!(topic, Err(Kind::UnknownTopicId)));
        deleted.map(|(id, _)| id).collect()
    }

    /// Gives up the positions in deleted topics. An assignment by hand moves to the new topic of the same name.
    pub async fn follow_topics(&mut self) {
        let topics = self.partitions.keys().map(|id| id.topic).collect();
        for topic in self.deleted_among(topics).await {
            match self.subscription {
                // The group assigns the new topic.
                Some(_) => self.partitions.retain(|id, _| id.topic != topic),
                None => Box::pin(self.assign_successor(topic)).await,
            }
        }
    }

    /// Replaces the partitions of a deleted topic. Those without a successor stay, and a poll reports them.
    async fn assign_successor(&mut self, deleted: TopicId) {
        let old: Vec<PartitionId> =
            self.partitions.keys().copied().filter(|id| id.topic == deleted).collect();
        let Some(name) = old.first().map(|id| self.partitions[id].topic.clone()) else { return };
        let successor = find_topic(&self.backend.service, &self.caller, name.as_str()).await.ok();
        // All of its records are younger than the assignment.
        let first_end =
            matches!(self.settings.reset, Some(OffsetTarget::Latest)).then_some(Offset::ZERO);
        for id in old {
            let new = successor.as_ref().and_then(|topic| find_partition(topic, id.index.0).ok());
            let Some(new) = new else {
                self.partitions.entry(id).and_modify(|own| own.is_deleted = true);
                continue;
            };
            self.partitions.remove(&id);
            let partition = InstancePartition { first_end, ..InstancePartition::new(name.clone()) };
            self.partitions.insert(new, partition);
        }
    }

    /// Refuses offsets in a topic that was deleted after the client got its last records of it.
    pub async fn check_named_topics(&self, named: &[NamedOffsetV2]) -> HttpResult<()> {
        let names: BTreeSet<ClientName> =
            named.iter().map(|named| named.topic.as_str().into()).collect();
        let read = || self.read_topics.iter().filter(|(name, _)| names.contains(*name));
        let deleted = self.deleted_among(read().map(|(_, id)| *id).collect()).await;
        let Some((name, _)) = read().find(|(_, id)| deleted.contains(*id)) else { return Ok(()) };
        let message = format!(
            "the topic {} was deleted after its last records were polled; commit without it",
            quoted(name.as_str())
        );
        Err(failure(UNKNOWN_TOPIC, message))
    }
}

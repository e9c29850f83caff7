//! Commands that create, extend and delete topics.

use std::ops::Range;

use ottla_format::state::TopicEntry;
use ottla_model::{PartitionId, PartitionIndex, TopicId};

use super::{V1Partition, V1State};
use crate::limits::{DELETED_TOPICS_KEPT_MAX, PARTITIONS_MAX};

impl V1State {
    /// Adds a topic without its partitions.
    pub fn insert_topic(&mut self, id: TopicId, topic: TopicEntry) {
        self.folded_names.insert(folded_name(&topic));
        self.topics.insert(id, topic);
    }

    pub(super) fn create_topic(&mut self, id: TopicId, mut topic: TopicEntry) {
        let is_repeated = self.topics.contains_key(&id) || self.deleted_topics.contains(&id);
        if is_repeated || self.folded_names.contains(&folded_name(&topic)) {
            return;
        }
        topic.partitions = topic.partitions.max(1);
        if self.add_partitions(id, 0..topic.partitions) {
            self.insert_topic(id, topic);
        }
    }

    pub(super) fn create_partitions(&mut self, id: TopicId, total: i32) {
        let Some(current) = self.topics.get(&id).map(|topic| topic.partitions) else { return };
        if total > current && self.add_partitions(id, current..total) {
            self.topics.entry(id).and_modify(|topic| topic.partitions = total);
        }
    }

    /// Returns `false`, and adds none, when the cluster would have too many.
    fn add_partitions(&mut self, topic: TopicId, indexes: Range<i32>) -> bool {
        let fits = self.partitions.len() + indexes.len() <= PARTITIONS_MAX;
        if fits {
            let ids = indexes.map(|index| PartitionId { topic, index: PartitionIndex(index) });
            self.partitions.extend(ids.map(|id| (id, V1Partition::default())));
        }
        fits
    }

    pub(super) fn delete_topic(&mut self, topic: TopicId) {
        let Some(entry) = self.topics.remove(&topic) else { return };
        self.folded_names.remove(&folded_name(&entry));
        for index in (0..entry.partitions).map(PartitionIndex) {
            let id = PartitionId { topic, index };
            let Some(partition) = self.partitions.remove(&id) else { break };
            for (producer, entry) in partition.producers {
                self.producer_uses.remove(&(entry.last_use, id, producer));
            }
            partition.extents.iter().for_each(|extent| self.release(extent));
        }
        self.deleted_topics.push(topic);
        let surplus = self.deleted_topics.len().saturating_sub(DELETED_TOPICS_KEPT_MAX);
        self.deleted_topics.drain(..surplus);
        self.forget_offsets_in(topic);
    }
}

fn folded_name(topic: &TopicEntry) -> String {
    topic.name.as_str().replace('.', "_")
}

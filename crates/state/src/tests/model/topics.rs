//! Creation and growth of topics in the naive model.

use super::*;

impl Model {
    pub(super) fn create(&mut self, create: &CreateTopic) -> Result<(), CreateTopicRefusal> {
        if self.topics.contains_key(&create.id.0) || self.deleted.contains(&create.id.0) {
            return Ok(());
        }
        for (id, topic) in &self.topics {
            if topic.name == create.name {
                return Err(CreateTopicRefusal::Exists(TopicId(*id)));
            }
            if topic.name.collides_with(&create.name) {
                return Err(CreateTopicRefusal::Collides(topic.name.clone()));
            }
        }
        let topic = Topic {
            name: create.name.clone(),
            timestamps: create.configs.get("message.timestamp.type").cloned(),
            first_new_producer: self.producer_ids.at_deletion.unwrap_or(0),
            partitions: vec![Partition::default(); create.partitions as usize],
        };
        self.topics.insert(create.id.0, topic);
        Ok(())
    }

    pub(super) fn grow(
        &mut self,
        create: &CreatePartitions,
    ) -> Result<(), CreatePartitionsRefusal> {
        let Some(topic) = self.topics.get_mut(&create.topic.0) else {
            return Err(CreatePartitionsRefusal::UnknownTopic);
        };
        let current = topic.partitions.len() as i32;
        if create.total < current {
            return Err(CreatePartitionsRefusal::Fewer { current });
        }
        topic.partitions.resize(create.total as usize, Partition::default());
        Ok(())
    }
}

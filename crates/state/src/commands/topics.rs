//! Creation, growth, configuration and deletion of topics.

use ottla_control_api::view::{Change, TopicInfo};
use ottla_format::command::{
    ChangeTopicConfigs, CommandReply, CreatePartitions, CreatePartitionsRefusal, CreateTopic,
    CreateTopicRefusal, check_topic_configs,
};
use ottla_model::TopicId;

use crate::State;
use crate::semantics::PARTITIONS_MAX;
use crate::view_changes::ViewChanges;

impl State {
    pub(super) fn create_topic(
        &mut self,
        create: &CreateTopic,
        changes: &mut ViewChanges,
    ) -> Result<(), CreateTopicRefusal> {
        // A repeated command. A topic that was deleted since stays deleted.
        if self.topics.was_created(create.id) {
            return Ok(());
        }
        if let Some(other) = self.topics.with_colliding_name(&create.name) {
            let info = other.info();
            return Err(if info.name == create.name {
                CreateTopicRefusal::Exists(info.id)
            } else {
                CreateTopicRefusal::Collides(info.name.clone())
            });
        }
        // The proposer sends 1 or more; a topic without partitions cannot exist.
        let partitions = create.partitions.max(1);
        if !self.has_room_for_partitions(partitions) {
            return Err(CreateTopicRefusal::TooManyPartitions);
        }
        let (name, configs) = (create.name.clone(), create.configs.clone());
        let info = TopicInfo::new(create.id, name, partitions, create.replication_factor, configs);
        let first_new_producer = self.producer_ids.first_after_deletion();
        let created = self.topics.create(info, first_new_producer, &mut self.tracker);
        changes.push(Change::Topic(created));
        Ok(())
    }

    pub(super) fn create_partitions(
        &mut self,
        create: &CreatePartitions,
        changes: &mut ViewChanges,
    ) -> Result<(), CreatePartitionsRefusal> {
        let CreatePartitions { topic, total } = *create;
        let Some(current) = self.topics.get(topic).map(|topic| topic.info().partitions) else {
            return Err(CreatePartitionsRefusal::UnknownTopic);
        };
        if total < current {
            return Err(CreatePartitionsRefusal::Fewer { current });
        }
        if total == current {
            return Ok(());
        }
        if !self.has_room_for_partitions(total - current) {
            return Err(CreatePartitionsRefusal::TooManyPartitions);
        }
        let grown = self.topics.create_partitions(topic, total, &mut self.tracker);
        grown.into_iter().for_each(|info| changes.push(Change::Topic(info)));
        Ok(())
    }

    /// Sets and removes configs, unless the topic has others than expected, or would have too many
    /// bytes of them.
    pub(super) fn change_topic_configs(
        &mut self,
        change: &ChangeTopicConfigs,
        changes: &mut ViewChanges,
    ) -> CommandReply {
        let Some(topic) = self.topics.get(change.topic) else {
            return CommandReply::TopicConfigsChanged(false);
        };
        let mut configs = topic.info().configs.clone();
        if change.expected.iter().any(|(name, value)| configs.get(name) != value.as_ref()) {
            return CommandReply::TopicConfigsDiffer;
        }
        for (name, value) in &change.changes {
            match value {
                Some(value) => drop(configs.insert(name.clone(), value.clone())),
                None => drop(configs.remove(name)),
            }
        }
        if let Err(too_long) = check_topic_configs(&configs) {
            return CommandReply::TextTooLong(too_long);
        }
        let changed = self.topics.set_configs(change.topic, configs, &mut self.tracker);
        changed.into_iter().for_each(|info| changes.push(Change::Topic(info)));
        CommandReply::TopicConfigsChanged(true)
    }

    /// Deletes a topic with everything that belongs to it: each extent releases its object, and
    /// groups lose their offsets. Returns whether it existed.
    pub(super) fn delete_topic(&mut self, &topic: &TopicId, changes: &mut ViewChanges) -> bool {
        let Some(released) = self.topics.delete(topic, &mut self.tracker) else { return false };
        self.objects.release(&released, &mut self.tracker);
        self.groups.topic_deleted(topic, &mut self.tracker);
        self.producer_ids.topic_deleted(&mut self.tracker);
        changes.push(Change::TopicDeleted(topic));
        true
    }

    fn has_room_for_partitions(&self, new: i32) -> bool {
        self.topics.partition_count().saturating_add(new as usize) <= PARTITIONS_MAX
    }
}

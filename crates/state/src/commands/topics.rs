//! Creation, growth, configuration, assignment and deletion of topics.

use std::sync::Arc;

use ottla_control_api::OFFSETS_TOPIC_ID;
use ottla_control_api::view::{Change, TopicInfo};
use ottla_format::command::{
    AssignRefusal, AssignReplicas, ChangeTopicConfigs, CommandReply, CreatePartitions,
    CreatePartitionsRefusal, CreateTopic, CreateTopicRefusal, ReplicaAssignment,
    check_short_topic_configs, check_topic_configs,
};
use ottla_format::feature_level::EVEN_LEADERS_FROM;
use ottla_model::{LeaderEpoch, TopicId};

use crate::State;
use crate::semantics::{ASSIGNED_REPLICAS_MAX, LONG_CONFIGS_FROM, PARTITIONS_MAX, REPLICAS_CONFIG};
use crate::tables::released_extents::ReleasedExtents;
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
        if self.security.colliding_alias(&create.name).is_some() {
            return Err(CreateTopicRefusal::Alias);
        }
        if !self.is_open(create.name.as_str()) {
            return Err(CreateTopicRefusal::ClosedNamespace);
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
        if let Some(info) = grown {
            self.start_groups_in(&info, current..total);
            changes.push(Change::Topic(info));
        }
        if self.feature_level() >= EVEN_LEADERS_FROM {
            // The brokers' shares have changed.
            self.move_leaders(changes);
        }
        Ok(())
    }

    /// Sets and removes configs, unless the topic has others than expected, or would have too many
    /// bytes of them.
    pub(super) fn change_topic_configs(
        &mut self,
        change: &ChangeTopicConfigs,
        changes: &mut ViewChanges,
    ) -> CommandReply {
        let Some(topic) = self.topic_info(change.topic) else {
            return CommandReply::TopicConfigsChanged(false);
        };
        let mut configs = topic.configs.clone();
        if change.expected.iter().any(|(name, value)| configs.get(name) != value.as_ref()) {
            return CommandReply::ConfigsDiffer;
        }
        for (name, value) in &change.changes {
            match value {
                Some(value) => drop(configs.insert(name.clone(), value.clone())),
                None => drop(configs.remove(name)),
            }
        }
        let checked = match self.feature_level() >= LONG_CONFIGS_FROM {
            true => check_topic_configs(&configs),
            false => check_short_topic_configs(&configs),
        };
        if let Err(too_long) = checked {
            return CommandReply::TextTooLong(too_long);
        }
        let is_reassigned = configs.get(REPLICAS_CONFIG) != topic.configs.get(REPLICAS_CONFIG);
        self.replace_topic_info(topic.with_configs(configs), changes);
        if is_reassigned {
            self.move_leaders(changes);
        }
        CommandReply::TopicConfigsChanged(true)
    }

    /// Sets and removes the replicas of partitions. A repeated command changes nothing.
    pub(super) fn assign_replicas(
        &mut self,
        assign: &AssignReplicas,
        changes: &mut ViewChanges,
    ) -> Result<(), AssignRefusal> {
        let topic = self.topic_info(assign.topic).ok_or(AssignRefusal::UnknownTopic)?;
        let mut assignment = ReplicaAssignment::clone(&topic.assignment);
        for (index, replicas) in &assign.partitions {
            if !(0..PARTITIONS_MAX as i32).contains(index) {
                return Err(AssignRefusal::InvalidPartition);
            }
            match replicas.is_empty() {
                true => assignment.remove(index),
                false => assignment.insert(*index, replicas.clone()),
            };
        }
        if assignment == *topic.assignment {
            return Ok(());
        }
        let assigned = TopicInfo { assignment: Arc::new(assignment), ..TopicInfo::clone(&topic) };
        let all = self.topics.assigned_replicas() + self.offsets_topic.info().assigned_replicas();
        if all - topic.assigned_replicas() + assigned.assigned_replicas() > ASSIGNED_REPLICAS_MAX {
            return Err(AssignRefusal::TooManyReplicas);
        }
        self.replace_topic_info(assigned, changes);
        self.move_leaders(changes);
        Ok(())
    }

    pub(super) fn raise_leader_epoch(&mut self, &seen: &LeaderEpoch, changes: &mut ViewChanges) {
        if self.leader_epoch() <= seen {
            self.move_leaders(changes);
        }
    }

    pub(super) fn replace_topic_info(&mut self, info: TopicInfo, changes: &mut ViewChanges) {
        let info = Arc::new(info);
        if info.id == OFFSETS_TOPIC_ID {
            self.offsets_topic.replace(Arc::clone(&info), &mut self.tracker);
        } else {
            self.topics.replace_info(Arc::clone(&info), &mut self.tracker);
        }
        changes.push(Change::Topic(info));
    }

    /// Deletes a topic with everything that belongs to it: each extent releases its object, and
    /// groups lose their offsets. Returns whether it existed.
    pub(super) fn delete_topic(&mut self, &topic: &TopicId, changes: &mut ViewChanges) -> bool {
        let released = self.remove_topic(topic, changes);
        released.inspect(|released| self.objects.release(released, &mut self.tracker)).is_some()
    }

    /// The same without a change of the objects. Returns the extents that the topic had.
    pub(super) fn remove_topic(
        &mut self,
        topic: TopicId,
        changes: &mut ViewChanges,
    ) -> Option<ReleasedExtents> {
        self.topics.get(topic)?;
        // First, because tombstones need the topic's name.
        let removals = self.groups.topic_deleted(topic, &mut self.tracker);
        self.add_tombstones(removals);
        let released = self.topics.delete(topic, &mut self.tracker)?;
        self.compactions.topic_deleted(topic, &mut self.tracker);
        self.arrivals.topic_deleted(topic, &mut self.tracker);
        self.deliveries.topic_deleted(topic, &mut self.tracker);
        self.producer_ids.topic_deleted(&mut self.tracker);
        self.remove_aliases_of(topic, changes);
        changes.push(Change::TopicDeleted(topic));
        Some(released)
    }

    pub(super) fn has_room_for_partitions(&self, new: i32) -> bool {
        self.topics.partition_count().saturating_add(new as usize) <= PARTITIONS_MAX
    }
}

//! Topics and their partitions.

mod records;

use std::sync::Arc;

use imbl::{OrdMap, Vector};
use ottla_control_api::view::TopicInfo;
use ottla_format::state::{StateKey, TopicEntry};
use ottla_model::{PartitionId, PartitionIndex, ProducerId, TimestampMs, TopicId, TopicName};

use super::partition::Partition;
use super::producer_expiry::ProducerExpiryIndex;
use super::released_extents::ReleasedExtents;
use crate::change_tracker::ChangeTracker;
use crate::semantics::{
    DELETED_TOPICS_KEPT_MAX, LOG_APPEND_TIME, PRODUCERS_EXPIRED_MAX, TIMESTAMP_TYPE_CONFIG,
};

/// A topic. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Topic {
    info: Arc<TopicInfo>,
    /// Whether `message.timestamp.type` is `LogAppendTime`; `None`: it has no such config.
    has_log_append_time: Option<bool>,
    /// Producers with lower ids may have written to an earlier topic of the same name.
    first_new_producer: ProducerId,
    partitions: Vector<Arc<Partition>>,
}

impl Topic {
    /// A topic without partitions.
    fn new(info: TopicInfo, first_new_producer: ProducerId) -> Self {
        let has_log_append_time = has_log_append_time(&info);
        let partitions = Vector::new();
        Self { info: Arc::new(info), has_log_append_time, first_new_producer, partitions }
    }

    /// The topic as brokers see it.
    pub fn info(&self) -> &Arc<TopicInfo> {
        &self.info
    }

    /// Its partitions with their ids, in order.
    pub fn partitions(&self) -> impl Iterator<Item = (PartitionId, &Partition)> {
        let topic = self.info.id;
        (0..)
            .map(PartitionIndex)
            .zip(&self.partitions)
            .map(move |(index, partition)| (PartitionId { topic, index }, &**partition))
    }

    /// The value of its own record. The partitions have theirs.
    pub fn entry(&self) -> TopicEntry {
        topic_entry(&self.info, self.first_new_producer)
    }

    /// Whether records are stamped with the time of their commit; `None`: the default says it.
    pub(crate) fn has_log_append_time(&self) -> Option<bool> {
        self.has_log_append_time
    }

    pub(crate) fn first_new_producer(&self) -> ProducerId {
        self.first_new_producer
    }

    pub(crate) fn partition_mut(&mut self, index: PartitionIndex) -> Option<&mut Partition> {
        let index = usize::try_from(index.0).ok()?;
        self.partitions.get_mut(index).map(Arc::make_mut)
    }

    /// The bytes of its name and configs.
    pub(crate) fn text_bytes(&self) -> u64 {
        let configs = self.info.configs.iter().map(|(name, value)| name.len() + value.len());
        (self.info.name.as_str().len() + configs.sum::<usize>()) as u64
    }

    /// Creates the partitions up to the number in its info.
    fn create_missing_partitions(&mut self, tracker: &mut ChangeTracker) {
        let topic = self.info.id;
        for index in (self.partitions.len() as i32..self.info.partitions).map(PartitionIndex) {
            let id = PartitionId { topic, index };
            let mut partition = Partition::default();
            tracker.digest.add(&StateKey::Partition(id), |out| partition.entry().put(out));
            partition.mark_changed(id, tracker);
            self.partitions.push_back(Arc::new(partition));
        }
    }
}

/// The value of a topic's record.
pub(super) fn topic_entry(info: &TopicInfo, first_new_producer: ProducerId) -> TopicEntry {
    TopicEntry {
        name: info.name.clone(),
        partitions: info.partitions,
        replication_factor: info.replication_factor,
        configs: info.configs.clone(),
        first_new_producer,
        assignment: Arc::clone(&info.assignment),
    }
}

/// The reverse of [`topic_entry`].
pub(super) fn topic_info(id: TopicId, entry: TopicEntry) -> TopicInfo {
    let TopicEntry { name, partitions, replication_factor, configs, assignment, .. } = entry;
    TopicInfo { assignment, ..TopicInfo::new(id, name, partitions, replication_factor, configs) }
}

fn has_log_append_time(info: &TopicInfo) -> Option<bool> {
    info.configs.get(TIMESTAMP_TYPE_CONFIG).map(|value| value == LOG_APPEND_TIME)
}

/// All topics. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Topics {
    by_id: OrdMap<TopicId, Arc<Topic>>,
    /// Topics by their name with `.` replaced by `_`: Kafka refuses two names that differ only so.
    by_folded_name: OrdMap<String, TopicId>,
    partition_count: usize,
    assigned_replicas: usize,
    config_count: usize,
    producer_expiry: ProducerExpiryIndex,
    /// The topics that were deleted last, oldest first. An id never comes back (I-ONE).
    deleted: Arc<Vec<TopicId>>,
}

pub(super) fn folded(name: &TopicName) -> String {
    name.as_str().replace('.', "_")
}

impl Topics {
    /// All topics, by id.
    pub fn iter(&self) -> impl Iterator<Item = &Topic> {
        self.by_id.values().map(|topic| &**topic)
    }

    /// The topics with this id and higher ones, by id.
    pub fn from(&self, first: TopicId) -> impl Iterator<Item = &Topic> {
        self.by_id.range(first..).map(|(_, topic)| &**topic)
    }

    /// The number of topics.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Whether there is no topic.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// The topic with this id.
    pub fn get(&self, topic: TopicId) -> Option<&Topic> {
        self.by_id.get(&topic).map(|topic| &**topic)
    }

    /// The partitions of all topics, in order.
    pub fn partitions(&self) -> impl Iterator<Item = (PartitionId, &Partition)> {
        self.iter().flat_map(|topic| topic.partitions())
    }

    /// The partition with this id.
    pub fn partition(&self, id: PartitionId) -> Option<&Partition> {
        let index = usize::try_from(id.index.0).ok()?;
        self.by_id.get(&id.topic)?.partitions.get(index).map(|partition| &**partition)
    }

    /// The number of partitions of all topics.
    pub fn partition_count(&self) -> usize {
        self.partition_count
    }

    /// The number of replicas in the assignments of all topics.
    pub fn assigned_replicas(&self) -> usize {
        self.assigned_replicas
    }

    /// The number of configs that are set, in all topics.
    pub(crate) fn config_count(&self) -> usize {
        self.config_count
    }

    /// A topic whose name equals this one or collides with it.
    pub(crate) fn with_colliding_name(&self, name: &TopicName) -> Option<&Topic> {
        self.get(*self.by_folded_name.get(&folded(name))?)
    }

    /// The topics of the namespace with this prefix.
    pub(crate) fn with_prefix(&self, prefix: &str) -> impl Iterator<Item = TopicId> {
        let behind = self.by_folded_name.range(prefix.to_owned()..);
        behind.take_while(move |(name, _)| name.starts_with(prefix)).map(|(_, id)| *id)
    }

    /// Whether a topic with this id exists or was deleted lately.
    pub(crate) fn was_created(&self, topic: TopicId) -> bool {
        self.by_id.contains_key(&topic) || self.deleted.contains(&topic)
    }

    /// A topic for appends, with the index for partitions that get their first producer.
    pub(crate) fn topic_mut(
        &mut self,
        topic: TopicId,
    ) -> Option<(&mut Topic, &mut ProducerExpiryIndex)> {
        let topic = Arc::make_mut(self.by_id.get_mut(&topic)?);
        Some((topic, &mut self.producer_expiry))
    }

    /// The same unless it is mirrored. A producer then retries, and a broker tells it the reason.
    pub(crate) fn topic_for_producers(
        &mut self,
        topic: TopicId,
    ) -> Option<(&mut Topic, &mut ProducerExpiryIndex)> {
        self.topic_mut(topic).filter(|(topic, _)| !topic.info.settings.is_mirrored)
    }

    pub(crate) fn partition_mut(&mut self, id: PartitionId) -> Option<&mut Partition> {
        self.topic_mut(id.topic)?.0.partition_mut(id.index)
    }

    /// Creates a topic with its partitions. The caller has checked id, name and limits.
    pub(crate) fn create(
        &mut self,
        info: TopicInfo,
        first_new_producer: ProducerId,
        tracker: &mut ChangeTracker,
    ) -> Arc<TopicInfo> {
        let mut topic = Topic::new(info, first_new_producer);
        let info = Arc::clone(&topic.info);
        topic.create_missing_partitions(tracker);
        tracker.digest.add(&StateKey::Topic(info.id), |out| topic.entry().put(out));
        tracker.dirty.mark(StateKey::Topic(info.id));
        tracker.counts.text_bytes += topic.text_bytes();
        self.insert(topic);
        info
    }

    /// Adds partitions up to `total`. Returns the topic's new info; `None` when it does not exist.
    pub(crate) fn create_partitions(
        &mut self,
        id: TopicId,
        total: i32,
        tracker: &mut ChangeTracker,
    ) -> Option<Arc<TopicInfo>> {
        let topic = Arc::make_mut(self.by_id.get_mut(&id)?);
        let before = topic.partitions.len();
        tracker.digest.remove(&StateKey::Topic(id), |out| topic.entry().put(out));
        topic.info = Arc::new(TopicInfo { partitions: total, ..(*topic.info).clone() });
        topic.create_missing_partitions(tracker);
        tracker.digest.add(&StateKey::Topic(id), |out| topic.entry().put(out));
        tracker.dirty.mark(StateKey::Topic(id));
        self.partition_count += topic.partitions.len() - before;
        Some(Arc::clone(&topic.info))
    }

    /// Replaces the configs and the assignment of a topic that exists. The rest of its info is the same.
    pub(crate) fn replace_info(&mut self, info: Arc<TopicInfo>, tracker: &mut ChangeTracker) {
        let Some(topic) = self.by_id.get_mut(&info.id).map(Arc::make_mut) else { return };
        let (key, before) = (StateKey::Topic(info.id), topic.entry());
        tracker.counts.text_bytes -= topic.text_bytes();
        self.assigned_replicas -= topic.info.assigned_replicas();
        self.config_count -= topic.info.configs.len();
        self.assigned_replicas += info.assigned_replicas();
        self.config_count += info.configs.len();
        topic.has_log_append_time = has_log_append_time(&info);
        topic.info = info;
        tracker.counts.text_bytes += topic.text_bytes();
        tracker.replaced(key, Some(&before), &topic.entry());
    }

    /// Forgets all producers of a topic. Those below `first_new_producer` may then continue with any sequence.
    pub(crate) fn forget_producers(
        &mut self,
        id: TopicId,
        first_new_producer: ProducerId,
        tracker: &mut ChangeTracker,
    ) {
        let Some((topic, index)) = self.topic_mut(id) else { return };
        let before = topic.entry();
        topic.first_new_producer = first_new_producer;
        tracker.replaced(StateKey::Topic(id), Some(&before), &topic.entry());
        let used =
            topic.partitions().filter(|(_, partition)| partition.producers.iter().next().is_some());
        let used: Vec<PartitionId> = used.map(|(id, _)| id).collect();
        for id in used {
            let partition = topic.partition_mut(id.index).expect("it was just listed");
            index.remove(id, partition);
            partition.producers.expire(id, (TimestampMs(i64::MAX), usize::MAX), |_| false, tracker);
            index.insert(id, partition, None);
        }
    }

    /// Deletes a topic with its partitions and producers. Returns the extents that its objects
    /// lose; `None` when it does not exist.
    pub(crate) fn delete(
        &mut self,
        id: TopicId,
        tracker: &mut ChangeTracker,
    ) -> Option<ReleasedExtents> {
        let topic = self.by_id.remove(&id)?;
        self.by_folded_name.remove(&folded(&topic.info.name));
        self.partition_count -= topic.partitions.len();
        self.assigned_replicas -= topic.info.assigned_replicas();
        self.config_count -= topic.info.configs.len();
        tracker.counts.text_bytes -= topic.text_bytes();
        let mut released = ReleasedExtents::default();
        for (id, partition) in topic.partitions() {
            self.producer_expiry.remove(id, partition);
            tracker.digest.remove(&StateKey::Partition(id), |out| partition.entry().put(out));
            tracker.digest.remove_hashes(partition.extents.digest());
            for chunk in partition.extents.chunks() {
                released.add(chunk.extents());
                tracker.extents_removed(id, chunk.extents());
            }
            tracker.counts.extents -= partition.extents.len() as u64;
            partition.ranges.deleted(id, tracker);
            for (producer, entry) in partition.producers.iter() {
                tracker.digest.remove(&StateKey::Producer(id, producer), |out| entry.put(out));
                tracker.counts.producers -= 1;
            }
        }
        tracker.digest.remove(&StateKey::Topic(id), |out| topic.entry().put(out));
        tracker.dirty.mark(StateKey::Topic(id));
        self.remember_deleted(id, tracker);
        Some(released)
    }

    fn remember_deleted(&mut self, id: TopicId, tracker: &mut ChangeTracker) {
        if let Some(before) = self.deleted() {
            tracker.removed(StateKey::DeletedTopics, before);
        }
        let deleted = Arc::make_mut(&mut self.deleted);
        deleted.push(id);
        deleted.drain(..deleted.len().saturating_sub(DELETED_TOPICS_KEPT_MAX));
        tracker.added(StateKey::DeletedTopics, deleted);
    }

    /// The topics that were deleted last, oldest deletion first; `None` without any.
    pub(crate) fn deleted(&self) -> Option<&Vec<TopicId>> {
        Some(&*self.deleted).filter(|deleted| !deleted.is_empty())
    }

    /// Forgets producers that were last used at `until` or earlier, at most
    /// [`PRODUCERS_EXPIRED_MAX`]. The partition with the least recently used producer comes first.
    pub(crate) fn expire_producers(&mut self, until: TimestampMs, tracker: &mut ChangeTracker) {
        let mut left = PRODUCERS_EXPIRED_MAX;
        while left > 0
            && let Some((time, id)) = self.producer_expiry.pop_due(until)
        {
            let Some((topic, index)) = self.topic_mut(id.topic) else { continue };
            let Some(partition) = topic.partition_mut(id.index) else { continue };
            let mut oldest = partition.producers.oldest_use();
            if oldest == Some(time) {
                let is_open = |producer| partition.ranges.is_open(producer);
                left -= partition.producers.expire(id, (until, left), is_open, tracker);
                if left > 0 {
                    oldest = partition.producers.oldest_use();
                }
            }
            index.insert(id, partition, oldest);
        }
    }

    /// Whether producers may have been last used at `until` or earlier. When there are none after
    /// all, the next [`Topics::expire_producers`] corrects the index.
    pub(crate) fn has_producers_used_until(&self, until: TimestampMs) -> bool {
        self.producer_expiry.has_due(until)
    }

    fn insert(&mut self, topic: Topic) {
        self.partition_count += topic.partitions.len();
        self.assigned_replicas += topic.info.assigned_replicas();
        self.config_count += topic.info.configs.len();
        self.by_folded_name.insert(folded(&topic.info.name), topic.info.id);
        self.by_id.insert(topic.info.id, Arc::new(topic));
    }
}

//! The topic of each namespace, and the append of events as inline extents. A move puts them into objects.

use std::sync::Arc;

use ottla_control_api::ClusterTopic;
use ottla_control_api::view::{Change, TopicInfo};
use ottla_format::command::{BatchBytes, InlineBatch};
use ottla_format::event::{ClusterEvent, EventBatch, EventData, EventPlace};
use ottla_format::state::ExtentLocation;
use ottla_model::{ClusterId, NamespaceName, PartitionId, PartitionIndex, TopicId, TopicName};
use xxhash_rust::xxh3::xxh3_128;

use super::started;
use crate::State;
use crate::assertions::assert_invariant;
use crate::semantics::EVENTS_INLINE_BYTES_MAX;
use crate::tables::partition::AppendTerms;
use crate::view_changes::{ViewChanges, view_extent};

/// The last event before a gap.
fn skipped() -> ClusterEvent {
    let data = EventData::default().text("reason", "no compactor moves records into the bucket");
    ClusterEvent::of_cluster("events.skipped", data)
}

impl State {
    /// Appends the events of a namespace. One that is being deleted has no reader, and gets none.
    pub(super) fn append_events(
        &mut self,
        namespace: &NamespaceName,
        mut events: Vec<ClusterEvent>,
        changes: &mut ViewChanges,
    ) {
        let cluster = match self.namespace(namespace) {
            _ if namespace.is_default() => self.cluster,
            Some(entry) if !entry.is_deleting => namespace.cluster_id(self.cluster, entry.id),
            _ => return,
        };
        let name = ClusterTopic::Events.stored_name(namespace);
        let topic = match self.topics.with_colliding_name(&name).map(|topic| topic.info()) {
            Some(info) if ClusterTopic::has_id(info.id) && !info.settings.is_mirrored => info.id,
            None if self.has_room_for_partitions(1) => {
                if events.first() != Some(&started()) {
                    events.insert(0, started());
                }
                self.create_events_topic(name, cluster, changes)
            }
            _ => return,
        };
        let partition = PartitionId { topic, index: PartitionIndex(0) };
        let mut rest = &events[..];
        while !rest.is_empty() && self.inline_weight() < EVENTS_INLINE_BYTES_MAX {
            rest = &rest[self.append_event_batch(partition, cluster, rest, changes)..];
        }
        if !rest.is_empty() && !self.ends_with_gap(partition) {
            self.append_event_batch(partition, cluster, &[skipped()], changes);
        }
    }

    fn create_events_topic(
        &mut self,
        name: TopicName,
        cluster: ClusterId,
        changes: &mut ViewChanges,
    ) -> TopicId {
        // An index repeats only after a loss, so no id does (I-ONE).
        let origin = [cluster.0, self.applied.0.into(), self.accepted_losses().into()];
        let seed =
            [origin.map(u128::to_le_bytes).as_flattened(), name.as_str().as_bytes()].concat();
        let id = ClusterTopic::new_id(xxh3_128(&seed));
        let info = TopicInfo::new(id, name, 1, 1, ClusterTopic::Events.configs());
        let first_new_producer = self.producer_ids.first_after_deletion();
        changes.push(Change::Topic(self.topics.create(
            info,
            first_new_producer,
            &mut self.tracker,
        )));
        id
    }

    /// Whether the topic already says that events are missing. So a full state grows by one event for each namespace.
    fn ends_with_gap(&self, id: PartitionId) -> bool {
        let last = self.topics.partition(id).and_then(|partition| partition.extents.last());
        last.is_some_and(|extent| match &extent.location {
            ExtentLocation::Inline(batch) => skipped().has_data_at_end_of(batch),
            ExtentLocation::Object { .. } | ExtentLocation::Staged(_) => false,
        })
    }

    /// Appends one batch, and returns the number of events that it has.
    fn append_event_batch(
        &mut self,
        id: PartitionId,
        cluster: ClusterId,
        events: &[ClusterEvent],
        changes: &mut ViewChanges,
    ) -> usize {
        let time = self.append_time();
        let losses = self.accepted_losses();
        let Self { tracker, topics, producer_ids, transactions, .. } = self;
        let partition = topics.partition_mut(id).expect("a topic has its first partition");
        let offset = partition.next_offset;
        let EventBatch { bytes, count } =
            EventBatch::new(events, &EventPlace { cluster, losses, offset, time });
        let bytes: Arc<[u8]> = bytes.into();
        let batch = InlineBatch {
            partition: id,
            last_offset_delta: count as i32 - 1,
            max_timestamp: time,
            producer: None,
            transaction: None,
            bytes: BatchBytes::Carried(Arc::clone(&bytes)),
        };
        let new_producers = producer_ids.new_producers(tracker.counters.next_producer_id);
        let terms = AppendTerms { partition: id, has_log_append_time: false, new_producers };
        let stored = (&batch, ExtentLocation::Inline(bytes));
        let outcome =
            partition.append_inline(terms, stored, &mut transactions.admission(), tracker);
        let is_appended = partition.next_offset == offset.plus(count as i64);
        assert_invariant("The append of events", is_appended, || format!("{id}: {outcome:?}"));
        let added = partition.extents.last().and_then(|extent| view_extent(extent, |_| None));
        changes.push_extents(id, partition.bounds(), added.map(Arc::new).into_iter().collect());
        count
    }
}

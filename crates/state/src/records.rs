//! The state as records, and the digest recomputed from scratch.

use ottla_format::state::{
    StateKey, StateRecord, object_in_slot, put_deleted_topics, put_entity_configs,
    put_extent_chunk, put_group_fence, put_object_chunk, put_outcome,
};
use ottla_model::PartitionId;

use super::State;
use super::change_tracker::digest::StateDigest;
use super::tables::partition::Partition;

/// A record's key and value.
pub type RecordBytes = (Vec<u8>, Vec<u8>);

pub(super) fn record(key: &StateKey, put_value: impl FnOnce(&mut Vec<u8>)) -> RecordBytes {
    let mut value = Vec::new();
    put_value(&mut value);
    (key.to_bytes(), value)
}

impl State {
    /// All records, in the order of their kinds, each after its owner. A load needs this order,
    /// which is also that of the keys' bytes.
    pub fn records(&self) -> impl Iterator<Item = RecordBytes> + '_ {
        let counters = record(&StateKey::Counters, |out| self.tracker.counters.put(out));
        std::iter::once(counters)
            .chain(self.topic_records())
            .chain(self.object_records())
            .chain(self.broker_records())
            .chain(self.group_records())
            .chain(self.deleted_topics_record())
            .chain(self.group_fence_records())
            .chain(self.lease_records())
            .chain(self.producer_ids_record())
            .chain(self.entity_configs_record())
            .chain(self.sweep_record())
    }

    fn topic_records(&self) -> impl Iterator<Item = RecordBytes> + '_ {
        let topics = self
            .topics
            .iter()
            .map(|topic| record(&StateKey::Topic(topic.info().id), |out| topic.entry().put(out)));
        let headers = self.topics.partitions().map(|(id, partition)| {
            record(&StateKey::Partition(id), |out| partition.entry().put(out))
        });
        let extents = self.topics.partitions().flat_map(|(id, partition)| {
            partition.extents.chunks().filter_map(move |chunk| {
                let key = StateKey::Extents(id, chunk.first_offset()?);
                Some(record(&key, |out| put_extent_chunk(out, chunk.extents())))
            })
        });
        let producers = self.topics.partitions().flat_map(|(id, partition)| {
            partition.producers.iter().map(move |(producer, entry)| {
                record(&StateKey::Producer(id, producer), |out| entry.put(out))
            })
        });
        topics.chain(headers).chain(extents).chain(producers)
    }

    pub(super) fn deleted_topics_record(&self) -> Option<RecordBytes> {
        let deleted = self.topics.deleted()?;
        Some(record(&StateKey::DeletedTopics, |out| put_deleted_topics(out, deleted)))
    }

    fn lease_records(&self) -> impl Iterator<Item = RecordBytes> + '_ {
        let leases = self.leases.iter();
        leases.map(|(job, lease)| record(&StateKey::Lease(job), |out| lease.put(out)))
    }

    pub(super) fn producer_ids_record(&self) -> Option<RecordBytes> {
        let entry = self.producer_ids.entry()?;
        Some(record(&StateKey::ProducerIds, |out| entry.put(out)))
    }

    fn entity_configs_record(&self) -> Option<RecordBytes> {
        let entry = self.entity_configs.entry()?;
        Some(record(&StateKey::EntityConfigs, |out| put_entity_configs(out, entry)))
    }

    pub(super) fn sweep_record(&self) -> Option<RecordBytes> {
        let entry = self.sweep_times.entry()?;
        Some(record(&StateKey::Sweep, |out| entry.put(out)))
    }

    fn object_records(&self) -> impl Iterator<Item = RecordBytes> + '_ {
        self.objects.chunks().map(|(number, chunk)| {
            record(&StateKey::Objects(number), |out| put_object_chunk(out, chunk))
        })
    }

    fn broker_records(&self) -> impl Iterator<Item = RecordBytes> + '_ {
        let brokers = self
            .brokers
            .iter()
            .map(|(id, broker)| record(&StateKey::Broker(id), |out| broker.entry.put(out)));
        let outcomes = self.brokers.iter().flat_map(|(id, broker)| {
            broker.outcomes.iter().map(move |(seq, outcome)| {
                record(&StateKey::Outcome(id, *seq), |out| put_outcome(out, outcome))
            })
        });
        brokers.chain(outcomes)
    }

    fn group_records(&self) -> impl Iterator<Item = RecordBytes> + '_ {
        let groups = self.groups.by_number.iter();
        let entries = groups
            .clone()
            .map(|(number, group)| record(&StateKey::Group(*number), |out| group.entry.put(out)));
        let offsets = groups.flat_map(|(number, group)| {
            group.offsets.iter().map(move |(partition, offset)| {
                let key = StateKey::GroupOffset(*number, *partition);
                record(&key, |out| offset.put(out))
            })
        });
        entries.chain(offsets)
    }

    fn group_fence_records(&self) -> impl Iterator<Item = RecordBytes> + '_ {
        self.groups.by_number.iter().filter_map(|(number, group)| {
            let fence = group.fence?;
            Some(record(&StateKey::GroupFence(*number), |out| put_group_fence(out, fence)))
        })
    }

    /// The digest, computed from every entry. Always equal to [`State::digest`].
    pub fn recompute_digest(&self) -> u128 {
        self.digest_with(|digest, id, partition| {
            for extent in partition.extents.iter() {
                digest.add(&StateKey::Extents(id, extent.base_offset), |out| extent.put(out));
            }
        })
    }

    /// The digest of a state that was just loaded. The load has already hashed the extents.
    pub(super) fn digest_after_load(&self) -> u128 {
        self.digest_with(|digest, _, partition| digest.add_hashes(partition.extents.digest()))
    }

    fn digest_with(&self, add_extents: impl Fn(&mut StateDigest, PartitionId, &Partition)) -> u128 {
        let mut digest = StateDigest::default();
        digest.add(&StateKey::Counters, |out| self.tracker.counters.put(out));
        for topic in self.topics.iter() {
            digest.add(&StateKey::Topic(topic.info().id), |out| topic.entry().put(out));
        }
        if let Some(deleted) = self.topics.deleted() {
            digest.add(&StateKey::DeletedTopics, |out| put_deleted_topics(out, deleted));
        }
        for (job, lease) in self.leases.iter() {
            digest.add(&StateKey::Lease(job), |out| lease.put(out));
        }
        if let Some(entry) = self.producer_ids.entry() {
            digest.add(&StateKey::ProducerIds, |out| entry.put(out));
        }
        if let Some(entry) = self.entity_configs.entry() {
            digest.add(&StateKey::EntityConfigs, |out| put_entity_configs(out, entry));
        }
        if let Some(entry) = self.sweep_times.entry() {
            digest.add(&StateKey::Sweep, |out| entry.put(out));
        }
        for (object, entry) in self.objects.iter() {
            digest.add(&StateKey::Objects(object.0), |out| entry.put(out));
        }
        for (id, broker) in self.brokers.iter() {
            digest.add(&StateKey::Broker(id), |out| broker.entry.put(out));
            for (seq, outcome) in &broker.outcomes {
                digest.add(&StateKey::Outcome(id, *seq), |out| put_outcome(out, outcome));
            }
        }
        for (number, group) in &self.groups.by_number {
            digest.add(&StateKey::Group(*number), |out| group.entry.put(out));
            for (partition, offset) in &group.offsets {
                let key = StateKey::GroupOffset(*number, *partition);
                digest.add(&key, |out| offset.put(out));
            }
            if let Some(fence) = group.fence {
                digest.add(&StateKey::GroupFence(*number), |out| put_group_fence(out, fence));
            }
        }
        for (id, partition) in self.topics.partitions() {
            digest.add(&StateKey::Partition(id), |out| partition.entry().put(out));
            for (producer, entry) in partition.producers.iter() {
                digest.add(&StateKey::Producer(id, producer), |out| entry.put(out));
            }
            add_extents(&mut digest, id, partition);
        }
        digest.sum()
    }
}

/// The digest of a state, computed from its records as they are read. It verifies written records
/// without building the state a second time.
#[derive(Debug, Default)]
pub struct RecordDigest(StateDigest);

impl RecordDigest {
    /// Adds a record's entries.
    pub fn add(&mut self, record: &StateRecord) {
        match record {
            StateRecord::Extents(id, _, extents) => {
                for extent in extents {
                    let key = StateKey::Extents(*id, extent.base_offset);
                    self.0.add(&key, |out| extent.put(out));
                }
            }
            StateRecord::Objects(chunk, objects) => {
                for (slot, object) in objects {
                    let key = StateKey::Objects(object_in_slot(*chunk, *slot).0);
                    self.0.add(&key, |out| object.put(out));
                }
            }
            whole => {
                self.0.add(&whole.key(), |out| whole.put_value(out));
            }
        }
    }

    /// The digest of all records so far.
    pub fn sum(&self) -> u128 {
        self.0.sum()
    }
}

//! The topics as records, with their partitions, extents, producers and ranges of transactions.

use std::sync::Arc;

use ottla_format::state::{
    ExtentEntry, StateKey, StateKeyKind, StateRecord, TopicEntry, put_chunk, put_value,
};
use ottla_model::{Offset, PartitionId, PartitionIndex, TopicId};

use super::{Topic, Topics, topic_info};
use crate::change_tracker::ChangeTracker;
use crate::change_tracker::digest::StateDigest;
use crate::tables::partition::Partition;
use crate::tables::table::{
    Contradiction, FOREIGN_RECORD, RecordBytes, RecordChange, Table, put_or_remove, record,
    record_with,
};

/// The kinds whose keys begin with a topic's id.
const KINDS_OF_A_TOPIC: [StateKeyKind; 6] = [
    StateKeyKind::Topic,
    StateKeyKind::Partition,
    StateKeyKind::Extents,
    StateKeyKind::Producer,
    StateKeyKind::OpenRange,
    StateKeyKind::AbortedRange,
];

impl Table for Topics {
    const KINDS: &[StateKeyKind] = &[
        StateKeyKind::Topic,
        StateKeyKind::Partition,
        StateKeyKind::Extents,
        StateKeyKind::Producer,
        StateKeyKind::DeletedTopics,
        StateKeyKind::OpenRange,
        StateKeyKind::AbortedRange,
    ];

    fn load(
        &mut self,
        record: StateRecord,
        tracker: &mut ChangeTracker,
    ) -> Result<(), Contradiction> {
        match record {
            StateRecord::Topic(id, entry) => self.load_topic(id, entry),
            StateRecord::Partition(id, entry) => {
                self.load_partition(id, Partition::load(entry))
                    .ok_or("a partition out of place")?;
            }
            StateRecord::Extents(id, first, extents) => {
                self.load_extents(id, first, extents, tracker).ok_or("extents out of place")?;
            }
            StateRecord::Producer(id, producer, entry) => {
                let partition = self.partition_mut(id).ok_or("a producer without its partition")?;
                partition.producers.load(producer, entry);
                tracker.counts.producers += 1;
            }
            StateRecord::DeletedTopics(topics) => self.deleted = Arc::new(topics),
            StateRecord::OpenRange(id, first, entry) => {
                let partition = self.partition_mut(id).ok_or("a range without its partition")?;
                partition.ranges.load_open(first, entry)?;
            }
            StateRecord::AbortedRange(id, marker, entry) => {
                let partition = self.partition_mut(id).ok_or("a range without its partition")?;
                partition.ranges.load_aborted(marker, entry);
                tracker.counts.aborted_ranges += 1;
            }
            _ => return Err(FOREIGN_RECORD),
        }
        Ok(())
    }

    fn finish_load(&mut self) -> Result<(), (Contradiction, StateKey)> {
        let lacks_partitions =
            |topic: &&Topic| topic.partitions.len() as i64 != i64::from(topic.info.partitions);
        if let Some(topic) = self.iter().find(lacks_partitions) {
            return Err(("partitions are missing", StateKey::Topic(topic.info.id)));
        }
        self.index_producers();
        Ok(())
    }

    fn records(&self) -> impl Iterator<Item = RecordBytes> {
        let topics =
            self.iter().map(|topic| record(&StateKey::Topic(topic.info.id), &topic.entry()));
        let headers = self
            .partitions()
            .map(|(id, partition)| record(&StateKey::Partition(id), &partition.entry()));
        let extents = self.partitions().flat_map(|(id, partition)| {
            partition.extents.chunks().filter_map(move |chunk| {
                let key = StateKey::Extents(id, chunk.first_offset()?);
                Some(record_with(&key, |out| put_chunk(out, chunk.extents())))
            })
        });
        let producers = self.partitions().flat_map(|(id, partition)| {
            let producers = partition.producers.iter();
            producers.map(move |(producer, entry)| record(&StateKey::Producer(id, producer), entry))
        });
        let deleted = self.deleted().map(|deleted| record(&StateKey::DeletedTopics, deleted));
        topics
            .chain(headers)
            .chain(extents)
            .chain(producers)
            .chain(deleted)
            .chain(self.range_records())
    }

    /// A deleted topic takes all of its records along. A partition goes only with its topic.
    fn changed(&self, key: &StateKey, write: &mut dyn FnMut(RecordChange)) {
        match *key {
            StateKey::Topic(id) => match self.get(id) {
                Some(topic) => write(RecordChange::Put(record(key, &topic.entry()))),
                None => {
                    for kind in KINDS_OF_A_TOPIC {
                        write(RecordChange::RemovePrefix(kind.prefix(id)));
                    }
                }
            },
            StateKey::Partition(id) => {
                let Some(partition) = self.partition(id) else { return };
                write(RecordChange::Put(record(key, &partition.entry())));
            }
            StateKey::Extents(id, first) => {
                let Some(partition) = self.partition(id) else { return };
                // A chunk is missing after a trim, and after a rewrite under other keys.
                let Some(chunk) = partition.extents.chunk(first) else {
                    return write(RecordChange::Remove(key.to_bytes()));
                };
                let put = |out: &mut Vec<u8>| put_chunk(out, chunk.extents());
                write(RecordChange::Put(record_with(key, put)));
            }
            StateKey::Producer(id, producer) => {
                let Some(partition) = self.partition(id) else { return };
                write(put_or_remove(key, partition.producers.get(producer)));
            }
            StateKey::DeletedTopics => write(put_or_remove(key, self.deleted())),
            StateKey::OpenRange(id, first) => {
                let Some(partition) = self.partition(id) else { return };
                write(put_or_remove(key, partition.ranges.open_entry(first)));
            }
            StateKey::AbortedRange(id, marker) => {
                let Some(partition) = self.partition(id) else { return };
                write(put_or_remove(key, partition.ranges.aborted_entry(marker)));
            }
            _ => {}
        }
    }

    fn digest(&self, digest: &mut StateDigest) {
        self.digest_without_extents(digest);
        for (id, partition) in self.partitions() {
            for extent in partition.extents.iter() {
                digest.add(&StateKey::Extents(id, extent.base_offset), |out| extent.put(out));
            }
        }
    }

    fn digest_after_load(&self, digest: &mut StateDigest) {
        self.digest_without_extents(digest);
        self.partitions().for_each(|(_, partition)| digest.add_hashes(partition.extents.digest()));
    }

    fn text_bytes(&self) -> u64 {
        self.iter().map(Topic::text_bytes).sum()
    }
}

impl Topics {
    /// Inserts a topic from its record; its partitions follow.
    fn load_topic(&mut self, id: TopicId, entry: TopicEntry) {
        let first_new_producer = entry.first_new_producer;
        self.insert(Topic::new(topic_info(id, entry), first_new_producer));
    }

    /// Inserts the next partition of a topic from its record; `None` when it is not the next one.
    fn load_partition(&mut self, id: PartitionId, partition: Partition) -> Option<()> {
        let topic = Arc::make_mut(self.by_id.get_mut(&id.topic)?);
        if usize::try_from(id.index.0) != Ok(topic.partitions.len()) {
            return None;
        }
        topic.partitions.push_back(Arc::new(partition));
        self.partition_count += 1;
        Some(())
    }

    /// Builds the index of producer expiry after all records were loaded.
    fn index_producers(&mut self) {
        let ids: Vec<TopicId> = self.by_id.keys().copied().collect();
        for id in ids {
            let Some((topic, expiry)) = self.topic_mut(id) else { continue };
            for (index, partition) in (0..).map(PartitionIndex).zip(topic.partitions.iter_mut()) {
                expiry.insert_if_new(PartitionId { topic: id, index }, Arc::make_mut(partition));
            }
        }
    }

    /// Appends a chunk of extents from its record; `None` when it is not the next one.
    fn load_extents(
        &mut self,
        id: PartitionId,
        first: Offset,
        extents: Vec<ExtentEntry>,
        tracker: &mut ChangeTracker,
    ) -> Option<()> {
        if extents.first()?.base_offset != first {
            return None;
        }
        self.partition_mut(id)?
            .extents
            .push_chunk(extents, |extent| tracker.extent_added(id, extent))
    }

    fn range_records(&self) -> impl Iterator<Item = RecordBytes> {
        let open = self.partitions().flat_map(|(id, partition)| partition.ranges.open_records(id));
        open.chain(
            self.partitions().flat_map(|(id, partition)| partition.ranges.aborted_records(id)),
        )
    }

    fn digest_without_extents(&self, digest: &mut StateDigest) {
        self.range_records().for_each(|(key, value)| digest.add_bytes(&key, &value));
        for topic in self.iter() {
            digest.add(&StateKey::Topic(topic.info.id), |out| topic.entry().put(out));
        }
        if let Some(deleted) = self.deleted() {
            digest.add(&StateKey::DeletedTopics, |out| put_value(out, deleted));
        }
        for (id, partition) in self.partitions() {
            digest.add(&StateKey::Partition(id), |out| partition.entry().put(out));
            for (producer, entry) in partition.producers.iter() {
                digest.add(&StateKey::Producer(id, producer), |out| entry.put(out));
            }
        }
    }
}

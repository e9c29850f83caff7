//! The transactional ids as records.

use ottla_format::state::{AddedPartitionEntry, StateKey, StateKeyKind, StateRecord};
use ottla_model::TransactionState;

use super::{Transactions, weight};
use crate::change_tracker::ChangeTracker;
use crate::tables::table::{
    Contradiction, FOREIGN_RECORD, RecordBytes, RecordChange, Table, put_or_remove, record,
};

impl Table for Transactions {
    const KINDS: &[StateKeyKind] =
        &[StateKeyKind::Transaction, StateKeyKind::AddedPartition, StateKeyKind::PendingOffset];

    fn load(&mut self, record: StateRecord, _: &mut ChangeTracker) -> Result<(), Contradiction> {
        match record {
            StateRecord::Transaction(producer, entry) => {
                let has_stray_groups =
                    entry.state != TransactionState::Ongoing && !entry.groups.is_empty();
                let is_twice =
                    self.by_id.contains_key(&entry.id) || self.by_producer.contains_key(&producer);
                if has_stray_groups || is_twice {
                    return Err("a transactional id out of place");
                }
                entry.groups.iter().for_each(|group| self.charge(producer, weight(group.as_str())));
                self.insert(producer, entry);
            }
            StateRecord::AddedPartition(producer, partition, _) => {
                let open = self.of_producer(producer).and_then(|transaction| transaction.open());
                open.ok_or("a partition without its transaction")?;
                self.partitions.insert((producer, partition));
                self.charge(producer, weight(""));
            }
            StateRecord::PendingOffset(producer, slot, partition, entry) => {
                let group = self.of_producer(producer).and_then(|transaction| {
                    transaction.entry.groups.get(usize::from(slot)).cloned()
                });
                let group = group.ok_or("an offset without its transaction")?;
                self.insert_offset((producer, slot, partition), group, entry);
            }
            _ => return Err(FOREIGN_RECORD),
        }
        Ok(())
    }

    fn records(&self) -> impl Iterator<Item = RecordBytes> {
        let ids = self.by_producer.iter();
        let ids = ids.map(|(producer, id)| record(&StateKey::Transaction(*producer), &id.entry));
        let partitions = self.partitions.iter().map(|(producer, partition)| {
            record(&StateKey::AddedPartition(*producer, *partition), &AddedPartitionEntry {})
        });
        let offsets = self.offsets.iter().map(|((producer, slot, partition), entry)| {
            record(&StateKey::PendingOffset(*producer, *slot, *partition), entry)
        });
        ids.chain(partitions).chain(offsets)
    }

    fn changed(&self, key: &StateKey, write: &mut dyn FnMut(RecordChange)) {
        match *key {
            StateKey::Transaction(producer) => {
                write(put_or_remove(key, self.of_producer(producer).map(|id| &id.entry)));
            }
            StateKey::AddedPartition(producer, partition) => {
                let is_added = self.has_partition(producer, partition);
                write(put_or_remove(key, is_added.then_some(&AddedPartitionEntry {})));
            }
            StateKey::PendingOffset(producer, slot, partition) => {
                write(put_or_remove(key, self.offsets.get(&(producer, slot, partition))));
            }
            _ => {}
        }
    }
}

impl Transactions {
    /// Whether the indexes and weights equal those that a load of the records builds.
    pub(crate) fn is_indexed(&self) -> bool {
        let (mut loaded, mut tracker) = (Self::default(), ChangeTracker::new());
        let is_loaded = self.records().all(|(key, value)| {
            let record = StateRecord::decode(&key, &value);
            record.is_ok_and(|record| loaded.load(record, &mut tracker).is_ok())
        });
        is_loaded && loaded == *self
    }
}

//! The progress of key compaction, by partition.

use imbl::OrdMap;
use ottla_format::command::CompactedPartition;
use ottla_format::state::{CompactionEntry, StateKey, StateKeyKind, StateRecord};
use ottla_model::{PartitionId, PartitionIndex, TopicId};

use super::table::{
    Contradiction, FOREIGN_RECORD, RecordBytes, RecordChange, Table, put_or_remove, record,
};
use crate::change_tracker::ChangeTracker;
use crate::semantics::WAITING_CLEANINGS_MAX;

/// See the module. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Compactions(OrdMap<PartitionId, CompactionEntry>);

impl Compactions {
    /// The progress of a partition.
    pub fn get(&self, partition: PartitionId) -> CompactionEntry {
        self.0.get(&partition).cloned().unwrap_or_default()
    }

    /// Records a key compaction. A repetition changes nothing.
    pub(crate) fn advance(&mut self, done: &CompactedPartition, tracker: &mut ChangeTracker) {
        let CompactionEntry { clean_until, expired_until, mut waiting } = self.get(done.partition);
        // Only what was clean before can have waited.
        let expired_until = expired_until.max(done.expired_until.min(clean_until));
        waiting.retain(|(until, _)| *until > expired_until);
        if done.has_new_tombstones && done.clean_until > clean_until {
            waiting.push((done.clean_until, tracker.counters.time));
        }
        if waiting.len() > WAITING_CLEANINGS_MAX {
            // The tombstones of a dropped entry wait for its successor.
            let gap = |at: &usize| waiting[at + 1].1.0.saturating_sub(waiting[at - 1].1.0);
            let closest = (1..waiting.len() - 1).min_by_key(gap).expect("there are more than two");
            waiting.remove(closest);
        }
        let entry = CompactionEntry {
            clean_until: clean_until.max(done.clean_until),
            expired_until,
            waiting,
        };
        tracker.replaced(StateKey::Compaction(done.partition), self.0.get(&done.partition), &entry);
        self.0.insert(done.partition, entry);
    }

    /// The partitions that have an entry.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.0.keys().copied()
    }

    pub(crate) fn topic_deleted(&mut self, topic: TopicId, tracker: &mut ChangeTracker) {
        let partition = |index| PartitionId { topic, index: PartitionIndex(index) };
        for (id, entry) in self.0.clone().range(partition(0)..=partition(i32::MAX)) {
            tracker.removed(StateKey::Compaction(*id), entry);
            self.0.remove(id);
        }
    }
}

impl Table for Compactions {
    const KINDS: &[StateKeyKind] = &[StateKeyKind::Compaction];

    fn load(&mut self, record: StateRecord, _: &mut ChangeTracker) -> Result<(), Contradiction> {
        let StateRecord::Compaction(partition, entry) = record else { return Err(FOREIGN_RECORD) };
        self.0.insert(partition, entry);
        Ok(())
    }

    fn records(&self) -> impl Iterator<Item = RecordBytes> {
        self.0.iter().map(|(partition, entry)| record(&StateKey::Compaction(*partition), entry))
    }

    fn changed(&self, key: &StateKey, write: &mut dyn FnMut(RecordChange)) {
        if let StateKey::Compaction(partition) = key {
            write(put_or_remove(key, self.0.get(partition)));
        }
    }
}

//! The arrival marks, by partition. `crate::arrivals` says what they are for.

use imbl::OrdMap;
use ottla_format::state::{ArrivalMark, ArrivalsEntry, StateKey, StateKeyKind, StateRecord};
use ottla_model::{Offset, PartitionId, PartitionIndex, TopicId};

use super::table::{
    Contradiction, FOREIGN_RECORD, RecordBytes, RecordChange, Table, put_or_remove, record,
};
use crate::change_tracker::ChangeTracker;
use crate::semantics::ARRIVAL_MARKS_MAX;

/// The marks of all partitions that have some. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct ArrivalTable(OrdMap<PartitionId, ArrivalsEntry>);

impl ArrivalTable {
    /// The marks of a partition, the oldest first.
    pub fn marks(&self, partition: PartitionId) -> &[ArrivalMark] {
        self.0.get(&partition).map_or(&[], |entry| &entry.marks)
    }

    /// Adds a mark, unless the last one covers the same records. Drops the marks of deleted records.
    pub(crate) fn add(
        &mut self,
        partition: PartitionId,
        mark: ArrivalMark,
        log_start: Offset,
        tracker: &mut ChangeTracker,
    ) {
        let mut marks = self.marks(partition).to_vec();
        if mark.end <= marks.last().map_or(log_start, |last| last.end.max(log_start)) {
            return;
        }
        marks.retain(|earlier| earlier.end > log_start);
        marks.push(mark);
        // The records of a dropped mark count as having arrived with its successor, which only keeps them for longer.
        marks.drain(..marks.len().saturating_sub(ARRIVAL_MARKS_MAX));
        let entry = ArrivalsEntry { marks };
        tracker.replaced(StateKey::Arrivals(partition), self.0.get(&partition), &entry);
        self.0.insert(partition, entry);
    }

    /// The partitions that have an entry.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.0.keys().copied()
    }

    pub(crate) fn topic_deleted(&mut self, topic: TopicId, tracker: &mut ChangeTracker) {
        let partition = |index| PartitionId { topic, index: PartitionIndex(index) };
        for (id, entry) in self.0.clone().range(partition(0)..=partition(i32::MAX)) {
            tracker.removed(StateKey::Arrivals(*id), entry);
            self.0.remove(id);
        }
    }
}

impl Table for ArrivalTable {
    const KINDS: &[StateKeyKind] = &[StateKeyKind::Arrivals];

    fn load(&mut self, record: StateRecord, _: &mut ChangeTracker) -> Result<(), Contradiction> {
        let StateRecord::Arrivals(partition, entry) = record else { return Err(FOREIGN_RECORD) };
        if !entry.marks.is_sorted_by(|first, second| first.end < second.end) {
            return Err("the arrival marks of a partition do not ascend");
        }
        self.0.insert(partition, entry);
        Ok(())
    }

    fn records(&self) -> impl Iterator<Item = RecordBytes> {
        self.0.iter().map(|(partition, entry)| record(&StateKey::Arrivals(*partition), entry))
    }

    fn changed(&self, key: &StateKey, write: &mut dyn FnMut(RecordChange)) {
        if let StateKey::Arrivals(partition) = key {
            write(put_or_remove(key, self.0.get(partition)));
        }
    }
}

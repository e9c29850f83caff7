//! The records that a checkpoint writes: those of the dirty keys, with their values in a copy.

use ottla_format::state::StateKey;

use super::State;
use super::change_tracker::DirtyKeys;
pub use super::tables::table::RecordChange;
use super::tables::table::record;

impl State {
    /// Calls `write` for each step that turns the records of the last cut into those of this copy.
    /// `dirty` has the keys that changed in between.
    pub fn changed_records(&self, dirty: &DirtyKeys, write: &mut dyn FnMut(RecordChange)) {
        if dirty.everything {
            write(RecordChange::RemovePrefix(Vec::new()));
            self.records().for_each(|record| write(RecordChange::Put(record)));
            return;
        }
        write(RecordChange::Put(record(&StateKey::Counters, &self.tracker.counters)));
        dirty.iter().for_each(|key| self.changed_in_table(key, write));
    }
}

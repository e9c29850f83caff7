//! The state as records, and the digest recomputed from scratch.

use ottla_format::state::{StateKey, StateRecord, object_in_slot};

use super::State;
use super::change_tracker::digest::StateDigest;
pub use super::tables::table::RecordBytes;
use super::tables::table::record;

impl State {
    /// All records, in the order of their kinds, each after its owner. A load needs this order,
    /// which is also that of the keys' bytes.
    pub fn records(&self) -> impl Iterator<Item = RecordBytes> + '_ {
        let counters = record(&StateKey::Counters, &self.tracker.counters);
        std::iter::once(counters).chain(self.records_of_tables())
    }

    /// The digest, computed from every entry. Always equal to [`State::digest`].
    pub fn recompute_digest(&self) -> u128 {
        self.digest_with(Self::digest_of_tables)
    }

    /// The digest of a state that was just loaded. The load has already hashed the extents.
    pub(super) fn digest_after_load(&self) -> u128 {
        self.digest_with(Self::digest_of_loaded_tables)
    }

    fn digest_with(&self, add_tables: fn(&Self, &mut StateDigest)) -> u128 {
        let mut digest = StateDigest::default();
        digest.add(&StateKey::Counters, |out| self.tracker.counters.put(out));
        add_tables(self, &mut digest);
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

//! The trait of a table, and the records that it hands out.

use ottla_format::state::{StateKey, StateKeyKind, StateRecord, StoredValue, put_value};

use super::account::Charged;
use crate::change_tracker::ChangeTracker;
use crate::change_tracker::digest::StateDigest;

/// A record's key and value.
pub type RecordBytes = (Vec<u8>, Vec<u8>);

/// One step of an update of the checkpoint. Steps are executed in order: a prefix is removed before
/// records are put under it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordChange {
    /// Store a record with this key and value.
    Put(RecordBytes),
    /// Remove the record with this key, if it exists.
    Remove(Vec<u8>),
    /// Remove all records whose keys begin with these bytes.
    RemovePrefix(Vec<u8>),
}

/// The contradiction between a record and those before it.
pub(crate) type Contradiction = &'static str;

/// The answer of a table to a record whose kind it does not have.
pub(crate) const FOREIGN_RECORD: Contradiction = "a record of another table";

/// A part of the state, as snapshots, the checkpoint and the digest see it.
///
/// A clone is cheap: the state is copied for each query and each checkpoint. Every table also names the payer of
/// its memory, in `charges/accounts.rs`.
pub(crate) trait Table: Charged + Clone + Default {
    /// The kinds of its records. Each kind has one table.
    const KINDS: &[StateKeyKind];

    /// Inserts a record of one of its kinds. A record comes after that of its owner.
    fn load(
        &mut self,
        record: StateRecord,
        tracker: &mut ChangeTracker,
    ) -> Result<(), Contradiction>;

    /// Checks that no record is missing, and builds the indexes that need all of them.
    fn finish_load(&mut self) -> Result<(), (Contradiction, StateKey)> {
        Ok(())
    }

    /// All of its records, in the order of their keys.
    fn records(&self) -> impl Iterator<Item = RecordBytes>;

    /// Calls `write` for each step that updates the checkpoint for a dirty key of one of its kinds.
    /// Keys come in any order.
    fn changed(&self, key: &StateKey, write: &mut dyn FnMut(RecordChange));

    /// Adds all of its entries to a digest. A large table does it without the allocations of
    /// [`Table::records`], and one with chunks adds their entries one by one.
    fn digest(&self, digest: &mut StateDigest) {
        self.records().for_each(|(key, value)| digest.add_bytes(&key, &value));
    }

    /// The same right after a load, which may have hashed entries already.
    fn digest_after_load(&self, digest: &mut StateDigest) {
        self.digest(digest);
    }

    /// The bytes of its texts that clients chose, counted from scratch.
    fn text_bytes(&self) -> u64 {
        0
    }
}

/// The bytes of a record.
pub(crate) fn record(key: &StateKey, value: &impl StoredValue) -> RecordBytes {
    record_with(key, |out| put_value(out, value))
}

/// The same for a value that the state holds in another type.
pub(crate) fn record_with(key: &StateKey, put: impl FnOnce(&mut Vec<u8>)) -> RecordBytes {
    let mut value = Vec::new();
    put(&mut value);
    (key.to_bytes(), value)
}

/// The step that stores the present value of a key, or its absence.
pub(crate) fn put_or_remove(key: &StateKey, value: Option<&impl StoredValue>) -> RecordChange {
    match value {
        Some(value) => RecordChange::Put(record(key, value)),
        None => RecordChange::Remove(key.to_bytes()),
    }
}

/// Merges records of two tables, each in the order of their keys. No kind is in both.
pub(super) fn merge_by_kind(
    one: impl Iterator<Item = RecordBytes>,
    other: impl Iterator<Item = RecordBytes>,
) -> impl Iterator<Item = RecordBytes> {
    let (mut one, mut other) = (one.peekable(), other.peekable());
    std::iter::from_fn(move || match (one.peek(), other.peek()) {
        (Some((key, _)), Some((other_key, _))) if other_key.first() < key.first() => other.next(),
        (Some(_), _) => one.next(),
        (None, _) => other.next(),
    })
}

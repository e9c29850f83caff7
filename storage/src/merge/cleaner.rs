//! The rules of key compaction in one partition.
//!
//! A first pass notes the keys of the dirty records, in one or [several](super::key_passes) fillings of the [`KeyMap`]. The
//! second pass keeps a record unless a later one has its key. The rest of the partition stays dirty for the next key compaction.
//!
//! A tombstone goes only after an earlier key compaction has removed all that it deletes, and a marker only after one has
//! removed the records of its transaction. So every output is right by itself, whichever others are committed.
//!
//! Source: Kafka's `Cleaner`.

use std::collections::BTreeSet;

use ottla_control_api::PlannedCompaction;
use ottla_format::command::CompactedPartition;
use ottla_model::{Offset, PartitionId};
use ottla_wire::records::{PlainRecords, WholeRecord};

use super::batches::FinalBatch;
use super::key_map::{KeyHasher, KeyMap};
use super::outcomes::TransactionOutcome;
use super::replaced::ReplacedRecords;

/// The reason why the first pass ends before the dirty records do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeysEnd {
    MapFull,
    /// A transaction is undecided, or an offset is too far for the map.
    Blocked,
}

/// See the module.
pub(super) struct PartitionCleaner {
    hasher: KeyHasher,
    dirty_from: Offset,
    /// `clean_until` is the end of the first pass.
    pub progress: CompactedPartition,
    /// The producers whose present transaction has a batch in the input.
    in_transaction: BTreeSet<i64>,
    /// An earlier batch cannot be read, so it may have the key of any tombstone.
    pub keeps_tombstones: bool,
    /// The records that the keys of earlier fillings replace.
    pub replaced: ReplacedRecords,
}

impl PartitionCleaner {
    pub fn new(partition: PartitionId, planned: PlannedCompaction, keys: &KeyMap) -> Self {
        let PlannedCompaction { dirty_from, expired_until } = planned;
        let progress = CompactedPartition {
            partition,
            clean_until: dirty_from,
            expired_until,
            has_new_tombstones: false,
        };
        let (hasher, in_transaction) = (keys.hasher(partition), BTreeSet::new());
        Self {
            hasher,
            dirty_from,
            progress,
            in_transaction,
            keeps_tombstones: false,
            replaced: ReplacedRecords::default(),
        }
    }

    /// Notes the keys of the next batch, but for those that an earlier filling had.
    pub fn note(
        &mut self,
        keys: &mut KeyMap,
        batch: &FinalBatch,
        records: Option<&PlainRecords<'_>>,
    ) -> Result<(), KeysEnd> {
        let header = batch.header();
        if batch.outcome == TransactionOutcome::Unknown {
            return Err(KeysEnd::Blocked);
        }
        let replaces = batch.outcome == TransactionOutcome::Committed && !header.is_control();
        for record in records.filter(|_| replaces).into_iter().flat_map(PlainRecords::iter) {
            let offset = Offset(header.base_offset).plus(record.offset_delta.into());
            let Some(key) = record.key.filter(|_| offset >= self.progress.clean_until) else {
                continue;
            };
            let end = match u32::try_from(offset.0 - self.dirty_from.0) {
                Ok(at) if keys.insert(self.hasher, key, at) => continue,
                Ok(_) => KeysEnd::MapFull,
                Err(_) => KeysEnd::Blocked,
            };
            self.progress.clean_until = offset;
            return Err(end);
        }
        self.progress.clean_until = batch.last_offset().plus(1).max(self.progress.clean_until);
        Ok(())
    }

    /// Marks the records of the next batch that the keys replace. `false`: the marks would exceed `bytes_max`.
    pub fn mark(
        &mut self,
        keys: &KeyMap,
        batch: &FinalBatch,
        records: Option<&PlainRecords<'_>>,
        bytes_max: usize,
    ) -> bool {
        let header = batch.header();
        self.replaced.enter_batch(header.record_count);
        records.into_iter().flat_map(PlainRecords::iter).enumerate().all(|(index, record)| {
            let offset = Offset(header.base_offset).plus(record.offset_delta.into());
            self.replaced.has(index)
                || !record.key.is_some_and(|key| self.is_replaced(keys, key, offset))
                || self.replaced.mark(index, bytes_max)
        })
    }

    fn is_replaced(&self, keys: &KeyMap, key: &[u8], offset: Offset) -> bool {
        keys.get(self.hasher, key).is_some_and(|last| self.dirty_from.plus(last.into()) > offset)
    }

    /// Whether anything of the next batch of the second pass can stay.
    pub fn keeps_batch(&mut self, batch: &FinalBatch) -> bool {
        let (header, last) = (batch.header(), batch.last_offset());
        if last >= self.progress.clean_until || !header.is_transactional() {
            return true;
        }
        if header.is_control() {
            self.progress.has_new_tombstones |= last >= self.dirty_from;
            return self.in_transaction.remove(&header.producer_id)
                || last >= self.progress.expired_until;
        }
        self.in_transaction.insert(header.producer_id);
        !matches!(batch.outcome, TransactionOutcome::Aborted(_))
    }

    /// Whether a record stays, by its index in its batch and its offset. One without a key is from before the topic's
    /// policy, and goes as in Kafka, unless it may be the last of its partition. The planner keeps a last tombstone or
    /// marker from expiring.
    pub fn keeps_record(
        &mut self,
        keys: &KeyMap,
        (index, offset): (usize, Offset),
        record: &WholeRecord<'_>,
    ) -> bool {
        if offset >= self.progress.clean_until {
            return true;
        }
        let Some(key) = record.key else { return offset.plus(1) == self.progress.clean_until };
        if self.replaced.has(index) || self.is_replaced(keys, key, offset) {
            return false;
        }
        self.progress.has_new_tombstones |= record.is_tombstone && offset >= self.dirty_from;
        !record.is_tombstone || offset >= self.progress.expired_until || self.keeps_tombstones
    }
}

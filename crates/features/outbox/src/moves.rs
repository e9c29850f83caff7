//! Rows that an UPDATE moves to another partition.
//!
//! The WAL has such an update as a deletion and an insert. An insert is a move if the last deletion of its transaction had the
//! same id, and other values in the partition key. A slot shows that deletion only if the publication has deletions.
//!
//! A tool that moves rows by DELETE and INSERT, as pg_partman does out of a default partition, looks like an application that
//! sends an event again. Such a row is relayed, with a warning.

use std::collections::BTreeSet;

use crate::existing::extend_digest;
use crate::limits::DELETED_IDS_MAX;
use crate::mapping::RowMapper;
use crate::options::RelayOptions;
use crate::postgres::ColumnValues;

/// The deletions of the open transaction.
pub(crate) struct RowMoves<'a> {
    id_column: &'a str,
    /// Empty for a table without partitions.
    partition_key: &'a [String],
    /// The last one. Only the columns of the replica identity have values.
    pub deleted: Option<ColumnValues>,
    /// The hashes of the ids of the first ones. It is emptied by a warning.
    deleted_ids: BTreeSet<u64>,
}

impl<'a> RowMoves<'a> {
    pub fn new(options: &'a RelayOptions, partition_key: &'a [String]) -> Self {
        Self {
            id_column: &options.columns.id,
            partition_key,
            deleted: None,
            deleted_ids: BTreeSet::new(),
        }
    }

    pub fn begin_transaction(&mut self) {
        self.deleted = None;
        self.deleted_ids.clear();
    }

    pub fn note_deletion(&mut self, deleted: ColumnValues, mapper: &RowMapper<'_>) {
        if !self.partition_key.is_empty() && self.deleted_ids.len() < DELETED_IDS_MAX {
            self.deleted_ids.extend(self.hash_of_id(&deleted, mapper));
        }
        self.deleted = Some(deleted);
    }

    /// Warns if a row that is relayed has the id of one that its transaction has deleted.
    pub fn warn_of_repetition(&mut self, inserted: &ColumnValues, mapper: &RowMapper<'_>) {
        if !self.deleted_ids.is_empty()
            && self.hash_of_id(inserted, mapper).is_some_and(|id| self.deleted_ids.contains(&id))
        {
            self.deleted_ids.clear();
            tracing::warn!(
                "a transaction has deleted rows and inserted them again, as pg_partman does with those of a \
                 default partition, so they are relayed again; consumers can tell them by the header id"
            );
        }
    }

    fn hash_of_id(&self, row: &ColumnValues, mapper: &RowMapper<'_>) -> Option<u64> {
        mapper.value_of(row, self.id_column).map(|id| extend_digest(0, id))
    }

    /// The earlier version of an inserted row, if the insert is a move.
    pub fn origin_of(
        &mut self,
        inserted: &ColumnValues,
        mapper: &RowMapper<'_>,
    ) -> Option<ColumnValues> {
        self.deleted.take_if(|deleted| {
            let is_same =
                |name: &str| mapper.value_of(deleted, name) == mapper.value_of(inserted, name);
            mapper.value_of(inserted, self.id_column).is_some()
                && is_same(self.id_column)
                && !self.partition_key.iter().all(|name| is_same(name))
        })
    }
}

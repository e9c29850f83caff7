//! Rows that an UPDATE moves to another partition.
//!
//! The WAL has such an update as a deletion and an insert. An insert is a move if the last deletion of its transaction had the
//! same id, and other values in the partition key. A slot shows that deletion only if the publication has deletions.

use crate::mapping::RowMapper;
use crate::options::RelayOptions;
use crate::postgres::ColumnValues;

/// The last deletion of the open transaction.
pub(crate) struct RowMoves<'a> {
    id_column: &'a str,
    /// Empty for a table without partitions.
    partition_key: &'a [String],
    /// Only the columns of the replica identity have values.
    pub deleted: Option<ColumnValues>,
}

impl<'a> RowMoves<'a> {
    pub fn new(options: &'a RelayOptions, partition_key: &'a [String]) -> Self {
        Self { id_column: &options.columns.id, partition_key, deleted: None }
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

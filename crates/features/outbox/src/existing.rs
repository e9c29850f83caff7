//! The rows that are older than the slot: their order, and which of them an interrupted first start has relayed.
//!
//! The table no longer knows the order of commits. An integer id comes closest, and then the id of a row's transaction.
//! That number is a row's *rank*. All rows of a lower rank than the last relayed one are relayed. Among rows of its own
//! rank, a hash of the ids proves which are.
//!
//! An update gives a row a new `xmin`, like an insert. The slot has the keys of the inserted rows, so the others are old.
//! Without an integer id, updated rows have lost their place. They come first, as the row that has stopped the relay
//! should, and have a cursor of their own.

use std::collections::BTreeSet;

use sha2::{Digest, Sha256};

use crate::error::OutboxResult;
use crate::history::peek;
use crate::limits::{LATER_ROWS_MAX, LONG_QUERY_TIMEOUT};
use crate::mapping::RowMapper;
use crate::moves::RowMoves;
use crate::options::RelayOptions;
use crate::position::{ExistingProgress, RankCursor, SlotSnapshot};
use crate::postgres::{
    ColumnValues, DatabaseConnection, SentColumn, SlotMessage, escape_identifier, text_of,
};
use crate::setup::{ColumnFacts, DatabaseSetup};

/// The types `bigint`, `smallint` and `integer`.
const INTEGER_TYPES: [u32; 3] = [20, 21, 23];

/// The rows that the open transaction of a connection shows, in relation to the old ones.
pub(crate) enum VisibleRows {
    /// It has the slot's snapshot.
    Old,
    /// It also shows new rows, and no old one has changed.
    Unchanged,
    /// Old rows are updated or deleted. These are the sorted hashes of the new rows' keys.
    Changed(Vec<u128>),
}

/// A row that is older than the slot.
pub(crate) struct ExistingRow {
    pub values: ColumnValues,
    pub is_updated: bool,
    pub is_relayed: bool,
    /// The index of its cursor.
    pub group: usize,
    /// That cursor behind this row.
    pub cursor: RankCursor,
}

/// One pass over the old rows.
pub(crate) struct ExistingScan<'a> {
    options: &'a RelayOptions,
    setup: &'a DatabaseSetup,
    visible: &'a VisibleRows,
    stored: &'a ExistingProgress,
    pub mapper: RowMapper<'a>,
    /// The columns that tell rows apart.
    pub identity: Vec<&'a str>,
    passed: [RankCursor; 2],
}

impl<'a> ExistingScan<'a> {
    pub fn new(
        options: &'a RelayOptions,
        setup: &'a DatabaseSetup,
        visible: &'a VisibleRows,
        stored: &'a ExistingProgress,
    ) -> Self {
        let sent = |column: &ColumnFacts| SentColumn {
            name: column.name.clone(),
            type_oid: column.type_oid,
        };
        let columns = setup.table.columns.iter().map(sent).collect();
        let mapper = RowMapper::new(options, columns);
        let identity = identity_of(setup, options);
        Self { options, setup, visible, stored, mapper, identity, passed: Default::default() }
    }

    /// Its query. Without `has_content`, only the ids and keys have values.
    pub fn select(&self, has_content: bool) -> String {
        let table = &self.setup.table;
        let id = &self.options.columns.id;
        let shown = |column: &ColumnFacts| {
            let name = column.name.as_str();
            match has_content || name == id || self.identity.contains(&name) {
                true => escape_identifier(name),
                false => "NULL".to_owned(),
            }
        };
        let columns: Vec<String> = table.columns.iter().map(shown).collect();
        let is_unchanged = condition_of(&self.stored.snapshot);
        let filter = if let VisibleRows::Unchanged = self.visible { &is_unchanged } else { "true" };
        let is_updated = match self.visible {
            VisibleRows::Changed(_) => format!("NOT ({is_unchanged})"),
            _ => "false".to_owned(),
        };
        // Transaction ids wrap. This puts the snapshot into the middle of their range.
        let shift = (1_u32 << 31).wrapping_sub(self.stored.snapshot.stored_bound());
        let transaction = format!("(xmin::text::bigint + {shift}) % 4294967296");
        let mut rank = transaction.clone();
        let mut group = format!("({is_updated})::int");
        if table
            .columns
            .iter()
            .any(|column| column.name == *id && INTEGER_TYPES.contains(&column.type_oid))
        {
            rank = format!("coalesce({}::bigint, {})", escape_identifier(id), i64::MAX);
            group = "0".to_owned();
        }
        format!(
            "SELECT {group}, {rank}, ({is_updated})::int, {} FROM {} WHERE {filter} \
             ORDER BY 1 DESC, 2, {transaction}, cmin::text::bigint, tableoid, ctid",
            columns.join(", "),
            table.own_rows()
        )
    }

    /// The next old row of that query.
    pub async fn next(
        &mut self,
        connection: &mut DatabaseConnection,
    ) -> OutboxResult<Option<ExistingRow>> {
        while let Some(mut values) = connection.next_row(LONG_QUERY_TIMEOUT).await? {
            let head = std::slice::from_ref(&values);
            let group = usize::from(text_of::<u8>(head, 0)? > 0);
            let rank: i64 = text_of(head, 1)?;
            let is_updated = text_of::<u8>(head, 2)? > 0;
            values.drain(..3);
            if is_updated && self.is_inserted(&values) {
                continue;
            }
            let cursor = &mut self.passed[group];
            if cursor.rank != rank {
                *cursor = RankCursor { rank, ties: 0, digest: 0 };
            }
            let id = self.mapper.value_of(&values, &self.options.columns.id);
            cursor.ties += 1;
            cursor.digest = extend_digest(cursor.digest, id.unwrap_or_default());
            let stored = self.stored.cursors[group];
            let is_relayed = stored.ties > 0 && (rank, cursor.ties) <= (stored.rank, stored.ties);
            return Ok(Some(ExistingRow {
                values,
                is_updated,
                is_relayed,
                group,
                cursor: *cursor,
            }));
        }
        Ok(None)
    }

    fn is_inserted(&self, values: &ColumnValues) -> bool {
        let VisibleRows::Changed(inserted) = self.visible else { return false };
        let key = self.mapper.literals(values, &self.identity);
        key.is_some_and(|key| inserted.binary_search(&hash_of(&key)).is_ok())
    }

    /// Whether the cursors still tell the `done` relayed rows from the others.
    pub async fn proves_cursors(
        mut self,
        connection: &mut DatabaseConnection,
        done: u64,
    ) -> OutboxResult<bool> {
        connection.send_query(&self.select(false)).await?;
        let stored = self.stored.cursors;
        let mut found = stored;
        let mut relayed = 0;
        let mut remaining = 0;
        let mut updated = 0;
        let mut has_displaced = false;
        let mut has_cursor = false;
        while let Some(row) = self.next(connection).await? {
            relayed += u64::from(row.is_relayed);
            remaining += u64::from(!row.is_relayed);
            updated += usize::from(row.is_updated);
            has_displaced |= !row.is_relayed && row.group == 1;
            if row.is_relayed && row.cursor.rank == stored[row.group].rank {
                found[row.group] = row.cursor;
                has_cursor = true;
            }
        }
        // A relayed row that is not in its place is deleted, or among the displaced ones.
        let is_accounted = relayed == done || (relayed < done && !has_displaced);
        // Under another key, a relayed row or a new one looks like an old one that remains. So do all rows under
        // another id column.
        let has_surplus =
            (updated > 0 || !has_cursor) && remaining > self.stored.total.saturating_sub(done);
        Ok(found == stored && is_accounted && !has_surplus && updated <= LATER_ROWS_MAX)
    }
}

/// The rows that a slot has.
#[derive(Default)]
pub(crate) struct SlotInserts {
    /// The sorted hashes of their keys. An old row that has moved to another partition is not among them.
    pub keys: Vec<u128>,
    /// The lowest id of a transaction that has inserted or moved a row.
    pub oldest_xid: Option<u32>,
}

/// Reads the rows that the slot has, among them all that an earlier snapshot shows. Nobody may read the slot.
///
/// `None`: they are too many, or one has no key.
pub(crate) async fn slot_inserts(
    connection: &mut DatabaseConnection,
    setup: &DatabaseSetup,
    options: &RelayOptions,
) -> OutboxResult<Option<SlotInserts>> {
    // A slot shows only flushed WAL, and an asynchronous commit is visible before. This commit flushes it.
    connection.query("SELECT pg_logical_emit_message(true, 'ottla', '')").await?;
    connection.send_query(&format!("SELECT data FROM {}", peek(options, "NULL, NULL"))).await?;
    let identity = identity_of(setup, options);
    let mut mapper = RowMapper::new(options, Vec::new());
    let mut moves = RowMoves::new(options, setup.table.partition_key());
    let mut inserts = SlotInserts::default();
    let mut moved = Vec::new();
    let mut xid = 0;
    let mut is_complete = true;
    while let Some(row) = connection.next_row(LONG_QUERY_TIMEOUT).await? {
        match connection.peeked_message(&row)? {
            SlotMessage::Begin { commit } => {
                xid = commit.xid;
                moves.deleted = None;
            }
            SlotMessage::Relation { table, columns } if table == setup.table.oid => {
                mapper = RowMapper::new(options, columns);
            }
            SlotMessage::Delete { table, values } if table == setup.table.oid => {
                moves.deleted = Some(values);
            }
            SlotMessage::Insert { table, values } if table == setup.table.oid => {
                let hash = |row: &ColumnValues| Some(hash_of(&mapper.literals(row, &identity)?));
                let has_room = inserts.keys.len() + 2 * moved.len() < LATER_ROWS_MAX;
                let origin = moves.origin_of(&values, &mapper).map(|origin| hash(&origin));
                match (origin, hash(&values).filter(|_| has_room)) {
                    (None, Some(key)) => inserts.keys.push(key),
                    (Some(Some(origin)), Some(key)) => moved.push((origin, key)),
                    _ => is_complete = false,
                }
                inserts.oldest_xid = Some(older_xid(xid, inserts.oldest_xid.unwrap_or(xid)));
            }
            _ => {}
        }
    }
    inserts.keys.sort_unstable();
    let mut followed = BTreeSet::new();
    for (origin, key) in moved {
        if inserts.keys.binary_search(&origin).is_ok() || followed.contains(&origin) {
            followed.insert(key);
        }
    }
    inserts.keys.extend(followed);
    inserts.keys.sort_unstable();
    Ok(is_complete.then_some(inserts))
}

/// Transaction ids wrap.
pub(crate) fn older_xid(first: u32, second: u32) -> u32 {
    if first.wrapping_sub(second).cast_signed() < 0 { first } else { second }
}

/// The primary key, or else the id.
fn identity_of<'a>(setup: &'a DatabaseSetup, options: &'a RelayOptions) -> Vec<&'a str> {
    let keys: Vec<&str> = setup.table.key_columns().map(|column| column.name.as_str()).collect();
    if keys.is_empty() { vec![options.columns.id.as_str()] } else { keys }
}

fn hash_of(key: &str) -> u128 {
    Sha256::digest(key.as_bytes()).iter().fold(0, |hash, byte| hash << 8 | u128::from(*byte))
}

/// The SQL condition for the unchanged rows of a snapshot. A negative age is that of a frozen row, long ago.
pub(crate) fn condition_of(snapshot: &SlotSnapshot) -> String {
    let open: Vec<String> = snapshot.open.iter().map(u32::to_string).collect();
    format!(
        "(age(xmin) > age('{}'::xid) OR age(xmin) < 0) AND xmin <> ALL ('{{{}}}'::xid[])",
        snapshot.bound,
        open.join(",")
    )
}

/// The steps of FNV-1a, over a text and a separator.
pub(crate) fn extend_digest(digest: u64, text: &[u8]) -> u64 {
    let step = |digest: u64, byte: &u8| (digest ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    text.iter().chain(&[0xff]).fold(digest, step)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_digest_is_stable_and_tells_orders_apart() {
        let digest = |ids: &[&str]| ids.iter().fold(0, |sum, id| extend_digest(sum, id.as_bytes()));
        assert_eq!(digest(&[""]), 0xff00_0001_b14d);
        assert_ne!(digest(&["1", "23"]), digest(&["12", "3"]));
        assert_ne!(digest(&["1", "2"]), digest(&["2", "1"]));
    }
}

//! The messages of a slot as records with positions, without I/O.

use ottla_library::SourceRecord;

use crate::error::{OutboxError, OutboxResult};
use crate::limits::COLUMNS_MAX;
use crate::mapping::{RowMapper, memory_of};
use crate::moves::RowMoves;
use crate::options::RelayOptions;
use crate::position::{CommitIdentity, CommitMark, Lsn, RelayPosition};
use crate::postgres::{BINARY_TYPE, ColumnValues, SlotMessage};

/// The primary keys of rows to delete, as rows of SQL's VALUES.
#[derive(Debug, Default)]
pub(crate) struct DeletionKeys {
    pub literals: Vec<String>,
    pub bytes: usize,
}

impl DeletionKeys {
    /// Adds a key, and returns its memory.
    pub fn push(&mut self, key: String) -> usize {
        let bytes = size_of::<String>() + key.capacity();
        self.bytes += bytes;
        self.literals.push(key);
        bytes
    }

    pub fn extend(&mut self, other: Self) {
        self.literals.extend(other.literals);
        self.bytes += other.bytes;
    }
}

/// The rows that wait for an append.
#[derive(Debug, Default)]
pub(crate) struct DecodedRows {
    pub records: Vec<SourceRecord>,
    /// Also those of replayed rows, which have no record.
    pub keys: DeletionKeys,
    /// The memory of both.
    pub bytes: usize,
    /// The position of the stream behind them.
    pub end: RelayPosition,
    /// The next row cannot be produced. Nothing follows.
    pub fault: Option<OutboxError>,
    /// The relay stops. Nothing follows.
    pub is_last: bool,
}

impl DecodedRows {
    /// Removes the rows, and keeps the position.
    pub fn take(&mut self) -> Self {
        let empty = Self {
            end: self.end.clone(),
            fault: self.fault.clone(),
            is_last: self.is_last,
            ..Self::default()
        };
        std::mem::replace(self, empty)
    }
}

/// The state of one stream.
pub(crate) struct SlotDecoder<'a> {
    options: &'a RelayOptions,
    /// Those of the next table's columns, as they were at that point of the WAL.
    binary_domains: Vec<u32>,
    /// The primary key, if relayed rows are deleted.
    key_columns: Option<Vec<&'a str>>,
    /// Ottla has the rows up to this mark.
    stored: CommitMark,
    mapper: Option<RowMapper<'a>>,
    /// The last row of the open transaction.
    row: Option<CommitMark>,
    /// That transaction.
    commit: CommitIdentity,
    moves: RowMoves<'a>,
}

impl<'a> SlotDecoder<'a> {
    pub fn new(
        options: &'a RelayOptions,
        key_columns: Option<Vec<&'a str>>,
        stored: CommitMark,
        partition_key: &'a [String],
    ) -> Self {
        Self {
            options,
            binary_domains: Vec::new(),
            key_columns,
            stored,
            mapper: None,
            row: None,
            commit: CommitIdentity::default(),
            moves: RowMoves::new(options, partition_key),
        }
    }

    pub fn decode(&mut self, message: SlotMessage, rows: &mut DecodedRows) {
        let own_table = rows.end.origin.table;
        match message {
            _ if rows.fault.is_some() => {}
            SlotMessage::Begin { commit } => {
                self.commit = commit;
                self.moves.begin_transaction();
                self.row = Some(CommitMark::before(commit.lsn));
            }
            SlotMessage::Commit { end } => {
                self.row = None;
                pass(end, rows);
            }
            SlotMessage::Keepalive { end, .. } if self.row.is_none() => pass(end, rows),
            SlotMessage::BinaryDomain { type_oid } if self.binary_domains.len() < COLUMNS_MAX => {
                self.binary_domains.push(type_oid);
            }
            SlotMessage::Relation { table, mut columns } => {
                let domains = std::mem::take(&mut self.binary_domains);
                for column in columns.iter_mut().filter(|column| domains.contains(&column.type_oid))
                {
                    column.type_oid = BINARY_TYPE;
                }
                if table == own_table {
                    self.mapper = Some(RowMapper::new(self.options, columns));
                }
            }
            SlotMessage::Insert { table, values } if table == own_table => {
                rows.fault = self.insert(&values, rows).err();
            }
            SlotMessage::Delete { table, values } if table == own_table => {
                if let Some(mapper) = &self.mapper {
                    self.moves.note_deletion(values, mapper);
                }
            }
            _ => {}
        }
    }

    fn insert(&mut self, values: &ColumnValues, rows: &mut DecodedRows) -> OutboxResult<()> {
        let (Some(row), Some(mapper)) = (&mut self.row, &mut self.mapper) else {
            return Err(OutboxError::malformed("order of messages"));
        };
        row.rows += 1;
        if *row <= rows.end.mark {
            return Err(OutboxError::malformed("order of commits"));
        }
        // A move has a number like any insert, so positions do not depend on whether it is recognised.
        let is_move = self.moves.origin_of(values, mapper).is_some();
        if *row > self.stored {
            let position =
                RelayPosition { mark: *row, last_commit: self.commit, ..rows.end.clone() };
            if !is_move {
                self.moves.warn_of_repetition(values, mapper);
                let record = mapper.map(values, position.encode())?;
                rows.bytes += memory_of(&record, values);
                rows.records.push(record);
            }
            rows.end = position;
        }
        rows.end.mark = *row;
        // The moved row may be one of the skipped ones, which must stay.
        if is_move && self.options.skips_existing() {
            return Ok(());
        }
        if let Some(key) =
            self.key_columns.as_ref().and_then(|names| mapper.literals(values, names))
        {
            rows.bytes += rows.keys.push(key);
        }
        Ok(())
    }
}

/// Notes that all transactions before `end` have been received. A new stream first reports WAL that is confirmed.
fn pass(end: Lsn, rows: &mut DecodedRows) {
    rows.end.mark = rows.end.mark.max(CommitMark::before(end));
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::postgres::SentColumn;

    fn mark(lsn: u64, rows: u64) -> CommitMark {
        CommitMark { lsn: Lsn(lsn), rows }
    }

    fn insert(table: u32, id: &'static str, aggregate: &'static str) -> SlotMessage {
        let values = [id, aggregate, "key", "{}"].map(|text| Some(Bytes::from(text)));
        SlotMessage::Insert { table, values: values.into() }
    }

    fn keepalive(end: u64) -> SlotMessage {
        SlotMessage::Keepalive { end: Lsn(end), wants_reply: false }
    }

    /// Decodes a transaction of table 0 that commits at 100.
    fn decode(stored: CommitMark, messages: Vec<SlotMessage>) -> DecodedRows {
        let options = RelayOptions::of_test();
        let column = |name: &str| SentColumn { name: name.to_owned(), type_oid: 25 };
        let columns = ["id", "aggregatetype", "aggregateid", "payload"].map(column).into();
        let mut decoder = SlotDecoder::new(&options, Some(vec!["id"]), stored, &[]);
        let mut rows = DecodedRows::default();
        let commit = CommitIdentity { lsn: Lsn(100), time_us: 1, xid: 2 };
        decoder.decode(SlotMessage::Begin { commit }, &mut rows);
        decoder.decode(SlotMessage::Relation { table: 0, columns }, &mut rows);
        messages.into_iter().for_each(|message| decoder.decode(message, &mut rows));
        rows
    }

    #[test]
    fn replayed_rows_are_deleted_again_and_not_appended() {
        let messages = vec![insert(0, "it's", "a"), insert(9, "other", "a"), insert(0, "2", "a")];
        let rows = decode(mark(100, 1), messages);
        let positions = rows.records.iter().map(|record| RelayPosition::decode(&record.position));
        assert_eq!(
            positions.map(|position| position.unwrap().mark).collect::<Vec<_>>(),
            [mark(100, 2)]
        );
        assert_eq!(rows.keys.literals, ["('it''s')", "('2')"]);
    }

    #[test]
    fn a_keepalive_moves_the_position_only_between_transactions_and_only_forward() {
        let open = vec![insert(0, "1", "a"), keepalive(500)];
        assert_eq!(decode(mark(0, 0), open).end.mark, mark(100, 1));
        let closed = vec![SlotMessage::Commit { end: Lsn(110) }, keepalive(500), keepalive(20)];
        assert_eq!(decode(mark(0, 0), closed).end.mark, mark(500, 0));
    }

    #[test]
    fn nothing_passes_a_row_that_cannot_be_produced() {
        let commit = SlotMessage::Commit { end: Lsn(110) };
        let messages =
            vec![insert(0, "1", "a"), insert(0, "2", "a b"), insert(0, "3", "a"), commit];
        let rows = decode(mark(0, 0), messages);
        assert!(rows.fault.unwrap().to_string().contains("outbox.event.a b"));
        assert_eq!(rows.end.mark, mark(100, 1));
        assert_eq!(rows.keys.literals, ["('1')"]);
    }
}

//! Records to rows, without I/O.
//!
//! Every row has the same first columns. A field of a schema that has the name of one gets the prefix `value_`.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_control_api::topic_configs::TableMode;
use ottla_iceberg_format::{RowBatch, RowBinding};
use ottla_model::Offset;
use ottla_schemas::framing::{self, VALUE_SCHEMA_HEADER};
use ottla_schemas::{Cell, Column, ColumnType, RowReader, Schema, SchemaKey};
use ottla_wire::batch;
use ottla_wire::decompress::Scratch;
use ottla_wire::fetched::{FetchedRecord, PlainBatch, end_of};

use crate::limits::{
    HEADERS_MAX, PLAIN_BATCH_BYTES_MAX, SCHEMAS_BYTES_MAX, SCHEMAS_MAX, TIMESTAMP_MS_MAX,
};
use crate::pending::PendingRecords;
use crate::rejected::RejectedRows;

/// The column with a record's time.
pub const TIMESTAMP: &str = "timestamp";

const COMMON_NAMES: [&str; 5] = ["partition", "offset", TIMESTAMP, "headers", "key"];

const RENAMED_PREFIX: &str = "value_";

pub fn column(name: &str, kind: ColumnType) -> Column {
    Column { name: name.to_owned(), kind }
}

/// The columns of every row.
pub fn common_columns() -> Vec<Column> {
    use ColumnType::{Binary, Int, List, Long, String, Struct, TimestampTz};
    let header = Struct(vec![column("key", String), column("value", Binary)]);
    let kinds = [Int, Long, TimestampTz, List(Box::new(header)), Binary];
    COMMON_NAMES.into_iter().zip(kinds).map(|(name, kind)| column(name, kind)).collect()
}

/// The columns that a table has before its first record.
pub fn first_columns(mode: TableMode) -> Vec<Column> {
    let value = (mode == TableMode::KeyValue).then(|| column("value", ColumnType::Binary));
    common_columns().into_iter().chain(value).collect()
}

pub fn bytes_cell(bytes: Option<&[u8]>) -> Cell<'_> {
    bytes.map_or(Cell::Null, |bytes| Cell::Bytes(Cow::Borrowed(bytes)))
}

/// The cells of [`common_columns`], with room for more.
pub fn common_cells<'a>(partition: i32, record: &FetchedRecord<'a>, more: usize) -> Vec<Cell<'a>> {
    let header = |(key, value): &(&'a [u8], Option<&'a [u8]>)| {
        let key = match String::from_utf8_lossy(key) {
            Cow::Borrowed(text) => Cow::Borrowed(text.as_bytes()),
            Cow::Owned(text) => Cow::Owned(text.into_bytes()),
        };
        Cell::Struct(vec![Cell::Bytes(key), bytes_cell(*value)])
    };
    let micros =
        (0..=TIMESTAMP_MS_MAX).contains(&record.timestamp).then(|| record.timestamp * 1_000);
    let mut cells = Vec::with_capacity(COMMON_NAMES.len() + more);
    cells.extend([
        Cell::Int(partition),
        Cell::Long(record.offset),
        micros.map_or(Cell::Null, Cell::Long),
        Cell::List(record.headers.iter().map(header).collect()),
        bytes_cell(record.key),
    ]);
    cells
}

/// The column of a field. Names that already have the prefix get it once more, so no two fields share a column.
fn field_column(field: &Column) -> Column {
    let folded = field.name.to_lowercase();
    match COMMON_NAMES.contains(&folded.trim_start_matches(RENAMED_PREFIX)) {
        true => column(&format!("{RENAMED_PREFIX}{}", field.name), field.kind.clone()),
        false => field.clone(),
    }
}

/// The reason why a conversion returns before its last record.
#[derive(Debug, PartialEq, Eq)]
pub enum RowsPause {
    /// The caller writes the rows, and continues.
    Full,
    /// The rows need as many files as the commit may still write. The caller ends it.
    OutOfFiles,
    /// The caller adds this schema, and continues.
    NeedsSchema(SchemaKey),
}

/// The rows of one commit.
pub struct RowConverter {
    mode: TableMode,
    /// The memory of rows at which it pauses.
    bytes_max: usize,
    /// The files of buffered rows at which it pauses.
    pub files_max: usize,
    pub batch: RowBatch,
    /// That of [`first_columns`].
    plain: RowBinding,
    /// Each with the reason why its records cannot be read, if it has one.
    schemas: BTreeMap<SchemaKey, Result<KnownSchema, String>>,
    schemas_bytes: usize,
    pub rejected: RejectedRows,
    scratch: Scratch,
}

struct KnownSchema {
    schema: Arc<Schema>,
    /// By Protobuf's message indexes.
    messages: BTreeMap<Vec<u32>, KnownMessage>,
}

struct KnownMessage {
    reader: RowReader,
    /// `None` until a record is valid: bytes that only look like a schema id add no columns.
    binding: Option<Result<RowBinding, String>>,
}

enum RowFault {
    Pause(RowsPause),
    Unfit(String),
}

impl<E: ToString> From<E> for RowFault {
    fn from(reason: E) -> Self {
        Self::Unfit(reason.to_string())
    }
}

impl RowConverter {
    /// Fails if the table has no room for the columns of the mode, so that no record would fit.
    pub fn new(mode: TableMode, mut batch: RowBatch, bytes_max: usize) -> Result<Self, String> {
        let plain = batch.bind(&first_columns(mode)).map_err(|reason| {
            format!("the table's columns do not fit the mode {}: change it back, or drop the table ({reason})", mode.name())
        })?;
        Ok(Self {
            mode,
            bytes_max,
            files_max: usize::MAX,
            plain,
            batch,
            schemas: BTreeMap::new(),
            schemas_bytes: 0,
            rejected: RejectedRows::default(),
            scratch: Scratch::default(),
        })
    }

    /// Takes the answer to [`RowsPause::NeedsSchema`].
    pub fn add_schema(&mut self, key: SchemaKey, schema: Result<Schema, String>) {
        if self.schemas.len() >= SCHEMAS_MAX || self.schemas_bytes >= SCHEMAS_BYTES_MAX {
            self.schemas.clear();
            self.schemas_bytes = 0;
        }
        self.schemas_bytes += schema.as_ref().map_or(0, Schema::memory_bytes);
        let known = |schema| KnownSchema { schema: Arc::new(schema), messages: BTreeMap::new() };
        self.schemas.insert(key, schema.map(known));
    }

    /// Makes a row of each record, in the table or among the rejected ones.
    pub fn convert(&mut self, pending: &mut PendingRecords) -> Result<(), RowsPause> {
        while let Some(bytes) = pending.batches.front().cloned() {
            // Unreadable batches fill the buffer too.
            if self.rejected.memory_bytes() >= self.bytes_max {
                return Err(RowsPause::Full);
            }
            let decompress =
                || PlainBatch::within(&bytes, PLAIN_BATCH_BYTES_MAX, &mut self.scratch);
            let fault = match pending.plain.take().map_or_else(decompress, Ok) {
                Ok(plain) => match self.convert_batch(&plain, pending) {
                    Ok(()) => None,
                    Err(RowFault::Unfit(reason)) => Some(reason),
                    Err(RowFault::Pause(pause)) => {
                        pending.plain = Some(plain);
                        return Err(pause);
                    }
                },
                Err(error) => Some(error.to_string()),
            };
            let header = batch::parse(&bytes).expect("`PendingRecords::new` has parsed it");
            if let Some(fault) = fault {
                let offset = pending.next().0.max(header.base_offset);
                let timestamp = header.max_timestamp;
                let whole =
                    FetchedRecord { offset, timestamp, value: Some(&bytes), ..Default::default() };
                let reason = format!(
                    "the value is a whole batch, which cannot be read from this offset on: {fault}"
                );
                self.rejected.push(pending.partition, &whole, reason);
                pending.pass_rows(Offset(offset)..Offset(end_of(&header)));
            }
            pending.pass_gap(Offset(end_of(&header)));
            pending.batches.pop_front();
        }
        pending.pass_gap(pending.end);
        Ok(())
    }

    fn convert_batch(
        &mut self,
        plain: &PlainBatch,
        pending: &mut PendingRecords,
    ) -> Result<(), RowFault> {
        for record in plain.records_within(HEADERS_MAX + 1) {
            let record = record.ok_or("a record is malformed")?;
            if record.offset < pending.next().0 {
                continue;
            }
            if self.batch.pending_files() >= self.files_max {
                return Err(RowFault::Pause(RowsPause::OutOfFiles));
            }
            if self.batch.memory_bytes() + self.rejected.memory_bytes() >= self.bytes_max {
                return Err(RowFault::Pause(RowsPause::Full));
            }
            match self.push(pending.partition, &record) {
                Err(RowFault::Unfit(reason)) => {
                    self.rejected.push(pending.partition, &record, reason)
                }
                pushed => pushed?,
            }
            pending.pass_rows(Offset(record.offset)..Offset(record.offset).plus(1));
        }
        Ok(())
    }

    fn push(&mut self, partition: i32, record: &FetchedRecord<'_>) -> Result<(), RowFault> {
        if record.timestamp > TIMESTAMP_MS_MAX {
            return Err(
                format!("the timestamp {} is beyond the year 9999", record.timestamp).into()
            );
        }
        if record.headers.len() > HEADERS_MAX {
            return Err(format!(
                "the record has more than {HEADERS_MAX} headers, and this row only the first"
            )
            .into());
        }
        let Some(value) = record.value.filter(|_| self.mode == TableMode::Schema) else {
            let mut cells = common_cells(partition, record, 1);
            cells.extend((self.mode == TableMode::KeyValue).then(|| bytes_cell(record.value)));
            return Ok(self.batch.push(&self.plain, &cells)?);
        };
        let header =
            record.headers.iter().rfind(|(name, _)| *name == VALUE_SCHEMA_HEADER.as_bytes());
        let header = header.and_then(|(_, value)| *value);
        let key = framing::key_of(value, header)?;
        let known =
            self.schemas.get_mut(&key).ok_or(RowFault::Pause(RowsPause::NeedsSchema(key)))?;
        let KnownSchema { schema, messages } = known.as_mut()?;
        let payload = framing::split(schema.format(), value, header)?;
        let indexes = &*payload.message_indexes;
        if !messages.contains_key(indexes) {
            let reader = RowReader::new(Arc::clone(schema), indexes)?;
            self.schemas_bytes += reader.memory_bytes();
            if self.schemas_bytes >= SCHEMAS_BYTES_MAX {
                messages.clear();
            }
            messages.insert(indexes.to_vec(), KnownMessage { reader, binding: None });
        }
        let KnownMessage { reader, binding } = messages.get_mut(indexes).expect("it is inserted");
        let mut cells = common_cells(partition, record, reader.columns().len());
        reader.read(payload.bytes, &mut cells)?;
        let binding = binding.get_or_insert_with(|| {
            let fields = reader.columns().iter().map(field_column);
            self.batch.bind(&common_columns().into_iter().chain(fields).collect::<Vec<_>>())
        });
        Ok(self.batch.push(binding.as_ref()?, &cells)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_field_takes_a_common_column_or_that_of_another_field() {
        let renamed = |name| field_column(&column(name, ColumnType::Int)).name;
        let names = ["Timestamp", "value_timestamp", "value", "value_of", "offsets"];
        let columns = ["value_Timestamp", "value_value_timestamp", "value", "value_of", "offsets"];
        assert_eq!(names.map(renamed), columns);
    }
}

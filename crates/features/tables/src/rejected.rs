//! The error table, with the records that do not fit.
//!
//! Two tables have no common commit. So the commit of the rows lists the files of their errors under a number, and the error
//! table takes each number once. A turn completes that step before it does anything else.

use std::collections::BTreeMap;

use ottla_iceberg_format::{
    DataFile, EncodedFiles, IcebergError, IcebergResult, IcebergTable, PendingSchema, RowBatch,
};
use ottla_schemas::{Cell, Column, ColumnType};
use ottla_wire::fetched::FetchedRecord;
use serde::{Deserialize, Serialize};

use crate::limits::REASON_BYTES_MAX;
use crate::rows::{bytes_cell, column, common_cells, common_columns};

/// The property of the table of rows with its [`ListedErrors`].
const LISTED: &str = "ottla.errors";

/// The property of the error table with the last number that it has taken.
const TAKEN: &str = "ottla.errors-taken";

/// The memory of a row beside its bytes, and that of each header.
const ROW_OVERHEAD_BYTES: usize = 300;

pub fn error_columns() -> Vec<Column> {
    let own = [column("value", ColumnType::Binary), column("error", ColumnType::String)];
    common_columns().into_iter().chain(own).collect()
}

/// Rows of [`error_columns`] that are in no file yet.
#[derive(Default)]
pub struct RejectedRows {
    rows: Vec<Vec<Cell<'static>>>,
    memory_bytes: usize,
}

impl RejectedRows {
    pub fn push(&mut self, partition: i32, record: &FetchedRecord<'_>, mut reason: String) {
        reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
        let mut cells = common_cells(partition, record, 2);
        cells.extend([bytes_cell(record.value), bytes_cell(Some(reason.as_bytes()))]);
        self.memory_bytes += ROW_OVERHEAD_BYTES * (1 + record.headers.len());
        let row = cells.into_iter().map(|cell| self.owned(cell)).collect();
        self.rows.push(row);
    }

    fn owned(&mut self, cell: Cell<'_>) -> Cell<'static> {
        match cell {
            Cell::Int(number) => Cell::Int(number),
            Cell::Long(number) => Cell::Long(number),
            Cell::Bytes(bytes) => {
                self.memory_bytes += bytes.len();
                Cell::Bytes(bytes.into_owned().into())
            }
            Cell::List(cells) => {
                Cell::List(cells.into_iter().map(|cell| self.owned(cell)).collect())
            }
            Cell::Struct(cells) => {
                Cell::Struct(cells.into_iter().map(|cell| self.owned(cell)).collect())
            }
            Cell::Null => Cell::Null,
            other => unreachable!("no column of an error table has {other:?}"),
        }
    }

    pub fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Writes them with a batch of the error table.
    pub fn encode(self, mut batch: RowBatch) -> IcebergResult<EncodedFiles> {
        let binding = batch.bind(&error_columns()).map_err(IcebergError::invalid)?;
        for row in self.rows {
            batch.push(&binding, &row).map_err(IcebergError::invalid)?;
        }
        batch.flush()
    }
}

/// The errors of the last commit of rows.
#[derive(Default, Serialize, Deserialize)]
pub struct ListedErrors {
    /// The commits with errors so far.
    pub number: u64,
    pub files: Vec<DataFile>,
    /// The rows of all those commits. Ottla 0.4.0 does not write it.
    #[serde(default)]
    rows: Option<u64>,
}

impl ListedErrors {
    pub fn of(table: &IcebergTable) -> IcebergResult<Self> {
        let Some(json) = table.property(LISTED) else { return Ok(Self::default()) };
        serde_json::from_str(json)
            .map_err(|error| IcebergError::invalid(format!("table property {LISTED}: {error}")))
    }

    /// All rows that the error table has ever got, if the property says so.
    pub fn total_rows(&self) -> Option<u64> {
        self.rows.or((self.number == 0).then_some(0))
    }

    /// Those of the next commit. `known_rows` is the total so far, for a property without one.
    pub fn followed_by(&self, files: Vec<DataFile>, known_rows: u64) -> Self {
        let earlier = self.total_rows().unwrap_or(known_rows);
        let rows = files.iter().map(DataFile::rows).fold(earlier, u64::saturating_add);
        Self { number: self.number + u64::from(!files.is_empty()), files, rows: Some(rows) }
    }

    pub fn add_to(&self, properties: &mut BTreeMap<String, String>) {
        if self.number > 0 {
            let json = serde_json::to_string(self).expect("it has only texts as keys");
            properties.insert(LISTED.to_owned(), json);
        }
    }

    /// Appends the files to the error table, unless it has them.
    pub async fn append_to(&self, errors: &mut IcebergTable) -> IcebergResult<()> {
        let taken = errors.property(TAKEN).and_then(|number| number.parse::<u64>().ok());
        if self.files.is_empty() || taken.is_some_and(|taken| taken >= self.number) {
            return Ok(());
        }
        let properties = [(TAKEN.to_owned(), self.number.to_string())].into();
        errors.append(PendingSchema::default(), self.files.clone(), properties).await
    }
}

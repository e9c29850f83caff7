//! The records in fetched batches, up to the limits of a page. A compressed batch is never in memory as a whole.

use std::io;

use bytes::Bytes;
use ottla_model::Offset;
use ottla_service::records::{NewRecord, RecordHeader};
use ottla_wire::decompress::Scratch;
use ottla_wire::fetched::FetchedRecord;
use ottla_wire::record_cursor::{ContentLimits, CursorRecord, FetchedBatchCursor};

use crate::limits::{READ_HEADERS_MAX, READ_RECORD_BYTES_MAX};

/// A record of a page.
pub struct CollectedRecord {
    /// The place of its partition in the list of its reader.
    pub source: usize,
    pub offset: Offset,
    pub timestamp: i64,
    /// Its key, its value and its headers, or the reason why the page lacks them.
    pub content: Result<NewRecord, String>,
}

/// Collects the records of one page.
pub struct RecordCollector {
    pub records: Vec<CollectedRecord>,
    records_max: usize,
    /// The bytes that keys and values may still have.
    data_bytes_left: usize,
    memory_bytes_left: usize,
    scratch: Scratch,
}

impl RecordCollector {
    /// A page that ends at one of these limits, but not before its first record.
    pub fn new(records_max: usize, data_bytes_max: usize, memory_bytes_max: usize) -> Self {
        Self {
            records: Vec::new(),
            records_max,
            data_bytes_left: data_bytes_max,
            memory_bytes_left: memory_bytes_max,
            scratch: Scratch::default(),
        }
    }

    /// Whether it takes no further record.
    pub fn is_full(&self) -> bool {
        self.records.len() >= self.records_max || self.memory_bytes_left == 0
    }

    /// Adds the wanted records of a batch. Returns the offset of the first one that does not fit.
    pub fn add_batch(
        &mut self,
        source: usize,
        batch: &[u8],
        is_wanted: impl Fn(Offset) -> bool,
    ) -> io::Result<Option<Offset>> {
        let limits =
            ContentLimits { bytes_max: READ_RECORD_BYTES_MAX, headers_max: READ_HEADERS_MAX };
        let mut cursor = FetchedBatchCursor::new(batch, &mut self.scratch)?;
        while let Some(next) = cursor.next_record(limits, |offset| is_wanted(Offset(offset)))? {
            let is_whole = matches!(next, CursorRecord::Whole(_));
            let (CursorRecord::Whole(record) | CursorRecord::TooLarge(record)) = next;
            let data_bytes: usize =
                [record.key, record.value].into_iter().flatten().map(<[u8]>::len).sum();
            let memory_bytes = size_of::<CollectedRecord>() + data_bytes + header_bytes(&record);
            let fits = self.records.is_empty()
                || (self.records.len() < self.records_max
                    && data_bytes <= self.data_bytes_left
                    && memory_bytes <= self.memory_bytes_left);
            if !fits {
                self.memory_bytes_left = 0;
                return Ok(Some(Offset(record.offset)));
            }
            self.data_bytes_left = self.data_bytes_left.saturating_sub(data_bytes);
            self.memory_bytes_left = self.memory_bytes_left.saturating_sub(memory_bytes);
            let content = match is_whole {
                true => Ok(copy_of(&record)),
                false => Err(format!(
                    "the record exceeds {READ_RECORD_BYTES_MAX} bytes or {READ_HEADERS_MAX} headers: use a Kafka client"
                )),
            };
            let offset = Offset(record.offset);
            self.records.push(CollectedRecord {
                source,
                offset,
                timestamp: record.timestamp,
                content,
            });
        }
        Ok(None)
    }
}

fn header_bytes(record: &FetchedRecord<'_>) -> usize {
    let lengths =
        record.headers.iter().map(|(name, value)| name.len() + value.map_or(0, <[u8]>::len));
    record.headers.len() * size_of::<RecordHeader>() + lengths.sum::<usize>()
}

fn copy_of(record: &FetchedRecord<'_>) -> NewRecord {
    let copy = Bytes::copy_from_slice;
    NewRecord {
        key: record.key.map(copy),
        value: record.value.map(copy),
        headers: record.headers.iter().map(|(name, value)| (copy(name), value.map(copy))).collect(),
        ..NewRecord::default()
    }
}

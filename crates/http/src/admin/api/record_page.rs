//! A page of records from fetched batches: decoded, filtered and shortened, within bounds that no producer can raise.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use memchr::memmem::Finder;
use ottla_service::FetchedRecords;
use ottla_wire::batch;
use ottla_wire::decompress::Scratch;
use ottla_wire::fetched::{AbortedProducers, FetchedRecord, PlainBatch, end_of};
use schemars::JsonSchema;
use serde::Serialize;

/// The decompressed bytes of one batch, and those that end a request.
const DECODED_BYTES_MAX: usize = 32 << 20;

/// The shown bytes that end a page.
const PAGE_BYTES: usize = 2 << 20;

/// The headers of a record that are shown and searched.
const HEADERS_MAX: usize = 100;

#[derive(Default, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct RecordPage {
    /// In the order of their offsets within a partition. There may be none although more follow.
    items: Vec<ShownRecord>,
    /// The position of the next page.
    cursor: String,
    /// Whether all committed records were read.
    is_at_end: bool,
    /// The number of records that the filter has seen.
    scanned: u64,
    /// A line for each batch that could not be decoded.
    skipped: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
struct ShownRecord {
    partition: i32,
    offset: i64,
    /// Milliseconds since 1970; -1 for none.
    timestamp: i64,
    key: Option<ShownBytes>,
    value: Option<ShownBytes>,
    /// The first 100.
    headers: Vec<ShownHeader>,
}

#[derive(Serialize, JsonSchema)]
struct ShownHeader {
    key: ShownBytes,
    value: Option<ShownBytes>,
}

#[derive(Serialize, JsonSchema)]
struct ShownBytes {
    /// The whole length.
    size: usize,
    /// The first bytes.
    base64: String,
}

/// A page while it is filled.
pub(super) struct RecordScan {
    filter: Box<Finder<'static>>,
    limit: usize,
    field_bytes: usize,
    decoded_bytes: usize,
    shown_bytes: usize,
    page: RecordPage,
}

impl RecordScan {
    pub fn new(filter: &str, limit: usize, field_bytes: usize) -> Self {
        let filter = Box::new(Finder::new(filter).into_owned());
        Self {
            filter,
            limit,
            field_bytes,
            decoded_bytes: 0,
            shown_bytes: 0,
            page: RecordPage::default(),
        }
    }

    /// The records that the page still takes.
    pub fn room(&self) -> usize {
        let is_spent = self.decoded_bytes >= DECODED_BYTES_MAX || self.shown_bytes >= PAGE_BYTES;
        if is_spent { 0 } else { self.limit - self.page.items.len() }
    }

    /// Adds up to `share` records of a partition from an offset on. Returns the offset of the first that was not seen.
    pub fn add(
        &mut self,
        (partition, mut next): (i32, i64),
        fetched: &FetchedRecords,
        mut share: usize,
    ) -> i64 {
        let mut aborted = AbortedProducers::new(
            fetched.aborted.iter().map(|(id, first)| (id.0, first.0)).collect(),
        );
        let (batches, mut scratch) = (fetched.pieces.concat(), Scratch::default());
        for (header, bytes) in batch::walk(&batches).map_while(Result::ok) {
            if share == 0 || self.room() == 0 {
                break;
            }
            if !aborted.is_aborted(&header) {
                let plain = PlainBatch::within(bytes, DECODED_BYTES_MAX, &mut scratch);
                let added = plain
                    .as_ref()
                    .map_err(ToString::to_string)
                    .and_then(|plain| self.add_batch((partition, next), plain, &mut share));
                self.decoded_bytes += plain.map_or(DECODED_BYTES_MAX, |plain| plain.plain_bytes());
                match added {
                    Ok(Some(unseen)) => return unseen,
                    Ok(None) => {}
                    Err(reason) => self.page.skipped.push(format!(
                        "partition {partition}, batch at offset {}: {reason}; try `ottla topic consume`",
                        header.base_offset
                    )),
                }
            }
            next = next.max(end_of(&header));
        }
        next
    }

    /// Returns the offset of the first record that does not fit.
    fn add_batch(
        &mut self,
        (partition, from): (i32, i64),
        batch: &PlainBatch,
        share: &mut usize,
    ) -> Result<Option<i64>, String> {
        for record in batch.records_within(HEADERS_MAX) {
            let record = record.ok_or("a record is malformed")?;
            if record.offset < from {
                continue;
            }
            if *share == 0 || self.room() == 0 {
                return Ok(Some(record.offset));
            }
            self.page.scanned += 1;
            if self.matches(&record) {
                *share -= 1;
                let FetchedRecord { offset, timestamp, key, value, headers } = record;
                let (key, value) =
                    (key.map(|key| self.show(key)), value.map(|value| self.show(value)));
                let headers = headers.into_iter().map(|(key, value)| ShownHeader {
                    key: self.show(key),
                    value: value.map(|value| self.show(value)),
                });
                let headers = headers.collect();
                self.page.items.push(ShownRecord {
                    partition,
                    offset,
                    timestamp,
                    key,
                    value,
                    headers,
                });
            }
        }
        Ok(None)
    }

    fn matches(&self, record: &FetchedRecord<'_>) -> bool {
        let of_headers = record.headers.iter().flat_map(|(key, value)| [Some(*key), *value]);
        let mut fields = [record.key, record.value].into_iter().chain(of_headers);
        fields.any(|field| self.filter.find(field.unwrap_or_default()).is_some())
    }

    fn show(&mut self, bytes: &[u8]) -> ShownBytes {
        // The last record of a page may have many long headers.
        let length = bytes
            .len()
            .min(self.field_bytes)
            .min((2 * PAGE_BYTES).saturating_sub(self.shown_bytes));
        self.shown_bytes += length + size_of::<ShownBytes>();
        ShownBytes { size: bytes.len(), base64: BASE64_STANDARD.encode(&bytes[..length]) }
    }

    pub fn finish(self, cursor: String, is_at_end: bool) -> RecordPage {
        assert!(self.page.items.len() <= self.limit, "I-BOUND: a page of records");
        RecordPage { cursor, is_at_end, ..self.page }
    }
}

//! A page of records from fetched batches: decoded, filtered and shortened, within bounds that no producer can raise.

use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use memchr::memmem::Finder;
use ottla_schemas::framing::RecordPart;
use ottla_service::FetchedRecords;
use ottla_wire::decompress::Scratch;
use ottla_wire::fetched::{FetchedRecord, PlainBatch};
use schemars::JsonSchema;
use serde::Serialize;
use tokio::time::Instant;

use super::newest::NewestRanking;
use super::record_cursor::UnreadRange;
use super::record_schemas::{FieldDecoding, PageSchemas, SchemaOfRecord};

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
    /// Whether all committed records of the range were read.
    is_at_end: bool,
    /// The offsets that the cursor has not reached yet.
    remaining: i64,
    /// Null while the node still looks for the newest records; continue with the cursor.
    place: Option<PagePlace>,
    /// The number of records that the filter has seen.
    scanned: u64,
    /// A line for each batch that could not be decoded.
    skipped: Vec<String>,
}

/// The part of a topic that a page covers.
#[derive(Serialize, JsonSchema)]
pub(super) struct PagePlace {
    /// Its first position, for `before`.
    pub start: String,
    /// The position after it, for `cursor`.
    pub end: String,
    /// The offsets before it.
    pub earlier: i64,
    /// The committed offsets after it.
    pub later: i64,
}

impl RecordPage {
    pub fn without_records(cursor: String, remaining: i64) -> Self {
        Self { cursor, remaining, ..Self::default() }
    }
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct ShownRecord {
    partition: i32,
    offset: i64,
    /// Milliseconds since 1970; -1 for none.
    timestamp: i64,
    key: Option<ShownBytes>,
    value: Option<ShownBytes>,
    /// The first 100.
    headers: Vec<ShownHeader>,
    /// With `decode`, for a key that names a schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    decoded_key: Option<ShownDecoding>,
    /// The same for the value.
    #[serde(skip_serializing_if = "Option::is_none")]
    decoded_value: Option<ShownDecoding>,
}

#[derive(Serialize, JsonSchema)]
struct ShownDecoding {
    /// Null if the schema is unknown, or hidden from the user.
    schema: Option<SchemaOfRecord>,
    /// Avro's JSON encoding, Protobuf's JSON mapping, or the document of a JSON Schema.
    json: Option<ShownBytes>,
    /// The reason why there is no JSON.
    error: Option<String>,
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

/// The fetched records of a partition, and the progress of a page in them.
pub(super) struct ScannedPartition {
    pub range: UnreadRange,
    records: FetchedRecords,
    /// The records that the page still takes from them.
    share: usize,
}

impl ScannedPartition {
    pub fn all(ranges: Vec<UnreadRange>, fetched: Vec<FetchedRecords>, share: usize) -> Vec<Self> {
        let both = ranges.into_iter().zip(fetched);
        both.map(|(range, records)| Self { range, records, share }).collect()
    }

    /// Ranks the records of one fetch, as far as one request may decompress them.
    pub fn rank_all(partitions: &mut [Self], ranking: &mut NewestRanking) {
        let mut decoded_bytes = 0;
        let mut scratch = Scratch::default();
        for partition in partitions {
            let batches = partition.records.joined();
            for batch in batches.iter().map_while(Result::ok) {
                let unread = partition.range.next..partition.end();
                if unread.is_empty() || decoded_bytes >= DECODED_BYTES_MAX {
                    break;
                }
                if batch.is_visible_from(unread.start) {
                    let plain = PlainBatch::within(batch.bytes, DECODED_BYTES_MAX, &mut scratch);
                    decoded_bytes +=
                        plain.as_ref().map_or(DECODED_BYTES_MAX, PlainBatch::plain_bytes);
                    let index = partition.range.index;
                    match &plain {
                        Ok(plain) => {
                            let records = plain.records_within(0).map_while(|record| record);
                            for record in records.filter(|record| unread.contains(&record.offset)) {
                                ranking.add(index, record.offset, record.timestamp);
                            }
                        }
                        // The page that reaches this batch reports it.
                        Err(_) => {
                            let last = batch.end().min(unread.end) - 1;
                            ranking.add(index, last, batch.header.max_timestamp);
                        }
                    }
                }
                partition.advance(batch.end());
            }
        }
    }

    fn end(&self) -> i64 {
        self.range.end.unwrap_or(i64::MAX)
    }

    fn advance(&mut self, offset: i64) {
        self.range.next = self.range.next.max(offset.min(self.end()));
    }
}

/// The state of a scan that decodes by schema.
struct SchemaScan {
    schemas: PageSchemas,
    /// A few bytes can take milliseconds to decode, so sizes do not bound the time.
    time_left: Duration,
}

/// A page while it is filled.
pub(super) struct RecordScan {
    filter: Box<Finder<'static>>,
    limit: usize,
    field_bytes: usize,
    decoded_bytes: usize,
    shown_bytes: usize,
    by_schema: Option<SchemaScan>,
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
            by_schema: None,
            page: RecordPage::default(),
        }
    }

    /// Decodes by schema. The page ends when that has taken `time`.
    pub fn decode_for(&mut self, time: Duration) {
        self.by_schema = Some(SchemaScan { schemas: PageSchemas::default(), time_left: time });
    }

    /// The page's schemas, if the scan has stopped until more are read.
    pub fn wanted_schemas(&mut self) -> Option<&mut PageSchemas> {
        let schemas = &mut self.by_schema.as_mut()?.schemas;
        schemas.has_wanted().then_some(schemas)
    }

    /// The records that the page still takes.
    pub fn room(&self) -> usize {
        let is_stopped = |scan: &SchemaScan| {
            scan.time_left.is_zero() || scan.schemas.is_full() || scan.schemas.has_wanted()
        };
        let is_spent = self.decoded_bytes >= DECODED_BYTES_MAX
            || self.shown_bytes >= PAGE_BYTES
            || self.by_schema.as_ref().is_some_and(is_stopped);
        if is_spent { 0 } else { self.limit - self.page.items.len() }
    }

    /// Adds the next records of a partition, up to its share.
    pub fn add(&mut self, partition: &mut ScannedPartition) {
        let batches = partition.records.joined();
        let mut scratch = Scratch::default();
        for batch in batches.iter().map_while(Result::ok) {
            if partition.share == 0 || self.room() == 0 || partition.range.next >= partition.end() {
                break;
            }
            if batch.is_visible_from(partition.range.next) {
                let plain = PlainBatch::within(batch.bytes, DECODED_BYTES_MAX, &mut scratch);
                let added = plain
                    .as_ref()
                    .map_err(ToString::to_string)
                    .and_then(|plain| self.add_batch(partition, plain));
                // A batch that waits for schemas is counted when it is read again. So a large one still advances.
                if self.wanted_schemas().is_none() {
                    self.decoded_bytes +=
                        plain.map_or(DECODED_BYTES_MAX, |plain| plain.plain_bytes());
                }
                match added {
                    Ok(Some(unseen)) => {
                        partition.advance(unseen);
                        return;
                    }
                    Ok(None) => {}
                    Err(reason) => self.page.skipped.push(format!(
                        "partition {}, batch at offset {}: {reason}; try `ottla topic consume`",
                        partition.range.index, batch.header.base_offset
                    )),
                }
            }
            partition.advance(batch.end());
        }
    }

    /// Returns the offset of the first record that does not fit, or that waits for a schema.
    fn add_batch(
        &mut self,
        partition: &mut ScannedPartition,
        batch: &PlainBatch,
    ) -> Result<Option<i64>, String> {
        let mut records = batch.records_within(HEADERS_MAX);
        while let Some(record) = records.next() {
            let record = record.ok_or("a record is malformed")?;
            if record.offset < partition.range.next {
                continue;
            }
            if partition.share == 0 || self.room() == 0 || record.offset >= partition.end() {
                return Ok(Some(record.offset));
            }
            if let Some(SchemaScan { schemas, .. }) = &mut self.by_schema
                && !schemas.prepare(&record)
            {
                for later in records.map_while(|later| later) {
                    schemas.prepare(&later);
                }
                return Ok(Some(record.offset));
            }
            self.page.scanned += 1;
            if self.add_record(partition.range.index, record) {
                partition.share -= 1;
            }
        }
        Ok(None)
    }

    /// Returns whether the record matches the filter.
    fn add_record(&mut self, partition: i32, record: FetchedRecord<'_>) -> bool {
        let decoded_key = self.decode(&record, RecordPart::Key);
        let decoded_value = self.decode(&record, RecordPart::Value);
        let has_match = |decoding: &Option<FieldDecoding>| {
            let json = decoding.as_ref().and_then(|decoding| decoding.json.as_ref().ok());
            json.is_some_and(|json| self.filter.find(json.as_bytes()).is_some())
        };
        if !(self.matches(&record) || has_match(&decoded_key) || has_match(&decoded_value)) {
            return false;
        }
        let key = record.key.map(|key| self.show(key));
        let value = record.value.map(|value| self.show(value));
        let decoded_key = decoded_key.map(|decoding| self.show_decoding(decoding));
        let decoded_value = decoded_value.map(|decoding| self.show_decoding(decoding));
        let headers = record.headers.into_iter().map(|(key, value)| ShownHeader {
            key: self.show(key),
            value: value.map(|value| self.show(value)),
        });
        let headers = headers.collect();
        self.page.items.push(ShownRecord {
            partition,
            offset: record.offset,
            timestamp: record.timestamp,
            key,
            value,
            headers,
            decoded_key,
            decoded_value,
        });
        true
    }

    fn decode(&mut self, record: &FetchedRecord<'_>, side: RecordPart) -> Option<FieldDecoding> {
        let scan = self.by_schema.as_mut()?;
        let began = Instant::now();
        let decoding = scan.schemas.decode(record, side)?;
        scan.time_left = scan.time_left.saturating_sub(began.elapsed());
        Some(decoding)
    }

    fn matches(&self, record: &FetchedRecord<'_>) -> bool {
        let of_headers = record.headers.iter().flat_map(|(key, value)| [Some(*key), *value]);
        let mut fields = [record.key, record.value].into_iter().chain(of_headers);
        fields.any(|field| self.filter.find(field.unwrap_or_default()).is_some())
    }

    fn show_decoding(&mut self, decoding: FieldDecoding) -> ShownDecoding {
        let json = decoding.json.as_ref().ok().map(|json| self.show(json.as_bytes()));
        let error = decoding.json.err();
        self.shown_bytes += error.as_ref().map_or(0, String::len);
        ShownDecoding { schema: decoding.schema, json, error }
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

    pub fn finish(self, cursor: String, remaining: i64, place: PagePlace) -> RecordPage {
        assert!(self.page.items.len() <= self.limit, "I-BOUND: a page of records");
        RecordPage { cursor, is_at_end: remaining == 0, remaining, place: Some(place), ..self.page }
    }
}

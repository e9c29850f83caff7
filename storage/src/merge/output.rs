//! Writing a merged object, in memory.

use bytes::{Bytes, BytesMut};
use ottla_control_api::{MERGED_OBJECT_BYTES, MERGED_OBJECT_EXTENTS, PlannedExtent};
use ottla_format::command::MergedExtent;
use ottla_format::object::{
    BATCH_CRC_FROM, BatchSummary, ObjectEncoder, ObjectHeader, TimeIndex, TimeIndexEntry,
};
use ottla_model::{BytePosition, ExtentFlags, Offset};
use ottla_object_io::Payload;
use ottla_wire::batch::{self, BATCH_HEADER_BYTES, patched_header};

use crate::limits::{MERGE_CHUNK_BYTES, MERGED_EXTENT_BYTES};
use crate::time_index::limits::PART_BYTES_MIN;

/// An object that grows by the extents of a merge, in the order of their partitions and offsets.
pub(super) struct MergedObject {
    encoder: ObjectEncoder,
    chunks: Vec<Bytes>,
    /// The end of the object, which is not among the chunks yet.
    open: BytesMut,
    bytes: u64,
    extents: Vec<MergedExtent>,
    /// The entries of its time index.
    times: Vec<TimeIndexEntry>,
}

/// A batch as the object will have it: its header, and what the encoder needs to know.
struct FinalBatch {
    header: [u8; BATCH_HEADER_BYTES],
    records: Bytes,
    summary: BatchSummary,
}

impl MergedObject {
    pub fn new(header: &ObjectHeader) -> Self {
        // The header becomes the first chunk when the object is finished.
        let chunks = vec![Bytes::new()];
        let encoder = ObjectEncoder::new(header);
        let (open, extents, times) = (BytesMut::new(), Vec::new(), Vec::new());
        Self { encoder, chunks, open, bytes: 0, extents, times }
    }

    pub fn is_empty(&self) -> bool {
        self.extents.is_empty()
    }

    /// Whether the next extent belongs into another object.
    pub fn is_full(&self) -> bool {
        self.bytes >= MERGED_OBJECT_BYTES || self.extents.len() >= MERGED_OBJECT_EXTENTS
    }

    /// Bytes that it holds.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Adds an extent. Nothing is added when its bytes are damaged. `index` is the time index of its
    /// object, if that has one.
    ///
    /// # Errors
    /// What is wrong with them.
    pub fn push(
        &mut self,
        planned: &PlannedExtent,
        bytes: &Bytes,
        index: Option<&TimeIndex>,
    ) -> Result<(), String> {
        let batches = final_batches(planned, bytes)?;
        let mut first = None;
        let mut times = KnownTimes::new(planned, index);
        for FinalBatch { header, records, summary } in batches {
            let length = header.len() + records.len();
            if self.open.len() + length > MERGE_CHUNK_BYTES {
                self.chunks.push(self.open.split().freeze());
                self.open.reserve(length.max(MERGE_CHUNK_BYTES));
            }
            let start = self.open.len();
            self.open.extend_from_slice(&header);
            self.open.extend_from_slice(&records);
            let batch = self.open.get(start..).unwrap_or_default();
            let position = self.encoder.push(planned.partition, batch, summary);
            times.add(position, length);
            first.get_or_insert(position);
        }
        self.bytes += bytes.len() as u64;
        let Some(position) = first else {
            return Err("a stored range has no record batch".to_owned());
        };
        let records = u32::try_from(planned.last_offset.0 - planned.base_offset.0);
        let next = MergedExtent {
            partition: planned.partition,
            base_offset: planned.base_offset,
            last_offset_delta: records
                .map_err(|_| "a stored range has too many records".to_owned())?,
            max_timestamp: planned.max_timestamp,
            flags: planned.flags.with(ExtentFlags::FINAL_HEADERS),
            position,
            length: planned.length,
        };
        let both = self.extents.last().and_then(|last| joined(last, &next));
        self.add_times(times.parts, both.is_some());
        if both.is_some() {
            self.extents.pop();
        }
        self.extents.push(both.unwrap_or(next));
        Ok(())
    }

    /// Adds parts to the time index. Short neighbours in one extent become one entry.
    fn add_times(&mut self, parts: Vec<TimeIndexEntry>, mut continues_extent: bool) {
        for part in parts {
            let short = self.times.last_mut().filter(|last| {
                continues_extent && part.position.0 - last.position.0 < PART_BYTES_MIN
            });
            match short {
                Some(last) => last.max_timestamp = last.max_timestamp.max(part.max_timestamp),
                None => self.times.push(part),
            }
            continues_extent = true;
        }
    }

    /// Adds a batch that covers the offsets of an extent and has no records.
    ///
    /// # Errors
    /// When the extent has more offsets than a batch can cover.
    pub fn push_without_records(&mut self, planned: &PlannedExtent) -> Result<(), String> {
        let PlannedExtent { base_offset, last_offset, max_timestamp, .. } = *planned;
        let batch = batch::without_records(base_offset, last_offset, max_timestamp)
            .ok_or_else(|| "more offsets than a batch can cover".to_owned())?;
        let planned = PlannedExtent { length: batch.len() as u32, ..*planned };
        self.push(&planned, &Bytes::copy_from_slice(&batch), None)
    }

    /// Ends the object, which is not empty.
    pub fn finish(mut self) -> (Payload, Vec<MergedExtent>) {
        self.chunks.push(self.open.freeze());
        self.chunks.push(self.encoder.push_time_index(&TimeIndex::new(self.times)));
        let encoded = self.encoder.finish();
        if let Some(first) = self.chunks.first_mut() {
            *first = encoded.header;
        }
        self.chunks.push(encoded.tail);
        let (chunks, length) = (self.chunks, encoded.length);
        (Payload { chunks, length, crc32c: encoded.crc32c }, self.extents)
    }
}

/// The parts of an extent with a known largest timestamp. The headers of batches do not tell: producers
/// may write anything there. The extent has one, and so has each part in the time index of its object.
struct KnownTimes<'a> {
    /// The extent in its object.
    whole: TimeIndexEntry,
    index: Option<&'a TimeIndex>,
    /// The position in that object of the next batch.
    next: BytePosition,
    /// The part of the last batch.
    current: Option<TimeIndexEntry>,
    /// The parts in the new object.
    parts: Vec<TimeIndexEntry>,
}

impl<'a> KnownTimes<'a> {
    fn new(planned: &PlannedExtent, index: Option<&'a TimeIndex>) -> Self {
        let PlannedExtent { position, max_timestamp, .. } = *planned;
        let whole = TimeIndexEntry { position, max_timestamp };
        Self { whole, index, next: position, current: None, parts: Vec::new() }
    }

    /// Adds the next batch, which has this position in the new object.
    fn add(&mut self, position: BytePosition, length: usize) {
        let indexed = self.index.and_then(|index| index.covering(self.next));
        let part = indexed.unwrap_or(self.whole);
        if self.current != Some(part) {
            self.current = Some(part);
            let max_timestamp = part.max_timestamp.min(self.whole.max_timestamp);
            self.parts.push(TimeIndexEntry { position, max_timestamp });
        }
        self.next.0 += length as u64;
    }
}

/// Two neighbours as one extent; `None` when it would be too long, or they do not belong together.
fn joined(last: &MergedExtent, next: &MergedExtent) -> Option<MergedExtent> {
    let is_next = last.is_followed_by(next) && last.flags == next.flags;
    let length = last.length.checked_add(next.length)?;
    let records = next.last_offset().0.checked_sub(last.base_offset.0)?;
    let last_offset_delta = u32::try_from(records).ok()?;
    let fits = u64::from(last.length) < MERGED_EXTENT_BYTES;
    let max_timestamp = last.max_timestamp.max(next.max_timestamp);
    (is_next && fits).then_some(MergedExtent { length, last_offset_delta, max_timestamp, ..*last })
}

/// Verifies the bytes of an extent: every checksum, and that its batches have its offsets.
///
/// # Errors
/// What is wrong with them.
pub(super) fn verify(planned: &PlannedExtent, bytes: &Bytes) -> Result<(), String> {
    final_batches(planned, bytes).map(drop)
}

/// The batches of an extent with final headers: base offset, leader epoch, and the append time where the
/// log assigned one. Everything else stays as it was sent.
fn final_batches(planned: &PlannedExtent, bytes: &Bytes) -> Result<Vec<FinalBatch>, String> {
    let has_final_headers = planned.flags.contains(ExtentFlags::FINAL_HEADERS);
    let has_append_time = planned.flags.contains(ExtentFlags::LOG_APPEND_TIME);
    let mut rest = bytes.clone();
    let mut next = planned.base_offset;
    let mut batches = Vec::new();
    while !rest.is_empty() {
        let stored = batch::parse_head(&rest).map_err(|error| error.to_string())?;
        let length = stored.length as usize;
        if length > rest.len() || stored.last_offset_delta < 0 {
            return Err(format!("invalid batch length of {length} bytes at offset {next}"));
        }
        let batch = rest.split_to(length);
        let computed = crc32c::crc32c(batch.get(BATCH_CRC_FROM..).unwrap_or_default());
        if computed != stored.crc {
            return Err(format!("checksum {computed:08x} instead of {:08x}", stored.crc));
        }
        let base = if has_final_headers { Offset(stored.base_offset) } else { next };
        let last = base.plus(i64::from(stored.last_offset_delta));
        if base < next || last > planned.last_offset {
            return Err(format!(
                "a batch covers offsets {base} to {last}, but the next offset is {next}"
            ));
        }
        let time = (has_append_time && !has_final_headers).then_some(planned.max_timestamp);
        let header = patched_header(&batch, base, time).map_err(|error| error.to_string())?;
        let patched = batch::parse_head(&header).map_err(|error| error.to_string())?;
        let records = (stored.last_offset_delta as u32).saturating_add(1);
        let summary = BatchSummary { records, crc: patched.crc, producer: stored.producer() };
        batches.push(FinalBatch { header, records: batch.slice(BATCH_HEADER_BYTES..), summary });
        next = last.plus(1);
    }
    if next != planned.last_offset.plus(1) && !has_final_headers {
        return Err(format!("the stored range ends before offset {next}"));
    }
    Ok(batches)
}

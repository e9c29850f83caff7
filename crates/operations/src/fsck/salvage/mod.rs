//! Finds the intact batches in the bytes of a damaged extent, and their offsets.
//!
//! # Batches
//!
//! A batch is intact when its checksum is right. The checksum omits base offset, length, leader epoch and magic, so
//! damage in those fields loses nothing: they are written anew. Behind damaged bytes the search continues where their
//! length field points. If no batch begins there, it tries every position.
//!
//! # Offsets
//!
//! The offsets of an extent are dense, so batches count them from its first offset forward and from its last one
//! backward. The count passes a damaged batch whose header states its number of records twice, alike. A batch that
//! neither count reaches is placed by its own base offset, which only merged objects store. Otherwise it is lost: a record
//! under a guessed offset would break I-ONE.
//!
//! No count passes a gap of key compaction. The batch after one is placed by its mark. A gap beside a lost batch counts
//! as lost, because its bounds are unknown.

#[cfg(test)]
mod tests;

use bytes::Bytes;
use ottla_control_api::PlannedExtent;
use ottla_model::{ExtentFlags, LEADER_EPOCH, Offset};
use ottla_storage::merge::SalvagedPart;
use ottla_wire::batch::{self, BATCH_HEADER_BYTES, BatchHeader};

/// The fields of a batch's header that its checksum omits. The length counts the bytes behind its field.
const BASE_OFFSET_FIELD: std::ops::Range<usize> = 0..8;
const LENGTH_FIELD: std::ops::Range<usize> = 8..12;
const LEADER_EPOCH_FIELD: std::ops::Range<usize> = 12..16;
const MAGIC_AT: usize = 16;
const MAGIC: u8 = 2;

/// Consecutive bytes of an extent: one intact batch, or everything between two of them.
struct ByteSpan {
    batch: Option<(BatchHeader, Vec<u8>)>,
    /// The number of its offsets, if that is known.
    offsets: Option<i64>,
}

/// Divides an extent into saved batches and lost offsets. `bytes` begin at its position, and may end early.
pub fn salvage(extent: &PlannedExtent, bytes: &[u8]) -> Vec<SalvagedPart> {
    let length = extent.length as usize;
    let mut spans = spans_of(&bytes[..bytes.len().min(length)]);
    if bytes.len() < length {
        spans.pop_if(|last| last.batch.is_none());
        spans.push(ByteSpan { batch: None, offsets: None });
    }
    let places = base_offsets(extent, &spans);
    let mut parts = Vec::new();
    let is_final = extent.flags.contains(ExtentFlags::FINAL_HEADERS);
    // The offset and the span after the last saved batch.
    let (mut next, mut next_span) = (extent.base_offset.0, 0);
    for (at, (span, place)) in spans.into_iter().zip(places).enumerate() {
        let (Some((header, mut batch)), Some(first)) = (span.batch, place) else { continue };
        let last = first.saturating_add(i64::from(header.last_offset_delta));
        if first < next || last > extent.last_offset.0 {
            continue;
        }
        if first > next {
            let is_gap = is_final && at == next_span && header.has_offset_mark();
            parts.push(SalvagedPart { is_gap, ..part(extent, (next, first - 1), None) });
        }
        batch[BASE_OFFSET_FIELD].copy_from_slice(&first.to_be_bytes());
        if is_final && !header.has_abort_mark() {
            // The parts have no gaps.
            batch[LEADER_EPOCH_FIELD].copy_from_slice(&LEADER_EPOCH.0.to_be_bytes());
        }
        parts.push(part(extent, (first, last), Some(batch.into())));
        (next, next_span) = (last + 1, at + 1);
    }
    if next <= extent.last_offset.0 {
        parts.push(part(extent, (next, extent.last_offset.0), None));
    }
    parts
}

fn part(whole: &PlannedExtent, (first, last): (i64, i64), batch: Option<Bytes>) -> SalvagedPart {
    let length = batch.as_ref().map_or(0, |batch| batch.len() as u32);
    let (base_offset, last_offset) = (Offset(first), Offset(last));
    let extent = PlannedExtent { base_offset, last_offset, length, ..*whole };
    SalvagedPart { extent, batch, is_gap: false }
}

/// The base offset of each span, if it is known.
fn base_offsets(extent: &PlannedExtent, spans: &[ByteSpan]) -> Vec<Option<i64>> {
    let end = extent.last_offset.0 + 1;
    let is_consistent = |counts: &[Option<i64>]| {
        let counted = extent.base_offset.0.saturating_add(counts.iter().flatten().sum());
        if counts.contains(&None) { counted < end } else { counted == end }
    };
    let mut counts: Vec<Option<i64>> = spans.iter().map(|span| span.offsets).collect();
    if !is_consistent(&counts) {
        counts = spans.iter().map(|span| span.batch.as_ref().and(span.offsets)).collect();
    }
    let mut places = vec![None; spans.len()];
    if is_consistent(&counts) {
        let mut next = Some(extent.base_offset.0);
        for (place, count) in places.iter_mut().zip(&counts) {
            *place = next;
            next = next.zip(*count).map(|(next, count)| next + count);
        }
        let mut behind = Some(end);
        for (place, count) in places.iter_mut().zip(&counts).rev() {
            behind = behind.zip(*count).map(|(behind, count)| behind - count);
            *place = place.or(behind);
        }
    }
    if extent.flags.contains(ExtentFlags::FINAL_HEADERS) {
        let is_dense = is_consistent(&counts) && !counts.contains(&None);
        let has_marks =
            spans.iter().flat_map(|span| &span.batch).any(|(one, _)| one.has_offset_mark());
        if has_marks && !is_dense {
            places = places_by_marks(extent, spans);
        }
        place_by_headers(spans, &mut places, end);
    }
    places
}

/// The base offsets in an extent that may have gaps: those with a sound mark, and of the unmarked batches that follow.
fn places_by_marks(extent: &PlannedExtent, spans: &[ByteSpan]) -> Vec<Option<i64>> {
    let mut next = Some(extent.base_offset.0);
    let place = |span: &ByteSpan| {
        let place = span.batch.as_ref().and_then(|(header, _)| match header.has_offset_mark() {
            true => header.has_sound_offset(None).then_some(header.base_offset),
            false => next,
        });
        next = place.zip(span.offsets).map(|(first, count)| first.saturating_add(count));
        place
    };
    spans.iter().map(place).collect()
}

/// Places the remaining batches by their own base offsets, where they end before the next placed batch.
fn place_by_headers(spans: &[ByteSpan], places: &mut [Option<i64>], mut end: i64) {
    for (span, place) in spans.iter().zip(places).rev() {
        let Some((header, _)) = &span.batch else { continue };
        let last = header.base_offset.saturating_add(i64::from(header.last_offset_delta));
        *place =
            place.or((last < end && header.has_sound_offset(None)).then_some(header.base_offset));
        end = place.unwrap_or(end);
    }
}

fn spans_of(mut bytes: &[u8]) -> Vec<ByteSpan> {
    let mut spans = Vec::new();
    while !bytes.is_empty() {
        let length = intact_length(bytes).unwrap_or_else(|| damaged_length(bytes));
        let (span, rest) = bytes.split_at(length);
        let batch = mended(span);
        let offsets = match &batch {
            Some((header, _)) => Some(i64::from(header.last_offset_delta) + 1),
            None => stated_offsets(span),
        };
        spans.push(ByteSpan { batch, offsets });
        bytes = rest;
    }
    spans
}

/// The length of the intact batch at the start of the bytes.
fn intact_length(bytes: &[u8]) -> Option<usize> {
    let header = batch::parse(bytes).ok().filter(is_plausible)?;
    let length = header.length as usize;
    batch::check(&bytes[..length]).is_ok().then_some(length)
}

/// Whether a header agrees with itself. Few random bytes do, which spares their checksums.
fn is_plausible(header: &BatchHeader) -> bool {
    let is_filler = header.record_count == 0 && header.length as usize == BATCH_HEADER_BYTES;
    // Key compaction leaves fewer records than offsets.
    let has_records =
        header.record_count > 0 && header.record_count - 1 <= header.last_offset_delta;
    header.last_offset_delta >= 0 && (is_filler || has_records)
}

fn has_equal_counts(header: &BatchHeader) -> bool {
    header.record_count > 0 && header.record_count - 1 == header.last_offset_delta
}

/// The length of the damaged bytes at the start, one or more.
fn damaged_length(bytes: &[u8]) -> usize {
    // The length fields come first, because a record's value can itself contain a batch.
    let mut stated = 0;
    while let Ok(header) = batch::parse(&bytes[stated..]) {
        stated += header.length as usize;
        if stated == bytes.len() || intact_length(&bytes[stated..]).is_some() {
            // A damaged length can point exactly behind later batches. Its own batch is intact then.
            let is_whole =
                |end: &usize| is_batch_at(bytes, *end) && mended(&bytes[..*end]).is_some();
            return (BATCH_HEADER_BYTES..stated).find(is_whole).unwrap_or(stated);
        }
    }
    let end = (1..bytes.len()).find(|start| is_batch_at(bytes, *start)).unwrap_or(bytes.len());
    // One burst can hit the end of a batch and the length or magic of the next one, which is still intact.
    let second = batch::parse(bytes).ok().map(|header| header.length as usize);
    second.filter(|at| *at < end && mended(&bytes[*at..end]).is_some()).unwrap_or(end)
}

fn is_batch_at(bytes: &[u8], start: usize) -> bool {
    bytes.get(start + MAGIC_AT) == Some(&MAGIC) && intact_length(&bytes[start..]).is_some()
}

/// The bytes as one batch with a new length and magic, if its checksum is right.
fn mended(bytes: &[u8]) -> Option<(BatchHeader, Vec<u8>)> {
    if bytes.len() < BATCH_HEADER_BYTES {
        return None;
    }
    let length = i32::try_from(bytes.len() - LENGTH_FIELD.end).ok()?;
    let mut batch = bytes.to_vec();
    batch[LENGTH_FIELD].copy_from_slice(&length.to_be_bytes());
    batch[MAGIC_AT] = MAGIC;
    let header = batch::check(&batch).ok().filter(|header| header.last_offset_delta >= 0)?;
    Some((header, batch))
}

/// The number of offsets in damaged bytes, if their headers are in place and agree with themselves.
fn stated_offsets(bytes: &[u8]) -> Option<i64> {
    let offsets = batch::walk(bytes).map(|found| {
        let (header, _) = found.ok()?;
        has_equal_counts(&header).then_some(i64::from(header.record_count))
    });
    offsets.sum()
}

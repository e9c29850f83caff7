//! The read of one extent: from its bytes to whole, verified batches with their offsets.

use std::ops::Range;
use std::sync::Arc;

use ottla_control_api::view::Extent;
use ottla_model::{ExtentFlags, Offset, TimestampMs};
use ottla_object_io::StoreError;
use ottla_wire::batch::{self, BATCH_HEADER_BYTES, BatchHeader};

use super::ReadError;
use super::batch_positions::BatchStart;
use super::loaded::{LoadedExtent, LoadedObjects};
use super::plan::ReadRange;
use super::stored_batch::{BatchBytes, Pieces, StoredBatch};
use crate::limits::{DIFFERENT_READS_MAX, SAME_READS_MAX};

/// An extent, the range of it that is read, and the batches in that range.
#[derive(Debug)]
pub(super) struct ExtentRead {
    pub extent: Arc<Extent>,
    /// The position where the read begins, which is that of a batch.
    pub start: u64,
    /// The base offset of that batch, or an offset in the gap before it.
    start_offset: Offset,
    /// One past the last position to read. `start` when nothing is read.
    pub end: u64,
    /// Whole batches in offset order, as far as they were assembled.
    pub batches: Vec<StoredBatch>,
}

/// Why the batches of an extent are not complete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Incomplete {
    /// The range ends inside a batch or before the extent does. The next batch needs the bytes up to
    /// this position at least.
    Truncated(u64),
    /// The store did not return the bytes.
    Unreadable(StoreError),
    /// The bytes are wrong from a position on.
    Damaged { position: u64, reason: String },
}

impl Incomplete {
    /// Whether bytes were read that are wrong.
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Damaged { .. } | Self::Unreadable(StoreError::Corrupt { .. }))
    }
}

impl From<Incomplete> for ReadError {
    fn from(incomplete: Incomplete) -> Self {
        match incomplete {
            Incomplete::Truncated(_) => {
                Self::Corrupt("the stored range ends inside a batch".to_owned())
            }
            Incomplete::Unreadable(StoreError::Corrupt { reason, .. }) => Self::Corrupt(reason),
            Incomplete::Unreadable(error) => Self::Storage(error),
            Incomplete::Damaged { reason, .. } => Self::Corrupt(reason),
        }
    }
}

/// The reads of an extent that failed, in one call of a client.
///
/// Bytes that are wrong in the store are the same in each read, and the client has to know. Bytes that change on the
/// way from the store differ each time: the client should ask again, not give up.
#[derive(Debug, Default)]
pub(super) struct FailedReads {
    count: u32,
    last: Option<Incomplete>,
}

impl FailedReads {
    /// Adds a failure.
    ///
    /// # Errors
    /// When another read cannot help.
    pub fn add(&mut self, extent: &Extent, failure: &Incomplete) -> Result<(), ReadError> {
        let differs = failure.is_damage() && self.last.as_ref() != Some(failure);
        let reads_max = if differs { DIFFERENT_READS_MAX } else { SAME_READS_MAX };
        self.count += 1;
        self.last = Some(failure.clone());
        match failure {
            _ if self.count < reads_max => Ok(()),
            Incomplete::Damaged { reason, .. } if differs => {
                let key = extent.object().map_or(String::new(), |object| object.name.to_string());
                let reason = format!("every read returns different damaged bytes: {reason}");
                Err(ReadError::Storage(StoreError::Corrupt { key, reason }))
            }
            Incomplete::Unreadable(error) if differs => Err(ReadError::Storage(error.clone())),
            _ => Err(failure.clone().into()),
        }
    }
}

impl ExtentRead {
    /// A read of a whole extent.
    pub fn whole(extent: Arc<Extent>) -> Self {
        let Range { start, end } = extent.positions();
        Self { start, start_offset: extent.base_offset, end, batches: Vec::new(), extent }
    }

    /// A read from a batch on. Nothing is read until the read is planned.
    pub fn starting_at(extent: Arc<Extent>, batch: BatchStart) -> Self {
        let BatchStart { position: start, offset: start_offset } = batch;
        Self { start, start_offset, end: start, batches: Vec::new(), extent }
    }

    /// Bytes from the start of the read to the end of the extent.
    pub fn available_bytes(&self) -> u64 {
        self.extent.positions().end.saturating_sub(self.start)
    }

    /// Whether anything is read.
    pub fn is_planned(&self) -> bool {
        self.start < self.end
    }

    /// Bytes that are read.
    pub fn planned_bytes(&self) -> u64 {
        self.end.saturating_sub(self.start)
    }

    /// Reads at least up to a position, whatever the plan. An extent that must be scanned for the requested
    /// offset is read whole.
    pub fn read_up_to(&mut self, end: u64, requested: Offset) {
        let is_scanned = self.start_offset < requested;
        let end = if is_scanned { self.extent.positions().end } else { end };
        self.end = end.max(self.end);
    }

    /// The range of an object behind some positions of the extent. `None` when there are none, and when
    /// the extent holds its bytes by value.
    pub fn object_range(&self, positions: Range<u64>) -> Option<ReadRange> {
        let object = self.extent.object().filter(|_| !positions.is_empty())?;
        Some(ReadRange {
            object: Arc::clone(object),
            bytes: positions,
            extent: self.extent.positions(),
        })
    }

    /// The range to read from the object.
    pub fn planned_range(&self) -> Option<ReadRange> {
        self.object_range(self.start..self.end)
    }

    /// The range of the object behind the planned one.
    pub fn unplanned_range(&self) -> Option<ReadRange> {
        self.object_range(self.end..self.extent.positions().end)
    }

    /// Assembles the batches that lie whole in the range. On an error, it keeps those before it. The
    /// checksum of a batch is computed once while its bytes stay in the cache.
    pub fn assemble(&mut self, loaded: &LoadedObjects) -> Result<(), Incomplete> {
        self.batches.clear();
        let extent_end = self.extent.positions().end;
        let header_end = |position: u64| (position + BATCH_HEADER_BYTES as u64).min(extent_end);
        let source = if self.is_planned() { loaded.extent(&self.extent) } else { None };
        let Some(source) = source else {
            return Err(Incomplete::Truncated(header_end(self.start)));
        };
        let end = self.end.min(extent_end);
        let (pieces, error) = source.pieces(&(self.start..end));
        let mut pieces = Pieces::from(pieces);
        let (mut position, mut offset) = (self.start, self.start_offset);
        while position < end {
            let damaged = |reason| Incomplete::Damaged { position, reason };
            let Some(length) = pieces.batch_length() else {
                let truncated = Incomplete::Truncated(header_end(position));
                return Err(error.map_or(truncated, Incomplete::Unreadable));
            };
            let batch_end = position + length.map_err(damaged)? as u64;
            if batch_end > extent_end {
                return Err(damaged("a batch extends past the end of its stored range".to_owned()));
            }
            let Some(bytes) = pieces.split_batch((batch_end - position) as usize) else {
                return Err(error.map_or(Incomplete::Truncated(batch_end), Incomplete::Unreadable));
            };
            let header = verify(&bytes, source, &(position..batch_end)).map_err(damaged)?;
            let (base_offset, append_time) =
                offset_and_time(&self.extent, BatchStart { position, offset }, &header)
                    .map_err(damaged)?;
            let aborted_from =
                header.aborted_from(base_offset).map_err(|error| damaged(error.to_string()))?;
            let batch =
                StoredBatch { header, base_offset, bytes, position, append_time, aborted_from };
            offset = batch.last_offset().plus(1);
            position = batch_end;
            self.batches.push(batch);
        }
        if position < extent_end { Err(Incomplete::Truncated(extent_end)) } else { Ok(()) }
    }

    /// Whether the base offset of the first assembled batch is verified, in a read that began at a batch of unknown
    /// offset. Its mark, the next header or an end of the extent verifies it.
    pub fn has_verified_start(&self, loaded: &LoadedObjects) -> bool {
        let Some(first) = self.batches.first() else { return true };
        let (whole, end) = (self.extent.positions(), first.position + first.length() as u64);
        if first.position == whole.start || first.header.has_offset_mark() {
            return true;
        }
        if end == whole.end {
            return first.last_offset() == self.extent.last_offset;
        }
        let Some(source) = loaded.extent(&self.extent) else { return false };
        let (pieces, _) = source.pieces(&(end..self.end.min(end + BATCH_HEADER_BYTES as u64)));
        batch::parse_head(&pieces.concat()).is_ok_and(|next| {
            !next.has_offset_mark() && Offset(next.base_offset) == first.last_offset().plus(1)
        })
    }
}

/// The batch's header. Its checksum is computed unless its range is known to be verified.
fn verify(
    bytes: &BatchBytes,
    source: LoadedExtent<'_>,
    range: &Range<u64>,
) -> Result<BatchHeader, String> {
    let header = batch::parse_head(bytes.head()).map_err(|error| error.to_string())?;
    if header.last_offset_delta < 0 {
        return Err(format!("invalid last offset delta {}", header.last_offset_delta));
    }
    if !source.is_verified(range) {
        let computed = bytes.crc();
        if computed != header.crc {
            return Err(format!("checksum {computed:08x} instead of {:08x}", header.crc));
        }
        source.mark_verified(range);
    }
    Ok(header)
}

/// The base offset of the next batch of an extent, and the timestamp of its records when the log assigned
/// it. `next` is the first offset behind the previous batch. Final headers state both.
fn offset_and_time(
    extent: &Extent,
    BatchStart { position, offset: next }: BatchStart,
    header: &BatchHeader,
) -> Result<(Offset, Option<TimestampMs>), String> {
    let is_final = extent.flags.contains(ExtentFlags::FINAL_HEADERS);
    let base_offset = if is_final { Offset(header.base_offset) } else { next };
    if base_offset < next {
        return Err(format!("base offset {base_offset} is below the next offset {next}"));
    }
    let records_left = extent.last_offset.0.checked_sub(base_offset.0);
    if records_left.is_none_or(|left| left < i64::from(header.last_offset_delta)) {
        return Err("the batches hold more records than the metadata says".to_owned());
    }
    // A look-up by timestamp begins inside the extent, and knows only the extent's base offset.
    let is_exact = next > extent.base_offset || position == extent.positions().start;
    if is_final && !header.has_sound_offset(is_exact.then_some(next)) {
        return Err(format!("base offset {base_offset} is damaged; the next offset is {next}"));
    }
    let has_time = is_final && extent.flags.contains(ExtentFlags::LOG_APPEND_TIME);
    let of_header = has_time.then_some(TimestampMs(header.max_timestamp));
    Ok((base_offset, of_header.or(extent.append_time())))
}

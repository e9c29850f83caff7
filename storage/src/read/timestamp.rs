//! Look-ups of offsets by timestamp, exact to the record (ListOffsets with a timestamp, and −3).
//!
//! # Search
//!
//! The control plane knows the largest timestamp of each extent and returns the first extent that can
//! hold the record. Its batches are scanned in order, as a stream and under a cap, up to the record.
//! The timestamps in their headers are not trusted: stored bytes are as they were sent, and old clients
//! leave the maximum at −1. When the log assigned the timestamp (log-append time), all records of a
//! batch have it, and none is scanned.
//!
//! The time index of a merged object names a part of the extent (`extent_part`). Only its blocks are read
//! then. The whole extent follows when the part lacks the record, or its offsets cannot be verified.
//!
//! # Fairness
//!
//! A highly compressed batch takes a second to scan. Scans therefore run on the threads for blocking
//! work, a few at a time. Their permits go round robin over client addresses, and a scan releases its
//! permit between batches.
//!
//! # Memory
//!
//! An extent stays in memory until it is scanned, also while its look-up waits for a permit. The extents
//! of all look-ups have a budget of their own, of which each client address has a share. A client with
//! very many look-ups thus waits for its own ones before anything is read for them, and holds nothing
//! that fetches need. The reservation of a cancelled look-up is released when its present scan ends.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use ottla_control_api::view::Extent;
use ottla_control_api::{CallError, TimestampQuery};
use ottla_env::{compiled_once, spawn_blocking};
use ottla_model::{ClientKey, Offset, PartitionId, TimestampMs};
use ottla_object_io::ReadCause;
use ottla_wire::batch::BATCH_HEADER_BYTES;
use ottla_wire::decompress::{self, OutputLimits, Scratch};
use ottla_wire::records::records;
use tokio::time::Instant;

use super::batch_positions::BatchStart;
use super::extent_read::{ExtentRead, FailedReads, Incomplete};
use super::leader::LeaderExtents;
use super::loaded::LoadedObjects;
use super::plan::ReadRange;
use super::stored_batch::StoredBatch;
use super::{IsolationLevel, ReadError, Reader};
use crate::budget::Reservation;
use crate::cache::{BlockKey, ReadClass};
use crate::limits::{BLOCK_BYTES, RECORD_SCAN_TIME_MAX, TIMESTAMP_EXTENTS_MAX};

/// The offset and the timestamp of a record.
type OffsetAndTime = (Offset, TimestampMs);

/// A record that was found, and its batch.
#[derive(Clone, Copy, Debug)]
struct FoundRecord {
    record: OffsetAndTime,
    batch: BatchStart,
}

impl Reader {
    /// The offset and timestamp of the record that a query selects, among those visible with
    /// `isolation`; `None` when there is none. Waits for memory and for permits in the share of
    /// `client`. It has no time-out: the caller drops it at its own deadline.
    #[compiled_once]
    pub async fn offset_at(
        &self,
        client: ClientKey,
        partition: PartitionId,
        query: TimestampQuery,
        isolation: IsolationLevel,
    ) -> Result<Option<OffsetAndTime>, ReadError> {
        let mut reply = self.find_timestamp(partition, query).await?;
        // The header of an unchecked batch may claim a larger timestamp than its records have. Then the
        // search continues behind its extent.
        for _ in 0..TIMESTAMP_EXTENTS_MAX {
            let LeaderExtents { bounds, extents, .. } = reply;
            let Some(last) = extents.last() else { return Ok(None) };
            let readable = bounds.log_start..isolation.end(&bounds);
            let mut searched = last.last_offset;
            if let Some(extent) = first_candidate(&extents, query) {
                if extent.base_offset >= readable.end {
                    return Ok(None);
                }
                let found = self.search_extent(client, extent, query, readable).await?;
                if let Some(FoundRecord { record, batch }) = found {
                    // The client fetches from there on.
                    self.batch_positions.insert(partition, extent, record.0, batch);
                    return Ok(Some(record));
                }
                if query == TimestampQuery::Max {
                    return Ok(None);
                }
                searched = extent.last_offset;
            }
            // As many extents as one reply can have: those that cannot hold the record are not read.
            reply = self.find_extents(partition, searched.plus(1), u64::MAX).await?;
        }
        let reason = "too many batch headers claim a later time than their records have";
        Err(ReadError::Corrupt(reason.to_owned()))
    }

    async fn search_extent(
        &self,
        client: ClientKey,
        extent: &Arc<Extent>,
        query: TimestampQuery,
        readable: Range<Offset>,
    ) -> Result<Option<FoundRecord>, ReadError> {
        let time = match query {
            TimestampQuery::AtOrAfter(time) => time,
            TimestampQuery::Max => extent.max_timestamp,
        };
        if let Some(part) = self.find_part(client, extent, time).await? {
            // With the next header, which verifies the offset of a part that is one batch.
            let part = part.start..extent.positions().end.min(part.end + BATCH_HEADER_BYTES as u64);
            match self.search_batches(client, extent, part, query, readable.clone()).await {
                Ok(Some(found)) if found.record.1 >= time => return Ok(Some(found)),
                // A record may be earlier than an unchecked batch claims, or not readable. The search then
                // continues in the whole extent, as it does when the part is damaged.
                Ok(_) | Err(ReadError::Corrupt(_)) => {}
                Err(error) => return Err(error),
            }
        }
        self.search_batches(client, extent, extent.positions(), query, readable).await
    }

    /// Searches the batches of a part of an extent, or of all of it.
    async fn search_batches(
        &self,
        client: ClientKey,
        extent: &Arc<Extent>,
        part: Range<u64>,
        query: TimestampQuery,
        readable: Range<Offset>,
    ) -> Result<Option<FoundRecord>, ReadError> {
        // Bytes by value are counted in the view.
        let blocks = extent.object().map_or(0, |_| BlockKey::covering(&part).count());
        let memory = self.reserve_blocks(client, blocks).await;
        let batches = self.read_batches(extent, part).await?.into();
        let time_max = extent.max_timestamp;
        let mut search =
            RecordSearch { query, readable, time_max, batches, best: None, _memory: memory };
        loop {
            // The permit moves into the scan, which continues when its caller is dropped.
            let permit = self.record_scans.acquire(client).await;
            let scan = move || {
                let _permit = permit;
                let is_complete = search.scan();
                (search, is_complete)
            };
            let is_complete;
            (search, is_complete) = match spawn_blocking(scan).await {
                Ok(scanned) => scanned,
                Err(error) => match error.try_into_panic() {
                    Ok(panic) => std::panic::resume_unwind(panic),
                    // The runtime shuts down.
                    Err(_) => return Err(CallError::ShuttingDown.into()),
                },
            };
            if is_complete? {
                return Ok(search.best);
            }
        }
    }

    /// Waits for the memory of blocks, in the share of a client.
    pub(super) async fn reserve_blocks(&self, client: ClientKey, blocks: usize) -> Reservation {
        let bytes = blocks * BLOCK_BYTES as usize;
        // Only an enormous batch makes an extent longer than the budget. It is read alone.
        let bytes = bytes.min(self.timestamp_memory.total());
        let reserved = self.timestamp_memory.reserve(client, bytes).await;
        reserved.unwrap_or_else(|_| self.timestamp_memory.charge(client, bytes))
    }

    /// The batches of a part of an extent, or of all of it. Damaged ones are read again. A part with unverified
    /// offsets has none.
    async fn read_batches(
        &self,
        extent: &Arc<Extent>,
        part: Range<u64>,
    ) -> Result<Vec<StoredBatch>, ReadError> {
        let is_whole = part == extent.positions();
        // The offset is that of a whole extent. The batches of a part name theirs.
        let start = BatchStart { position: part.start, offset: extent.base_offset };
        let mut read = ExtentRead::starting_at(Arc::clone(extent), start);
        read.end = part.end;
        let ranges: Vec<ReadRange> = read.planned_range().into_iter().collect();
        let mut failed = FailedReads::default();
        loop {
            let mut loaded = LoadedObjects::default();
            let (class, cause) = (ReadClass::CatchUp, ReadCause::Timestamp);
            self.objects.load(&ranges, class, cause, &mut loaded).await;
            match read.assemble(&loaded) {
                Ok(()) | Err(Incomplete::Truncated(_)) if !read.has_verified_start(&loaded) => {
                    return Ok(Vec::new());
                }
                Ok(()) => return Ok(read.batches),
                Err(Incomplete::Truncated(_)) if !is_whole => return Ok(read.batches),
                Err(Incomplete::Unreadable(error)) => return Err(ReadError::Storage(error)),
                Err(incomplete) => failed.add(extent, &incomplete)?,
            }
            for range in &ranges {
                self.objects.remove_damaged(&range.object, &range.bytes);
            }
        }
    }
}

fn first_candidate(extents: &[Arc<Extent>], query: TimestampQuery) -> Option<&Arc<Extent>> {
    match query {
        TimestampQuery::Max => extents.first(),
        TimestampQuery::AtOrAfter(time) => {
            extents.iter().find(|extent| extent.max_timestamp >= time)
        }
    }
}

/// A search for a record in the batches of one extent.
struct RecordSearch {
    query: TimestampQuery,
    /// The offsets that the client may see.
    readable: Range<Offset>,
    /// No record of the extent has a larger timestamp.
    time_max: TimestampMs,
    /// Batches that are not scanned yet.
    batches: VecDeque<StoredBatch>,
    best: Option<FoundRecord>,
    /// The reservation for the batches.
    _memory: Reservation,
}

impl RecordSearch {
    /// Scans batches for [`RECORD_SCAN_TIME_MAX`]. `true` when the search is complete.
    fn scan(&mut self) -> Result<bool, ReadError> {
        let started = Instant::now();
        let mut scratch = Scratch::default();
        while let Some(batch) = self.batches.pop_front() {
            match self.scan_batch(&batch, &mut scratch) {
                Ok(true) => return Ok(true),
                Ok(false) => {}
                // An unreadable batch that was stored unchecked hides only its own records.
                Err(_) if !self.may_hold_record(&batch) => {}
                Err(error) => return Err(error),
            }
            if started.elapsed() >= RECORD_SCAN_TIME_MAX {
                return Ok(self.batches.is_empty());
            }
        }
        Ok(true)
    }

    /// `true` when no further batch need be scanned.
    fn scan_batch(
        &mut self,
        batch: &StoredBatch,
        scratch: &mut Scratch,
    ) -> Result<bool, ReadError> {
        let start = BatchStart { position: batch.position, offset: batch.base_offset };
        for record in timestamps(batch, &self.readable, scratch)? {
            let record = record?;
            let found = FoundRecord { record, batch: start };
            match self.query {
                TimestampQuery::AtOrAfter(time) if record.1 < time => continue,
                TimestampQuery::AtOrAfter(_) => {
                    self.best = Some(found);
                    return Ok(true);
                }
                // The first record with the largest timestamp; "no timestamp" does not count.
                TimestampQuery::Max => {
                    let best_time = self.best.map_or(TimestampMs::NONE, |best| best.record.1);
                    if record.1 > best_time {
                        self.best = Some(found);
                    }
                    if record.1 >= self.time_max {
                        return Ok(true);
                    }
                }
            }
        }
        Ok(false)
    }

    /// Whether an unreadable batch may hold the record, by its header.
    fn may_hold_record(&self, batch: &StoredBatch) -> bool {
        let largest = TimestampMs(batch.header.max_timestamp);
        match self.query {
            TimestampQuery::AtOrAfter(time) => largest >= time,
            TimestampQuery::Max => self.best.is_none_or(|best| largest > best.record.1),
        }
    }
}

/// Offset and timestamp of each readable record of a batch, in offset order.
fn timestamps<'a>(
    batch: &'a StoredBatch,
    readable: &'a Range<Offset>,
    scratch: &'a mut Scratch,
) -> Result<Box<dyn Iterator<Item = Result<OffsetAndTime, ReadError>> + 'a>, ReadError> {
    let has_gaps = batch.header.record_count <= batch.header.last_offset_delta;
    if let Some(time) = batch.append_time.filter(|_| !has_gaps) {
        // All records have it, so the first one represents them.
        let first = batch.base_offset.max(readable.start);
        let found = first <= batch.last_offset() && readable.contains(&first);
        return Ok(Box::new(found.then_some(Ok((first, time))).into_iter()));
    }
    let damaged = |reason: String| ReadError::Corrupt(reason);
    let codec = batch.header.compression().map_err(|e| damaged(e.to_string()))?;
    let limits = OutputLimits::full(batch.length().saturating_sub(BATCH_HEADER_BYTES));
    let plain = decompress::plain(codec, batch.bytes.records_reader(), limits, scratch)
        .map_err(|e| damaged(e.to_string()))?;
    let records = records(plain).map(move |record| {
        let record = record.map_err(|e| damaged(e.to_string()))?;
        let offset = batch.base_offset.plus(i64::from(record.offset_delta));
        let time = batch.header.base_timestamp.saturating_add(record.timestamp_delta);
        Ok((offset, batch.append_time.unwrap_or(TimestampMs(time))))
    });
    let is_readable = move |record: &Result<OffsetAndTime, ReadError>| match record {
        Ok((offset, _)) => readable.contains(offset),
        Err(_) => true,
    };
    Ok(Box::new(records.filter(is_readable)))
}

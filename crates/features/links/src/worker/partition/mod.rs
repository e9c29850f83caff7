//! The copier's rules for one partition, without I/O.
//!
//! # A source that truncates
//!
//! After an unclean election or a restore, a source can have other records at offsets that are copied, and may have grown
//! past them before anybody looks. So a partition is *unverified* after every start, error and change of the leader epoch.
//! Its next fetch then begins at the last copied offset, and the copy continues only if that batch is the one that is here.
//!
//! A source that ends before the copy has truncated it, unless its leader epochs show that only the high watermark is low.

mod gaps;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use ottla_control_api::MirrorPosition;
use ottla_model::{Offset, PartitionId, TimestampMs};
use ottla_storage::merge::{CopyBuffer, CopyEnd};
use ottla_wire::batch::BatchHeader;
use ottla_wire::fetched::end_of;
use tokio::time::Instant;

use self::gaps::CompactionGaps;
use super::fetcher::CopiedEnd;
use super::resumption::TRUNCATED;
use crate::limits::SHORTER_SOURCE_MAX;
use crate::source::{SourcePart, SourcePartition};

/// A partition that the copier follows.
pub struct FollowedPartition {
    pub source: SourcePartition,
    /// `false`: it only waits for the commit of its buffered records.
    is_planned: bool,
    pub end: CopyEnd,
    /// The end that the state has.
    pub committed: Offset,
    last: LastBatch,
    /// The highest leader epoch in the source's batches.
    leader_epoch: Option<i32>,
    pub is_verified: bool,
    /// The source's log start, while the deleted offsets before it are not skipped.
    resumes_at: Option<Offset>,
    /// The source's high watermark in the last response.
    seen_end: Offset,
    /// Whether the source is known to have had offset 0 while the mirror existed.
    pub began_at_zero: bool,
    /// The time since which the source ends before the copy.
    shorter_since: Option<Instant>,
    /// The error of the last response, and the time since which there are errors.
    pub failing: Option<(i16, Instant)>,
    pub gaps: CompactionGaps,
}

/// The knowledge of the last copied batch.
#[derive(Clone, Copy)]
enum LastBatch {
    /// The largest timestamp of its extent, which is usually its own.
    Stored(TimestampMs),
    Checksum(u32),
}

/// The next step after a response.
#[derive(Debug, PartialEq, Eq)]
pub enum PartVerdict {
    Continue,
    /// The source has refused. Its metadata may have changed.
    Retry,
    /// The caller compares this batch with the one that is stored, and verifies the partition if they agree.
    Compare(Bytes),
    /// The source has deleted these offsets before they were copied.
    Missed([Offset; 2]),
    /// The topic cannot follow, for this reason.
    Stop(String),
}

impl FollowedPartition {
    pub fn new(source: SourcePartition, position: &MirrorPosition, segment_ms: i64) -> Self {
        let offset = position.bounds.high_watermark;
        let is_empty = position.bounds.log_start == offset && position.open.is_empty();
        let open = position.open.iter().copied().collect();
        let end = CopyEnd { offset, is_empty, open, segment_ms };
        Self {
            source,
            is_planned: true,
            gaps: CompactionGaps::new(&end, position.bounds.last_stable),
            end,
            committed: offset,
            last: LastBatch::Stored(position.last_timestamp),
            leader_epoch: None,
            is_verified: false,
            resumes_at: None,
            seen_end: offset,
            began_at_zero: false,
            shorter_since: None,
            failing: None,
        }
    }

    /// The same in a later plan.
    pub fn moved_to(self, source: SourcePartition) -> Self {
        let is_verified = self.is_verified && self.leader() == Some(source.leader());
        Self { source, is_planned: true, is_verified, ..self }
    }

    /// The same after it has left the plan.
    pub fn unplanned(self) -> Self {
        Self { is_planned: false, ..self }
    }

    /// The broker to fetch from.
    pub fn leader(&self) -> Option<i32> {
        self.is_planned.then(|| self.source.leader())
    }

    /// The offset of its next fetch.
    pub fn wanted(&self) -> Offset {
        let looks_back = !self.is_verified && !self.end.is_empty;
        self.resumes_at.unwrap_or(self.end.offset.plus(-i64::from(looks_back)))
    }

    pub fn copied_end(&self) -> CopiedEnd {
        let present = self.source.topic.epochs[self.source.index as usize];
        CopiedEnd {
            offset: self.end.offset,
            epoch: self.leader_epoch.filter(|epoch| *epoch >= 0).unwrap_or(present),
        }
    }

    /// Whether it has all records that the source had at the last response.
    pub fn is_complete(&self) -> bool {
        self.is_verified && self.end.offset >= self.seen_end
    }

    /// Takes the response to a fetch at [`Self::wanted`].
    pub fn accept(
        &mut self,
        id: PartitionId,
        part: &SourcePart,
        buffer: &mut CopyBuffer,
    ) -> PartVerdict {
        let is_outside = part.error_code == ResponseError::OffsetOutOfRange.code();
        let is_held_back = part.is_held_back && !(is_outside && part.log_start > self.wanted());
        if is_held_back || (part.error_code != 0 && !is_outside) {
            self.shorter_since = None;
            self.is_verified = false;
            let since = self.failing.map_or_else(Instant::now, |(_, since)| since);
            let code = if is_held_back {
                ResponseError::NotEnoughReplicas.code()
            } else {
                part.error_code
            };
            self.failing = Some((code, since));
            return PartVerdict::Retry;
        }
        self.failing = None;
        let verdict = match is_outside {
            true if part.log_start > self.wanted() => Ok(self.note_log_start(part.log_start)),
            true => Ok(self.note_shorter_source()),
            false if part.high_watermark < self.end.offset => Ok(self.note_shorter_source()),
            false => self.copy(id, part, buffer),
        };
        verdict
            .unwrap_or_else(|reason| PartVerdict::Stop(format!("partition {}: {reason}", id.index)))
    }

    fn note_shorter_source(&mut self) -> PartVerdict {
        self.is_verified = false;
        match self.shorter_since.get_or_insert_with(Instant::now).elapsed() < SHORTER_SOURCE_MAX {
            true => PartVerdict::Retry,
            false => PartVerdict::Stop(self.truncation()),
        }
    }

    /// The reason to stop when the source lacks copied records, or has others in their place.
    pub fn truncation(&self) -> String {
        format!("partition {}{TRUNCATED}, below offset {}", self.source.index, self.end.offset)
    }

    /// The source has deleted the wanted offset. Its log start can be inside a batch, so the gap waits for that batch.
    fn note_log_start(&mut self, log_start: Offset) -> PartVerdict {
        let before = self.resumes_at.unwrap_or(self.end.offset);
        self.resumes_at = Some(log_start);
        self.shorter_since = None;
        match (self.began_at_zero || Offset::ZERO < before) && before < log_start {
            true => PartVerdict::Missed([before, log_start]),
            false => PartVerdict::Continue,
        }
    }

    /// Skips the deleted offsets, up to the first batch of a response from the log start.
    fn skip_deleted(
        &mut self,
        id: PartitionId,
        part: &SourcePart,
        buffer: &mut CopyBuffer,
    ) -> Result<(), String> {
        let Some(start) = self.resumes_at else { return Ok(()) };
        let first = part.batches().next().transpose()?;
        match first.map(|(header, _)| Offset(header.base_offset)) {
            // Other partitions have filled the response.
            None if start < part.high_watermark => return Ok(()),
            None => buffer.skip_to(id, &mut self.end, start)?,
            // The first batch of a mirror brings the log start.
            Some(_) if self.end.is_empty => {}
            Some(base) => buffer.skip_to(id, &mut self.end, base.min(start))?,
        }
        self.resumes_at = None;
        self.is_verified = true;
        self.leader_epoch = None;
        self.last = LastBatch::Stored(TimestampMs::NONE);
        Ok(())
    }

    fn copy(
        &mut self,
        id: PartitionId,
        part: &SourcePart,
        buffer: &mut CopyBuffer,
    ) -> Result<PartVerdict, String> {
        self.shorter_since = None;
        self.seen_end = part.high_watermark;
        self.skip_deleted(id, part, buffer)?;
        self.is_verified |= self.end.is_empty;
        for (place, batch) in part.batches().enumerate() {
            let (header, bytes) = batch?;
            let has_new_epoch = self.leader_epoch.is_some_and(|known| known < header.leader_epoch);
            self.leader_epoch = self.leader_epoch.max(Some(header.leader_epoch));
            if self.is_verified && place == 0 && has_new_epoch {
                self.is_verified = false;
                return Ok(PartVerdict::Continue);
            }
            let is_copied = end_of(&header) <= self.end.offset.0;
            if !self.is_verified {
                if end_of(&header) < self.end.offset.0 {
                    continue;
                }
                if let Some(verdict) = self.verify(&header, &bytes) {
                    return Ok(verdict);
                }
            }
            if !is_copied {
                self.gaps.pass(id, &header, &mut self.end, buffer)?;
            }
            // Abort markers can take the place of an empty batch.
            if end_of(&header) > self.end.offset.0 {
                buffer.push(id, &mut self.end, &bytes, part.log_start)?;
            }
            self.last = LastBatch::Checksum(header.crc);
        }
        let has_ended_all = part.log_start < part.high_watermark
            && part.last_stable == part.high_watermark
            && self.end.offset == part.high_watermark;
        if self.is_verified && has_ended_all && !self.end.open.is_empty() {
            return Err(
                "the source has compacted the end of a transaction before it was copied".to_owned()
            );
        }
        Ok(PartVerdict::Continue)
    }

    /// Looks at the first batch that reaches the last copied offset. `None`: the partition is verified.
    fn verify(&mut self, header: &BatchHeader, bytes: &Bytes) -> Option<PartVerdict> {
        // Key compaction has removed the last batch there.
        let is_gone = header.base_offset >= self.end.offset.0 || header.record_count == 0;
        if !is_gone && end_of(header) > self.end.offset.0 {
            return Some(PartVerdict::Stop(self.truncation()));
        }
        self.is_verified = is_gone
            || match self.last {
                LastBatch::Stored(time) => {
                    time.0 == header.max_timestamp && time != TimestampMs::NONE
                }
                LastBatch::Checksum(crc) => crc == header.crc,
            };
        match self.is_verified {
            true => None,
            false if self.committed < self.end.offset => Some(PartVerdict::Retry),
            false => Some(PartVerdict::Compare(bytes.clone())),
        }
    }

    /// The stored batch agrees with this one of the source.
    pub fn confirm(&mut self, header: &BatchHeader) {
        self.last = LastBatch::Checksum(header.crc);
    }
}

#[cfg(test)]
mod tests;

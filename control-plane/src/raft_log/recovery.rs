//! Reads a log from the bytes of its files: a plain function over them.
//!
//! Segments are read in order, and frames in each segment. Reading stops at the first frame that is
//! not intact; none is ever skipped. Then the question is whether these bytes were durable. They
//! were, if
//!
//! - the segment is not the last one: a segment is synced before the next one begins, or
//! - an intact frame behind them says so in its `synced` field, or
//! - the frame itself is whole, and only unknown to this version, or
//! - entries that would be lost were applied in the checkpoint or a snapshot of this node.
//!
//! Durable bytes that cannot be read are damage, and the log is refused as it is. All other ones are
//! a torn tail: written when the power failed, never acknowledged, and cut off.
//!
//! Frames are replayed in order. An entry must follow the one before it. A truncation voids the
//! entries after it. A purge removes everything up to it, then whole segments, the oldest first. So
//! the first remaining segment may begin anywhere; [`LogRecovery::finish`] checks against the last
//! purge that no entry is missing.

use std::collections::VecDeque;

use ottla_format::codec::DecodeError;
use ottla_format::raft_entry::LogId;
use ottla_format::raft_log::{
    FRAME_HEADER_BYTES, LogFrame, LogFrameHeader, LogPosition, SEGMENT_HEADER_BYTES, SegmentHeader,
};

use ottla_format::software_version::SoftwareVersion;

use super::{FrameLocation, LogIdentity};
use crate::limits::LOG_POSITION_MAX;

/// The last log index that each other file of this node has applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AppliedIndexes {
    /// In the newest snapshot.
    pub snapshot: Option<u64>,
    /// In the checkpoint.
    pub checkpoint: Option<u64>,
    /// In the last snapshot that came from another node. The log may end below it without having
    /// lost anything.
    pub installed: Option<u64>,
}

/// An entry that was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecoveredEntry {
    /// Its log id.
    pub id: LogId,
    /// Its place on disk.
    pub frame: FrameLocation,
}

/// A segment's place in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentSpan {
    /// Position of its first byte.
    pub start: LogPosition,
    /// Position behind its last good byte.
    pub end: LogPosition,
    /// The highest index of an entry in it, void ones included.
    pub highest_index: Option<u64>,
    /// The version of Ottla that writes it.
    pub software: SoftwareVersion,
}

/// The content of a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveredLog {
    /// The entries, without gaps.
    pub entries: VecDeque<RecoveredEntry>,
    /// The last purged entry: everything up to it is in a snapshot.
    pub purged: Option<LogId>,
    /// The last entry that was known to be committed.
    pub committed: Option<LogId>,
    /// The segments, in order.
    pub segments: Vec<SegmentSpan>,
    /// Everything below was durable when the last frame was written.
    pub synced: LogPosition,
    /// Bytes behind the end of the last segment that must be cut off.
    pub torn_bytes: u64,
    /// Whether all of those are zeros, as the journal writes them ahead. Those can stay.
    pub is_tail_zeros: bool,
    /// The last segment, if it was torn within its header: it is removed and not in `segments`.
    pub torn_segment: Option<LogPosition>,
}

/// The reason why a log is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecoveryError {
    /// See [`super::OpenLogError::Damaged`].
    Damaged {
        /// Start of the segment.
        segment: LogPosition,
        /// Byte in the segment.
        offset: u64,
        /// The defect.
        reason: String,
    },
    /// See [`super::OpenLogError::Foreign`].
    Foreign {
        /// Start of the segment.
        segment: LogPosition,
        /// Its header.
        header: SegmentHeader,
    },
    /// See [`super::OpenLogError::OtherVersion`].
    OtherVersion {
        /// Start of the segment.
        segment: LogPosition,
        /// Its version, and those that can be read.
        source: DecodeError,
    },
}

fn damaged(segment: LogPosition, offset: usize, reason: String) -> RecoveryError {
    RecoveryError::Damaged { segment, offset: offset as u64, reason }
}

/// Reads segments one after the other.
#[derive(Debug)]
pub struct LogRecovery {
    identity: LogIdentity,
    log: RecoveredLog,
    /// The index of the next entry; unknown before the first.
    next_index: Option<u64>,
    /// The begin of the torn tail: segment, byte in it, and the defect there.
    tail: Option<(LogPosition, u64, String)>,
}

impl LogRecovery {
    /// Begins with an empty log.
    pub fn new(identity: LogIdentity) -> Self {
        Self { identity, log: RecoveredLog::default(), next_index: None, tail: None }
    }

    /// Reads the next segment, which begins at `start` by its name.
    pub fn read_segment(
        &mut self,
        start: LogPosition,
        bytes: &[u8],
        is_last: bool,
    ) -> Result<(), RecoveryError> {
        self.check_start(start, bytes.len())?;
        let header = SegmentHeader::decode(bytes);
        if let Err(error) = &header
            && !error.is_of_another_version()
            && is_last
            && !is_known_synced(bytes, 0, start)
        {
            self.log.torn_segment = Some(start);
            self.tail = Some((start, 0, error.to_string()));
            return Ok(());
        }
        let software = self.check_header(start, header)?;
        self.read_frames(start, bytes, software, is_last)
    }

    /// Segments follow each other without a gap.
    fn check_start(&self, start: LogPosition, length: usize) -> Result<(), RecoveryError> {
        let end = start.checked_add(length as u64);
        if end.is_none_or(|end| end > LOG_POSITION_MAX) {
            let reason = format!("the segment's start position {start} is out of range");
            return Err(damaged(start, 0, reason));
        }
        match self.log.segments.last() {
            Some(before) if before.end != start => {
                let reason = format!(
                    "the segment should begin where the previous one ends, at log position {}, but \
                     begins at {start}",
                    before.end
                );
                Err(damaged(start, 0, reason))
            }
            _ => Ok(()),
        }
    }

    fn check_header(
        &self,
        start: LogPosition,
        header: Result<SegmentHeader, DecodeError>,
    ) -> Result<SoftwareVersion, RecoveryError> {
        let LogIdentity { cluster, node } = self.identity;
        match header {
            Ok(header) if header.start != start => {
                let reason = format!("its header says that it begins at {}", header.start);
                Err(damaged(start, 0, reason))
            }
            Ok(header) if header.cluster != cluster || header.node != node => {
                Err(RecoveryError::Foreign { segment: start, header })
            }
            Ok(header) => Ok(header.software),
            Err(source) if source.is_of_another_version() => {
                Err(RecoveryError::OtherVersion { segment: start, source })
            }
            Err(error) => Err(damaged(start, 0, error.to_string())),
        }
    }

    /// Replays the frames behind the header, up to the end or to a torn tail.
    fn read_frames(
        &mut self,
        start: LogPosition,
        bytes: &[u8],
        software: SoftwareVersion,
        is_last: bool,
    ) -> Result<(), RecoveryError> {
        let other_version = |error: DecodeError| RecoveryError::OtherVersion {
            segment: start,
            source: error.written_by(software),
        };
        let mut span = SegmentSpan { start, end: start, highest_index: None, software };
        let mut at = SEGMENT_HEADER_BYTES;
        while let Some(rest) = bytes.get(at..).filter(|rest| !rest.is_empty()) {
            let position = start + at as u64;
            match LogFrame::decode(rest, position) {
                Ok((header, frame, length)) => {
                    if header.synced > position {
                        let reason = "a frame claims that it was synced before it was written";
                        return Err(damaged(start, at, reason.to_owned()));
                    }
                    self.log.synced = self.log.synced.max(header.synced);
                    if let LogFrame::Entry(entry) = &frame {
                        entry.check_known().map_err(other_version)?;
                        span.highest_index = span.highest_index.max(Some(entry.id.index));
                    }
                    self.replay(frame, position, length)
                        .map_err(|reason| damaged(start, at, reason))?;
                    at += length;
                }
                Err(error) => {
                    if error.is_of_another_version() {
                        return Err(other_version(error));
                    }
                    if LogFrame::is_whole(rest, position) {
                        return Err(damaged(start, at, error.to_string()));
                    }
                    if !is_last || is_known_synced(bytes, at, position) {
                        return Err(damaged(start, at, error.to_string()));
                    }
                    self.log.torn_bytes = rest.len() as u64;
                    self.log.is_tail_zeros = rest.iter().all(|byte| *byte == 0);
                    self.tail = Some((start, at as u64, error.to_string()));
                    break;
                }
            }
        }
        span.end = start + at as u64;
        self.log.segments.push(span);
        Ok(())
    }

    fn replay(
        &mut self,
        frame: LogFrame,
        position: LogPosition,
        length: usize,
    ) -> Result<(), String> {
        match frame {
            LogFrame::Entry(entry) => {
                let id = entry.id;
                if self.next_index.is_some_and(|next| next != id.index) {
                    return Err(format!("entry {} does not follow the one before it", id.index));
                }
                if self.log.entries.back().is_some_and(|before| before.id >= id) {
                    return Err(format!(
                        "entry {id} is from an older leader than the entry before it"
                    ));
                }
                self.next_index = Some(id.index + 1);
                let frame = FrameLocation { position, length: length as u32 };
                self.log.entries.push_back(RecoveredEntry { id, frame });
            }
            LogFrame::Truncated(after) => {
                let first_void = match after {
                    Some(after) => after.index + 1,
                    None => self.log.purged.map_or(0, |purged| purged.index + 1),
                };
                while self.log.entries.back().is_some_and(|entry| entry.id.index >= first_void) {
                    self.log.entries.pop_back();
                }
                self.next_index = Some(first_void);
            }
            LogFrame::Committed(id) => self.log.committed = self.log.committed.max(Some(id)),
            LogFrame::Purged(id) => {
                self.log.purged = self.log.purged.max(Some(id));
                while self.log.entries.front().is_some_and(|entry| entry.id.index <= id.index) {
                    self.log.entries.pop_front();
                }
                if self.next_index.is_some_and(|next| next <= id.index) {
                    self.next_index = Some(id.index + 1);
                }
            }
            LogFrame::Synced => {}
        }
        Ok(())
    }

    /// Returns the log, checked against the indexes that other files have applied.
    pub fn finish(self, applied: AppliedIndexes) -> Result<RecoveredLog, RecoveryError> {
        let mut log = self.log;
        let first_needed = log.purged.map_or(0, |purged| purged.index + 1);
        if let Some(first) = log.entries.front()
            && first.id.index != first_needed
        {
            return Err(RecoveryError::Damaged {
                segment: log.segments.first().map_or(0, |segment| segment.start),
                offset: 0,
                reason: format!(
                    "the log begins with entry {}, but entry {first_needed} is needed: older \
                     segments are missing",
                    first.id.index
                ),
            });
        }
        let last = log.entries.back().map(|entry| entry.id).or(log.purged);
        // A majority of others can commit an entry before this node has it on disk.
        log.committed = log.committed.min(last);
        let last = last.map(|id| id.index);
        let applied_last = applied.snapshot.max(applied.checkpoint);
        if let Some((segment, offset, reason)) = self.tail
            && applied_last > last.max(applied.installed)
        {
            let applied = applied_last.unwrap_or_default();
            let reason = format!("{reason}, and the state had applied up to entry {applied}");
            return Err(RecoveryError::Damaged { segment, offset, reason });
        }
        if applied.checkpoint > last.max(applied.snapshot) {
            let end = log.segments.last();
            return Err(RecoveryError::Damaged {
                segment: end.map_or(0, |segment| segment.start),
                offset: end.map_or(0, |segment| segment.end - segment.start),
                reason: format!(
                    "the log ends with entry {}, but the checkpoint has applied up to entry {}",
                    last.map_or("none".to_owned(), |index| index.to_string()),
                    applied.checkpoint.unwrap_or_default()
                ),
            });
        }
        Ok(log)
    }
}

/// Whether an intact frame behind byte `at` says that the byte at `position` was durable.
fn is_known_synced(bytes: &[u8], at: usize, position: LogPosition) -> bool {
    let mut from = at;
    while let Some(rest) = bytes.get(from..) {
        // Positions in the file and in the log differ by a constant.
        let Some((skipped, header)) = LogFrameHeader::find(rest, position + (from - at) as u64)
        else {
            return false;
        };
        if header.synced > position {
            return true;
        }
        from += skipped + FRAME_HEADER_BYTES;
    }
    false
}

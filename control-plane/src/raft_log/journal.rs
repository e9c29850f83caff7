//! The log's files, for its one writer: frames go to the end of the last segment, and a sync makes
//! them durable. Everything here blocks.
//!
//! # Order and durability
//!
//! A batch of writes is encoded in order, written with one call and synced once. Then it may be
//! acknowledged. A vote splits the batch: everything before it is durable before the vote is
//! written, and the vote before everything after it. Segments that a purge freed are removed last,
//! the oldest first and each durably, so the remaining ones always follow each other without a gap.
//!
//! A new segment begins only when the one before it is synced. It is used only when its header and
//! its name are durable. Each segment is written by one version of Ottla, which its header names:
//! the first write after an upgrade begins another.
//!
//! # Zeros ahead
//!
//! The sync of a write that makes a file longer must also write the file's metadata, and on a file
//! system with a journal it waits for the data of other files. So a short write that makes the segment
//! longer is followed by zeros, which the next writes replace. Long writes get none, because the zeros
//! would double their bytes. Only the last segment has any, and a stop removes them.
//!
//! # Errors
//!
//! The first error ends the journal. After a failed sync nobody knows which pages reached the disk,
//! and after a short write the end of the file is unknown. The next start reads the log again, and writes
//! its end again.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_env::disk::{Directory, DiskFile};
use ottla_format::raft_entry::LogId;
use ottla_format::raft_log::{FRAME_BODY_BYTES_MAX, LogFrame, LogPosition, SegmentHeader};
use ottla_format::software_version::SoftwareVersion;
use ottla_format::vote::VoteRecord;
use tokio::time::Instant;

use super::entry_table::LogEntry;
use super::recovery::{RecoveredLog, SegmentSpan};
use super::{FrameLocation, LogIdentity, VOTE_FILE, segment_name};
use crate::limits::{LOG_SHORT_WRITE_BYTES, LOG_ZEROS_BYTES};

/// Every proposal fits a frame, with its log id.
const _: () = assert!(crate::limits::COMMAND_BYTES_MAX + 1024 < FRAME_BODY_BYTES_MAX);

/// A write to the log.
#[derive(Debug)]
pub enum LogWrite {
    /// Entries with their serials.
    Append(Vec<(u64, Arc<LogEntry>)>),
    /// Entries after this one are void.
    Truncate(Option<LogId>),
    /// Entries up to this one are in a snapshot that was read back.
    Purge(LogId),
    /// A vote.
    Vote(VoteRecord),
    /// Nothing; durable when everything before it is.
    Barrier,
}

/// A written entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WrittenEntry {
    /// Its log index.
    pub index: u64,
    /// Its serial.
    pub serial: u64,
    /// Its place.
    pub frame: FrameLocation,
}

/// The outcome of a batch of writes.
#[derive(Debug, Default)]
pub struct WrittenBatch {
    /// Its entries.
    pub entries: Vec<WrittenEntry>,
    /// Time of its syncs of segments.
    pub sync_time: Duration,
    /// Whether it filled a segment.
    pub filled_segment: bool,
}

/// See the module.
#[derive(Debug)]
pub struct Journal {
    directory: Arc<dyn Directory>,
    identity: LogIdentity,
    segment_bytes: u64,
    /// The segments; the last one is written to.
    segments: Vec<SegmentSpan>,
    active: Option<Arc<dyn DiskFile>>,
    /// The end of the zeros behind the last frame, if it is beyond that frame.
    zeroed: LogPosition,
    /// Encoded and not yet written.
    buffer: Vec<u8>,
    /// Whether something in the buffer or the active segment is not synced.
    unsynced: bool,
    /// Everything below is durable.
    synced: LogPosition,
    /// No frame says yet that everything up to `synced` is durable.
    marker_due: bool,
    purged: Option<LogId>,
    committed: Option<LogId>,
    committed_written: Option<LogId>,
}

impl Journal {
    /// Continues behind a recovered log, whose torn tail was cut off and which was synced.
    pub fn resume(
        directory: Arc<dyn Directory>,
        identity: LogIdentity,
        segment_bytes: u64,
        recovered: &RecoveredLog,
    ) -> io::Result<Self> {
        let last = recovered.segments.last();
        let zeros = if recovered.is_tail_zeros { recovered.torn_bytes } else { 0 };
        let active = last.map(|span| directory.open(&segment_name(span.start))).transpose()?;
        Ok(Self {
            directory,
            identity,
            segment_bytes,
            active,
            zeroed: last.map_or(0, |span| span.end + zeros),
            buffer: Vec::new(),
            unsynced: false,
            synced: last.map_or(0, |span| span.end),
            marker_due: last.is_some(),
            purged: recovered.purged,
            committed: recovered.committed,
            committed_written: recovered.committed,
            segments: recovered.segments.clone(),
        })
    }

    /// The segments.
    pub fn segments(&self) -> &[SegmentSpan] {
        &self.segments
    }

    /// Whether [`Self::write_marker`] would write something new, if [`Self::note_committed`] is
    /// called with `committed` before it.
    pub fn marker_due(&self, committed: Option<LogId>) -> bool {
        self.active.is_some() && (self.marker_due || committed > self.committed_written)
    }

    /// Notes that everything up to `committed` is committed; written along with the next frame.
    pub fn note_committed(&mut self, committed: Option<LogId>) {
        self.committed = self.committed.max(committed);
    }

    /// Writes a batch, in order, and makes it durable.
    pub fn write(&mut self, batch: &[LogWrite]) -> io::Result<WrittenBatch> {
        let mut written = WrittenBatch::default();
        let mut has_purge = false;
        for write in batch {
            match write {
                LogWrite::Append(entries) => {
                    for (serial, entry) in entries {
                        self.ensure_segment(&mut written)?;
                        written.entries.push(self.append(*serial, entry));
                    }
                }
                LogWrite::Truncate(after) => {
                    self.ensure_segment(&mut written)?;
                    self.encode(&LogFrame::Truncated(*after));
                }
                LogWrite::Purge(upto) => {
                    self.ensure_segment(&mut written)?;
                    self.purged = self.purged.max(Some(*upto));
                    self.encode(&LogFrame::Purged(*upto));
                    has_purge = true;
                }
                LogWrite::Vote(vote) => {
                    self.sync(&mut written.sync_time)?;
                    self.directory.replace(VOTE_FILE, &vote.encode())?;
                }
                LogWrite::Barrier => {}
            }
        }
        self.sync(&mut written.sync_time)?;
        if has_purge {
            self.remove_purged()?;
        }
        Ok(written)
    }

    /// Writes, without a sync, how far the log is durable and committed.
    pub fn write_marker(&mut self) -> io::Result<()> {
        if self.marker_due(self.committed) {
            self.encode_committed();
            self.encode(&LogFrame::Synced);
            self.flush()?;
            self.marker_due = false;
        }
        Ok(())
    }

    /// Removes the zeros behind the last frame. The next sync makes that durable.
    pub fn remove_zeros(&mut self) -> io::Result<()> {
        match (&self.active, self.segments.last()) {
            (Some(file), Some(span)) if self.zeroed > span.end => {
                self.zeroed = 0;
                self.unsynced = true;
                file.truncate(span.end - span.start)
            }
            _ => Ok(()),
        }
    }

    fn append(&mut self, serial: u64, entry: &LogEntry) -> WrittenEntry {
        let frame = self.encode(&LogFrame::Entry(entry.entry.clone()));
        let index = entry.entry.id.index;
        if let Some(span) = self.segments.last_mut() {
            span.highest_index = span.highest_index.max(Some(index));
        }
        WrittenEntry { index, serial, frame }
    }

    /// Encodes a frame into the buffer.
    fn encode(&mut self, frame: &LogFrame) -> FrameLocation {
        let before = self.buffer.len();
        let position = self.segments.last().map_or(0, |span| span.end);
        frame.encode(position, self.synced, &mut self.buffer);
        let length = (self.buffer.len() - before) as u32;
        if let Some(span) = self.segments.last_mut() {
            span.end += u64::from(length);
        }
        self.unsynced = true;
        FrameLocation { position, length }
    }

    fn encode_committed(&mut self) {
        if self.committed > self.committed_written
            && let Some(committed) = self.committed
        {
            self.encode(&LogFrame::Committed(committed));
            self.committed_written = self.committed;
        }
    }

    /// Writes the buffer to the active segment.
    fn flush(&mut self) -> io::Result<()> {
        if let (Some(file), Some(span)) = (&self.active, self.segments.last())
            && !self.buffer.is_empty()
        {
            let offset = span.end - span.start - self.buffer.len() as u64;
            if span.end > self.zeroed && self.buffer.len() <= LOG_SHORT_WRITE_BYTES {
                let room = self.segment_bytes.saturating_sub(span.end - span.start);
                let zeros = room.min(LOG_ZEROS_BYTES);
                self.buffer.resize(self.buffer.len() + zeros as usize, 0);
                self.zeroed = span.end + zeros;
            }
            file.write_at(&self.buffer, offset)?;
        }
        self.buffer.clear();
        Ok(())
    }

    /// Makes everything durable that was encoded so far, and adds the time of the sync to `time`.
    fn sync(&mut self, time: &mut Duration) -> io::Result<()> {
        if !self.unsynced {
            return Ok(());
        }
        self.encode_committed();
        self.flush()?;
        self.sync_file(time)
    }

    /// Syncs the active segment if it has changed, and writes nothing.
    fn sync_file(&mut self, time: &mut Duration) -> io::Result<()> {
        if let (Some(file), Some(span)) = (&self.active, self.segments.last())
            && self.unsynced
        {
            let began = Instant::now();
            file.sync()?;
            *time += began.elapsed();
            self.synced = span.end;
            self.unsynced = false;
            self.marker_due = true;
        }
        Ok(())
    }

    /// Begins a segment when there is none, when the last one is full, and when another version of
    /// Ottla wrote it.
    fn ensure_segment(&mut self, written: &mut WrittenBatch) -> io::Result<()> {
        let start = match self.segments.last() {
            Some(span)
                if span.end - span.start < self.segment_bytes
                    && span.software == SoftwareVersion::THIS =>
            {
                return Ok(());
            }
            Some(_) => {
                self.sync(&mut written.sync_time)?;
                // Before the next segment exists: they would be damage there.
                self.remove_zeros()?;
                self.sync_file(&mut written.sync_time)?;
                written.filled_segment = true;
                self.segments.last().map_or(0, |span| span.end)
            }
            None => 0,
        };
        let LogIdentity { cluster, node } = self.identity;
        let file = self.directory.create(&segment_name(start))?;
        let software = SoftwareVersion::THIS;
        let header = SegmentHeader { software, cluster, node, start }.encode();
        self.buffer.extend_from_slice(&header);
        let end = start + header.len() as u64;
        self.segments.push(SegmentSpan { start, end, highest_index: None, software });
        self.active = Some(file);
        // Facts that only older segments state, which a purge removes.
        if let Some(purged) = self.purged {
            self.encode(&LogFrame::Purged(purged));
        }
        if let Some(committed) = self.committed_written {
            self.encode(&LogFrame::Committed(committed));
        }
        self.unsynced = true;
        self.sync(&mut written.sync_time)?;
        self.directory.sync()
    }

    fn remove_purged(&mut self) -> io::Result<()> {
        let Some(purged) = self.purged else { return Ok(()) };
        while self.segments.len() > 1 && self.segments[0].highest_index <= Some(purged.index) {
            self.directory.remove(&segment_name(self.segments[0].start))?;
            self.directory.sync()?;
            self.segments.remove(0);
        }
        Ok(())
    }
}

/// Decodes the entry at `position` from the bytes behind byte `at`.
///
/// # Errors
/// When the bytes are damaged or are no entry.
pub fn decode_entry(bytes: &Bytes, at: usize, position: LogPosition) -> io::Result<LogEntry> {
    let rest = bytes.get(at..).unwrap_or_default();
    match LogFrame::decode(rest, position) {
        Ok((_, LogFrame::Entry(entry), _)) => Ok(LogEntry { entry, command: None }),
        Ok((_, other, _)) => {
            Err(io::Error::other(format!("an entry was expected at {position}, not {other:?}")))
        }
        Err(error) => Err(io::Error::new(io::ErrorKind::InvalidData, error)),
    }
}

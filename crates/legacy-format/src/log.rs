//! The Raft log of format 1. Its frames are those of today; the header of a segment is shorter.
//!
//! ```text
//!   0   4  magic "OTRL"
//!   4   2  version = 1
//!   6   2  zero
//!   8  16  cluster id
//!  24   8  node
//!  32   8  log position of this file's first byte
//!  40   4  CRC-32C of bytes 0..40
//! ```
//!
//! The node was the only voter, so its next start committed every whole entry. Undecodable bytes at
//! the end of the last segment are a torn tail, unless a later frame says that they were synced.
//!
//! A later frame can void an entry. Therefore a first pass finds the valid entries, and a second one
//! applies them. Each holds one segment in memory.

use std::collections::VecDeque;

use ottla_env::disk::Directory;
use ottla_format::codec::{ByteReader, DecodeError};
use ottla_format::raft_entry::{Entry, EntryContent};
use ottla_format::raft_log::{FRAME_HEADER_BYTES, LogFrame, LogFrameHeader};
use ottla_model::ClusterId;

use crate::command::V1Command;
use crate::error::MigrationError;
use crate::identity::{V1Identity, open_header};
use crate::state::V1State;

const HEADER_BYTES: usize = 44;

/// The valid entries of a log.
#[derive(Debug, Default)]
pub struct V1Log {
    /// The position of each segment's first byte, in order.
    segments: Vec<u64>,
    /// The position behind the last whole frame.
    end: Option<u64>,
    /// Index and position of each entry, without gaps.
    entries: VecDeque<(u64, u64)>,
    /// The last entry that the log has given up for a snapshot.
    purged: Option<u64>,
}

impl V1Log {
    /// Checks every frame in the directory.
    pub fn scan(raft: &dyn Directory, owner: V1Identity) -> Result<Self, MigrationError> {
        let names = raft.list().map_err(MigrationError::disk("list", raft, ""))?;
        let mut starts: Vec<u64> = names.iter().filter_map(|name| segment_start(name)).collect();
        starts.sort_unstable();
        let mut log = Self::default();
        for start in &starts {
            let name = segment_name(*start);
            let bytes = raft.read(&name).map_err(MigrationError::disk("read", raft, &name))?;
            let expected = (owner.cluster, owner.node, *start);
            log.scan_segment(&bytes, expected, Some(start) == starts.last())
                .map_err(|reason| MigrationError::damaged(raft, &name, reason))?;
        }
        Ok(log)
    }

    /// The index of the last entry; 0 without any.
    pub fn last(&self) -> u64 {
        self.entries.back().map(|(index, _)| *index).or(self.purged).unwrap_or(0)
    }

    /// The index of the first entry that the log has or would have.
    pub fn first(&self) -> u64 {
        let behind_purged = self.purged.map_or(0, |purged| purged.saturating_add(1));
        self.entries.front().map_or(behind_purged, |(index, _)| *index)
    }

    /// Applies the entries that follow the state. The log has them all.
    pub fn replay(&self, raft: &dyn Directory, state: &mut V1State) -> Result<(), MigrationError> {
        let applied = state.applied;
        let mut pending = self.entries.iter().skip_while(|(index, _)| *index <= applied).peekable();
        for (at, start) in self.segments.iter().enumerate() {
            let end = self.segments.get(at + 1).copied().unwrap_or(u64::MAX);
            if pending.peek().is_none_or(|(_, position)| *position >= end) {
                continue;
            }
            let name = segment_name(*start);
            let bytes = raft.read(&name).map_err(MigrationError::disk("read", raft, &name))?;
            while let Some((index, position)) = pending.next_if(|(_, position)| *position < end) {
                let frame = bytes.get((position - start) as usize..).unwrap_or_default();
                apply_frame(frame, *position, state).map_err(|error| {
                    MigrationError::damaged(raft, &name, format_args!("entry {index}: {error}"))
                })?;
                state.applied = *index;
            }
            tracing::info!(applied = state.applied, last = self.last(), "replayed a log segment");
        }
        assert!(pending.next().is_none(), "every entry lies in a segment");
        Ok(())
    }

    /// `expected` are the cluster, node and position that the header must have.
    fn scan_segment(
        &mut self,
        bytes: &[u8],
        expected: (ClusterId, u64, u64),
        is_last: bool,
    ) -> Result<(), String> {
        let (_, _, start) = expected;
        if start.checked_add(bytes.len() as u64).is_none()
            || self.end.is_some_and(|end| end != start)
        {
            return Err("it does not follow the segment before it".to_owned());
        }
        let is_torn = |at: usize| is_last && !is_synced(bytes, at, start);
        match read_header(bytes) {
            Ok(found) if found == expected => {}
            Ok((cluster, node, start)) => {
                return Err(format!("it is segment {start:x} of node {node} in cluster {cluster}"));
            }
            Err(_) if is_torn(0) => return Ok(()),
            Err(error) => return Err(error.to_string()),
        }
        self.segments.push(start);
        let mut at = HEADER_BYTES;
        while let Some(rest) = bytes.get(at..).filter(|rest| !rest.is_empty()) {
            let position = start + at as u64;
            match LogFrame::decode(rest, position) {
                Ok((_, frame, length)) => {
                    self.follow(frame, position).map_err(|error| format!("byte {at}: {error}"))?;
                    at += length;
                }
                Err(_) if !LogFrame::is_whole(rest, position) && is_torn(at) => {
                    tracing::warn!(bytes = rest.len(), "skipping the log's unacknowledged tail");
                    break;
                }
                Err(error) => return Err(format!("byte {at}: {error}")),
            }
        }
        self.end = Some(start + at as u64);
        Ok(())
    }

    fn follow(&mut self, frame: LogFrame, position: u64) -> Result<(), String> {
        match frame {
            LogFrame::Entry(Entry { id, .. }) => {
                let follows = |(last, _): &(u64, u64)| last.checked_add(1) == Some(id.index);
                if !self.entries.back().is_none_or(follows) {
                    return Err(format!("entry {} does not follow the one before it", id.index));
                }
                self.entries.push_back((id.index, position));
            }
            LogFrame::Truncated(after) => {
                let last = after.map(|id| id.index);
                let kept = self.entries.partition_point(|(index, _)| Some(*index) <= last);
                self.entries.truncate(kept);
            }
            // The entries stay while their segment does: an older snapshot may need them.
            LogFrame::Purged(id) => self.purged = self.purged.max(Some(id.index)),
            LogFrame::Committed(_) | LogFrame::Synced => {}
        }
        Ok(())
    }
}

fn apply_frame(bytes: &[u8], position: u64, state: &mut V1State) -> Result<(), DecodeError> {
    let (_, frame, _) = LogFrame::decode(bytes, position)?;
    if let LogFrame::Entry(Entry { payload: EntryContent::Command(command), .. }) = frame {
        let (time, command) = V1Command::decode(&command)?;
        state.apply(time, command)?;
    }
    Ok(())
}

/// Cluster, node and position.
fn read_header(bytes: &[u8]) -> Result<(ClusterId, u64, u64), DecodeError> {
    const WHAT: &str = "a log segment";
    let header = ByteReader::new(bytes).take(HEADER_BYTES, WHAT)?;
    let (_, mut r) = open_header(header, WHAT, *b"OTRL", 1..=1)?;
    r.u16(WHAT)?;
    Ok((ClusterId(r.u128(WHAT)?), r.u64(WHAT)?, r.u64(WHAT)?))
}

/// Whether a later frame says that byte `at` of the segment at `start` was on disk.
fn is_synced(bytes: &[u8], at: usize, start: u64) -> bool {
    let mut from = at;
    while let Some((skipped, header)) =
        bytes.get(from..).and_then(|rest| LogFrameHeader::find(rest, start + from as u64))
    {
        if header.synced > start + at as u64 {
            return true;
        }
        from += skipped + FRAME_HEADER_BYTES;
    }
    false
}

fn segment_name(start: u64) -> String {
    format!("{start:016x}.log")
}

fn segment_start(name: &str) -> Option<u64> {
    let start = u64::from_str_radix(name.strip_suffix(".log")?, 16).ok()?;
    (segment_name(start) == name).then_some(start)
}

/// Reads the last segment of a log.
///
/// # Errors
/// When the bytes are not one.
pub fn check_segment(bytes: &[u8]) -> Result<(), String> {
    let header = read_header(bytes).map_err(|error| error.to_string())?;
    V1Log::default().scan_segment(bytes, header, true)
}

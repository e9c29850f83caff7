//! The Raft log and vote of one node, on its own disk.
//!
//! # Contract
//!
//! An acknowledged append survives a loss of power, and so does a vote. Entries can be read as soon
//! as they are appended, durable or not. Truncations and purges are durable when they return. After
//! a crash the commit position may be an older one.
//!
//! # Order
//!
//! One thread executes all writes in the order of their calls. It writes everything that is queued
//! with one call, makes it durable with one `fdatasync`, and acknowledges it: the busier the log, the
//! more entries share a sync. A vote keeps its place among the entries.
//!
//! # Crash
//!
//! Every frame says how far the log was durable before it was written. When the log is idle for
//! 100 ms, it writes a frame for that alone. A start finds the last such position:
//!
//! * Bytes above it that do not decode are a torn tail and are cut off.
//! * Bytes below it that do not decode are damage. The start is refused with the file, the place and
//!   what to do ([`recovery`]).
//!
//! The last frames may be synced and not yet marked. If the disk damages exactly those, they look
//! like a torn tail. Entries that a checkpoint or snapshot has applied are missed even then, and the
//! start is refused.
//!
//! # Errors
//!
//! The first failed write or sync is the last. The log accepts nothing more, every queued write gets
//! the error, and openraft stops the node. A sync is never retried: a second one may succeed without
//! having written what the first one lost. The next start writes the same bytes again before it syncs them.
//! A full disk is such an error, with a message of its own.
//! Only a lack of file descriptors is waited out: it comes before anything is written.
//!
//! # Space
//!
//! A segment is closed at 64 MiB. A purge removes whole segments, and only up to a snapshot that was
//! read back; openraft asks for it after each snapshot.
//!
//! # Decided against
//!
//! A key-value store for the log: sled syncs with `sync_file_range`, which is no barrier against
//! power loss, and needs many times the live space under a log's load. Recycled segments: their old
//! frames could pass for new ones, and long writes gain little from them.

mod entry_table;
mod error;
mod journal;
mod log;
mod open;
pub mod recovery;
mod writer;

#[cfg(test)]
mod crash_tests;
#[cfg(test)]
mod recovery_tests;

pub use entry_table::LogEntry;
pub use error::OpenLogError;
pub(crate) use journal::LogWrite;
pub use log::{OnDurable, RaftLog};
pub use open::{OpenedLog, open};
pub use recovery::AppliedIndexes;
pub use writer::LogWriter;

use std::fmt;

use ottla_format::command::Command;
use ottla_format::raft_entry::{Entry, EntryContent};
use ottla_format::raft_log::LogPosition;
use ottla_model::ClusterId;

use crate::limits::{INLINE_BYTES_PER_WEIGHT, LOG_CACHE_BYTES, SEGMENT_BYTES};

/// The vote's file.
const VOTE_FILE: &str = "vote";
const SEGMENT_SUFFIX: &str = ".log";

/// The owner of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogIdentity {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node, by its Raft id.
    pub node: u64,
}

impl fmt::Display for LogIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {} of cluster {}", self.node, self.cluster)
    }
}

/// Sizes of a log.
#[derive(Clone, Copy, Debug)]
pub struct LogOptions {
    /// Length at which a segment is closed.
    pub segment_bytes: u64,
    /// Bytes of entries kept in memory.
    pub cache_bytes: usize,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self { segment_bytes: SEGMENT_BYTES, cache_bytes: LOG_CACHE_BYTES }
    }
}

/// The place of a frame on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameLocation {
    /// Position of its first byte in the log.
    pub position: LogPosition,
    /// Length in bytes, with its header.
    pub length: u32,
}

/// The name of a segment's file: its first position, so that names sort as positions do.
fn segment_name(start: LogPosition) -> String {
    format!("{start:016x}{SEGMENT_SUFFIX}")
}

/// The reverse of [`segment_name`]; `None` for any other file.
fn segment_start(name: &str) -> Option<LogPosition> {
    let digits = name.strip_suffix(SEGMENT_SUFFIX).filter(|digits| digits.len() == 16)?;
    LogPosition::from_str_radix(digits, 16).ok()
}

/// The bytes that an entry counts as towards the next snapshot.
pub(crate) fn replay_weight(entry: &Entry) -> u64 {
    match &entry.payload {
        EntryContent::Command(bytes) if Command::is_inline_flush(bytes) => {
            bytes.len() as u64 / INLINE_BYTES_PER_WEIGHT
        }
        EntryContent::Command(bytes) => bytes.len() as u64,
        EntryContent::Blank | EntryContent::Membership(_) => 0,
    }
}

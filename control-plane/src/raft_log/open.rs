//! Opening a log: find its files, check their bytes, cut off a torn tail, continue behind it.
//!
//! Nothing is changed before all bytes were checked. Bytes that were read may be in the operating
//! system's memory only, where a killed process leaves them. They are synced before anyone builds on
//! them.
//!
//! A sync alone is not enough after one that failed. Linux then takes the bytes in its memory for written, and
//! the next sync succeeds without them (Rebello et al., "Can Applications Recover from fsync Failures?",
//! ATC '20). Therefore all bytes that no frame calls durable are written once more before the sync.

use std::io;
use std::sync::Arc;

use ottla_env::disk::{Directory, DiskFile, unfinished_name};
use ottla_format::raft_entry::LogId;
use ottla_format::raft_log::LogPosition;
use ottla_format::vote::VoteRecord;

use super::entry_table::EntryTable;
use super::journal::Journal;
use super::recovery::{AppliedIndexes, LogRecovery, RecoveredLog, RecoveryError, SegmentSpan};
use super::{LogIdentity, LogOptions, OpenLogError, VOTE_FILE, segment_name, segment_start};

/// A log that was read and can be written to.
#[derive(Debug)]
pub struct OpenedLog {
    /// For the writer.
    pub journal: Journal,
    /// For readers.
    pub entries: EntryTable,
    /// The last vote.
    pub vote: Option<VoteRecord>,
    /// The last entry that was known to be committed.
    pub committed: Option<LogId>,
}

impl OpenedLog {
    /// The last purged entry, and the last entry (the last purged one when there is none).
    pub fn ends(&self) -> (Option<LogId>, Option<LogId>) {
        (self.entries.purged(), self.entries.last())
    }

    /// All entries from an index on.
    #[cfg(test)]
    pub(crate) fn entries_from(
        &self,
        directory: &dyn Directory,
        index: u64,
    ) -> io::Result<Vec<Arc<super::LogEntry>>> {
        let locations = self.entries.locate(index..u64::MAX);
        super::log::read_entries(directory, self.journal.segments(), locations)
    }
}

/// Opens the log in `directory`. `applied` are the indexes that other files of this node have reached.
///
/// # Errors
/// When the log is damaged, another node's, or another version's: nothing was changed.
pub fn open(
    directory: Arc<dyn Directory>,
    identity: LogIdentity,
    options: LogOptions,
    applied: AppliedIndexes,
) -> Result<OpenedLog, OpenLogError> {
    let io_error = |action, name: &str| {
        let file = directory.describe(name);
        move |source| OpenLogError::Io { action, file, source }
    };
    let names = directory.list().map_err(io_error("list", ""))?;
    let vote = if names.iter().any(|name| name == VOTE_FILE) {
        let bytes = directory.read(VOTE_FILE).map_err(io_error("read", VOTE_FILE))?;
        Some(decode_vote(&bytes, identity, directory.describe(VOTE_FILE))?)
    } else {
        None
    };

    let mut starts: Vec<u64> = names.iter().filter_map(|name| segment_start(name)).collect();
    starts.sort_unstable();
    let refused = |error| open_error(error, identity, directory.as_ref());
    let mut recovery = LogRecovery::new(identity);
    for (at, start) in starts.iter().enumerate() {
        let name = segment_name(*start);
        let bytes = directory.read(&name).map_err(io_error("read", &name))?;
        recovery.read_segment(*start, &bytes, at + 1 == starts.len()).map_err(refused)?;
    }
    let recovered = recovery.finish(applied).map_err(refused)?;
    // The very first entry, of term 0, is written before the first vote, and applied after it.
    let last = recovered.entries.back().map(|entry| entry.id).or(recovered.purged);
    let has_voted = last.is_some_and(|last| last.term > 0)
        || applied.snapshot.is_some()
        || applied.checkpoint.is_some();
    if vote.is_none() && has_voted {
        return Err(OpenLogError::Damaged {
            file: directory.describe(VOTE_FILE),
            offset: 0,
            reason: "the file is missing, but this node has voted before".to_owned(),
        });
    }

    make_durable(directory.as_ref(), &recovered).map_err(io_error("make durable", ""))?;
    let unfinished = unfinished_name(VOTE_FILE);
    if names.contains(&unfinished) {
        directory.remove(&unfinished).map_err(io_error("remove", &unfinished))?;
    }
    let entries = EntryTable::new(&recovered, options.cache_bytes);
    let journal = Journal::resume(directory.clone(), identity, options.segment_bytes, &recovered)
        .map_err(io_error("open", ""))?;
    Ok(OpenedLog { journal, entries, vote, committed: recovered.committed })
}

/// Cuts off a torn tail and makes the rest durable.
fn make_durable(directory: &dyn Directory, recovered: &RecoveredLog) -> io::Result<()> {
    if let Some(start) = recovered.torn_segment {
        let file = segment_name(start);
        tracing::warn!(
            file = directory.describe(&file),
            "removed a Raft log segment with a torn header"
        );
        directory.remove(&file)?;
    }
    if let Some(last) = recovered.segments.last() {
        let name = segment_name(last.start);
        let file = directory.open(&name)?;
        if recovered.torn_bytes > 0 && !recovered.is_tail_zeros {
            tracing::warn!(
                file = directory.describe(&name),
                bytes = recovered.torn_bytes,
                "truncated the unacknowledged tail of the Raft log"
            );
            file.truncate(last.end - last.start)?;
        }
        write_again(&*file, last, recovered.synced)?;
        file.sync()?;
    }
    directory.sync()
}

/// Writes the bytes of the last segment again that may not be durable: those of the last writes before the end of
/// the process. A crash meanwhile harms nothing, because the same bytes go to the same place.
fn write_again(file: &dyn DiskFile, last: &SegmentSpan, synced: LogPosition) -> io::Result<()> {
    let from = synced.max(last.start);
    let mut bytes = vec![0; last.end.saturating_sub(from) as usize];
    if bytes.is_empty() {
        return Ok(());
    }
    file.read_at(&mut bytes, from - last.start)?;
    file.write_at(&bytes, from - last.start)
}

fn decode_vote(
    bytes: &[u8],
    identity: LogIdentity,
    file: String,
) -> Result<VoteRecord, OpenLogError> {
    match VoteRecord::decode(bytes) {
        Ok(vote) if vote.cluster == identity.cluster && vote.node == identity.node => Ok(vote),
        Ok(vote) => {
            let owner = LogIdentity { cluster: vote.cluster, node: vote.node }.to_string();
            Err(OpenLogError::Foreign { file, owner, expected: identity.to_string() })
        }
        Err(source) if source.is_of_another_version() => {
            Err(OpenLogError::OtherVersion { file, source })
        }
        Err(error) => Err(OpenLogError::Damaged { file, offset: 0, reason: error.to_string() }),
    }
}

fn open_error(
    error: RecoveryError,
    identity: LogIdentity,
    directory: &dyn Directory,
) -> OpenLogError {
    let describe = |segment| directory.describe(&segment_name(segment));
    match error {
        RecoveryError::Damaged { segment, offset, reason } => {
            OpenLogError::Damaged { file: describe(segment), offset, reason }
        }
        RecoveryError::Foreign { segment, header } => OpenLogError::Foreign {
            file: describe(segment),
            owner: LogIdentity { cluster: header.cluster, node: header.node }.to_string(),
            expected: identity.to_string(),
        },
        RecoveryError::OtherVersion { segment, source } => {
            OpenLogError::OtherVersion { file: describe(segment), source }
        }
    }
}

//! The log's handle.
//!
//! Every change is made twice: at once in memory, where its entries can be read, and then, in the
//! same order, by the writer on disk. There is one appender (openraft's core, which calls through a
//! `&mut`), so the two orders agree.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ottla_env::disk::Directory;
use ottla_env::{VitalTasks, spawn_blocking};
use ottla_format::raft_entry::LogId;
use ottla_format::raft_log::LogPosition;
use ottla_format::vote::VoteRecord;
use ottla_telemetry::Metrics;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{mpsc, oneshot, watch};

use super::entry_table::{EntryLocation, EntryTable, LogEntry};
use super::journal::{LogWrite, decode_entry};
use super::open::{OpenedLog, open};
use super::recovery::{AppliedIndexes, SegmentSpan};
use super::writer::{LogWriter, LogWriterTask};
use super::{FrameLocation, LogIdentity, LogOptions, OpenLogError, segment_name};
use crate::limits::{LOG_BATCH_WRITES, LOG_QUEUE};

/// Called once: the write is durable, or the log has failed.
pub type OnDurable = Box<dyn FnOnce(io::Result<()>) + Send>;

/// The Raft log of one node; cheap to clone.
#[derive(Clone, Debug)]
pub struct RaftLog {
    inner: Arc<RaftLogInner>,
    queue: mpsc::Sender<QueuedWrite>,
}

/// Shared by the handles and the writer.
#[derive(Debug)]
pub(super) struct RaftLogInner {
    pub(super) directory: Arc<dyn Directory>,
    state: Mutex<RaftLogState>,
    /// How many segments were filled since the start: a signal that a snapshot is worth it.
    pub(super) segments_filled: watch::Sender<u64>,
    /// Another part has found that this node must not go on.
    given_up: watch::Sender<bool>,
}

/// Everything that readers see. Its lock is never held across I/O.
#[derive(Debug)]
pub(super) struct RaftLogState {
    pub(super) entries: EntryTable,
    pub(super) segments: Vec<SegmentSpan>,
    vote: Option<VoteRecord>,
    pub(super) committed: Option<LogId>,
    /// The first error of the writer, after which nothing is written.
    pub(super) failure: Option<(io::ErrorKind, String)>,
}

/// A write that waits for the writer.
pub(super) struct QueuedWrite {
    pub(super) write: LogWrite,
    pub(super) on_durable: OnDurable,
}

impl RaftLog {
    /// Reads the log in `directory`, cuts off a torn tail, and starts its writer.
    ///
    /// # Errors
    /// When the log is damaged, another node's, or another version's: nothing was changed.
    pub fn start(
        directory: Arc<dyn Directory>,
        identity: LogIdentity,
        options: LogOptions,
        applied: AppliedIndexes,
        metrics: Arc<Metrics>,
    ) -> Result<(Self, LogWriter), OpenLogError> {
        let opened = open(directory.clone(), identity, options, applied)?;
        Self::resume(directory, opened, metrics, &VitalTasks::default())
    }

    /// Starts the writer of a log that was opened.
    ///
    /// # Errors
    /// When the system grants it no thread.
    pub fn resume(
        directory: Arc<dyn Directory>,
        opened: OpenedLog,
        metrics: Arc<Metrics>,
        vital: &VitalTasks,
    ) -> Result<(Self, LogWriter), OpenLogError> {
        let OpenedLog { journal, entries, vote, committed } = opened;
        let segments = journal.segments().to_vec();
        let state = RaftLogState { entries, segments, vote, committed, failure: None };
        let inner = Arc::new(RaftLogInner {
            directory,
            state: Mutex::new(state),
            segments_filled: watch::Sender::new(0),
            given_up: watch::Sender::new(false),
        });
        let (queue, queued) = mpsc::channel(LOG_QUEUE);
        let task = LogWriterTask::new(inner.clone(), journal, metrics);
        let writer = task.start(queued, vital).map_err(|source| OpenLogError::Io {
            action: "start the writer of",
            file: inner.directory.describe(""),
            source,
        })?;
        Ok((Self { inner, queue }, writer))
    }

    /// The last purged entry, and the last entry (the last purged one when there is none).
    pub fn ends(&self) -> (Option<LogId>, Option<LogId>) {
        let state = self.inner.lock();
        (state.entries.purged(), state.entries.last())
    }

    /// The ids of the entries from an index on, that of the last purged one included.
    pub fn ids(&self, from: u64) -> Vec<LogId> {
        self.inner.lock().entries.ids(from)
    }

    /// The id of an entry, unless it was purged.
    pub fn id(&self, index: u64) -> Option<LogId> {
        self.inner.lock().entries.id(index)
    }

    /// Refuses all writes from now on, for a reason in words for an operator.
    pub fn give_up(&self, reason: &str) {
        let failure = || (io::ErrorKind::Other, reason.to_owned());
        self.inner.lock().failure.get_or_insert_with(failure);
        self.inner.given_up.send_replace(true);
    }

    /// Waits until [`Self::give_up`] was called, and returns the reason why nothing is written.
    pub async fn until_given_up(&self) -> String {
        // The sender lives as long as this log.
        let _ = self.inner.given_up.subscribe().wait_for(|given_up| *given_up).await;
        self.failure().unwrap_or_default()
    }

    /// The reason why nothing is written any more, in words for an operator.
    pub fn failure(&self) -> Option<String> {
        self.inner.lock().failure.as_ref().map(|(_, message)| message.clone())
    }

    /// Counts the segments that were filled since the start.
    pub fn segments_filled(&self) -> watch::Receiver<u64> {
        self.inner.segments_filled.subscribe()
    }

    /// Appends entries, which can be read as soon as this returns; `on_durable` reports the sync.
    /// Waits only for room in the writer's queue.
    pub async fn append(&self, entries: Vec<LogEntry>, on_durable: OnDurable) -> io::Result<()> {
        let entries = {
            let mut state = self.inner.lock();
            state.check()?;
            let mut numbered = Vec::with_capacity(entries.len());
            for entry in entries {
                let entry = Arc::new(entry);
                let serial = state.entries.push(entry.clone()).map_err(io::Error::other)?;
                numbered.push((serial, entry));
            }
            numbered
        };
        self.enqueue(LogWrite::Append(entries), on_durable).await
    }

    /// Makes the entries after `after` void; durable when this returns.
    pub async fn truncate_after(&self, after: Option<LogId>) -> io::Result<()> {
        self.inner.lock().entries.truncate_after(after);
        self.write_durably(LogWrite::Truncate(after)).await
    }

    /// Frees the entries up to `upto`, which a snapshot that was read back must hold; durable when
    /// this returns.
    pub async fn purge(&self, upto: LogId) -> io::Result<()> {
        self.inner.lock().entries.purge(upto);
        self.write_durably(LogWrite::Purge(upto)).await
    }

    /// The vote that was saved last.
    pub fn vote(&self) -> Option<VoteRecord> {
        self.inner.lock().vote
    }

    /// Saves a vote; durable when this returns.
    pub async fn save_vote(&self, vote: VoteRecord) -> io::Result<()> {
        self.write_durably(LogWrite::Vote(vote)).await?;
        self.inner.lock().vote = Some(vote);
        Ok(())
    }

    /// Notes the last committed entry. It is written along with later frames, or when the log is idle:
    /// after a crash an older one may be read, which is safe.
    pub fn note_committed(&self, committed: Option<LogId>) {
        let mut state = self.inner.lock();
        state.committed = state.committed.max(committed);
    }

    /// The last entry that was noted as committed.
    pub fn committed(&self) -> Option<LogId> {
        self.inner.lock().committed
    }

    /// Waits until everything appended so far is durable.
    pub async fn barrier(&self) -> io::Result<()> {
        self.write_durably(LogWrite::Barrier).await
    }

    /// Reads entries. Missing entries are left out at both ends of the range.
    ///
    /// # Errors
    /// When bytes on disk cannot be read or are damaged.
    pub async fn read(&self, range: Range<u64>) -> io::Result<Vec<Arc<LogEntry>>> {
        self.read_up_to(range, usize::MAX).await
    }

    /// The same for the first entries of a range: at least one, then as many as have `bytes_max` bytes
    /// together.
    ///
    /// # Errors
    /// Those of [`Self::read`].
    pub async fn read_up_to(
        &self,
        range: Range<u64>,
        bytes_max: usize,
    ) -> io::Result<Vec<Arc<LogEntry>>> {
        let (mut locations, segments) = {
            let state = self.inner.lock();
            (state.entries.locate(range), state.segments.clone())
        };
        let mut bytes = 0usize;
        let fitting = locations.iter().take_while(|location| {
            bytes = bytes.saturating_add(location.bytes());
            bytes <= bytes_max
        });
        let fitting = fitting.count().max(1);
        locations.truncate(fitting);
        if locations.iter().all(|location| matches!(location, EntryLocation::Cached(_))) {
            let cached = |location| match location {
                EntryLocation::Cached(entry) => Some(entry),
                EntryLocation::OnDisk(_) => None,
            };
            return Ok(locations.into_iter().filter_map(cached).collect());
        }
        let directory = self.inner.directory.clone();
        let read = move || read_entries(directory.as_ref(), &segments, locations);
        spawn_blocking(read).await.map_err(io::Error::other)?
    }

    async fn write_durably(&self, write: LogWrite) -> io::Result<()> {
        let (sender, durable) = oneshot::channel();
        let on_durable: OnDurable = Box::new(move |result| {
            // The caller may have gone.
            let _ = sender.send(result);
        });
        self.enqueue(write, on_durable).await?;
        durable.await.unwrap_or_else(|_| Err(closed()))
    }

    async fn enqueue(&self, write: LogWrite, on_durable: OnDurable) -> io::Result<()> {
        self.inner.lock().check()?;
        self.queue.send(QueuedWrite { write, on_durable }).await.map_err(|_| closed())
    }
}

impl RaftLogInner {
    pub(super) fn lock(&self) -> MutexGuard<'_, RaftLogState> {
        self.state.lock()
    }
}

impl RaftLogState {
    /// The first error of the writer, if there was one.
    pub(super) fn check(&self) -> io::Result<()> {
        match &self.failure {
            Some((kind, message)) => Err(io::Error::new(*kind, message.clone())),
            None => Ok(()),
        }
    }
}

fn closed() -> io::Error {
    io::Error::other("the Raft log is closed")
}

/// Reads entries. Neighbours on disk are read with one call.
pub(super) fn read_entries(
    directory: &dyn Directory,
    segments: &[SegmentSpan],
    locations: Vec<EntryLocation>,
) -> io::Result<Vec<Arc<LogEntry>>> {
    let mut entries = Vec::with_capacity(locations.len());
    let mut locations = locations.into_iter().peekable();
    while let Some(location) = locations.next() {
        let first = match location {
            EntryLocation::Cached(entry) => {
                entries.push(entry);
                continue;
            }
            EntryLocation::OnDisk(frame) => frame,
        };
        let segment = segment_of(segments, first.position)?;
        let mut frames = vec![first];
        while let Some(EntryLocation::OnDisk(frame)) = locations.peek()
            && frame.position < segment.end
            && frames.len() < LOG_BATCH_WRITES
        {
            frames.push(*frame);
            locations.next();
        }
        let last = frames.last().copied().unwrap_or(first);
        let mut buffer = vec![0; (last.position - first.position) as usize + last.length as usize];
        let file = directory.open(&segment_name(segment.start))?;
        file.read_at(&mut buffer, first.position - segment.start)?;
        let buffer = Bytes::from(buffer);
        for FrameLocation { position, .. } in frames {
            let at = (position - first.position) as usize;
            entries.push(Arc::new(decode_entry(&buffer, at, position)?));
        }
    }
    Ok(entries)
}

fn segment_of(segments: &[SegmentSpan], position: LogPosition) -> io::Result<SegmentSpan> {
    let after = segments.partition_point(|span| span.start <= position);
    after
        .checked_sub(1)
        .and_then(|at| segments.get(at))
        .copied()
        .ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "the entry was purged"))
}

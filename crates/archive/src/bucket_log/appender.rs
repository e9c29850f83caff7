//! The task that writes the log, and keeps or releases the claim.
//!
//! All entries that are queued share one piece. An owner without entries releases the bucket, and looks now and then whether
//! another process has taken it. Its next entry claims the bucket again.

use std::io;
use std::sync::Arc;

use ottla_control_api::BackOff;
use ottla_env::delay;
use ottla_format::raft_entry::Entry;
use ottla_model::{AppliedIndex, TimestampMs};
use ottla_object_io::StoreErrorKind;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};

use super::snapshots::SnapshotKeeper;
use super::tenure::Tenure;
use super::{BucketLog, LogAppend, OwnerSurroundings, OwnershipError, TakenBucket};
use crate::limits::{
    APPENDS_WAITING, DISPENSABLE_BYTES_MAX, OWNER_IDLE_AFTER, OWNER_OUTAGE_MAX, OWNER_PIECE_BYTES,
    OWNER_STEP, OWNER_SUSPENSION_MS_MIN, OWNER_WATCH_STEP,
};
use crate::{ArchiveError, LineWriter};

pub(super) enum LogRequest {
    Append(LogAppend),
    /// Answered if no other process has taken over.
    Confirm(oneshot::Sender<()>),
    /// Answered when the bucket has the dispensable entries, too.
    Flush(oneshot::Sender<()>),
    /// The last request.
    Close(oneshot::Sender<()>),
}

/// Writes queued entries to the bucket as pieces.
pub(super) struct Appender {
    tenure: Tenure,
    writer: LineWriter,
    log: BucketLog,
    snapshots: Arc<SnapshotKeeper>,
    is_in_use: Box<dyn Fn() -> bool + Send + Sync>,
    unwritten: Vec<Entry>,
    last_write: Instant,
    last_look: Instant,
    /// The wall clock at the last step.
    last_step: TimestampMs,
}

impl Appender {
    pub fn new(taken: TakenBucket, surroundings: OwnerSurroundings, log: BucketLog) -> Self {
        let snapshots = Arc::new(SnapshotKeeper::new(&taken, surroundings.state, log.clone()));
        Self {
            last_step: taken.tenure.parts.clock.now(),
            tenure: taken.tenure,
            writer: taken.writer,
            log,
            snapshots,
            is_in_use: surroundings.is_in_use,
            unwritten: Vec::new(),
            last_write: Instant::now(),
            last_look: Instant::now(),
        }
    }

    pub async fn run(mut self, mut queue: mpsc::Receiver<LogRequest>, stopped: impl Future) {
        let snapshots = Arc::clone(&self.snapshots);
        let log = self.log.clone();
        let keep_snapshots = async {
            tokio::select! {
                biased;
                _ = stopped => snapshots.write_at_close().await,
                never = snapshots.keep() => match never {},
            }
            log.ask(LogRequest::Close).await;
            std::future::pending().await
        };
        let mut requests = Vec::new();
        let served = tokio::select! {
            biased;
            served = self.serve(&mut queue, &mut requests) => served,
            served = keep_snapshots => served,
        };
        if let Err(reason) = served {
            tracing::info!(%reason, "this process no longer owns the bucket");
            self.log.status.end.send_replace(Some(Arc::new(reason)));
        } else if let Err(OwnershipError::Archive(error)) = self.tenure.release(true).await {
            tracing::warn!(%error, "the bucket is not released; the next owner waits for its lease");
        }
        queue.close();
        for request in requests.into_iter().chain(std::iter::from_fn(|| queue.try_recv().ok())) {
            request.answer(Err(self.log.ended()));
        }
    }

    /// Serves until the log is closed. After an error, `requests` has those without an answer.
    async fn serve(
        &mut self,
        queue: &mut mpsc::Receiver<LogRequest>,
        requests: &mut Vec<LogRequest>,
    ) -> Result<(), OwnershipError> {
        loop {
            drop(timeout(OWNER_STEP, queue.recv_many(requests, APPENDS_WAITING)).await);
            self.step(requests).await?;
            let is_closed = requests.iter().any(|request| matches!(request, LogRequest::Close(_)));
            requests.drain(..).for_each(|request| request.answer(Ok(())));
            if is_closed {
                return Ok(());
            }
            match self.tend_claim().await {
                Err(OwnershipError::Archive(error)) => {
                    tracing::debug!(%error, "cannot renew, release or check the claim of the bucket");
                }
                tended => tended?,
            }
        }
    }

    /// Does all that the answers to these requests need.
    async fn step(&mut self, requests: &mut [LogRequest]) -> Result<(), OwnershipError> {
        let mut is_due = false;
        let mut is_doubted = false;
        for request in requests {
            match request {
                LogRequest::Append(append) => {
                    if let Some(last) = append.entries.last().filter(|_| !append.are_dispensable) {
                        self.snapshots.note_change(AppliedIndex(last.id.index));
                        is_due = true;
                    }
                    self.unwritten.append(&mut append.entries);
                }
                LogRequest::Flush(_) => is_due = true,
                LogRequest::Confirm(_) => is_doubted = true,
                LogRequest::Close(_) => {}
            }
        }
        let now = self.tenure.parts.clock.now();
        let before = std::mem::replace(&mut self.last_step, now);
        if now.0.saturating_sub(before.0) >= OWNER_SUSPENSION_MS_MIN {
            return Err(OwnershipError::Suspended);
        }
        if is_due || bytes_of(&self.unwritten) >= DISPENSABLE_BYTES_MAX {
            while !self.unwritten.is_empty() {
                self.write_piece().await?;
            }
        } else if is_doubted {
            // While the store is away, this process's state is the newest that it can know.
            if let Err(OwnershipError::Superseded) = self.tenure.confirm().await {
                return Err(OwnershipError::Superseded);
            }
        }
        Ok(())
    }

    /// Makes the first unwritten entries durable. It repeats the same piece until the store has answered.
    async fn write_piece(&mut self) -> Result<(), OwnershipError> {
        let mut bytes = 0;
        let fitting = self.unwritten.iter().take_while(|entry| {
            let has_room = bytes < OWNER_PIECE_BYTES;
            bytes += entry.usual_length();
            has_room
        });
        let count = fitting.count();
        let entries: Vec<Entry> = self.unwritten.drain(..count).collect();
        let give_up_at = Instant::now() + OWNER_OUTAGE_MAX;
        let mut back_off = BackOff::new(self.tenure.parts.random.clone());
        while let Err(error) = self.attempt(&entries).await {
            if !may_pass(&error) || Instant::now() >= give_up_at {
                return Err(error);
            }
            tracing::warn!(%error, "cannot write the log to the bucket; retrying");
            delay(back_off.next_pause()).await;
        }
        self.last_write = Instant::now();
        self.snapshots.note_piece(&entries);
        Ok(())
    }

    async fn attempt(&mut self, entries: &[Entry]) -> Result<(), OwnershipError> {
        let first = self.tenure.durable_entry() + 1;
        assert_eq!(entries[0].id.index, first, "the log in the bucket has no gap");
        self.tenure.hold().await?;
        let piece = self.writer.write_piece(first, entries.to_vec()).await?;
        if piece.entries != entries {
            return Err(OwnershipError::Superseded);
        }
        self.tenure.hold().await?;
        self.tenure.note_durable(piece.end() - 1);
        Ok(())
    }

    /// Renews the claim of an owner that is in use, and releases that of an idle one.
    async fn tend_claim(&mut self) -> Result<(), OwnershipError> {
        if (self.is_in_use)() {
            return self.tenure.hold().await;
        }
        if self.tenure.is_held() && self.last_write.elapsed() >= OWNER_IDLE_AFTER {
            return self.tenure.release(false).await;
        }
        if self.last_look.elapsed() >= OWNER_WATCH_STEP {
            self.last_look = Instant::now();
            self.tenure.confirm().await?;
        }
        Ok(())
    }
}

impl LogRequest {
    fn answer(self, result: io::Result<()>) {
        match self {
            Self::Append(append) => (append.on_durable)(result),
            // A failure drops the sender.
            Self::Confirm(done) | Self::Flush(done) | Self::Close(done) => {
                drop(result.map(|()| done.send(())));
            }
        }
    }
}

fn bytes_of(entries: &[Entry]) -> usize {
    entries.iter().map(Entry::usual_length).sum()
}

/// Whether the same request can succeed later. A credential that has expired is denied until its renewal.
fn may_pass(error: &OwnershipError) -> bool {
    let OwnershipError::Archive(ArchiveError::Store(error)) = error else { return false };
    !matches!(error.kind(), StoreErrorKind::Invalid | StoreErrorKind::Internal)
}

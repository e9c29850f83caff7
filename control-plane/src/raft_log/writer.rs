//! The task that writes the log.
//!
//! It has a thread of its own, because every acknowledgement waits for it. On the runtime's threads
//! for blocking work it would queue behind other blocked calls, such as those to an object store whose
//! mount hangs. Journal calls block the thread, and no other task runs on it.

use std::io;
use std::sync::Arc;

use ottla_env::{VitalTasks, block_thread};
use ottla_telemetry::Metrics;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use super::journal::{Journal, WrittenBatch};
use super::log::{QueuedWrite, RaftLogInner};
use crate::limits::{LOG_BATCH_WRITES, LOG_IDLE};

/// The handle of the running task, which ends when it is stopped or when every handle of the log is
/// gone.
#[derive(Debug)]
pub struct LogWriter {
    stop: oneshot::Sender<()>,
    /// Closed when the task has ended.
    ended: oneshot::Receiver<()>,
}

impl LogWriter {
    /// Makes all queued writes durable and ends the task. Later writes are refused.
    pub async fn stop(self) {
        // Fails when the task has ended already.
        let _ = self.stop.send(());
        // Nothing is ever sent: the task drops the other end, also when it panics.
        let _ = self.ended.await;
    }
}

/// The next step of the task.
enum WriterStep {
    /// Write the batch that was received.
    Write,
    /// Mark how far the log is durable.
    Mark,
    /// Write the last batch and end.
    End,
}

/// The task's own data.
pub(super) struct LogWriterTask {
    log: Arc<RaftLogInner>,
    journal: Journal,
    metrics: Arc<Metrics>,
    /// Whether anything was written. A log that was only opened stays as it is.
    in_use: bool,
}

impl LogWriterTask {
    pub(super) fn new(log: Arc<RaftLogInner>, journal: Journal, metrics: Arc<Metrics>) -> Self {
        Self { log, journal, metrics, in_use: false }
    }

    /// Starts the task.
    ///
    /// # Errors
    /// When the system grants no thread, or no timer.
    pub(super) fn start(
        self,
        queue: mpsc::Receiver<QueuedWrite>,
        vital: &VitalTasks,
    ) -> io::Result<LogWriter> {
        let (stop, stopped) = oneshot::channel();
        let (at_end, ended) = oneshot::channel();
        vital.spawn_thread("the Raft log writer", "raft-log", async move {
            let _at_end: oneshot::Sender<()> = at_end;
            self.run(queue, stopped).await;
        })?;
        Ok(LogWriter { stop, ended })
    }

    async fn run(mut self, mut queue: mpsc::Receiver<QueuedWrite>, stopped: oneshot::Receiver<()>) {
        let mut stopped = Some(stopped);
        let mut batch = Vec::with_capacity(LOG_BATCH_WRITES);
        loop {
            match self.next(&mut queue, &mut stopped, &mut batch).await {
                WriterStep::Write => {
                    self.in_use = true;
                    self.write(&mut batch).await;
                }
                WriterStep::Mark => {
                    let marked = self.with_journal(Journal::write_marker);
                    // A failure is remembered; nobody waits for a marker.
                    let _ = self.publish(marked.map(|()| WrittenBatch::default()));
                }
                WriterStep::End => {
                    self.write(&mut batch).await;
                    if self.in_use {
                        // Zeros that stay do no harm.
                        let _ = self.with_journal(Journal::remove_zeros);
                    }
                    return;
                }
            }
        }
    }

    /// Waits for writes, or until the log is idle with a marker due.
    async fn next(
        &self,
        queue: &mut mpsc::Receiver<QueuedWrite>,
        stopped: &mut Option<oneshot::Receiver<()>>,
        batch: &mut Vec<QueuedWrite>,
    ) -> WriterStep {
        let (committed, has_failed) = {
            let state = self.log.lock();
            (state.committed, state.failure.is_some())
        };
        let marker_due = self.in_use && self.journal.marker_due(committed);
        let idle = async {
            if marker_due && !has_failed {
                sleep_until(Instant::now() + LOG_IDLE).await;
            } else {
                std::future::pending::<()>().await;
            }
        };
        let is_stopped = async {
            match stopped.as_mut() {
                Some(stopped) => stopped.await.is_ok(),
                None => std::future::pending().await,
            }
        };
        let received = tokio::select! {
            biased;
            is_stopped = is_stopped => {
                // A handle that was dropped without a stop: the log works as long as it is used.
                *stopped = None;
                if is_stopped {
                    queue.close();
                }
                queue.recv_many(batch, LOG_BATCH_WRITES).await
            }
            received = queue.recv_many(batch, LOG_BATCH_WRITES) => received,
            () = idle => return WriterStep::Mark,
        };
        if received == 0 { WriterStep::End } else { WriterStep::Write }
    }

    /// Makes a batch durable and notifies its callers.
    async fn write(&mut self, batch: &mut Vec<QueuedWrite>) {
        let (writes, callbacks): (Vec<_>, Vec<_>) =
            batch.drain(..).map(|queued| (queued.write, queued.on_durable)).unzip();
        let result = block_thread(|| self.with_journal(|journal| journal.write(&writes))).await;
        let result = self.publish(result);
        for on_durable in callbacks {
            on_durable(result.as_ref().copied().map_err(copy_error));
        }
    }

    /// Calls the journal, unless it has failed before.
    fn with_journal<T>(
        &mut self,
        call: impl FnOnce(&mut Journal) -> io::Result<T>,
    ) -> io::Result<T> {
        let committed = {
            let state = self.log.lock();
            state.check()?;
            state.committed
        };
        self.journal.note_committed(committed);
        call(&mut self.journal)
    }

    /// Makes the places of written entries known to readers, and an error to every later caller.
    fn publish(&self, result: io::Result<WrittenBatch>) -> io::Result<()> {
        let written = match result {
            Ok(written) => written,
            Err(error) => return Err(self.fail(&error)),
        };
        let mut state = self.log.lock();
        for entry in &written.entries {
            state.entries.set_frame(entry.index, entry.serial, entry.frame);
        }
        state.entries.shrink_cache();
        if state.segments != self.journal.segments() {
            state.segments = self.journal.segments().to_vec();
        }
        let bytes: u64 = state.segments.iter().map(|span| span.end - span.start).sum();
        drop(state);
        let raft = &self.metrics.raft;
        raft.log_bytes.set(i64::try_from(bytes).unwrap_or(i64::MAX));
        if !written.entries.is_empty() {
            raft.fsync_seconds.time(written.sync_time);
            raft.sync_entries.observe(written.entries.len() as f64);
        }
        if written.filled_segment {
            self.log.segments_filled.send_modify(|filled| *filled += 1);
        }
        Ok(())
    }

    /// Remembers the first error, in words for an operator, and returns it.
    fn fail(&self, error: &io::Error) -> io::Error {
        let mut state = self.log.lock();
        if let Err(first) = state.check() {
            return first;
        }
        let place = self.log.directory.describe("");
        let message = match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => format!(
                "the disk of the Raft log in {place} is full ({error}): free space and restart this \
                 node"
            ),
            _ => format!(
                "writing the Raft log in {place} failed ({error}): the state on disk is unknown \
                 until it is read again, so this node stops writing; restart it"
            ),
        };
        tracing::error!("{message}");
        state.failure = Some((error.kind(), message.clone()));
        io::Error::new(error.kind(), message)
    }
}

fn copy_error(error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), error.to_string())
}

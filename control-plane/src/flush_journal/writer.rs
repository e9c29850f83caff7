//! The task of a journal. Flushes that arrive during a sync share the next one.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use ottla_control_api::{CallError, HeldBatches};
use ottla_env::{delay, spawn_blocking};
use ottla_format::staged::FlushPlace;
use ottla_model::{BrokerAuthor, ObjectSeq};
use ottla_telemetry::Metrics;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use super::JournalContent;
use super::files::{JournalFiles, JournalPlace};
use super::limits::{FAILURE_REPORTED, FILE_AGE_MAX, UPKEEP_INTERVAL, WAITING_FLUSHES_MAX};
use crate::state::State;

/// Batches on their way to the disk.
#[derive(Debug)]
pub(super) struct WaitingFlush {
    pub batches: HeldBatches,
    pub result: oneshot::Sender<Result<(), CallError>>,
    /// Its part of the bound on the queue.
    pub _room: OwnedSemaphorePermit,
}

/// The owner of the files, and the reader of the queue before them.
#[derive(Debug)]
pub(crate) struct JournalWriter {
    /// `None` while a thread works on them.
    files: Option<JournalFiles>,
    waiting: mpsc::Receiver<WaitingFlush>,
    content: Arc<JournalContent>,
    /// The last warning about the disk.
    warned: Option<Instant>,
    /// The time of the last write, if it has failed and is still reported.
    failed: Option<Instant>,
}

impl JournalWriter {
    pub(super) fn new(
        place: JournalPlace,
        waiting: mpsc::Receiver<WaitingFlush>,
        content: Arc<JournalContent>,
    ) -> Self {
        let files = Some(JournalFiles::new(place, Arc::clone(&content)));
        Self { files, waiting, content, warned: None, failed: None }
    }

    /// Runs until it is dropped. `state` copies this controller's applied state.
    pub async fn run(mut self, state: impl Fn() -> State, metrics: Arc<Metrics>) {
        while !self.files().is_recovered() {
            let has_failed = self.on_disk(JournalFiles::recover).await.is_err();
            metrics.inline().journal_failing.set(has_failed.into());
            if has_failed {
                delay(FILE_AGE_MAX).await;
            }
        }
        let mut group = Vec::new();
        let mut upkeep_at = Instant::now() + UPKEEP_INTERVAL;
        loop {
            let is_idle = self.failed.is_none()
                && self.files().is_empty()
                && self.content.recent.lock().is_empty();
            tokio::select! {
                biased;
                () = sleep_until(upkeep_at), if !is_idle => {
                    self.free_files(&state());
                    self.content.recent.lock().expire();
                    if self.files().has_old() {
                        // The next upkeep tries again.
                        drop(self.on_disk(JournalFiles::remove_old).await);
                    }
                    self.failed.take_if(|failed| failed.elapsed() >= FAILURE_REPORTED);
                    metrics.inline().journal_failing.set(self.failed.is_some().into());
                    metrics.inline().journal_bytes.set(self.files().bytes().cast_signed());
                    upkeep_at = Instant::now() + UPKEEP_INTERVAL;
                }
                count = self.waiting.recv_many(&mut group, WAITING_FLUSHES_MAX) => {
                    if count == 0 {
                        return;
                    }
                    if self.files().needs_file() {
                        self.free_files(&state());
                    }
                    self.write(std::mem::take(&mut group)).await;
                }
                () = self.content.has_recent.notified(), if is_idle => {}
            }
        }
    }

    fn files(&mut self) -> &mut JournalFiles {
        self.files.as_mut().expect("each call returns the files")
    }

    /// I-KEPT: a flush is freed once it is decided, and no extent refers to it or to an earlier one of its author.
    fn free_files(&mut self, state: &State) {
        let mut first_staged: BTreeMap<BrokerAuthor, ObjectSeq> = BTreeMap::new();
        for FlushPlace { author, seq, .. } in
            state.staged_extents().map(|extent| extent.batch.place)
        {
            first_staged.entry(author).or_insert(seq);
        }
        self.files().free(|author, last| {
            state.has_decided_flushes(author, last)
                && first_staged.get(&author).is_none_or(|first| *first > last)
        });
    }

    async fn write(&mut self, group: Vec<WaitingFlush>) {
        let content = Arc::clone(&self.content);
        // The receipts leave from the thread of the sync, which saves a wake-up.
        let writing = move |files: &mut JournalFiles| {
            let written = files.write(group.iter().map(|flush| &flush.batches));
            for WaitingFlush { batches: HeldBatches { author, seq, batches }, result, .. } in group
            {
                let mut recent = content.recent.lock();
                for batch in batches {
                    let place = FlushPlace { author, seq, index: batch.index };
                    recent.insert(place, batch.checksum, batch.bytes);
                }
                drop(recent);
                let refused =
                    |error| CallError::Unavailable(format!("the journal is not written: {error}"));
                // The broker may be gone.
                let _ = result.send(written.as_ref().copied().map_err(refused));
            }
            written
        };
        self.failed = self.on_disk(writing).await.is_err().then(Instant::now);
    }

    /// Runs a call on a thread that may block, and reports its error.
    async fn on_disk(
        &mut self,
        call: impl FnOnce(&mut JournalFiles) -> io::Result<()> + Send + 'static,
    ) -> io::Result<()> {
        let mut files = self.files.take().expect("each call returns the files");
        let called = spawn_blocking(move || (call(&mut files), files)).await;
        let (result, files) = match called {
            Ok(called) => called,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime ends.
            Err(_) => std::future::pending().await,
        };
        self.files = Some(files);
        if let Err(error) = &result
            && self.warned.is_none_or(|warned| warned.elapsed() >= FILE_AGE_MAX)
        {
            self.warned = Some(Instant::now());
            tracing::warn!(
                %error,
                "this controller's journal takes no records; the brokers of its zone send them \
                 through the Raft log, which costs more traffic between zones"
            );
        }
        result
    }
}

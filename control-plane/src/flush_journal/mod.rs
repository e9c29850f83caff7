//! A controller's journal: the [staged](ottla_format::staged) batches that it holds for brokers.
//!
//! | Module | Is |
//! | --- | --- |
//! | `files` | the batches on disk |
//! | `writer` | the task that writes them, and frees them (I-KEPT) |
//! | `recent` | the newest ones in memory |
//! | `reader` | the search for a batch, here and at the other controllers |
//!
//! The journal is no part of Raft. When its disk fails or is full, it refuses batches, and brokers put them into log entries.

mod files;
mod limits;
mod reader;
mod recent;
#[cfg(test)]
mod tests;
mod writer;

use std::sync::Arc;

use bytes::Bytes;
use ottla_control_api::{CallError, CallFuture, HeldBatches, JournalReceipt};
use ottla_env::spawn_blocking;
use ottla_format::checksum::crc32c_of;
use ottla_format::staged::StagedBatch;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, mpsc, oneshot};

use files::FileIndex;
use limits::{WAITING_BYTES_MAX, WAITING_FLUSHES_MAX};
use recent::RecentBatches;
use writer::WaitingFlush;

pub(crate) use files::JournalPlace;
pub(crate) use reader::{ControllerAddress, FoundBatches, JournalReader};
pub(crate) use writer::JournalWriter;

/// The way to write batches to a journal, and to read them. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct FlushJournal {
    /// This controller's Raft id.
    holder: u64,
    queue: mpsc::Sender<WaitingFlush>,
    /// The bytes that may still enter the queue.
    room: Arc<Semaphore>,
    content: Arc<JournalContent>,
}

/// The batches that readers find.
#[derive(Debug, Default)]
struct JournalContent {
    /// `None` while the files are not read, and after the stop.
    index: Mutex<Option<FileIndex>>,
    recent: Mutex<RecentBatches>,
    /// Tells an idle writer that there are recent batches to expire.
    has_recent: Notify,
}

impl FlushJournal {
    /// The journal of the controller with this Raft id, and its task.
    pub fn new(holder: u64, place: JournalPlace) -> (Self, JournalWriter) {
        let (queue, waiting) = mpsc::channel(WAITING_FLUSHES_MAX);
        let content = Arc::<JournalContent>::default();
        let writer = JournalWriter::new(place, waiting, Arc::clone(&content));
        let room = Arc::new(Semaphore::new(WAITING_BYTES_MAX));
        (Self { holder, queue, room, content }, writer)
    }

    /// This controller's Raft id.
    pub fn holder(&self) -> u64 {
        self.holder
    }

    /// Queues batches for the disk. The receipt follows their sync.
    pub fn hold(&self, batches: HeldBatches) -> CallFuture<JournalReceipt> {
        let synced = self.enqueue(batches);
        let holder = self.holder;
        Box::pin(async move {
            synced?.await.map_err(|_| CallError::ShuttingDown)??;
            Ok(JournalReceipt { holder })
        })
    }

    fn enqueue(
        &self,
        batches: HeldBatches,
    ) -> Result<oneshot::Receiver<Result<(), CallError>>, CallError> {
        if batches.batches.iter().any(|batch| crc32c_of(&batch.bytes) != batch.checksum) {
            return Err(CallError::Unavailable("a batch was damaged on its way".to_owned()));
        }
        let behind = || CallError::Unavailable("the journal is behind".to_owned());
        let bytes = u32::try_from(batches.bytes()).map_err(|_| behind())?;
        let room = Arc::clone(&self.room).try_acquire_many_owned(bytes).map_err(|_| behind())?;
        let (result, synced) = oneshot::channel();
        self.queue.try_send(WaitingFlush { batches, result, _room: room }).map_err(|_| behind())?;
        Ok(synced)
    }

    /// The bytes of a batch, if they are in memory.
    pub fn recent(&self, batch: &StagedBatch) -> Option<Bytes> {
        self.content.recent.lock().get(batch)
    }

    /// Keeps the verified bytes of a batch of another journal in memory.
    fn add_pulled(&self, batch: &StagedBatch, bytes: Bytes) {
        self.content.recent.lock().insert(batch.place, batch.checksum, bytes);
        self.content.has_recent.notify_one();
    }

    /// The verified bytes of batches, in their order. `None`: this journal does not have one.
    ///
    /// # Errors
    /// When that is not known.
    pub async fn read(&self, batches: &[StagedBatch]) -> Result<Vec<Option<Bytes>>, CallError> {
        let mut found: Vec<Option<Bytes>> =
            batches.iter().map(|batch| self.recent(batch)).collect();
        let mut on_disk = Vec::new();
        {
            let index = self.content.index.lock();
            let closed = || CallError::Unavailable("the journal is not open".to_owned());
            let index = index.as_ref().ok_or_else(closed)?;
            for (at, batch) in batches.iter().enumerate().filter(|(at, _)| found[*at].is_none()) {
                on_disk.extend(index.get(&batch.place).map(|stored| (at, *batch, stored.clone())));
            }
        }
        if on_disk.is_empty() {
            return Ok(found);
        }
        let reading = spawn_blocking(move || {
            for (at, batch, stored) in on_disk {
                found[at] = stored.read(&batch)?;
            }
            Ok(found)
        });
        let read = reading.await.unwrap_or_else(|error| Err(std::io::Error::other(error)));
        read.map_err(|error| CallError::Unavailable(format!("cannot read the journal: {error}")))
    }
}

//! The accumulator: the open buffer, full buffers behind it, and the checks at the entrance.
//!
//! All producers share its lock, so each call is short: pushes and comparisons, no sorting, no
//! hashing, no I/O. It is plain data; the caller passes the time.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ottla_model::PartitionId;
use ottla_wire::verify::VerifiedBatch;
use tokio::time::Instant;

use super::buffer::{BatchPayload, Buffer, ConnectionId, PendingBatch};
use super::failed_producers::{FailedProducers, SharedFailedProducers};
use super::progress::WriterEnd;
use super::ticket::{AppendError, OutcomeSender};
use crate::budget::Reservation;
use crate::limits::{OBJECT_BATCHES_MAX, PIPELINE_FULL, SEAL_BYTES_WORTHWHILE};

/// Batches of one Produce request, all of them validated.
#[derive(Debug)]
pub struct AppendRequest {
    /// When the request was received: its time-out counts from here. The flush deadlines do not,
    /// because the check of compressed records comes before the buffer and may wait.
    pub arrival: Instant,
    /// The request's own time-out. [`AppendTicket`](super::AppendTicket) extends a short one.
    pub timeout: Duration,
    /// The connection that it came from.
    pub connection: ConnectionId,
    /// How many produce requests of that connection wait for their response, this one included.
    /// Kept up to date by the connection.
    pub pending_produces: Arc<AtomicU32>,
    /// The frame's bytes in the budget.
    pub reservation: Option<Reservation>,
    /// The batches, in the order of the request.
    pub batches: Vec<AppendBatch>,
}

/// One record batch for a partition.
#[derive(Debug)]
pub struct AppendBatch {
    /// Its partition. The topic id is bound here, for good.
    pub partition: PartitionId,
    /// Its bytes, with the verified facts about them.
    pub batch: VerifiedBatch,
    /// The topic's own linger.
    pub linger: Option<Duration>,
}

/// See the module's essay.
#[derive(Debug)]
pub(crate) struct Accumulator {
    size_max: usize,
    linger: Duration,
    /// `Some`: no batch is accepted any more.
    end: Option<WriterEnd>,
    pub is_draining: bool,
    /// No batch is accepted meanwhile.
    pub is_session_overdue: bool,
    /// Commits keep failing. No batch is accepted meanwhile.
    pub is_stalled: bool,
    failed: SharedFailedProducers,
    open: Buffer,
    /// Oldest first. Bounded by the byte budget.
    full: VecDeque<Buffer>,
    /// The open buffer is worth a PUT, and all its connections had full pipelines when last looked
    /// at.
    has_full_pipelines: bool,
}

/// The accumulator behind the lock that producers share.
#[derive(Clone, Debug)]
pub(crate) struct SharedAccumulator(Arc<Mutex<Accumulator>>);

/// The effects of an append.
#[derive(Debug, Default)]
pub(crate) struct Appended {
    /// The seal decision has new facts: the writer's task looks at them.
    pub wakes_writer: bool,
    /// Bytes that went into a buffer.
    pub bytes: usize,
    /// Records that went into a buffer.
    pub records: u64,
    /// Batches that were not accepted. Their errors are sent outside of the lock.
    pub rejected: Vec<(OutcomeSender, AppendError)>,
}

impl SharedAccumulator {
    pub(crate) fn new(accumulator: Accumulator) -> Self {
        Self(Arc::new(Mutex::new(accumulator)))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Accumulator> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Accumulator {
    /// Empty and open.
    pub(crate) fn new(size_max: usize, linger: Duration, failed: SharedFailedProducers) -> Self {
        Self {
            size_max,
            linger,
            end: None,
            is_draining: false,
            is_session_overdue: false,
            is_stalled: false,
            failed,
            open: Buffer::default(),
            full: VecDeque::new(),
            has_full_pipelines: false,
        }
    }

    /// Adds the batches of a request, each with the sender of its outcome.
    pub(crate) fn append(
        &mut self,
        request: AppendRequest,
        senders: impl Iterator<Item = OutcomeSender>,
        now: Instant,
    ) -> Appended {
        let AppendRequest { connection, pending_produces, reservation, batches, .. } = request;
        let reservation = reservation.map(Arc::new);
        let mut appended = Appended::default();
        let failed = self.failed.clone();
        let mut failed = failed.lock();
        for (batch, sender) in batches.into_iter().zip(senders) {
            let AppendBatch { partition, batch, linger } = batch;
            let producer = batch.producer();
            let bytes = batch.bytes().clone();
            if let Some(error) = self.refusal(producer.is_some()) {
                failed.record_rejected(partition, producer, now);
                appended.rejected.push((sender, error));
                continue;
            }
            if !failed.admit(partition, producer, now) {
                appended.rejected.push((sender, AppendError::NotStored));
                continue;
            }
            if !self.open.is_empty() && self.open.bytes + bytes.len() > self.size_max {
                self.close_open_buffer();
                appended.wakes_writer = true;
            }
            let deadline = now + linger.unwrap_or(self.linger);
            appended.wakes_writer |= self.open.deadline.is_none_or(|earliest| deadline < earliest);
            appended.bytes += bytes.len();
            appended.records += u64::from(batch.record_count());
            let pending = PendingBatch {
                partition,
                length: bytes.len() as u32,
                last_offset_delta: batch.last_offset_delta(),
                max_timestamp: batch.max_timestamp(),
                producer,
                sender: Some(sender),
            };
            let payload = BatchPayload {
                partition,
                records: batch.record_count(),
                crc: batch.crc(),
                bytes,
                producer,
                _reservation: reservation.clone(),
            };
            self.open.push(payload, pending, now, deadline);
            self.open.add_connection(connection, &pending_produces);
            if self.open.batches.len() >= OBJECT_BATCHES_MAX {
                self.close_open_buffer();
                appended.wakes_writer = true;
            }
        }
        self.open.requests += usize::from(!self.open.is_empty());
        appended.wakes_writer |= self.open.bytes >= self.size_max;
        appended.wakes_writer |= self.finds_full_pipelines(&pending_produces);
        appended
    }

    /// Whether a batch would be committed only after its client has given up.
    pub(crate) fn is_blocked(&self) -> bool {
        self.is_session_overdue || self.is_stalled
    }

    /// The error of every new batch, while none is accepted.
    fn refusal(&self, is_idempotent: bool) -> Option<AppendError> {
        match (self.is_blocked(), is_idempotent) {
            // librdkafka counts a retry for each "not stored", and its back-off overflows at the 26th. An idempotent
            // producer then fails for good. It counts none for an error that sends it to another broker.
            (true, true) => Some(AppendError::Fenced),
            (true, false) => Some(AppendError::NotStored),
            (false, _) => self.end.map(WriterEnd::error),
        }
    }

    /// Looks at all connections only when the one that just appended has a full pipeline itself.
    fn finds_full_pipelines(&mut self, just_appended: &AtomicU32) -> bool {
        if self.has_full_pipelines
            || self.open.bytes < SEAL_BYTES_WORTHWHILE
            || just_appended.load(Ordering::Relaxed) < PIPELINE_FULL
        {
            return false;
        }
        self.has_full_pipelines = self.open.has_full_pipelines();
        self.has_full_pipelines
    }

    fn close_open_buffer(&mut self) {
        let next = Buffer::with_capacity_of(&self.open);
        self.full.push_back(std::mem::replace(&mut self.open, next));
        self.has_full_pipelines = false;
    }

    /// Removes the oldest buffer, to become an object.
    pub(crate) fn pop_oldest(&mut self) -> Option<Buffer> {
        if self.full.is_empty() && !self.open.is_empty() {
            self.close_open_buffer();
        }
        self.full.pop_front()
    }

    /// Removes the senders of batches that cannot be stored any more because a predecessor failed,
    /// in arrival order. The batches stay in their buffers until these are sealed.
    pub(crate) fn remove_successors_of_failed(&mut self, now: Instant) -> Vec<OutcomeSender> {
        let Self { failed, full, open, .. } = self;
        let batches = full.iter_mut().chain([open]).flat_map(|buffer| &mut buffer.batches);
        remove_not_admitted(&mut failed.lock(), batches, now)
    }

    /// Accepts no batch any more, and removes all buffers.
    pub(crate) fn close(&mut self, end: WriterEnd) -> Vec<Buffer> {
        self.end = Some(end);
        std::iter::from_fn(|| self.pop_oldest()).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.open.is_empty() && self.full.is_empty()
    }

    /// Whether a full buffer waits behind the open one.
    pub(crate) fn has_full_buffer(&self) -> bool {
        !self.full.is_empty()
    }

    /// Whether all batches are of one request.
    pub(crate) fn has_one_request(&self) -> bool {
        self.open.requests == 1 && self.full.is_empty()
    }

    pub(crate) fn open_bytes(&self) -> usize {
        self.open.bytes
    }

    /// The earliest deadline in the open buffer.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.open.deadline
    }

    pub(crate) fn has_full_pipelines(&self) -> bool {
        self.has_full_pipelines
    }
}

/// Removes the senders of those batches that the failed producers do not admit, in order. Batches
/// whose outcome was sent are skipped: they are left out already.
pub(crate) fn remove_not_admitted<'a>(
    failed: &mut FailedProducers,
    batches: impl Iterator<Item = &'a mut PendingBatch>,
    now: Instant,
) -> Vec<OutcomeSender> {
    batches
        .filter(|batch| batch.sender.is_some())
        .filter_map(|batch| {
            let is_admitted = failed.admit(batch.partition, batch.producer, now);
            if is_admitted { None } else { batch.sender.take() }
        })
        .collect()
}

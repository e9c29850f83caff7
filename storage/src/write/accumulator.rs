//! The accumulator: the open buffer, full buffers behind it, the inline queue, and the checks at the entrance.
//!
//! All producers share its lock, so each call is short: pushes, comparisons and look-ups,
//! no I/O. It is plain data; the caller passes the time.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use ottla_control_api::topic_configs::WriteClass;
use ottla_format::command::BatchTransaction;
use ottla_model::{ClientKey, PartitionId};
use ottla_wire::verify::VerifiedBatch;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::buffer::{BatchPayload, Buffer, ConnectionId, PendingBatch};
use super::expiry::{ClientWait, Expiry, NewerEpochs};
use super::failed_producers::{FailedProducers, SharedFailedProducers};
use super::inline::queue::{InlineQueue, QueuedBatch, SealedBatches};
use super::order::OrderKey;
use super::progress::WriterEnd;
use super::seal::route::{InlineAccess, RouteFacts, RoutePolicy};
use super::ticket::{AppendError, AppendResult, OutcomeSender};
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
    /// Whether the client waits for a response.
    pub wait: ClientWait,
    /// The client, which has a share of the inline budget.
    pub client: ClientKey,
    /// The terms on which its batches may go inline.
    pub inline: InlineAccess,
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
    /// The routes that it may take.
    pub class: WriteClass,
    /// Its transaction, exactly when it is transactional.
    pub transaction: Option<BatchTransaction>,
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
    epochs: NewerEpochs,
    open: Buffer,
    /// Oldest first. Bounded by the byte budget.
    full: VecDeque<Buffer>,
    inline: InlineQueue,
    /// The most inline flushes in flight that a request has permitted.
    pub inline_window: usize,
    routes: RoutePolicy,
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
        self.0.lock()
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
            epochs: NewerEpochs::default(),
            open: Buffer::default(),
            full: VecDeque::new(),
            inline: InlineQueue::default(),
            inline_window: 1,
            routes: RoutePolicy::default(),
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
        let AppendRequest { client, inline: access, connection, pending_produces, .. } = request;
        self.inline_window = self.inline_window.max(access.window);
        let reservation = request.reservation.map(Arc::new);
        let late = matches!(request.wait, ClientWait::Over).then_some(AppendError::NotStored);
        let mut appended = Appended::default();
        let mut is_buffered = false;
        let failed = self.failed.clone();
        let mut failed = failed.lock();
        for (batch, sender) in request.batches.into_iter().zip(senders) {
            let AppendBatch { partition, batch, linger, class, transaction } = batch;
            let producer = batch.producer();
            if let Some(producer) = producer.filter(|_| transaction.is_none()) {
                self.epochs.note(partition, producer);
            }
            if let Some(error) = self.refusal(producer.is_some()).or(late) {
                failed.record_rejected(partition, producer, now);
                appended.rejected.push((sender, error));
                continue;
            }
            if !failed.admit(partition, producer, now) {
                appended.rejected.push((sender, AppendError::NotStored));
                continue;
            }
            let (length, queued) = (batch.bytes().len(), self.inline.cost());
            appended.bytes += length;
            appended.records += u64::from(batch.record_count());
            let payload = BatchPayload::new(partition, &batch, reservation.clone());
            let pending = PendingBatch::new(partition, (&batch, transaction), connection, sender);
            let deadline = now + linger.unwrap_or(self.linger);
            let key = OrderKey::of(&pending);
            let facts = RouteFacts { access, class, client, connection, length, queued };
            let Self { routes, full, open, .. } = self;
            let follows_buffer = || full.iter_mut().chain([open]).any(|one| one.has_key(key));
            if routes.admits(&facts, follows_buffer, now) {
                let (pending_produces, arrived) = (pending_produces.clone(), now);
                let class = access.share_class(class);
                let batch =
                    QueuedBatch { payload, pending, class, pending_produces, arrived, deadline };
                self.inline.push(batch);
                appended.wakes_writer = true;
                continue;
            }
            let predecessors = self.inline.remove(key);
            appended.wakes_writer |= !predecessors.is_empty();
            self.buffer_queued(predecessors);
            appended.wakes_writer |=
                self.buffer((payload, pending), &pending_produces, (now, deadline));
            is_buffered = true;
        }
        self.open.requests += usize::from(is_buffered && !self.open.is_empty());
        appended.wakes_writer |= self.open.bytes >= self.size_max;
        appended.wakes_writer |= self.finds_full_pipelines(&pending_produces);
        appended
    }

    /// Adds a batch to the open buffer, with its arrival and its deadline. Returns whether the seal decision has new facts.
    fn buffer(
        &mut self,
        (payload, pending): (BatchPayload, PendingBatch),
        pending_produces: &Arc<AtomicU32>,
        (arrived, deadline): (Instant, Instant),
    ) -> bool {
        if !self.open.is_empty() && self.open.bytes + payload.bytes.len() > self.size_max {
            self.close_open_buffer();
        }
        let is_earliest = self.open.deadline.is_none_or(|earliest| deadline < earliest);
        self.open.push((payload, pending), pending_produces, (arrived, deadline));
        let is_full = self.open.batches.len() >= OBJECT_BATCHES_MAX;
        if is_full {
            self.close_open_buffer();
        }
        is_earliest || is_full
    }

    /// Moves batches from the inline route to the open buffer.
    fn buffer_queued(&mut self, batches: Vec<QueuedBatch>) {
        for QueuedBatch { payload, pending, pending_produces, arrived, deadline, .. } in batches {
            self.buffer((payload, pending), &pending_produces, (arrived, deadline));
            self.open.requests += usize::from(!self.open.is_empty());
        }
    }

    /// The cost of the batches that wait for an inline flush.
    pub(crate) fn inline_cost(&self) -> usize {
        self.inline.cost()
    }

    /// Removes the batches of the next inline flush. `must_wait`: an undecided object has this key. Also returns whether
    /// others went into the open buffer.
    pub(crate) fn seal_inline(
        &mut self,
        must_wait: impl FnMut(OrderKey) -> bool,
    ) -> (Vec<QueuedBatch>, bool) {
        let SealedBatches { inline, for_buffer } = self.inline.seal(must_wait);
        let has_buffered = !for_buffer.is_empty();
        self.buffer_queued(for_buffer);
        (inline, has_buffered)
    }

    /// Makes the batches of declined flushes the oldest buffer, and pauses the inline route.
    pub(crate) fn buffer_declined(&mut self, batches: Vec<QueuedBatch>, now: Instant) {
        let mut buffer = Buffer::default();
        for QueuedBatch { payload, pending, pending_produces, arrived, deadline, .. } in batches {
            buffer.push((payload, pending), &pending_produces, (arrived, deadline));
        }
        self.full.push_front(buffer);
        let queued = self.inline.remove_all();
        self.buffer_queued(queued);
        self.routes.pause(now);
    }

    /// Whether the oldest buffer has one of these keys.
    pub(crate) fn oldest_has(&mut self, mut keys: impl Iterator<Item = OrderKey>) -> bool {
        let oldest = self.full.front_mut().unwrap_or(&mut self.open);
        !oldest.is_empty() && keys.any(|key| oldest.has_key(key))
    }

    /// Whether a batch that waits for the inline route belongs to a request that does not wait any more. Buffers do
    /// while `is_flush_undecided`.
    pub(crate) fn has_timed_out_batch(&mut self, is_flush_undecided: bool) -> bool {
        let mut buffered = self.full.iter().chain([&self.open]).flat_map(|one| &one.batches);
        (is_flush_undecided && buffered.any(PendingBatch::has_timed_out))
            || self.inline.batches().any(|batch| batch.has_timed_out())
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
        let Self { failed, full, open, inline, .. } = self;
        let batches = full.iter_mut().chain([open]).flat_map(|buffer| &mut buffer.batches);
        remove_not_admitted(&mut failed.lock(), batches.chain(inline.batches()), now)
    }

    /// The test for expired batches.
    pub(crate) fn expiry(&self, now: Instant) -> Expiry {
        Expiry { now, epochs: self.epochs.clone() }
    }

    /// Whether an expired batch waits for the next inline flush.
    pub(crate) fn has_expired_inline(&mut self, expiry: &Expiry) -> bool {
        self.inline.batches().any(|batch| expiry.covers(batch))
    }

    /// Removes the senders of expired batches and of their successors: among `sealed` ones, and then here.
    pub(crate) fn remove_expired<'a>(
        &'a mut self,
        expiry: &Expiry,
        sealed: impl Iterator<Item = &'a mut PendingBatch>,
    ) -> Vec<(OutcomeSender, AppendResult)> {
        let Self { failed, full, open, inline, .. } = self;
        let buffered = full.iter_mut().chain([open]).flat_map(|buffer| &mut buffer.batches);
        expiry.remove(&mut failed.lock(), sealed.chain(buffered).chain(inline.batches()))
    }

    /// Accepts no batch any more, and removes all that wait, as buffers.
    pub(crate) fn close(&mut self, end: WriterEnd) -> Vec<Buffer> {
        self.end = Some(end);
        let queued = self.inline.remove_all();
        self.buffer_queued(queued);
        std::iter::from_fn(|| self.pop_oldest()).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.open.is_empty() && self.full.is_empty() && self.inline.is_empty()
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

//! The commit pipeline: from the sealed buffer or inline flush to the outcomes of its batches, as plain steps.
//!
//! No time of its own, no I/O, no task. [`WriterLoop`](super::task::WriterLoop) drives the steps
//! with real uploads and calls, the simulation with its own.

use ottla_control_api::{CallError, StagedFlush};
use ottla_format::command::{CommitInline, ObjectOutcome};
use ottla_format::feature_level::{COMMAND_WINDOW_FROM, JOURNALS_FROM};
use ottla_model::{BrokerAuthor, ObjectSeq};
use tokio::time::Instant;

use super::accumulator::{SharedAccumulator, remove_not_admitted};
use super::buffer::{Buffer, PendingBatch};
use super::commit::{AbandonedObject, CommandId, Committer, ObjectCommand};
use super::failed_producers::SharedFailedProducers;
use super::inline::flush::InlineCommitter;
use super::inline::queue::QueuedBatch;
use super::order::OrderKey;
use super::progress::CommitProgress;
use super::ticket::{AppendError, OutcomeSender};
use super::upload::UploadedObject;

/// See the module's essay.
#[derive(Debug)]
pub(crate) struct CommitPipeline {
    pub accumulator: SharedAccumulator,
    failed: SharedFailedProducers,
    committer: Committer,
    inline: InlineCommitter,
}

impl CommitPipeline {
    /// The pipeline of one broker epoch, with nothing sealed yet.
    pub(crate) fn new(
        author: BrokerAuthor,
        accumulator: SharedAccumulator,
        failed: SharedFailedProducers,
    ) -> Self {
        let (committer, inline) = (Committer::new(author), InlineCommitter::new(author));
        Self { accumulator, failed, committer, inline }
    }

    /// How many objects are not decided, or decided above one that is not.
    pub(crate) fn undecided(&self) -> usize {
        self.committer.len()
    }

    /// The sequence below which every outcome is known.
    pub(crate) fn frontier(&self) -> ObjectSeq {
        self.committer.frontier()
    }

    /// The same for inline flushes.
    pub(crate) fn inline_frontier(&self) -> ObjectSeq {
        self.inline.frontier()
    }

    /// Whether every sealed batch is decided, on both routes.
    pub(crate) fn is_idle(&self) -> bool {
        self.undecided() == 0 && self.inline.is_idle()
    }

    /// Whether a batch that waits for a commit belongs to a request that does not wait any more.
    pub(crate) fn has_timed_out_batch(&self) -> bool {
        self.committer.has_timed_out_batch()
            || self.inline.batches().any(PendingBatch::has_timed_out)
            || self.accumulator.lock().has_timed_out_batch(!self.inline.is_idle())
    }

    /// The keys of the unfinished inline flushes.
    pub(crate) fn inline_keys(&self) -> impl Iterator<Item = OrderKey> {
        self.inline.batches().map(OrderKey::of)
    }

    /// Whether batches wait for an inline flush, and the window has room for one.
    fn may_seal_inline(&self) -> bool {
        let accumulator = self.accumulator.lock();
        let cost = accumulator.inline_cost();
        cost > 0 && self.inline.has_room(accumulator.inline_window, cost)
    }

    /// Seals the next inline flush, if there is room for one. Returns whether batches went into the open buffer instead.
    pub(crate) fn seal_inline(&mut self) -> bool {
        if !self.may_seal_inline() {
            return false;
        }
        let must_wait = |key| self.committer.has_key(key);
        let (batches, has_buffered) = self.accumulator.lock().seal_inline(must_wait);
        self.inline.seal(batches);
        has_buffered
    }

    /// The number of the next inline flush.
    pub(crate) fn next_flush(&self) -> ObjectSeq {
        self.inline.next_seq()
    }

    /// See [`InlineCommitter::begin_staging`].
    pub(crate) fn begin_staging(
        &mut self,
        is_worth: impl FnOnce(&[QueuedBatch]) -> bool,
    ) -> Option<CommitInline> {
        // The window and the journals come with the same feature level.
        const _: () = assert!(COMMAND_WINDOW_FROM.0 == JOURNALS_FROM.0);
        let has_journals = self.accumulator.lock().inline_window > 1;
        self.inline.begin_staging(|batches| has_journals && is_worth(batches))
    }

    /// See [`InlineCommitter::end_staging`].
    pub(crate) fn end_staging(&mut self, seq: ObjectSeq, staged: Option<StagedFlush>) {
        self.inline.end_staging(seq, staged);
    }

    /// Keeps expired batches out of the next commands. Precedes the seal of a flush, and every hand-over.
    pub(crate) fn drop_expired(&mut self, now: Instant) -> CommitProgress {
        let mut progress = CommitProgress::default();
        let expiry = self.accumulator.lock().expiry(now);
        self.committer.withdraw_expired(&expiry);
        let is_due = self.committer.would_commit_expired(&expiry)
            || (self.may_seal_inline() && self.accumulator.lock().has_expired_inline(&expiry));
        if !is_due {
            return progress;
        }
        let removed = self.accumulator.lock().remove_expired(&expiry, self.committer.uncommitted());
        tracing::debug!(batches = removed.len(), "left out batches that producers have given up");
        for (sender, outcome) in removed {
            progress.outcomes.add(&outcome);
            sender.send(outcome);
        }
        progress
    }

    /// The next inline flush to hand over, if one may be sent now.
    pub(crate) fn next_inline_command(&mut self, now: Instant) -> Option<CommitInline> {
        self.inline.next_command(|| self.accumulator.lock().expiry(now))
    }

    /// Applies the reply to an inline flush, and sends all outcomes that follow from it.
    pub(crate) fn apply_inline_reply(
        &mut self,
        seq: ObjectSeq,
        reply: Result<ObjectOutcome, CallError>,
        now: Instant,
    ) -> CommitProgress {
        let mut progress = CommitProgress::default();
        if let Some(end) = self.inline.apply_reply(seq, reply, &mut progress) {
            self.committer.end_with(end, &mut progress);
        }
        if self.committer.end().is_none()
            && let Some(batches) = self.inline.take_declined()
        {
            progress.is_declined = true;
            self.accumulator.lock().buffer_declined(batches, now);
        }
        let progress = self.send_errors(progress, now);
        self.fail_abandoned(progress, now)
    }

    /// The oldest buffer becomes an object: its sequence, and the buffer with its payloads only. `None`:
    /// there is none, or it has to wait for an inline flush.
    pub(crate) fn seal(&mut self) -> Option<(ObjectSeq, Buffer)> {
        let mut accumulator = self.accumulator.lock();
        // A successor can have arrived since the decision.
        if accumulator.oldest_has(self.inline_keys()) {
            return None;
        }
        let mut buffer = accumulator.pop_oldest()?;
        drop(accumulator);
        buffer.remove_failed();
        let seq = self.committer.seal(std::mem::take(&mut buffer.batches));
        Some((seq, buffer))
    }

    /// An upload ended. `None`: it was given up.
    pub(crate) fn upload_ended(&mut self, seq: ObjectSeq, uploaded: Option<UploadedObject>) {
        self.committer.upload_ended(seq, uploaded);
    }

    /// An upload was slow, so the store may have stalled.
    pub(crate) fn require_probe(&mut self) {
        self.committer.require_probe();
    }

    /// The next command to hand over, if one may be sent now.
    pub(crate) fn next_command(&mut self, now: Instant) -> Option<(CommandId, ObjectCommand)> {
        self.committer.next_command(now)
    }

    /// Applies the reply to a command, and sends all outcomes that follow from it.
    pub(crate) fn apply_reply(
        &mut self,
        id: CommandId,
        reply: Result<Vec<ObjectOutcome>, CallError>,
        now: Instant,
    ) -> CommitProgress {
        let progress = self.apply_reply_only(id, reply, now);
        self.fail_abandoned(progress, now)
    }

    fn fail_abandoned(&mut self, mut progress: CommitProgress, now: Instant) -> CommitProgress {
        while let Some(object) = self.pop_abandoned() {
            self.fail_with_successors(object, now, &mut progress);
        }
        progress
    }

    /// As [`CommitPipeline::apply_reply`], but objects that are abandoned now are left to the
    /// caller.
    pub(crate) fn apply_reply_only(
        &mut self,
        id: CommandId,
        reply: Result<Vec<ObjectOutcome>, CallError>,
        now: Instant,
    ) -> CommitProgress {
        let progress = self.committer.apply_reply(id, reply);
        self.send_errors(progress, now)
    }

    /// The lowest abandoned object, once everything below it is decided.
    pub(crate) fn pop_abandoned(&mut self) -> Option<AbandonedObject> {
        self.committer.pop_abandoned()
    }

    /// Ends the writer: every batch without an outcome gets its error.
    pub(crate) fn stop(&mut self, now: Instant) -> CommitProgress {
        let mut progress = self.committer.stop();
        self.inline.lose(&mut progress);
        self.send_errors(progress, now)
    }

    /// Sends the errors of lost batches. When the writer has ended, buffered batches are among
    /// them.
    fn send_errors(&mut self, mut progress: CommitProgress, now: Instant) -> CommitProgress {
        if let Some(end) = self.committer.end() {
            self.inline.end(end, &mut progress);
        }
        if let Some(end) = progress.end {
            for buffer in self.accumulator.lock().close(end) {
                progress.dropped_bytes += buffer.bytes;
                progress.lost.extend(buffer.batches.into_iter().map(|batch| (batch, end.error())));
            }
        }
        let lost = std::mem::take(&mut progress.lost);
        if lost.is_empty() {
            return progress;
        }
        // Recorded before any error is sent: no successor is accepted in between.
        let pending = lost.iter().filter(|(batch, _)| batch.sender.is_some());
        let producers = pending.filter_map(|(batch, _)| Some((batch.partition, batch.producer?)));
        self.failed.lock().record(producers, now);
        for (mut batch, error) in lost {
            send(batch.sender.take(), error, &mut progress);
        }
        progress
    }

    /// Fails the batches of an abandoned object, and all batches that follow them.
    fn fail_with_successors(
        &mut self,
        object: AbandonedObject,
        now: Instant,
        progress: &mut CommitProgress,
    ) {
        progress.abandoned += 1;
        let AbandonedObject { seq, batches } = object;
        let mut successors: Vec<OutcomeSender>;
        {
            // Held to the end: nothing is accepted between the record and the walk.
            let mut accumulator = self.accumulator.lock();
            let pending = batches.iter().filter(|batch| batch.sender.is_some());
            let producers = pending.filter_map(|batch| Some((batch.partition, batch.producer?)));
            self.failed.lock().record(producers, now);
            let above = self.committer.uncommitted();
            successors = remove_not_admitted(&mut self.failed.lock(), above, now);
            successors.extend(accumulator.remove_successors_of_failed(now));
        }
        if batches.iter().any(|batch| batch.sender.is_some()) {
            tracing::warn!(
                %seq, batches = batches.len(), successors = successors.len(),
                "abandoned an object; its producers are told that their batches are not stored"
            );
        }
        let senders = batches.into_iter().map(|batch| batch.sender);
        for sender in senders.chain(successors.into_iter().map(Some)) {
            send(sender, AppendError::NotStored, progress);
        }
    }
}

fn send(sender: Option<OutcomeSender>, error: AppendError, progress: &mut CommitProgress) {
    if let Some(sender) = sender {
        progress.outcomes.add(&Err(error));
        sender.send(Err(error));
    }
}

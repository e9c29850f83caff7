//! The inline flushes from their seals to the outcomes of their batches, as plain steps.
//!
//! Several flushes are in flight, so that a producer does not wait for the round trip of another. The state machine
//! decides them in order.
//!
//! # Rules
//!
//! 1. **Window.** A further flush is sealed only while all unfinished ones are in their first call. Together they have no
//!    more bytes than the queue holds. Batches that arrive otherwise form the next flush.
//! 2. **Repeat until known.** A flush without a reply is sent again. One that was answered "not yet" waits until its
//!    predecessor is sent again, or decided. After the end of the writer only a call in flight can still decide a flush.
//! 3. **Decline together.** The state machine declines the successors of a declined flush, as long as they say that they
//!    follow an unfinished one. So a declined flush stays unfinished until all behind it are decided. Their batches then go
//!    into an object together.
//! 4. **Stage first.** A flush that is being staged is not sent before its holders have answered, nor is a later one. With
//!    all receipts it is sent as a reference, and otherwise with its bytes.

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_control_api::{CallError, CallErrorKind, StagedFlush};
use ottla_format::command::{BatchBytes, BatchOutcome, CommitInline, InlineBatch, ObjectOutcome};
use ottla_format::limits::COMMAND_WINDOW;
use ottla_model::{BrokerAuthor, ObjectSeq};

use super::queue::QueuedBatch;
use super::staged_uploads::CommittedBatch;
use crate::limits::INLINE_QUEUE_BYTES_MAX;
use crate::write::buffer::PendingBatch;
use crate::write::expiry::Expiry;
use crate::write::progress::{CommitProgress, WriterEnd};
use crate::write::seal::route::inline_cost;
use crate::write::ticket::AppendError;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FlushStage {
    /// Its batches are on their way to the journals.
    Staging,
    /// It is to be handed over.
    Ready,
    InFlight,
    /// It has overtaken its predecessor.
    Deferred,
    Declined,
    /// Its batches have their outcomes or errors.
    Decided,
}

#[derive(Debug)]
struct Flush {
    batches: Vec<QueuedBatch>,
    stage: FlushStage,
    /// A call has ended without a decision.
    is_repeated: bool,
    /// `Some`: the journals have its batches.
    staged: Option<StagedFlush>,
}

/// See the module.
#[derive(Debug)]
pub(crate) struct InlineCommitter {
    author: BrokerAuthor,
    /// The number of the first unfinished flush, or else of the next one.
    frontier: ObjectSeq,
    /// The unfinished flushes, in order. The first one is never decided.
    flushes: VecDeque<Flush>,
}

impl InlineCommitter {
    pub(crate) fn new(author: BrokerAuthor) -> Self {
        Self { author, frontier: ObjectSeq(0), flushes: VecDeque::new() }
    }

    /// The number below which every flush is finished.
    pub(crate) fn frontier(&self) -> ObjectSeq {
        self.frontier
    }

    /// Whether every flush is finished.
    pub(crate) fn is_idle(&self) -> bool {
        self.flushes.is_empty()
    }

    /// Whether a flush with batches of this [cost](inline_cost) may be sealed (rule 1).
    pub(crate) fn has_room(&self, window: usize, cost: usize) -> bool {
        let is_smooth = |flush: &Flush| {
            !flush.is_repeated
                && matches!(
                    flush.stage,
                    FlushStage::Staging | FlushStage::InFlight | FlushStage::Decided
                )
        };
        let held = || self.queued().map(|batch| inline_cost(batch.length())).sum::<usize>();
        self.is_idle()
            || (self.flushes.len() < window
                && self.flushes.iter().all(is_smooth)
                && held() + cost <= INLINE_QUEUE_BYTES_MAX)
    }

    /// The batches of the unfinished flushes that have no outcome.
    pub(crate) fn batches(&self) -> impl Iterator<Item = &PendingBatch> {
        self.queued().map(|batch| &batch.pending)
    }

    fn queued(&self) -> impl Iterator<Item = &QueuedBatch> {
        self.flushes.iter().flat_map(|flush| &flush.batches)
    }

    /// Makes these batches the next flush, unless there are none.
    pub(crate) fn seal(&mut self, batches: Vec<QueuedBatch>) {
        if batches.is_empty() {
            return;
        }
        let unfinished = self.flushes.len();
        assert!(unfinished < COMMAND_WINDOW, "I-BOUND: {unfinished} inline flushes are unfinished");
        self.flushes.push_back(Flush::new(batches));
    }

    /// The number of the next flush.
    pub(crate) fn next_seq(&self) -> ObjectSeq {
        ObjectSeq(self.frontier.0 + self.flushes.len() as u64)
    }

    /// Begins to stage the flush that was just sealed, if its batches are worth it. Returns it with its bytes.
    pub(crate) fn begin_staging(
        &mut self,
        is_worth: impl FnOnce(&[QueuedBatch]) -> bool,
    ) -> Option<CommitInline> {
        let flush = self.flushes.back_mut().filter(|flush| is_worth(&flush.batches))?;
        assert_eq!(flush.stage, FlushStage::Ready, "I-SAME: a flush is staged before it is sent");
        flush.stage = FlushStage::Staging;
        Some(self.command(self.flushes.len() - 1))
    }

    /// The holders of a flush have answered. `None`: not all of them have its batches.
    pub(crate) fn end_staging(&mut self, seq: ObjectSeq, staged: Option<StagedFlush>) {
        let place =
            seq.0.checked_sub(self.frontier.0).and_then(|place| usize::try_from(place).ok());
        let flush = place.and_then(|place| self.flushes.get_mut(place));
        if let Some(flush) = flush.filter(|flush| flush.stage == FlushStage::Staging) {
            flush.stage = FlushStage::Ready;
            flush.staged = staged;
        }
    }

    fn command(&self, place: usize) -> CommitInline {
        let Flush { batches, staged, .. } = &self.flushes[place];
        let checksum = |at: usize| staged.as_ref().map(|staged| staged.checksums[at]);
        CommitInline {
            batches: batches
                .iter()
                .enumerate()
                .map(|(at, batch)| inline_batch(batch, checksum(at)))
                .collect(),
            holders: staged.as_ref().map(|staged| staged.holders.clone()).unwrap_or_default(),
            ..self.empty_command(place)
        }
    }

    fn empty_command(&self, place: usize) -> CommitInline {
        let seq = ObjectSeq(self.frontier.0 + place as u64);
        CommitInline {
            author: self.author,
            seq,
            follows: place as u8,
            batches: Vec::new(),
            holders: Vec::new(),
        }
    }

    /// The next command to hand over. A flush with an expired batch is sent without its batches: only the state machine can
    /// decline it, because an earlier send may be stored.
    pub(crate) fn next_command(&mut self, expiry: impl FnOnce() -> Expiry) -> Option<CommitInline> {
        let mut sendable =
            self.flushes.iter().take_while(|flush| flush.stage != FlushStage::Staging);
        let place = sendable.position(|flush| flush.stage == FlushStage::Ready)?;
        self.resume_successor(place);
        let flush = &mut self.flushes[place];
        flush.stage = FlushStage::InFlight;
        let expiry = expiry();
        let has_expired = flush.batches.iter().any(|batch| expiry.covers(&batch.pending));
        Some(if has_expired { self.empty_command(place) } else { self.command(place) })
    }

    /// Applies the reply to a flush. The outcomes of committed batches are sent here. Returns the reason if the reply ends
    /// the writer.
    pub(crate) fn apply_reply(
        &mut self,
        seq: ObjectSeq,
        reply: Result<ObjectOutcome, CallError>,
        progress: &mut CommitProgress,
    ) -> Option<WriterEnd> {
        let place = usize::try_from(seq.0.checked_sub(self.frontier.0)?).ok()?;
        // Only the flush right before this one resumes it, so an earlier open flush is no reason to wait.
        let predecessor = place.checked_sub(1).and_then(|before| self.flushes.get(before));
        let has_open_predecessor = predecessor.is_some_and(|flush| !flush.is_known());
        let flush = self.flushes.get_mut(place).filter(|one| one.stage == FlushStage::InFlight)?;
        let mut end = None;
        flush.stage = FlushStage::Ready;
        match reply {
            Ok(ObjectOutcome::Committed(outcomes)) if outcomes.len() == flush.batches.len() => {
                flush.send_outcomes(seq, &outcomes, progress);
            }
            Ok(ObjectOutcome::Abandoned) => flush.stage = FlushStage::Declined,
            Ok(ObjectOutcome::NotYet { .. }) if has_open_predecessor => {
                flush.stage = FlushStage::Deferred;
            }
            // The reply was under way while the predecessor was decided.
            Ok(ObjectOutcome::NotYet { .. }) => progress.call_failed = true,
            Ok(ObjectOutcome::Fenced) => end = Some(WriterEnd::Fenced),
            Ok(outcome) => {
                tracing::error!(%seq, ?outcome, "the reply does not fit an inline flush");
                flush.lose(progress);
            }
            Err(error) => {
                tracing::warn!(%error, "no reply to an inline flush; retrying");
                progress.call_failed = true;
                end = (error.kind() == CallErrorKind::ShuttingDown).then_some(WriterEnd::Stopped);
            }
        }
        if flush.is_known() {
            self.resume_successor(place);
        } else {
            flush.is_repeated = true;
        }
        self.finish_decided();
        end
    }

    /// Finishes the declined flushes once no other is open, and returns their batches in order (rule 3).
    pub(crate) fn take_declined(&mut self) -> Option<Vec<QueuedBatch>> {
        if self.is_idle() || !self.flushes.iter().all(Flush::is_known) {
            return None;
        }
        self.frontier = self.next_seq();
        Some(self.flushes.drain(..).flat_map(|flush| flush.batches).collect())
    }

    /// Decides the flushes without an outcome because the writer has ended, except those that a reply can still decide.
    pub(crate) fn end(&mut self, end: WriterEnd, progress: &mut CommitProgress) {
        for flush in &mut self.flushes {
            match flush.stage {
                FlushStage::InFlight | FlushStage::Decided => {}
                FlushStage::Staging | FlushStage::Ready | FlushStage::Deferred => {
                    flush.lose(progress)
                }
                FlushStage::Declined => flush.fail(end.error(), progress),
            }
        }
        self.finish_decided();
    }

    /// Decides all flushes without an outcome.
    pub(crate) fn lose(&mut self, progress: &mut CommitProgress) {
        self.flushes.iter_mut().for_each(|flush| flush.lose(progress));
        self.finish_decided();
    }

    fn resume_successor(&mut self, place: usize) {
        let successor = self.flushes.get_mut(place + 1);
        if let Some(flush) = successor.filter(|flush| flush.stage == FlushStage::Deferred) {
            flush.stage = FlushStage::Ready;
        }
    }

    fn finish_decided(&mut self) {
        while self.flushes.pop_front_if(|flush| flush.stage == FlushStage::Decided).is_some() {
            self.frontier = self.frontier.next();
        }
        let first = self.flushes.front().map(|flush| flush.stage);
        assert_ne!(first, Some(FlushStage::Deferred), "no predecessor is left to resume it");
    }
}

impl Flush {
    fn new(batches: Vec<QueuedBatch>) -> Self {
        Self { batches, stage: FlushStage::Ready, is_repeated: false, staged: None }
    }

    /// Whether no further reply is needed.
    fn is_known(&self) -> bool {
        matches!(self.stage, FlushStage::Declined | FlushStage::Decided)
    }

    fn send_outcomes(
        &mut self,
        seq: ObjectSeq,
        outcomes: &[BatchOutcome],
        progress: &mut CommitProgress,
    ) {
        self.stage = FlushStage::Decided;
        for (batch, outcome) in self.batches.drain(..).zip(outcomes) {
            let length = batch.length();
            progress.inline_bytes += length;
            if let Some(sender) = batch.pending.sender {
                progress.outcomes.add(&Ok(*outcome));
                sender.send_inline(*outcome, length);
            }
            if let (BatchOutcome::Appended { base_offset, .. }, Some(_)) = (*outcome, &self.staged)
            {
                progress.staged.push(CommittedBatch {
                    flush: seq,
                    base_offset,
                    payload: batch.payload,
                });
            }
        }
    }

    fn lose(&mut self, progress: &mut CommitProgress) {
        self.fail(AppendError::OutcomeUnknown, progress);
    }

    fn fail(&mut self, error: AppendError, progress: &mut CommitProgress) {
        self.stage = FlushStage::Decided;
        for batch in self.batches.drain(..) {
            progress.dropped_bytes += batch.length();
            progress.lost.push((batch.pending, error));
        }
    }
}

/// With a checksum, the batch is staged.
fn inline_batch(
    QueuedBatch { payload, pending, .. }: &QueuedBatch,
    checksum: Option<u32>,
) -> InlineBatch {
    InlineBatch {
        partition: pending.partition,
        last_offset_delta: pending.last_offset_delta,
        max_timestamp: pending.max_timestamp,
        producer: pending.producer,
        transaction: pending.transaction,
        bytes: match checksum {
            Some(checksum) => BatchBytes::Staged { length: pending.length, checksum },
            // A copy: a slice would keep the whole request in a controller of this process.
            None => BatchBytes::Carried(Arc::from(&payload.bytes[..])),
        },
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::Random;
    use tokio::time::Instant;

    use super::*;
    use crate::write::expiry::NewerEpochs;
    use crate::write::testing::AUTHOR;

    /// What the state machine answers. `decided` has the outcome of each flush so far.
    fn decide(
        decided: &mut Vec<ObjectOutcome>,
        flush: &CommitInline,
        random: &Random,
    ) -> ObjectOutcome {
        let place = flush.seq.0 as usize;
        if place == decided.len() {
            let follows_declined =
                flush.follows > 0 && decided.last() == Some(&ObjectOutcome::Abandoned);
            decided.push(match follows_declined || random.chance(0.1) {
                true => ObjectOutcome::Abandoned,
                false => ObjectOutcome::Committed(Arc::default()),
            });
        }
        let not_yet = ObjectOutcome::NotYet { next: ObjectSeq(decided.len() as u64) };
        decided.get(place).cloned().unwrap_or(not_yet)
    }

    #[test]
    fn a_full_window_is_finished_in_whatever_order_calls_and_replies_arrive_or_fail() {
        let lost = || Err(CallError::OutcomeUnknown("lost".to_owned()));
        let expiry = || Expiry { now: Instant::now(), epochs: NewerEpochs::default() };
        for seed in 0..2_000 {
            let random = Random::seeded(seed);
            let mut committer = InlineCommitter::new(AUTHOR);
            committer.flushes.resize_with(COMMAND_WINDOW, || Flush::new(Vec::new()));
            let mut decided = Vec::new();
            let mut replies = Vec::new();
            while !committer.is_idle() {
                while let Some(flush) = committer.next_command(expiry) {
                    let reply = match random.chance(0.2) {
                        true => lost(),
                        false => Ok(decide(&mut decided, &flush, &random)),
                    };
                    replies.push((flush.seq, if random.chance(0.2) { lost() } else { reply }));
                }
                assert!(!replies.is_empty(), "seed {seed}: nothing is under way: {committer:?}");
                let (seq, reply) = replies.swap_remove(random.below(replies.len() as u64) as usize);
                assert_eq!(committer.apply_reply(seq, reply, &mut CommitProgress::default()), None);
                committer.take_declined();
            }
            assert_eq!(decided.len(), COMMAND_WINDOW, "seed {seed}");
            assert_eq!(committer.frontier(), ObjectSeq(COMMAND_WINDOW as u64), "seed {seed}");
        }
    }
}

//! The committer: an object from its seal to the outcomes of its batches.
//!
//! Plain data and step functions; no time of its own, no I/O. The caller reports events (sealed,
//! uploaded, given up, replied) and asks for the next command.
//!
//! # Rules
//!
//! 1. **Seal order.** Commands are handed over in sequence, several in flight at a time, many
//!    objects in one. An object that is still uploading blocks all above it.
//! 2. **Commit or abandon, never both.** An object whose commit was handed over can only be withdrawn.
//!    One whose upload was given up is abandoned, and so is one with no batch left to commit.
//! 3. **Abandon first.** While a lower object's abandon is in flight, no commit is handed over:
//!    only its outcome says which batches above it have to be left out. The content of a commit is
//!    fixed when it is first handed over; a repeated commit is the same commit.
//! 4. **Failures in order.** An abandoned object counts only when all lower ones are decided
//!    ([`Committer::pop_abandoned`]). Replies can arrive in any order, but the first failed
//!    sequence of a producer is the one in the lowest object.
//! 5. **Repeat until known.** A command without a reply is sent again. One that was answered "not
//!    yet" waits for the commands below it that are in flight: they were lost, or will be applied.
//! 6. **Frontier.** An object leaves the queue when it and all lower ones are decided. Each command
//!    carries this frontier.
//! 7. **Fenced.** When the broker epoch is over, objects that were never handed over are certainly
//!    not stored. A commit that was handed over may have been applied before the fence, whatever the
//!    reply is: a call can arrive twice, and "fenced" or "no leader" be the reply to the second time.
//!    Its outcome is unknown. A call in flight keeps its chance of a reply.
//! 8. **Withdrawal.** A commit with an expired batch is not sent again. One command commits all objects that were
//!    handed over without their batches instead. An object that was committed before keeps its outcome, and the others
//!    count as abandoned. Single abandons would let a delayed commit of a successor pass between them.
//! 9. **Probe.** After a slow upload, a commit without objects precedes the next one. The leader may have to claim the
//!    bucket first, and batches can still be left out meanwhile.

mod object;

use std::collections::{BTreeMap, VecDeque};

use ottla_control_api::{CallError, CallErrorKind};
use ottla_format::command::{AbandonObject, CommitObject, CommitObjects, ObjectOutcome};
use ottla_model::{BrokerAuthor, ObjectSeq};
use tokio::time::Instant;

use self::object::{Delivery, PendingObject, Stage};
use super::buffer::PendingBatch;
use super::expiry::Expiry;
use super::order::{OrderKey, OrderKeys};
use super::progress::{CommitProgress, WriterEnd};
use super::ticket::AppendError;
use super::upload::UploadedObject;
use crate::limits::{COMMIT_BATCHES_MAX, COMMIT_OBJECTS_MAX, COMMITS_IN_FLIGHT_MAX};

/// A command in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CommandId(u64);

/// A command for the control plane.
#[derive(Clone, Debug)]
pub enum ObjectCommand {
    /// Commit these objects.
    Commit(CommitObjects),
    /// Decide that this object is never committed, unless it is.
    Abandon(AbandonObject),
}

/// An object that the control plane will never commit.
#[derive(Debug)]
pub(crate) struct AbandonedObject {
    pub seq: ObjectSeq,
    /// In arrival order. Batches without a sender were left out before.
    pub batches: Vec<PendingBatch>,
}

/// See the module's essay.
#[derive(Debug)]
pub(crate) struct Committer {
    author: BrokerAuthor,
    /// `Some`: nothing is handed over any more.
    end: Option<WriterEnd>,
    /// In sequence. The first one is the frontier.
    objects: VecDeque<PendingObject>,
    next_seq: ObjectSeq,
    in_flight: BTreeMap<CommandId, Vec<ObjectSeq>>,
    next_command: u64,
    /// The objects that were handed over are being withdrawn (rule 8).
    is_withdrawing: bool,
    /// No commit is handed over for the first time before one without objects is applied (rule 9).
    is_probe_due: bool,
}

impl Committer {
    /// Nothing sealed yet.
    pub(crate) fn new(author: BrokerAuthor) -> Self {
        Self {
            author,
            end: None,
            objects: VecDeque::new(),
            next_seq: ObjectSeq(0),
            in_flight: BTreeMap::new(),
            next_command: 0,
            is_withdrawing: false,
            is_probe_due: false,
        }
    }

    /// How many objects are not decided, or decided above one that is not.
    pub(crate) fn len(&self) -> usize {
        self.objects.len()
    }

    /// The sequence below which every outcome is known.
    pub(crate) fn frontier(&self) -> ObjectSeq {
        self.objects.front().map_or(self.next_seq, |object| object.seq)
    }

    /// Gives the batches of a sealed buffer their sequence.
    pub(crate) fn seal(&mut self, batches: Vec<PendingBatch>) -> ObjectSeq {
        let seq = self.next_seq;
        self.next_seq = seq.next();
        self.objects.push_back(PendingObject {
            seq,
            batches,
            keys: OrderKeys::default(),
            stage: Stage::Uploading,
            delivery: Delivery::Ready,
            commit_sent: None,
            was_deferred: false,
        });
        seq
    }

    /// An upload ended. `None`: it was given up.
    pub(crate) fn upload_ended(&mut self, seq: ObjectSeq, uploaded: Option<UploadedObject>) {
        if let Some(object) = self.object(seq)
            && matches!(object.stage, Stage::Uploading)
        {
            object.stage = uploaded.map_or(Stage::GivenUp, Stage::Uploaded);
        }
    }

    /// An upload was slow: see rule 9.
    pub(crate) fn require_probe(&mut self) {
        self.is_probe_due = true;
    }

    /// The batches of undecided objects whose commit was never handed over, in order.
    pub(crate) fn uncommitted(&mut self) -> impl Iterator<Item = &mut PendingBatch> {
        self.objects
            .iter_mut()
            .filter(|object| object.commit_sent.is_none() && !object.is_decided())
            .flat_map(|object| &mut object.batches)
    }

    /// Whether the next commands would be the first commit of an expired batch.
    pub(crate) fn would_commit_expired(&self, expiry: &Expiry) -> bool {
        let is_held = self.is_probe_due || self.is_withdrawing;
        if is_held || self.in_flight.len() >= COMMITS_IN_FLIGHT_MAX {
            return false;
        }
        self.objects
            .iter()
            .filter(|object| object.commit_sent.is_none() && !object.is_decided())
            .take_while(|object| matches!(object.stage, Stage::Uploaded(_)))
            .flat_map(|object| &object.batches)
            .any(|batch| expiry.covers(batch))
    }

    /// Begins a withdrawal if a commit must be sent again, and an undecided one has an expired batch.
    pub(crate) fn withdraw_expired(&mut self, expiry: &Expiry) {
        let handed_over = || self.objects.iter().filter(|object| object.awaits_outcome());
        self.is_withdrawing = match self.is_withdrawing {
            true => handed_over().next().is_some(),
            false => {
                handed_over().any(|object| object.delivery != Delivery::InFlight)
                    && handed_over()
                        .flat_map(|object| &object.batches)
                        .any(|batch| expiry.covers(batch))
            }
        };
    }

    /// Whether an undecided object has a batch whose request does not wait any more.
    pub(crate) fn has_timed_out_batch(&self) -> bool {
        self.objects.iter().flat_map(|object| &object.batches).any(PendingBatch::has_timed_out)
    }

    /// Whether an object has a batch with this key, and may still store it or fail its successors.
    pub(crate) fn has_key(&mut self, key: OrderKey) -> bool {
        let mut undecided = self.objects.iter_mut().rev().filter(|object| !object.is_decided());
        undecided.any(|object| object.keys.contain(&object.batches, key))
    }

    /// Why nothing is handed over any more.
    pub(crate) fn end(&self) -> Option<WriterEnd> {
        self.end
    }

    /// Ends the committer for a reply of the inline route. Calls in flight keep their chance.
    pub(crate) fn end_with(&mut self, end: WriterEnd, progress: &mut CommitProgress) {
        if self.end.is_none() {
            self.end = Some(end);
            progress.end = self.end;
        }
        self.decide_after_end(progress);
    }

    /// The next command, if one may be sent now; it counts as handed over at `now`.
    pub(crate) fn next_command(&mut self, now: Instant) -> Option<(CommandId, ObjectCommand)> {
        if self.end.is_some() || self.in_flight.len() >= COMMITS_IN_FLIGHT_MAX {
            return None;
        }
        if self.is_withdrawing {
            return self.next_withdrawal();
        }
        let (mut lower_in_flight, mut lower_abandon) = (false, false);
        let mut commits: Vec<CommitObject> = Vec::new();
        let mut batches = 0;
        for object in &mut self.objects {
            if object.is_decided() {
                continue;
            }
            if matches!(object.stage, Stage::Abandoned) {
                lower_abandon = true;
                continue;
            }
            let needs_abandon = object.needs_abandon();
            if object.delivery == Delivery::InFlight {
                if !commits.is_empty() {
                    break;
                }
                lower_in_flight = true;
                lower_abandon |= needs_abandon;
                continue;
            }
            if object.delivery == Delivery::Deferred && lower_in_flight {
                break;
            }
            if needs_abandon {
                if !commits.is_empty() {
                    break;
                }
                object.delivery = Delivery::InFlight;
                let seq = object.seq;
                let (author, frontier) = (self.author, self.frontier());
                let command = ObjectCommand::Abandon(AbandonObject { author, frontier, seq });
                return Some((self.add_in_flight(vec![seq]), command));
            }
            if lower_abandon || commits.len() >= COMMIT_OBJECTS_MAX {
                break;
            }
            if self.is_probe_due && object.awaits_first_commit() {
                if commits.is_empty() {
                    return self.next_probe();
                }
                break;
            }
            let Some(commit) = object.commit() else { break };
            batches += commit.batches.len();
            if !commits.is_empty() && batches > COMMIT_BATCHES_MAX {
                break;
            }
            commits.push(commit);
            object.delivery = Delivery::InFlight;
            object.commit_sent.get_or_insert(now);
        }
        if commits.is_empty() {
            return None;
        }
        Some(self.commit_command(commits))
    }

    /// The commit of all objects that were handed over, without their batches. It waits for the calls in flight, so
    /// that an object has one at a time.
    fn next_withdrawal(&mut self) -> Option<(CommandId, ObjectCommand)> {
        if !self.in_flight.is_empty() {
            return None;
        }
        let mut commits = Vec::new();
        for object in self.objects.iter_mut().filter(|object| object.awaits_outcome()) {
            object.delivery = Delivery::InFlight;
            commits.extend(
                object.commit().map(|commit| CommitObject { batches: Vec::new(), ..commit }),
            );
        }
        (!commits.is_empty()).then(|| self.commit_command(commits))
    }

    /// A commit without objects, unless one is in flight.
    fn next_probe(&mut self) -> Option<(CommandId, ObjectCommand)> {
        let is_in_flight = self.in_flight.values().any(Vec::is_empty);
        (!is_in_flight).then(|| self.commit_command(Vec::new()))
    }

    fn commit_command(&mut self, commits: Vec<CommitObject>) -> (CommandId, ObjectCommand) {
        let id = self.add_in_flight(commits.iter().map(|commit| commit.seq).collect());
        let (author, frontier) = (self.author, self.frontier());
        let in_order = commits.is_sorted_by(|a, b| a.seq < b.seq);
        let all_above = commits.first().is_none_or(|commit| commit.seq >= frontier);
        assert!(in_order && all_above, "I-ORDER: a commit above frontier {frontier}: {commits:?}");
        (id, ObjectCommand::Commit(CommitObjects { author, frontier, objects: commits }))
    }

    fn add_in_flight(&mut self, seqs: Vec<ObjectSeq>) -> CommandId {
        let id = CommandId(self.next_command);
        self.next_command += 1;
        self.in_flight.insert(id, seqs);
        id
    }

    /// Applies the reply to a command: one outcome per object. The outcomes of committed batches
    /// are sent here; lost batches are left to the caller.
    pub(crate) fn apply_reply(
        &mut self,
        id: CommandId,
        reply: Result<Vec<ObjectOutcome>, CallError>,
    ) -> CommitProgress {
        let mut progress = CommitProgress::default();
        let seqs = self.in_flight.remove(&id).unwrap_or_default();
        let reply = reply.and_then(|outcomes| {
            if outcomes.len() == seqs.len() {
                return Ok(outcomes);
            }
            let (n, m) = (outcomes.len(), seqs.len());
            Err(CallError::Internal(format!("{n} outcomes for {m} objects")))
        });
        match reply {
            Ok(outcomes) => {
                self.is_probe_due &= !seqs.is_empty();
                for (seq, outcome) in seqs.into_iter().zip(outcomes) {
                    self.apply_outcome(seq, outcome, &mut progress);
                }
            }
            Err(error) => self.apply_failure(&seqs, &error, &mut progress),
        }
        self.decide_after_end(&mut progress);
        progress
    }

    fn decide_after_end(&mut self, progress: &mut CommitProgress) {
        if let Some(end) = self.end {
            for object in &mut self.objects {
                object.end(end, progress);
            }
        }
        self.remove_decided();
    }

    /// The lowest abandoned object, once everything below it is decided. To be called after every
    /// reply until there is none. Before the next call, the failure is recorded and its successors
    /// are removed.
    pub(crate) fn pop_abandoned(&mut self) -> Option<AbandonedObject> {
        let front = self.objects.pop_front_if(|front| matches!(front.stage, Stage::Abandoned))?;
        self.remove_decided();
        Some(AbandonedObject { seq: front.seq, batches: front.batches })
    }

    /// Ends the committer: the outcome of every undecided object is unknown.
    pub(crate) fn stop(&mut self) -> CommitProgress {
        self.end = Some(WriterEnd::Stopped);
        let mut progress = CommitProgress { end: self.end, ..CommitProgress::default() };
        for mut object in std::mem::take(&mut self.objects) {
            object.lose(AppendError::OutcomeUnknown, &mut progress);
        }
        progress
    }

    fn remove_decided(&mut self) {
        while self.objects.front().is_some_and(PendingObject::is_decided) {
            self.objects.pop_front();
        }
    }

    fn apply_outcome(
        &mut self,
        seq: ObjectSeq,
        outcome: ObjectOutcome,
        progress: &mut CommitProgress,
    ) {
        let is_withdrawing = self.is_withdrawing;
        let Some(object) = self.object(seq) else { return };
        object.delivery = Delivery::Ready;
        match outcome {
            // Any other commit has a batch.
            ObjectOutcome::Committed(outcomes) if is_withdrawing && outcomes.is_empty() => {
                object.stage = Stage::Abandoned;
            }
            ObjectOutcome::Committed(outcomes) => object.send_outcomes(&outcomes, progress),
            ObjectOutcome::Abandoned => object.stage = Stage::Abandoned,
            ObjectOutcome::NotYet { next } => {
                object.delivery = Delivery::Deferred;
                let is_repeated = std::mem::replace(&mut object.was_deferred, true);
                let mut lower = self.objects.iter().take_while(|lower| lower.seq < seq);
                if lower.all(|o| o.is_decided() || matches!(o.stage, Stage::Abandoned)) {
                    // No command below it is left to wait for. Without a pause, it would be sent in
                    // a loop.
                    progress.call_failed = true;
                    // Once is normal: the command has overtaken a lower one, whose reply was first.
                    if is_repeated {
                        tracing::warn!(
                            %seq, expected = %next,
                            "the control plane cannot commit or abandon the oldest pending object \
                             yet; retrying"
                        );
                    }
                }
            }
            ObjectOutcome::BelowFrontier => {
                tracing::error!(
                    %seq,
                    "the control plane has already discarded the outcome of a pending object"
                );
                object.lose(AppendError::OutcomeUnknown, progress);
            }
            ObjectOutcome::Fenced => {
                if self.end.is_none() {
                    self.end = Some(WriterEnd::Fenced);
                    progress.end = self.end;
                }
            }
        }
    }

    fn apply_failure(
        &mut self,
        seqs: &[ObjectSeq],
        error: &CallError,
        progress: &mut CommitProgress,
    ) {
        tracing::warn!(%error, "no reply to an object commit; retrying");
        progress.call_failed = true;
        for seq in seqs {
            let Some(object) = self.object(*seq) else { continue };
            object.delivery = Delivery::Ready;
        }
        if error.kind() == CallErrorKind::ShuttingDown && self.end != Some(WriterEnd::Stopped) {
            self.end = Some(WriterEnd::Stopped);
            progress.end = self.end;
        }
    }

    fn object(&mut self, seq: ObjectSeq) -> Option<&mut PendingObject> {
        let first = self.objects.front()?.seq.0;
        let index = usize::try_from(seq.0.checked_sub(first)?).ok()?;
        let object = self.objects.get_mut(index)?;
        assert_eq!(object.seq, seq, "I-ORDER: sequences follow each other");
        Some(object)
    }
}

#[cfg(test)]
mod tests;

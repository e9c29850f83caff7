//! An inline flush from its seal to the outcomes of its batches, as plain steps.
//!
//! One flush is undecided at a time, and batches that arrive meanwhile form the next one. A broker therefore adds at
//! most one entry to the Raft log per round trip. The command is repeated, unchanged, until its outcome is known. After
//! the end of the writer only a call in flight can still decide it, as with objects.

use std::sync::Arc;

use ottla_control_api::{CallError, CallErrorKind};
use ottla_format::command::{BatchOutcome, CommitInline, InlineBatch, ObjectOutcome};
use ottla_model::{BrokerAuthor, ObjectSeq};

use super::queue::QueuedBatch;
use crate::write::buffer::PendingBatch;
use crate::write::progress::{CommitProgress, WriterEnd};
use crate::write::ticket::AppendError;

/// What the pipeline does after a reply.
#[derive(Debug)]
pub(crate) enum AfterReply {
    Continue,
    /// These batches are not stored, and go into an object.
    Declined(Vec<QueuedBatch>),
    End(WriterEnd),
}

/// See the module.
#[derive(Debug)]
pub(crate) struct InlineCommitter {
    author: BrokerAuthor,
    /// Of the undecided flush, or else of the next one.
    seq: ObjectSeq,
    /// The undecided flush; empty without one.
    batches: Vec<QueuedBatch>,
    is_in_flight: bool,
}

impl InlineCommitter {
    pub(crate) fn new(author: BrokerAuthor) -> Self {
        Self { author, seq: ObjectSeq(0), batches: Vec::new(), is_in_flight: false }
    }

    /// The number below which every outcome is known.
    pub(crate) fn frontier(&self) -> ObjectSeq {
        self.seq
    }

    /// Whether no flush is undecided.
    pub(crate) fn is_idle(&self) -> bool {
        self.batches.is_empty()
    }

    /// The batches of the undecided flush.
    pub(crate) fn batches(&self) -> impl Iterator<Item = &PendingBatch> {
        self.batches.iter().map(|batch| &batch.pending)
    }

    pub(crate) fn seal(&mut self, batches: Vec<QueuedBatch>) {
        assert!(self.is_idle(), "I-ORDER: inline flush {} is undecided", self.seq);
        self.batches = batches;
    }

    /// The command to hand over, unless it is in flight or there is none.
    pub(crate) fn next_command(&mut self) -> Option<CommitInline> {
        if self.is_in_flight || self.is_idle() {
            return None;
        }
        self.is_in_flight = true;
        let batches = self.batches.iter().map(|QueuedBatch { payload, pending, .. }| InlineBatch {
            partition: pending.partition,
            last_offset_delta: pending.last_offset_delta,
            max_timestamp: pending.max_timestamp,
            producer: pending.producer,
            transaction: pending.transaction,
            // A copy: a slice would keep the whole request in a controller of this process.
            bytes: Arc::from(&payload.bytes[..]),
        });
        Some(CommitInline { author: self.author, seq: self.seq, batches: batches.collect() })
    }

    /// Applies the reply to the command. The outcomes of committed batches are sent here.
    pub(crate) fn apply_reply(
        &mut self,
        reply: Result<ObjectOutcome, CallError>,
        progress: &mut CommitProgress,
    ) -> AfterReply {
        self.is_in_flight = false;
        if self.is_idle() {
            return AfterReply::Continue;
        }
        match reply {
            Ok(ObjectOutcome::Committed(outcomes)) if outcomes.len() == self.batches.len() => {
                self.send_outcomes(&outcomes, progress);
            }
            Ok(ObjectOutcome::Abandoned) => return AfterReply::Declined(self.decide()),
            Ok(ObjectOutcome::Fenced) => return AfterReply::End(WriterEnd::Fenced),
            Ok(outcome) => {
                tracing::error!(seq = %self.seq, ?outcome, "the reply does not fit an inline flush");
                self.lose(progress);
            }
            Err(error) => {
                tracing::warn!(%error, "no reply to an inline flush; retrying");
                progress.call_failed = true;
                if error.kind() == CallErrorKind::ShuttingDown {
                    return AfterReply::End(WriterEnd::Stopped);
                }
            }
        }
        AfterReply::Continue
    }

    /// Decides the flush without an outcome because the writer has ended, unless a reply can still do it.
    pub(crate) fn end(&mut self, progress: &mut CommitProgress) {
        if !self.is_in_flight {
            self.lose(progress);
        }
    }

    /// Decides the flush without an outcome.
    pub(crate) fn lose(&mut self, progress: &mut CommitProgress) {
        for batch in self.decide() {
            progress.dropped_bytes += batch.length();
            progress.lost.push((batch.pending, AppendError::OutcomeUnknown));
        }
    }

    fn send_outcomes(&mut self, outcomes: &[BatchOutcome], progress: &mut CommitProgress) {
        for (batch, outcome) in self.decide().into_iter().zip(outcomes) {
            let length = batch.length();
            progress.inline_bytes += length;
            if let Some(sender) = batch.pending.sender {
                progress.outcomes.add(&Ok(*outcome));
                sender.send_inline(*outcome, length);
            }
        }
    }

    fn decide(&mut self) -> Vec<QueuedBatch> {
        if !self.is_idle() {
            self.seq = self.seq.next();
        }
        std::mem::take(&mut self.batches)
    }
}

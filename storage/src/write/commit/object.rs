//! One object in the committer, from its seal to the outcomes of its batches.

use ottla_format::command::{BatchOutcome, CommitBatch, CommitObject};
use ottla_model::{BytePosition, ObjectSeq};
use tokio::time::Instant;

use crate::write::buffer::PendingBatch;
use crate::write::order::OrderKeys;
use crate::write::progress::{CommitProgress, CommitTimes, WriterEnd};
use crate::write::ticket::AppendError;
use crate::write::upload::UploadedObject;

#[derive(Debug)]
pub(super) struct PendingObject {
    pub seq: ObjectSeq,
    pub batches: Vec<PendingBatch>,
    pub keys: OrderKeys,
    pub stage: Stage,
    pub delivery: Delivery,
    /// When a commit of it was first handed over.
    pub commit_sent: Option<Instant>,
    /// Whether the control plane has answered "not yet" for it before.
    pub was_deferred: bool,
}

#[derive(Debug)]
pub(super) enum Stage {
    Uploading,
    Uploaded(UploadedObject),
    GivenUp,
    /// Known to be abandoned; a lower one is not decided.
    Abandoned,
    Decided,
}

/// The delivery of an object's command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Delivery {
    /// It can be handed over.
    Ready,
    /// The reply was "not yet": it can be handed over when nothing below is in flight.
    Deferred,
    InFlight,
}

impl PendingObject {
    pub fn is_decided(&self) -> bool {
        matches!(self.stage, Stage::Decided)
    }

    /// Whether it is uploaded, and its commit was never handed over.
    pub fn awaits_first_commit(&self) -> bool {
        self.commit_sent.is_none() && matches!(self.stage, Stage::Uploaded(_))
    }

    /// Whether its commit was handed over, and has no outcome yet.
    pub fn awaits_outcome(&self) -> bool {
        self.commit_sent.is_some() && matches!(self.stage, Stage::Uploaded(_))
    }

    pub fn needs_abandon(&self) -> bool {
        match self.stage {
            Stage::GivenUp => true,
            Stage::Uploaded(_) => {
                self.commit_sent.is_none()
                    && self.batches.iter().all(|batch| batch.sender.is_none())
            }
            Stage::Uploading | Stage::Abandoned | Stage::Decided => false,
        }
    }

    /// Its commit: every batch that was not left out. `None`: not uploaded yet.
    pub fn commit(&self) -> Option<CommitObject> {
        let Stage::Uploaded(UploadedObject { attempt, size, positions, .. }) = &self.stage else {
            return None;
        };
        let batches = positions.iter().filter_map(|(index, position)| {
            let batch = self.batches.get(*index as usize)?;
            batch.sender.as_ref()?;
            Some(CommitBatch {
                partition: batch.partition,
                position: *position,
                length: batch.length,
                last_offset_delta: batch.last_offset_delta,
                max_timestamp: batch.max_timestamp,
                producer: batch.producer,
                transaction: batch.transaction,
            })
        });
        let batches = batches.collect();
        Some(CommitObject { seq: self.seq, attempt: *attempt, size: *size, batches })
    }

    /// Sends the outcomes to the batches that the commit named, in its order.
    pub fn send_outcomes(&mut self, outcomes: &[BatchOutcome], progress: &mut CommitProgress) {
        let positions: &[(u32, BytePosition)] = match &self.stage {
            Stage::Uploaded(uploaded) => &uploaded.positions,
            _ => &[],
        };
        let is_named = |(index, _): &&(u32, BytePosition)| {
            self.batches.get(*index as usize).is_some_and(|batch| batch.sender.is_some())
        };
        let named = positions.iter().filter(is_named).count();
        if named != outcomes.len() {
            tracing::error!(
                seq = %self.seq, batches = named, outcomes = outcomes.len(),
                "the reply to an object commit has a different number of outcomes than the object \
                 has batches"
            );
            return self.lose(AppendError::OutcomeUnknown, progress);
        }
        let batches = &mut self.batches;
        let senders = positions
            .iter()
            .filter_map(|(index, _)| batches.get_mut(*index as usize)?.sender.take());
        for (sender, outcome) in senders.zip(outcomes) {
            progress.outcomes.add(&Ok(*outcome));
            sender.send(Ok(*outcome));
        }
        if let (Stage::Uploaded(uploaded), Some(handed_over)) = (&self.stage, self.commit_sent) {
            progress.committed.push(CommitTimes { verified: uploaded.verified, handed_over });
        }
        self.stage = Stage::Decided;
        self.batches = Vec::new();
    }

    /// Decides the object without an outcome.
    pub fn lose(&mut self, error: AppendError, progress: &mut CommitProgress) {
        self.stage = Stage::Decided;
        let batches = std::mem::take(&mut self.batches);
        progress.lost.extend(batches.into_iter().map(|batch| (batch, error)));
    }

    /// Decides the object because the writer has ended, unless a reply can still do it.
    pub fn end(&mut self, end: WriterEnd, progress: &mut CommitProgress) {
        let is_known = matches!(self.stage, Stage::Abandoned | Stage::Decided);
        if is_known || self.delivery == Delivery::InFlight {
            return;
        }
        let is_certain = end == WriterEnd::Fenced && self.commit_sent.is_none();
        let error = if is_certain { AppendError::Fenced } else { AppendError::OutcomeUnknown };
        self.lose(error, progress);
    }
}

//! The effects of one step of the commit pipeline, for its caller: to count, to pause, to end.

use tokio::time::Instant;

use super::buffer::PendingBatch;
use super::inline::staged_uploads::CommittedBatch;
use super::ticket::{AppendError, AppendResult};
use ottla_format::command::{BatchOutcome, BatchRefusal};

/// Why a writer accepts and commits nothing more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriterEnd {
    /// The broker epoch is over.
    Fenced,
    /// The control plane or the writer itself has stopped.
    Stopped,
}

impl WriterEnd {
    /// The error of batches that were in no object when the writer ended.
    pub(crate) fn error(self) -> AppendError {
        match self {
            Self::Fenced => AppendError::Fenced,
            Self::Stopped => AppendError::NotStored,
        }
    }
}

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct CommitProgress {
    /// The writer ends with this step.
    pub end: Option<WriterEnd>,
    /// The call failed, or decided nothing: the next one follows after a pause.
    pub call_failed: bool,
    /// Of the objects that were committed now.
    pub committed: Vec<CommitTimes>,
    /// Objects that were abandoned now.
    pub abandoned: u64,
    /// Bytes of batches that left the writer without an upload or an outcome.
    pub dropped_bytes: usize,
    /// Bytes of the inline flush that was committed now.
    pub inline_bytes: usize,
    /// The stored batches of that flush, if it was staged.
    pub staged: Vec<CommittedBatch>,
    /// The inline flush was declined now.
    pub is_declined: bool,
    /// The outcomes that were sent.
    pub outcomes: OutcomeCounts,
    /// Batches that are not certainly stored, in seal and arrival order. They get their errors when
    /// their producers are recorded as failed.
    pub lost: Vec<(PendingBatch, AppendError)>,
}

/// The times of an object's commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CommitTimes {
    /// Its upload was verified.
    pub verified: Instant,
    /// Its commit was first handed over, when all objects below were uploaded or given up.
    pub handed_over: Instant,
}

/// How many batches had which outcome, in the order of [`OutcomeCounts::LABELS`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct OutcomeCounts(pub [u64; 5]);

impl OutcomeCounts {
    /// The outcomes as metrics show them.
    pub(crate) const LABELS: [&str; 5] = ["stored", "refused", "not_stored", "undecided", "fenced"];

    pub(crate) fn add(&mut self, outcome: &AppendResult) {
        let [stored, refused, not_stored, undecided, fenced] = &mut self.0;
        let count = match outcome {
            Ok(
                BatchOutcome::Appended { .. }
                | BatchOutcome::Duplicate { .. }
                | BatchOutcome::Refused(BatchRefusal::DuplicateSequence),
            ) => stored,
            Ok(BatchOutcome::Refused(_)) => refused,
            Err(AppendError::NotStored) => not_stored,
            Err(AppendError::OutcomeUnknown) => undecided,
            Err(AppendError::Fenced) => fenced,
        };
        *count += 1;
    }
}

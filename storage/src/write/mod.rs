//! The write path: from validated record batches to acknowledgements.
//!
//! ```text
//! append ─► accumulator (open buffer, full buffers)     one short lock, no waiting
//!             │ seal                                    when: `seal`, the only place
//!             ▼
//!           upload × n in parallel                      one key per attempt, verified
//!             │
//!             ▼
//!           committer: in seal order, pipelined         repeated until the outcome is known
//!             │
//!             ▼
//!           ticket                                      one outcome per batch, exactly one
//! ```
//!
//! Batches can take the `inline` route instead: from the accumulator straight into a commit. `seal` chooses.
//!
//! # Outcomes
//!
//! The ticket shows each batch as [`AppendResult`]. `Ok` holds the state machine's own outcome,
//! passed on unchanged: appended, duplicate (also a success, with the first offset) or refused.
//! `Err` says why the state machine has none:
//!
//! * [`AppendError::NotStored`]: the batch can never be stored. Its object was abandoned by a
//!   replicated decision, or it was never part of a commit.
//! * [`AppendError::Fenced`]: the same, because the broker epoch is over, its session is overdue, or
//!   its commits keep failing.
//! * [`AppendError::OutcomeUnknown`]: everything between.
//!
//! These three are no variants of the state machine's outcome, because that one is stored.
//!
//! # Contract
//!
//! A batch is answered as stored only after its object was verified in the store and its commit was
//! applied, or after its inline flush was (I-ACK). Batches of one producer on one partition are committed in the order of their
//! [`BatchWriter::append`] calls (I-ORDER).
//!
//! # Order
//!
//! `inline` has the rules between the routes. Among objects, three places fix the order, and no other:
//!
//! 1. Calls of `append` enter the buffer under a lock.
//! 2. One task seals the buffers and gives them their sequence.
//! 3. The same task hands commits to the control plane in that sequence, and the state machine
//!    applies them strictly in sequence.
//!
//! Uploads in between run in any order. A commit is never handed over while a lower object may
//! still be abandoned. So the successors that fail with a batch (see `failed_producers`) are known
//! before they are committed.
//!
//! # Unknown outcomes
//!
//! An upload without a clear response is followed by another under a new key. A commit or abandon
//! without a clear reply is sent again, unchanged, until the outcome is known. A batch that its
//! client has given up is left out, and a commit with such a batch is withdrawn (`expiry`).
//!
//! # Without a session, or without commits
//!
//! A commit that is applied long after its client gave up stores records that the client has sent again, maybe under
//! another producer epoch. So while the broker's session is overdue ([`BatchWriter::set_session_overdue`]), or
//! the writer's commits keep failing (`stall`):
//!
//! * New batches are rejected as not stored, and their successors with them.
//! * The writer *gives up* once the client of an undecided batch has stopped waiting. It hands over nothing more, and
//!   its owner ends the broker epoch. That abandons all undecided objects in one step, also those whose commit was
//!   handed over and never arrived. Their batches stay "may or may not be stored": a commit may have been applied, and
//!   a restore commits the uploaded objects of an epoch that has not ended.
//! * The successor of a stalled writer rejects batches until a commit without objects is applied.
//!
//! # Stop and crash
//!
//! [`BatchWriter::drain`] seals all buffers and waits until everything is decided. When the task
//! ends earlier, undecided batches get an error. A crash leaves objects that were uploaded and not
//! committed: orphans, never acknowledged, deleted by the sweep.

mod accumulator;
mod buffer;
mod commit;
mod expiry;
mod failed_producers;
mod inline;
mod layout;
mod options;
mod order;
mod pipeline;
mod progress;
mod seal;
mod stall;
#[cfg(feature = "step-functions")]
pub mod step_writer;
mod stored_elsewhere;
mod task;
mod ticket;
mod upload;
mod upload_pace;
mod writer;

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

use std::fmt;

use bytes::Bytes;
use ottla_model::ObjectName;

pub use accumulator::{AppendBatch, AppendRequest};
pub use buffer::ConnectionId;
pub use expiry::{ClientWait, has_given_up};
pub use options::{WriteOptions, WriteParts};
pub use seal::route::{InlineAccess, RouteNeed};
pub use stall::until_commits_pass;
pub use ticket::{AppendError, AppendResult, AppendTicket};
pub use writer::BatchWriter;

/// The read cache, as the writer sees it: it gets each object that was just written and verified.
///
/// Called before the object is committed, so that a fetch which the commit wakes finds it there.
pub trait WrittenObjects: fmt::Debug + Send + Sync + 'static {
    /// `chunks` are the object's bytes in order, `size` of them in total.
    fn insert_written(&self, name: &ObjectName, size: u64, chunks: Vec<Bytes>);
}

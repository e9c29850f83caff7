//! The archive: snapshots and log of the control plane in the bucket, from which it can be rebuilt when
//! all disks are lost. This crate knows neither Raft nor a controller, so any reader of the bucket can replay it.
//!
//! # Contract
//!
//! The leader writes each applied entry to the bucket, usually within a second after it was applied. Snapshots follow
//! now and then, so that a restore reads one of them and a bounded rest of the log. The first records of a new
//! partition wait for the archive, and so do the changes that are [dangerous to undo](LostChange::awaits_archive).
//! It is outside of the replicated state: no command and no digest knows it.
//! A leader writes to it only under the lease of a claim (`claims`).
//!
//! # Staged records
//!
//! An entry can refer to batches that only the controllers' journals have. The archive *has* an entry only once it also has
//! the commands that give bytes to all staged extents up to it. A replay therefore ends before the oldest extent that is still
//! staged (`replay_tail`), and the leader has brokers upload their batches before it writes a piece.
//!
//! # Layout
//!
//! A *line* is one uninterrupted history: consecutive *pieces* of the log, each under a key with the index
//! of its first entry, and snapshots in parts. The next piece begins where the one before ends. A piece is
//! created once (`put_if_absent`). So a leader that was replaced, or a write with an unknown outcome, never
//! continues a line in a second way: whoever finds a piece reads it and continues behind it.
//!
//! When the log was purged before the archive had it, the archive continues from a new snapshot. The
//! snapshot is complete before the first piece behind it.
//!
//! # Restores
//!
//! A restore writes a fence into the chain of claims, which stops the old cluster. It also puts a piece without entries
//! at the end of the line that it reads. A leader of a release without claims finds that with its next write, and ends.
//! The restored cluster has another line.
//!
//! The newest snapshot can be ahead of the last piece. A leader continues behind the one or the other, so the line gets
//! two ends. One alone would not do: a piece that begins before it can reach beyond it.
//!
//! The number of a line is that of the losses that the state has accepted ([`line_of`]), so every controller
//! knows its line without a question. A restore accepts one. So does an operator who continues from an older
//! copy of the files: the archived entries behind that copy stay in their line, and a new one begins with a
//! snapshot. Its leader then ends the old line, whose last piece could not be deleted otherwise.
//!
//! # Removal
//!
//! Once a new snapshot is written, the two before it stay as well, with the log since the older one: a newer one may
//! turn out to be damaged.
//! The log and some of the older snapshots stay as long as condemned objects do (`ArchiveOptions::kept` of the controller): for
//! that time, every state of the cluster can be had back with its records. While the sweep is paused, they stay as
//! long as the archive can be listed with them. A snapshot behind a gap in the log is always one of them, because no
//! restore could pass the gap without it. The ends of older lines stay for ever.
//!
//! Pieces and snapshots hold inline records, which may be deleted later. So a quiet cluster also *renews* its archive:
//! it writes a snapshot every few hours, until no entry but ticks is left. A purge shortens that interval.
//!

//! # Decided against
//!
//! Purging the log no further than the archive: a store that is away for days would fill the disk. One
//! object that is overwritten: no key is written twice, and an old leader could undo a new one's work.

pub mod bucket_log;
pub mod claims;
mod follower;
pub mod limits;
mod line_writer;
mod listing;
mod lost_changes;
mod replay;
mod replay_tail;
pub mod snapshot;

use ottla_control_api::CallError;
use ottla_format::codec::DecodeError;
use ottla_model::{ArchiveLine, ClusterId, TimestampMs};
use ottla_object_io::StoreError;
use ottla_state::State;
use thiserror::Error;

use crate::snapshot::SnapshotError;

pub use claims::{fence_for_loss, fence_for_restore, has_claim, newest_claim};
pub use follower::ArchiveFollower;
pub use line_writer::LineWriter;
pub use listing::{ArchiveListing, LogTail};
pub use lost_changes::LostChange;
pub use replay::read_piece;
pub use replay::{ArchivedState, read_archive, read_archive_at};

/// Why the archive cannot be written or read.
#[derive(Debug, Error)]
pub enum ArchiveError {
    /// The store returned an error.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The bucket has no archive of the cluster.
    #[error(
        "the object store has no archive of cluster {0}: check the URL. No archive exists if \
         controller.archive_interval = 0, if the cluster has not written one yet, or if it was \
         deleted. Ottla 0.1.0 wrote none: start `ottla server` on its data directory instead"
    )]
    Empty(ClusterId),
    /// A restore wants a state from before the archive.
    #[error("the archive does not reach back that far")]
    TooOld {
        /// The earliest time that it has, by the store's clock.
        begin: TimestampMs,
    },
    /// An object is not the one that was written.
    #[error("archive object '{key}' is damaged: {source}")]
    Damaged {
        /// Its key.
        key: String,
        /// The defect.
        source: DecodeError,
    },
    /// An object has another identity than its key.
    #[error("the content of archive object '{0}' does not match its key")]
    Misplaced(String),
    /// Entries are missing between others.
    #[error(
        "the archive has a gap: entry {missing} is missing, and the next entry is {found}. An \
         archive object is missing from the object store"
    )]
    Gap {
        /// The first missing entry.
        missing: u64,
        /// The first entry after the gap.
        found: u64,
    },
    /// The log behind a snapshot ends too early.
    #[error(
        "the archived log ends before the records of entry {0} are in the object store: an \
         archive object is missing"
    )]
    NotWhole(u64),
    /// The leader has records that are neither in the bucket nor in its log.
    #[error("records in the controllers' journals have not reached the object store")]
    StillStaged,
    /// A snapshot cannot be read.
    #[error("cannot read an archived snapshot: {0}")]
    Snapshot(#[from] SnapshotError),
    /// Somebody else continues the cluster.
    #[error(
        "this cluster was restored from its object store and continues elsewhere (see archive \
         object '{0}'): this process and its data directory are no longer part of it. If the \
         restored controller is lost too, run `ottla controller restore` with an empty --data-dir"
    )]
    Continued(String),
    /// The archive has entries that are not in the log.
    #[error(
        "archive object '{0}' conflicts with this node's Raft log, which has lost its end or is an \
         older copy or a clone. Keep the archive. If no other control plane uses this object \
         store, run `ottla controller restore` with an empty --data-dir"
    )]
    Diverged(String),
    /// A control plane renews its claim of the bucket.
    #[error(
        "a running control plane owns the object store (its leader's address is '{address}'): stop \
         all its controllers first"
    )]
    StillHeld {
        /// The address of its leader; may be empty.
        address: String,
    },
    /// The leader has no lease of the bucket.
    #[error(transparent)]
    Unproven(CallError),
    /// The node's own files cannot be read.
    #[error("cannot read this node's files for the archive: {0}")]
    Files(#[from] std::io::Error),
}

impl ArchiveError {
    /// The error as one of the store. Other errors become an invalid request for `key`.
    pub fn into_store_error(self, key: String) -> StoreError {
        match self {
            Self::Store(error) => error,
            other => StoreError::Invalid { key, reason: other.to_string() },
        }
    }
}

/// The line that a state belongs to.
pub fn line_of(state: &State) -> ArchiveLine {
    ArchiveLine(state.accepted_losses())
}

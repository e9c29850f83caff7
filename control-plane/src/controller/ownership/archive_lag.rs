//! The bound on the acknowledged records that only the controllers' disks have.
//!
//! A restore commits objects again from the bucket. An inline record is in the bucket only once the archive has its entry.
//!
//! | The archive is behind by | The leader |
//! | --- | --- |
//! | [`INLINE_LAG_HURRIED`], or [`INLINE_BYTES_HURRIED`] | ships it at once |
//! | [`INLINE_LAG_MAX`] | declines inline flushes; brokers write objects instead |
//! | [`UNARCHIVED_INLINE_MAX`], and may lack an inline flush | commits no object |
//! | [`UNARCHIVED_INLINE_MAX`] | commits no transaction, which only the archive can restore |
//!
//! The rule for objects exists because a restore cannot place the batches that follow a lost one of their producer. A leader
//! whose archiver has not caught up yet presumes that an earlier leader's flush is missing.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_control_api::{CallError, InlineConfigs};
use ottla_model::AppliedIndex;
use tokio::time::{Instant, timeout};

use crate::controller::archive_control::ArchiveControl;
use crate::limits::{
    INLINE_BYTES_HURRIED, INLINE_LAG_HURRIED, INLINE_LAG_MAX, UNARCHIVED_INLINE_MAX,
};
use crate::state::State;

/// The lag in one term; cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct ArchiveLag {
    archive: ArchiveControl,
    term_began: Instant,
    /// The index of the last inline flush of this term that was not declined.
    last_flush: Arc<AtomicU64>,
    /// The bytes of those flushes.
    flushed_bytes: Arc<AtomicU64>,
    /// The archive was complete then, as the leader before has said.
    complete_before: Option<Instant>,
}

impl ArchiveLag {
    pub fn new(archive: ArchiveControl, complete_before: Option<Instant>) -> Self {
        Self {
            archive,
            term_began: Instant::now(),
            last_flush: Arc::default(),
            flushed_bytes: Arc::default(),
            complete_before,
        }
    }

    /// Whether an inline flush may be stored now.
    pub fn admits_flush(&self) -> bool {
        let lag = self.lag();
        if lag.is_none_or(|lag| lag >= INLINE_LAG_HURRIED) {
            self.archive.hurry();
        }
        lag.is_some_and(|lag| lag < INLINE_LAG_MAX)
    }

    /// Notes a stored inline flush, before its reply.
    pub fn note_flush(&self, index: AppliedIndex, bytes: u64) {
        self.last_flush.fetch_max(index.0, Ordering::SeqCst);
        let before = self.flushed_bytes.fetch_add(bytes, Ordering::Relaxed);
        if before % INLINE_BYTES_HURRIED + bytes >= INLINE_BYTES_HURRIED {
            self.archive.hurry();
        }
    }

    /// Refuses the commit of objects while inline records have been missing from the archive for too long.
    pub fn check_objects(&self) -> Result<(), CallError> {
        let last_flush = AppliedIndex(self.last_flush.load(Ordering::SeqCst));
        let archived = self.archive.state.borrow().as_ref().map(|state| state.applied());
        let lag = self.lag().unwrap_or_else(|| self.term_began.elapsed());
        if archived.is_some_and(|archived| archived >= last_flush) || lag < INLINE_LAG_HURRIED {
            return Ok(());
        }
        self.archive.hurry();
        if lag < UNARCHIVED_INLINE_MAX {
            return Ok(());
        }
        Err(CallError::Unavailable(format!(
            "the archive of the Raft log is {} s behind, and may lack inline records: restore the \
             leader's access to the object store, or set {}=false to write without that bound",
            lag.as_secs(),
            InlineConfigs::ENABLE
        )))
    }

    /// Refuses the commit of a transaction while the archive is too far behind.
    pub fn check_transaction_commit(&self) -> Result<(), CallError> {
        let lag = self.lag().unwrap_or_else(|| self.term_began.elapsed());
        if lag >= INLINE_LAG_HURRIED {
            self.archive.hurry();
        }
        if lag < UNARCHIVED_INLINE_MAX {
            return Ok(());
        }
        Err(CallError::Unavailable(format!(
            "the archive of the Raft log is {} s behind: restore the leader's access to the object store",
            lag.as_secs()
        )))
    }

    /// Waits until the archive, if there is one, has an entry; for [`INLINE_LAG_MAX`] at most.
    pub async fn until_archived(&self, index: AppliedIndex) {
        if self.archive.options.borrow().is_none() {
            return;
        }
        let mut archived = self.archive.state.subscribe();
        let has_entry =
            |state: &Option<State>| state.as_ref().is_some_and(|state| state.applied() >= index);
        // The usual interval is shorter, so that this adds no request.
        if timeout(INLINE_LAG_HURRIED, archived.wait_for(has_entry)).await.is_err() {
            self.archive.hurry();
            drop(timeout(INLINE_LAG_MAX - INLINE_LAG_HURRIED, archived.wait_for(has_entry)).await);
        }
    }

    /// The age of the oldest entry that the archive may lack. `None` until the archiver has caught up.
    pub fn lag(&self) -> Option<Duration> {
        self.archive.complete.borrow().or(self.complete_before).map(|complete| complete.elapsed())
    }
}

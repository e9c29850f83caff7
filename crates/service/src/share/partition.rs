//! A share partition, as the fetches of one broker see it.

use std::sync::Arc;

use ottla_format::command::DeliveryCursor;
use ottla_model::{AppliedIndex, PartitionId};
use tokio::sync::watch;
use tokio::time::Instant;

use super::batches::KeptBatches;
use super::limits::CURSOR_AGE_MAX;

/// See the module.
pub(crate) struct LocalPartition {
    pub id: PartitionId,
    known: watch::Sender<KnownCursor>,
    pub(super) batches: KeptBatches,
}

#[derive(Default)]
struct KnownCursor {
    cursor: Option<DeliveryCursor>,
    applied: AppliedIndex,
    /// Its arrival; `None` when it is in doubt.
    since: Option<Instant>,
    /// The records that fetches are about to acquire.
    claimed: i64,
    /// Whether a fetch waits for one of those claims to end.
    is_contended: bool,
}

impl KnownCursor {
    fn is_fresh(&self) -> bool {
        self.since.is_some_and(|since| since.elapsed() < CURSOR_AGE_MAX)
    }
}

/// The intent of a fetch to acquire records. One new record then costs one offer, however many consumers wait for it.
pub(crate) struct RecordClaim {
    pub partition: Arc<LocalPartition>,
    pub records: i64,
    /// The records of earlier claims.
    pub ahead: i64,
}

impl LocalPartition {
    pub(super) fn new(id: PartitionId) -> Self {
        Self { id, known: watch::Sender::default(), batches: KeptBatches::default() }
    }

    /// The last known cursor.
    pub fn cursor(&self) -> Option<DeliveryCursor> {
        self.known.borrow().cursor
    }

    /// Whether the leader should be asked for the cursor.
    pub fn is_stale(&self) -> bool {
        let known = self.known.borrow();
        known.cursor.is_none() || !known.is_fresh()
    }

    /// Marks the cursor as stale.
    pub fn doubt(&self) {
        self.known.send_if_modified(|known| {
            known.since = None;
            false
        });
    }

    /// Keeps the newer cursor. A stale one always goes, because a restored log has lower indexes.
    pub fn set_cursor(&self, applied: AppliedIndex, cursor: Option<DeliveryCursor>) {
        self.known.send_if_modified(|known| {
            if applied < known.applied && known.is_fresh() {
                return false;
            }
            (known.applied, known.since) = (applied, Some(Instant::now()));
            std::mem::replace(&mut known.cursor, cursor) != cursor
        });
    }

    /// Ends when records may have become available since this call.
    pub fn changed(&self) -> impl Future<Output = ()> + use<> {
        let mut known = self.known.subscribe();
        async move {
            let _ = known.changed().await;
        }
    }

    /// Claims up to `wanted` of the `available` records, unless others have claimed all.
    pub fn claim(self: &Arc<Self>, available: i64, wanted: i64) -> Option<RecordClaim> {
        let (mut ahead, mut records) = (0, 0);
        self.known.send_if_modified(|known| {
            (ahead, records) = (known.claimed, (available - known.claimed).clamp(0, wanted));
            known.claimed += records;
            known.is_contended |= records == 0 && available > 0;
            false
        });
        (records > 0).then(|| RecordClaim { partition: Arc::clone(self), records, ahead })
    }
}

impl Drop for RecordClaim {
    fn drop(&mut self) {
        self.partition.known.send_if_modified(|known| {
            known.claimed -= self.records;
            std::mem::take(&mut known.is_contended)
        });
    }
}

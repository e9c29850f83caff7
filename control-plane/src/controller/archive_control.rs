//! The options of the archive, and the values that its archivers share with the controller.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::Random;
use ottla_model::{AppliedIndex, TimestampMs};
use ottla_object_io::Store;
use ottla_telemetry::{FaultKind, Metrics};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::archive::ArchiveListing;
use crate::archive::bucket_log::BucketLog;
use crate::limits::ARCHIVE_PIECES_KEPT_MAX;
use crate::raft::messages::lease_loan::PiecePlace;
use crate::state::State;

/// Where and how often the archive is written.
#[derive(Clone, Debug)]
pub struct ArchiveOptions {
    /// The cluster's bucket.
    pub store: Arc<dyn Store>,
    /// The time between two pieces of the log.
    pub interval: Duration,
    /// How long condemned objects stay. For as long the archive has every state of the cluster, if that is not too
    /// much for a listing.
    pub kept: Duration,
    /// Pieces behind the newest archived snapshot after which another one is written; usually
    /// [`ARCHIVE_TAIL_PIECES_MAX`](crate::limits::ARCHIVE_TAIL_PIECES_MAX).
    pub tail_pieces_max: u64,
    /// Names uploads.
    pub random: Random,
}

impl ArchiveOptions {
    /// For how long the archive has every state of the cluster: as long as condemned objects stay. While the sweep is
    /// paused they stay without an end; an archive with too many pieces could not be listed.
    pub(super) fn reach(&self, listing: &ArchiveListing, is_sweep_paused: bool) -> Duration {
        let kept = if is_sweep_paused { Duration::MAX } else { self.kept };
        // Inline records make several pieces in an interval.
        let of_busy =
            listing.time_of_last(ARCHIVE_PIECES_KEPT_MAX as usize).unwrap_or(Duration::MAX);
        kept.min(self.interval.saturating_mul(ARCHIVE_PIECES_KEPT_MAX)).min(of_busy)
    }
}

/// What the archivers of all terms share with the controller; cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct ArchiveControl {
    pub options: watch::Sender<Option<ArchiveOptions>>,
    /// The reason to end, once this history is known not to own the bucket.
    diverged: watch::Sender<Option<String>>,
    /// The archive has every command of an earlier time.
    pub archived: watch::Sender<Option<TimestampMs>>,
    /// The archive has every entry that was applied by then, while this node leads.
    pub complete: watch::Sender<Option<Instant>>,
    /// A state that the archive has, while this node leads.
    pub state: watch::Sender<Option<State>>,
    /// The last entry that the archive is known to have. It outlasts a term.
    pub reached: watch::Sender<AppliedIndex>,
    /// The last piece that this node's archiver has written or read, while it leads.
    pub last_piece: watch::Sender<Option<PiecePlace>>,
    /// The reason why the last attempt of this node's archiver has failed.
    pub failure: watch::Sender<Option<String>>,
    /// Whether the attempts have failed for so long that no command waits for the next one.
    pub is_behind: watch::Sender<bool>,
    /// Until then a leader that stops archives the entries on which clients rely.
    pub stop_deadline: watch::Sender<Option<Instant>>,
    /// The archive has no earlier entry or state, by its last listing.
    pub start: watch::Sender<AppliedIndex>,
    /// The start that a purge waits for.
    pub wanted_start: watch::Sender<AppliedIndex>,
    hurried: Arc<Notify>,
    /// The log of a controller without a disk. It is the archive, and no archiver runs.
    pub bucket_log: Option<BucketLog>,
}

impl ArchiveControl {
    pub fn new(bucket_log: Option<BucketLog>) -> Self {
        Self { bucket_log, ..Self::default() }
    }

    /// Begins the archive.
    pub fn begin(&self, options: ArchiveOptions) {
        self.options.send_replace(Some(options));
    }

    /// Follows the time before which the archive has every command.
    pub fn archived(&self) -> watch::Receiver<Option<TimestampMs>> {
        self.archived.subscribe()
    }

    /// Has the archiver renew the archive until it starts at this entry or later. Returns its present start.
    pub fn renew_to(&self, start: AppliedIndex) -> AppliedIndex {
        self.wanted_start.send_modify(|wanted| *wanted = start.max(*wanted));
        *self.start.borrow()
    }

    /// Notes that the archive has an entry.
    pub fn note_reached(&self, entry: AppliedIndex) {
        self.reached.send_modify(|reached| *reached = entry.max(*reached));
    }

    /// Has the archiver ship without waiting for its interval.
    pub fn hurry(&self) {
        self.hurried.notify_one();
    }

    /// Waits for [`Self::hurry`].
    pub async fn until_hurried(&self) {
        self.hurried.notified().await;
    }

    /// Stops all commands and deletions, and ends the controller.
    pub fn diverge(&self, metrics: &Metrics, reason: &impl Display) {
        metrics.faults.begin(FaultKind::HistoryDiverged, reason);
        self.diverged.send_replace(Some(reason.to_string()));
    }

    /// The reason of [`Self::diverge`], once it is called.
    pub fn divergence(&self) -> Option<String> {
        self.diverged.borrow().clone()
    }

    /// Waits for that reason.
    pub async fn until_diverged(&self) -> String {
        let mut diverged = self.diverged.subscribe();
        let reason = diverged.wait_for(Option::is_some).await;
        // The sender lives as long as this.
        reason.ok().and_then(|reason| reason.clone()).unwrap_or_default()
    }
}

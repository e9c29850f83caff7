//! The stored count of one job's lost and rejected records, and of those that an operator has acknowledged.
//!
//! The ledger is a document of its own, so it outlives the job, and any job that takes the same name continues it. The
//! observer adds to it, and an acknowledgement changes it through a broker. Both write on the condition that it is unchanged.

use bytes::Bytes;
use ottla_format::command::DocumentRange;
use serde::{Deserialize, Serialize};

use super::{JobCounts, JobGuard};
use crate::limits::{JOB_LOSS_BYTES_MAX, REJECTED_STREAK_MIN};

const KEY_PREFIX: &str = "job\0";

/// The value of the document, as JSON. `docs/formats/jobs.md` describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LossLedger {
    /// Tells the job's namespace from an earlier one of that name. It is empty for `default`.
    pub(super) namespace_id: String,
    pub(super) guard: JobGuard,
    /// The series of the job's own count of losses.
    series: u64,
    /// That count, and the time of the job's last loss, at the last change.
    reported: ReportedLoss,
    /// The highest sum of that count and the deleted offsets that the job has yet to notice. The losses up to it are part of `lost`.
    counted: u64,
    pub(super) lost: u64,
    acknowledged_lost: u64,
    /// Whether a loss of unknown size is not acknowledged.
    has_uncounted_loss: bool,
    pub(super) last_loss_ms: Option<i64>,
    pub(super) last_loss: Option<String>,
    pub(super) rejected: u64,
    acknowledged_rejected: u64,
    /// The rejected records since the job last accepted most of its input.
    pub(super) rejected_streak: u64,
    /// The job's accepted records at the last change of the rejected ones.
    accepted: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ReportedLoss {
    lost: u64,
    time_ms: Option<i64>,
}

impl LossLedger {
    pub(super) fn new(namespace_id: String) -> Self {
        Self { namespace_id, ..Self::default() }
    }

    /// The key of the ledger of a job.
    pub fn key(kind: &str, stored_name: &str) -> String {
        format!("{KEY_PREFIX}{kind}\0{stored_name}")
    }

    /// The kind and the stored name in a key.
    pub(super) fn parse_key(key: &str) -> Option<(&str, &str)> {
        key.strip_prefix(KEY_PREFIX)?.split_once('\0')
    }

    pub(super) fn all() -> DocumentRange {
        DocumentRange::Prefix(KEY_PREFIX.into())
    }

    /// The range that has only the document with a [key](super::GuardedJob::key).
    pub fn at(key: &str) -> DocumentRange {
        DocumentRange::Key(key.into())
    }

    /// The value of its document.
    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("it has only texts and numbers").into()
    }

    /// Reads a document; `None` if it is damaged.
    pub fn decode(value: &[u8]) -> Option<Self> {
        serde_json::from_slice(value).ok()
    }

    /// The lost records that no operator has acknowledged.
    pub fn unacknowledged_lost(&self) -> u64 {
        self.lost.saturating_sub(self.acknowledged_lost)
    }

    /// Whether a loss of unknown size is not acknowledged.
    pub fn has_uncounted_loss(&self) -> bool {
        self.has_uncounted_loss
    }

    pub(super) fn has_unacknowledged_loss(&self) -> bool {
        self.unacknowledged_lost() > 0 || self.has_uncounted_loss
    }

    /// The rejected records that no operator has acknowledged.
    pub fn unacknowledged_rejected(&self) -> u64 {
        self.rejected.saturating_sub(self.acknowledged_rejected)
    }

    /// Whether most of the job's latest records were rejected.
    pub fn is_rejecting(&self) -> bool {
        self.rejected_streak >= REJECTED_STREAK_MIN
    }

    /// Ends the reports of the records that are lost and rejected so far.
    pub fn acknowledge(&mut self) {
        self.acknowledged_lost = self.lost;
        self.has_uncounted_loss = false;
        self.acknowledged_rejected = self.rejected;
        self.rejected_streak = 0;
    }

    /// Whether it has anything that is worth a document.
    pub(super) fn has_entries(&self) -> bool {
        self.lost > 0 || self.has_uncounted_loss || self.rejected > 0
    }

    /// Adds the losses that the ledger lacks. `overtaken` are deleted offsets that the job will count when it continues.
    pub(super) fn add_losses(&mut self, counts: &JobCounts, overtaken: u64, time_ms: i64) {
        if counts.series != self.series {
            self.series = counts.series;
            self.reported = ReportedLoss::default();
            self.counted = 0;
        }
        let reported = ReportedLoss { lost: counts.lost, time_ms: counts.last_loss_ms };
        let is_uncounted =
            reported.time_ms > self.reported.time_ms && reported.lost == self.reported.lost;
        let newly_lost = counts.lost.saturating_add(overtaken).saturating_sub(self.counted);
        self.reported = reported;
        self.has_uncounted_loss |= is_uncounted;
        self.counted += newly_lost;
        self.lost = self.lost.saturating_add(newly_lost);
        if newly_lost > 0 || is_uncounted {
            let shortened =
                |text: &str| text[..text.floor_char_boundary(JOB_LOSS_BYTES_MAX)].into();
            self.last_loss = counts.last_loss.as_deref().filter(|_| overtaken == 0).map(shortened);
            self.last_loss_ms = Some(time_ms);
        }
    }

    /// Notes that the job's input was deleted, after an observation with this lag.
    pub(super) fn add_deleted_input(&mut self, lag: u64, time_ms: i64) {
        self.has_uncounted_loss = true;
        self.last_loss = Some(format!("its input was deleted while its lag was about {lag}"));
        self.last_loss_ms = Some(time_ms);
    }

    /// Follows the count of rejected records. `earlier_accepted` is the job's count at the previous observation.
    pub(super) fn add_rejections(&mut self, counts: &JobCounts, earlier_accepted: Option<u64>) {
        let before = self.clone();
        let newly_rejected = counts.rejected.saturating_sub(self.rejected);
        let newly_accepted =
            counts.accepted.saturating_sub(earlier_accepted.unwrap_or(self.accepted));
        if newly_rejected > newly_accepted {
            self.rejected_streak = self.rejected_streak.saturating_add(newly_rejected);
        } else if newly_accepted > 0 {
            self.rejected_streak = 0;
        }
        self.rejected = counts.rejected;
        self.acknowledged_rejected = self.acknowledged_rejected.min(self.rejected);
        self.rejected_streak = self.rejected_streak.min(self.unacknowledged_rejected());
        // A job that only accepts records costs no write.
        if *self != before {
            self.accepted = counts.accepted;
        }
    }
}

//! Gaps between replicated time and the leader's wall clock: after a stop, a suspend, or with a wrong clock.
//!
//! 1. The [clock](super::replicated_clock) notices a gap.
//! 2. The [witnesses](super::leader::time_witnesses) confirm a time, or none. The first commit of records waits a moment for them.
//! 3. The proposer steps to that time before its next command.
//!
//! A step never changes the ages of producers, groups, transactions, locks or condemned objects: their clients were away
//! for as long. It makes records older only if it is *downtime*, which means that every stored timestamp was right when it
//! was stamped. Retention ignores any other step for one retention period ([`ages`](crate::state::ages)).

use ottla_format::command::{CommandBody, StepTime};
use ottla_format::feature_level::{COUNTED_DOWNTIME_FROM, FeatureLevel};
use ottla_model::TimestampMs;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::limits::{CLOCK_STEP_REPORTED_MS, TIME_GAP_MS_MIN};

/// A gap without a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TimeGap {
    /// When the leader noticed it.
    pub noticed: Instant,
    /// The cluster's time of day before it.
    pub from: TimestampMs,
    /// Records have got, or may have got, a time from within it.
    pub has_stale_stamps: bool,
}

/// A time of day that witnesses have confirmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ConfirmedTime {
    pub wall: TimestampMs,
    /// The moment of that time.
    pub at: Instant,
    /// Whether the gap is time that has really passed since the last stamp.
    pub is_downtime: bool,
}

impl ConfirmedTime {
    fn wall_at(self, now: Instant) -> TimestampMs {
        TimestampMs(self.wall.0.saturating_add(millis_between(self.at, now)))
    }
}

pub(super) fn millis_between(earlier: Instant, later: Instant) -> i64 {
    i64::try_from(later.saturating_duration_since(earlier).as_millis()).unwrap_or(i64::MAX)
}

/// The gaps of one term.
#[derive(Debug)]
pub(super) struct TimeGaps {
    open: watch::Sender<Option<TimeGap>>,
    /// How far the wall clock was ahead at the last observation.
    ahead_ms: i64,
    /// The step that the proposer has to make.
    confirmed: Option<ConfirmedTime>,
}

impl TimeGaps {
    /// A term begins at the time of day `from`. `was_behind`: the last leader was catching up.
    pub fn new(from: TimestampMs, ahead_ms: i64, was_behind: bool, now: Instant) -> Self {
        let gap = TimeGap { noticed: now, from, has_stale_stamps: was_behind };
        let open = watch::Sender::new(is_wide(ahead_ms).then_some(gap));
        Self { open, ahead_ms, confirmed: None }
    }

    /// Follows the gap without a verdict.
    pub fn subscribe(&self) -> watch::Receiver<Option<TimeGap>> {
        self.open.subscribe()
    }

    /// Notes how far the wall clock is ahead of the cluster's time of day.
    pub fn observe(&mut self, time_of_day: TimestampMs, ahead_ms: i64, now: Instant) {
        let before_ms = std::mem::replace(&mut self.ahead_ms, ahead_ms);
        if !is_wide(ahead_ms) {
            self.confirmed = None;
            self.open.send_if_modified(|open| open.take().is_some());
        } else if is_wide(ahead_ms.saturating_sub(before_ms)) {
            let has_stale_stamps = is_wide(before_ms);
            self.confirmed = None;
            self.open.send_replace(Some(TimeGap {
                noticed: now,
                from: time_of_day,
                has_stale_stamps,
            }));
        }
    }

    /// Whether records should wait for a verdict: none has got a time from within the open gap.
    pub fn is_worth_waiting(&self) -> bool {
        self.open.borrow().is_some_and(|gap| !gap.has_stale_stamps)
    }

    /// Notes that records are stamped now.
    pub fn note_stamp(&mut self) {
        self.open.send_if_modified(|open| {
            if let Some(gap) = open {
                gap.has_stale_stamps = true;
            }
            false
        });
    }

    /// Closes the gap that was `noticed` then, and returns whether it was still open. `None`: the wall clock is wrong.
    pub fn decide(&mut self, noticed: Instant, confirmed: Option<ConfirmedTime>) -> bool {
        self.open.send_if_modified(|open| {
            let Some(gap) = open.take_if(|gap| gap.noticed == noticed) else { return false };
            self.confirmed = confirmed.map(|confirmed| ConfirmedTime {
                is_downtime: confirmed.is_downtime && !gap.has_stale_stamps,
                ..confirmed
            });
            true
        })
    }

    /// Takes the command for a confirmed time. It must be stamped at `now`, when the cluster has `time_of_day`.
    pub fn take_step(
        &mut self,
        time_of_day: TimestampMs,
        level: impl FnOnce() -> FeatureLevel,
        now: Instant,
    ) -> Option<CommandBody> {
        let confirmed = self.confirmed.take()?;
        let wall = confirmed.wall_at(now);
        let step_ms = wall.0.saturating_sub(time_of_day.0);
        if step_ms.saturating_abs() <= CLOCK_STEP_REPORTED_MS {
            return None;
        }
        let is_downtime = confirmed.is_downtime && step_ms > 0 && level() >= COUNTED_DOWNTIME_FROM;
        tracing::info!(
            step_ms,
            is_downtime,
            "stepping the cluster's time to the confirmed time of day"
        );
        Some(if is_downtime {
            CommandBody::CountDowntime { wall }
        } else {
            CommandBody::StepTime(StepTime { wall, is_accepted: true })
        })
    }

    /// Notes a step of the wall offset. It opens no gap.
    pub fn stepped(&mut self, step_ms: i64) {
        self.ahead_ms = self.ahead_ms.saturating_sub(step_ms);
    }
}

fn is_wide(gap_ms: i64) -> bool {
    gap_ms.saturating_abs() >= TIME_GAP_MS_MIN
}

//! Ages that no clock step has made older.
//!
//! Nothing expires before its time has really passed. Three things would make it look older:
//!
//! | Cause | Remedy |
//! | --- | --- |
//! | Replicated time catches up with a wall clock, at twice real speed. | The time that it gained is added to each retention. |
//! | A step moves the timestamps of new records forward. | Ages ignore the step for one retention. Every record from before it is due by then. |
//! | Replicated time is ahead of the producers' clocks, because a leader's was. | A producer's timestamp must be old by the leader's wall clock, too. |
//!
//! Each remedy only delays expiry. None is a rule of `apply`: leaders use them to decide what they propose.

use ottla_format::state::TimeStepEntry;
use ottla_model::TimestampMs;

use super::State;

/// A leader's observations of the clocks in its term. The default has seen nothing unusual.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockObservations {
    /// The milliseconds that replicated time has gained on real time.
    pub gained_ms: i64,
    /// The real milliseconds since it last gained any.
    pub since_gain_ms: i64,
    /// The part of `gained_ms` from a catch-up that is not over. The clock that it follows may be wrong.
    pub catching_up_ms: i64,
    /// The wall clock, without its jumps forward.
    pub wall: Option<TimestampMs>,
    /// A step forward in this term. Below feature level 8 the state does not record it.
    pub step: Option<TimeStepEntry>,
}

impl ClockObservations {
    /// The most replicated time that can have passed in the last `real_ms` of real time.
    pub fn replicated_ms(&self, real_ms: i64) -> i64 {
        let gaining_ms = real_ms.saturating_sub(self.since_gain_ms).max(0);
        real_ms.saturating_add(self.gained_ms.min(gaining_ms))
    }
}

/// The oldest timestamps that a retention keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OldestKept {
    /// Of records with log-append time.
    pub append_time: TimestampMs,
    /// Of records with their producer's time.
    pub create_time: TimestampMs,
}

impl State {
    /// The gain that a leader has recorded for a catch-up that is not over.
    pub fn catch_up_ms(&self) -> Option<i64> {
        self.expiry_delays.catch_up_ms()
    }

    /// The oldest timestamps that a retention keeps. `None` keeps all.
    pub(crate) fn oldest_kept(
        &self,
        retention_ms: Option<i64>,
        clocks: &ClockObservations,
    ) -> OldestKept {
        let Some(retention_ms) = retention_ms else {
            let all = TimestampMs(i64::MIN);
            return OldestKept { append_time: all, create_time: all };
        };
        let since = self.time().0.saturating_sub(clocks.replicated_ms(retention_ms));
        let steps = self.expiry_delays.step().into_iter().chain(clocks.step);
        let offsets = steps.filter(|step| step.at.0 >= since).map(|step| step.lowest_offset_ms);
        let append_time = since.saturating_add(offsets.fold(self.wall_offset_ms(), i64::min));
        let before_catch_up = self.append_time().0.saturating_sub(clocks.catching_up_ms);
        let now = clocks.wall.map_or(before_catch_up, |wall| wall.0.min(before_catch_up));
        let create_time = append_time.min(now.saturating_sub(retention_ms));
        OldestKept { append_time: TimestampMs(append_time), create_time: TimestampMs(create_time) }
    }

    /// The age in replicated time at which offsets expire, for a node with this retention. A broker's longer
    /// one prevails.
    pub fn offsets_age_ms(&self, retention_ms: i64, clocks: &ClockObservations) -> i64 {
        let of_brokers = self.expiry_delays.offsets_retention_ms();
        clocks.replicated_ms(of_brokers.map_or(retention_ms, |ms| ms.max(retention_ms)))
    }
}

//! The time that commands carry.
//!
//! It follows the wall clock between half and twice real speed (on the monotonic clock), never backward.
//! Only time that the process lived through counts as real: at most `OBSERVED_MAX` between two
//! observations, and the housekeeper observes twice a second.
//!
//! A wall clock that jumps ahead leaves replicated time behind. So does a process that was frozen for an
//! hour, and a node that was down for a day. Replicated time then catches up at twice real speed. The
//! clock counts what it gains, and [expiry](crate::state::ages) waits that much longer. Until the catch-up is over, the
//! state has its gain, from which the next leader continues.
//!
//! A wall clock behind it was set back, or is that of another controller than before. Replicated time then waits
//! for it at half real speed. If it stood still, nothing would expire and no object be deleted, for as long as
//! the difference is.
//!
//! A start continues from the last time in the log. An idle leader moves that forward with a tick every
//! [`TICK_INTERVAL`](crate::limits::TICK_INTERVAL). So a start lags by the time that the node was down, and
//! by at most one interval of the idle time before. A start cannot tell a long stop from a wrong clock, so it
//! steps over such a gap (`time_gaps`) only when other clocks confirm it.
//!
//! A clock that was wrong when the cluster began is another matter: see [`crate::state::commands::cluster`].
//! The wall clock of this module is the machine's less the state's wall offset.
//!
//! Beside the [fast clock](Clock::fast) of a simulation, real speed is its pace, and a gap has to be that much wider.

use std::time::Duration;

use ottla_env::Clock;
use ottla_format::command::CommandBody;
use ottla_format::feature_level::FeatureLevel;
use ottla_format::state::TimeStepEntry;
use ottla_model::TimestampMs;
use tokio::time::Instant;

use super::time_gaps::TimeGaps;
use crate::limits::{
    CATCH_UP_RECORDED_MS, CLOCK_STEP_ACCEPTED_FOR, CLOCK_STEP_REPORTED_MS, HOUSEKEEPING_LATE,
    HOUSEKEEPING_STEP,
};
use crate::state::State;
use crate::state::ages::ClockObservations;

/// The most real time that lies between two observations of a process that lives.
const OBSERVED_MAX: Duration =
    Duration::from_millis((HOUSEKEEPING_STEP.as_millis() + HOUSEKEEPING_LATE.as_millis()) as u64);

/// Replicated time is catching up while it lags by more than this. Less is the rounding of the two clocks.
const LAG_TOLERATED_MS: i64 = 100;

/// See the module.
#[derive(Debug)]
pub struct ReplicatedClock {
    clock: Clock,
    /// The state's.
    wall_offset_ms: i64,
    time: TimestampMs,
    observed: Instant,
    /// The part of a millisecond that the last observation left over.
    rest: Duration,
    /// The millisecond, if any, that half real speed left over.
    half_rest_ms: i64,
    /// The wall clock is far from replicated time, and that was logged.
    is_off: bool,
    observations: ClockObservations,
    /// The time of day when this term began or time was stepped, and that moment. A wall clock that has run
    /// faster since then has jumped.
    steady: (TimestampMs, Instant),
    pub(super) gaps: TimeGaps,
    /// The wall offset after the last downtime that was proposed.
    downtime_offset_ms: Option<i64>,
}

impl ReplicatedClock {
    /// Continues from the state's time, or from the wall clock's when the state never had one.
    pub fn new(clock: Clock, state: &State, now: Instant) -> Self {
        // The last leader may have gained one step more than it has recorded.
        let gained_ms = state.catch_up_ms().map_or(0, |ms| ms.saturating_add(CATCH_UP_RECORDED_MS));
        let wall = TimestampMs(clock.now().0.saturating_sub(state.wall_offset_ms()));
        let time = if state.time().0 > 0 { state.time() } else { wall };
        let behind_ms = wall.0.saturating_sub(time.0);
        if behind_ms > CLOCK_STEP_REPORTED_MS {
            tracing::info!(
                behind_ms,
                "the cluster's time stood still without a leader; catching up"
            );
        }
        let gap_ms = behind_ms / i64::from(clock.pace());
        Self {
            steady: (clock.now().max(state.append_time()), now),
            observations: ClockObservations {
                gained_ms,
                catching_up_ms: gained_ms,
                ..ClockObservations::default()
            },
            clock,
            wall_offset_ms: state.wall_offset_ms(),
            time,
            observed: now,
            rest: Duration::ZERO,
            half_rest_ms: 0,
            is_off: behind_ms > CLOCK_STEP_REPORTED_MS,
            gaps: TimeGaps::new(state.append_time(), gap_ms, gained_ms > 0, now),
            downtime_offset_ms: None,
        }
    }

    /// Takes the step to a confirmed time. It must be stamped with the time of the last observation.
    pub(super) fn take_step(
        &mut self,
        level: impl FnOnce() -> FeatureLevel,
    ) -> Option<CommandBody> {
        let step = self.gaps.take_step(self.time_of_day(), level, self.observed)?;
        if let CommandBody::CountDowntime { wall } = step {
            self.downtime_offset_ms = Some(wall.0.saturating_sub(self.time.0));
        }
        Some(step)
    }

    /// Logs that no other clock confirms this machine's.
    pub(super) fn report_unconfirmed(&self) {
        tracing::warn!(
            ahead_ms = self.wall().0.saturating_sub(self.time.0),
            "no other clock confirms this machine's; the cluster's replicated time follows it at no \
             more than twice real speed, and never backward. If the wall clock is correct, restart \
             with {} to step to it immediately",
            self.accepting_setting()
        );
    }

    fn time_of_day(&self) -> TimestampMs {
        TimestampMs(self.time.0.saturating_add(self.wall_offset_ms))
    }

    /// Adopts the state's wall offset, which a step of time has changed.
    pub fn set_wall_offset(&mut self, offset_ms: i64) {
        if self.downtime_offset_ms.take_if(|expected| *expected == offset_ms).is_some() {
            // The state has every earlier step, and has made it older.
            self.observations.step = None;
        } else if offset_ms > self.wall_offset_ms {
            let earlier = self.observations.step.map(|step| step.lowest_offset_ms);
            let lowest_offset_ms = self.wall_offset_ms.min(earlier.unwrap_or(i64::MAX));
            self.observations.step = Some(TimeStepEntry { at: self.time, lowest_offset_ms });
        }
        if offset_ms != self.wall_offset_ms {
            self.steady = (TimestampMs(self.time.0.saturating_add(offset_ms)), self.observed);
            self.gaps.stepped(self.unpaced(offset_ms.saturating_sub(self.wall_offset_ms)));
        }
        self.wall_offset_ms = offset_ms;
    }

    /// The clocks as of the last observation, for decisions about expiry.
    pub fn observations(&self) -> ClockObservations {
        let (began, at) = self.steady;
        let passed = (self.observed.saturating_duration_since(at) * self.clock.pace()).as_millis();
        let steady = began.0.saturating_add(i64::try_from(passed).unwrap_or(i64::MAX));
        let wall = self.clock.now().min(TimestampMs(steady));
        ClockObservations { wall: Some(wall), ..self.observations }
    }

    /// The time of the machine's clock, when it is far enough from replicated time for a step.
    pub fn wall_when_off(&self) -> Option<TimestampMs> {
        let ahead_ms = self.wall().0.saturating_sub(self.time.0);
        is_off(ahead_ms).then(|| self.clock.now())
    }

    /// The wall clock as replicated time follows it.
    fn wall(&self) -> TimestampMs {
        TimestampMs(self.clock.now().0.saturating_sub(self.wall_offset_ms))
    }

    /// The monotonic milliseconds in which these pass on the wall clock.
    fn unpaced(&self, wall_ms: i64) -> i64 {
        wall_ms / i64::from(self.clock.pace())
    }

    /// The setting, with its value, that has the next start follow the machine's clock at once.
    fn accepting_setting(&self) -> String {
        format!("controller.accept_clock_step_at = {}", self.clock.now().0 / 1_000)
    }

    /// Replicated time at `now`.
    pub fn observe(&mut self, now: Instant) -> TimestampMs {
        let lived = now.saturating_duration_since(self.observed).min(OBSERVED_MAX);
        let lived = lived * self.clock.pace() + self.rest;
        self.observed = now;
        let lived_ms = i64::try_from(lived.as_millis()).unwrap_or(i64::MAX);
        self.rest = lived.saturating_sub(Duration::from_millis(lived_ms.unsigned_abs()));
        let wall = self.wall();
        let fastest = TimestampMs(self.time.0.saturating_add(lived_ms.saturating_mul(2)));
        let waited_ms = lived_ms.saturating_add(self.half_rest_ms);
        self.half_rest_ms = waited_ms % 2;
        let slowest = TimestampMs(self.time.0.saturating_add(waited_ms / 2));
        self.time = wall.clamp(slowest, fastest);
        self.count_gain(wall, lived_ms);
        self.report(wall);
        self.gaps.observe(
            self.time_of_day(),
            self.unpaced(wall.0.saturating_sub(self.time.0)),
            now,
        );
        self.time
    }

    fn count_gain(&mut self, wall: TimestampMs, lived_ms: i64) {
        let seen = &mut self.observations;
        if wall.0.saturating_sub(self.time.0) > LAG_TOLERATED_MS {
            seen.gained_ms = seen.gained_ms.saturating_add(lived_ms);
            seen.catching_up_ms = seen.catching_up_ms.saturating_add(lived_ms);
            seen.since_gain_ms = 0;
        } else {
            seen.catching_up_ms = 0;
            seen.since_gain_ms = seen.since_gain_ms.saturating_add(lived_ms);
        }
    }

    fn report(&mut self, wall: TimestampMs) {
        let ahead_ms = wall.0.saturating_sub(self.time.0);
        let is_off = is_off(ahead_ms);
        if is_off && !self.is_off {
            tracing::info!(ahead_ms, "the wall clock jumped, or this process was suspended");
        } else if !is_off && self.is_off {
            tracing::info!("replicated time matches the wall clock again");
        }
        self.is_off = is_off;
    }
}

fn is_off(ahead_ms: i64) -> bool {
    ahead_ms.saturating_abs() > CLOCK_STEP_REPORTED_MS
}

/// Whether the setting accepts a step of time at a start now. It names a time, so that a setting left
/// behind does not make every later start follow a clock that may be wrong then.
pub fn is_step_accepted(setting: Option<u64>, wall: TimestampMs) -> bool {
    let Some(at) = setting else { return false };
    let since_ms = i128::from(wall.0) - i128::from(at) * 1_000;
    let is_accepted = (0..CLOCK_STEP_ACCEPTED_FOR.as_millis() as i128).contains(&since_ms);
    if !is_accepted {
        tracing::warn!(
            accept_clock_step_at = at,
            now = wall.0 / 1_000,
            "ignoring controller.accept_clock_step_at: it applies only to a start within one day \
             after the time it names"
        );
    }
    is_accepted
}

#[cfg(test)]
mod tests {
    use ottla_format::command::{Command, CommandBody, StepTime};
    use ottla_model::{AppliedIndex, ClusterId};

    use super::*;

    /// A state whose time is `ms`.
    fn state_at(ms: i64) -> State {
        let mut state = State::new(ClusterId(1));
        state.apply(AppliedIndex(1), &Command { time: TimestampMs(ms), body: CommandBody::Tick });
        state
    }

    #[tokio::test(start_paused = true)]
    async fn a_fast_clock_is_followed_without_a_gain_or_a_gap() {
        let clock = Clock::fast(TimestampMs(START), 30);
        let mut time = ReplicatedClock::new(clock.clone(), &state_at(START), Instant::now());
        tokio::time::advance(HOUSEKEEPING_STEP).await;
        assert_eq!(time.observe(Instant::now()).0, START + 15_000);
        let seen = time.observations();
        assert_eq!((seen.gained_ms, seen.wall), (0, Some(clock.now())));
        let next_term = ReplicatedClock::new(clock, &state_at(START), Instant::now());
        assert!(!next_term.gaps.is_worth_waiting());
    }

    #[test]
    fn a_step_of_the_state_is_followed_at_once_and_without_a_jump_of_time() {
        const YEARS: i64 = 70 * 365 * 86_400_000;
        let (clock, t0) = (Clock::manual(TimestampMs(START + YEARS)), Instant::now());
        let mut state = state_at(0);
        let mut time = ReplicatedClock::new(clock.clone(), &state, t0);
        assert_eq!(time.observe(t0).0, START + YEARS);
        assert_eq!(time.wall_when_off(), None);
        clock.advance(-YEARS);
        assert_eq!(time.observe(t0 + at(500)).0, START + YEARS + 250, "it waits");

        let wall = time.wall_when_off().unwrap();
        let body = CommandBody::StepTime(StepTime { wall, is_accepted: true });
        state.apply(AppliedIndex(2), &Command { time: time.observe(t0 + at(500)), body });
        time.set_wall_offset(state.wall_offset_ms());

        assert_eq!(time.wall_when_off(), None);
        clock.advance(500);
        assert_eq!(time.observe(t0 + at(1_000)).0, START + YEARS + 750, "it goes on");
        let again = ReplicatedClock::new(clock, &state, t0);
        assert_eq!(again.wall_when_off(), None, "the next start knows");
    }

    const START: i64 = 1_700_000_000_000;

    fn at(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn a_step_is_accepted_for_a_day_only() {
        let accepted = |setting, seconds: i64| {
            is_step_accepted(setting, TimestampMs(seconds.saturating_mul(1_000)))
        };
        assert!(!accepted(None, 1_000_000));
        assert!(accepted(Some(1_000_000), 1_000_000));
        assert!(accepted(Some(1_000_000), 1_086_399));
        assert!(!accepted(Some(1_000_000), 1_086_400));
        assert!(!accepted(Some(1_000_000), 999_999));
        assert!(!accepted(Some(u64::MAX), i64::MAX));
    }

    #[test]
    fn it_follows_the_wall_clock() {
        let (clock, t0) = (Clock::manual(TimestampMs(START)), Instant::now());
        let mut time = ReplicatedClock::new(clock.clone(), &state_at(0), t0);
        for step in 1..100 {
            clock.advance(500);
            assert_eq!(time.observe(t0 + at(500 * step)).0, START + 500 * step as i64);
        }
    }

    #[test]
    fn a_jump_ahead_is_followed_at_twice_real_speed() {
        let (clock, t0) = (Clock::manual(TimestampMs(START)), Instant::now());
        let mut time = ReplicatedClock::new(clock.clone(), &state_at(START), t0);
        clock.advance(3_600_000);
        assert_eq!(time.observe(t0 + at(500)).0, START + 1_000);
        assert_eq!(time.observe(t0 + at(1_000)).0, START + 2_000);
    }

    #[test]
    fn the_gain_of_a_catch_up_is_counted_and_a_jump_is_not_believed() {
        let (clock, t0) = (Clock::manual(TimestampMs(START)), Instant::now());
        let mut time = ReplicatedClock::new(clock.clone(), &state_at(START), t0);
        clock.advance(10_000);
        let mut seen = Vec::new();
        for step in 1..=40 {
            clock.advance(500);
            time.observe(t0 + at(500 * step));
            let now = time.observations();
            assert_eq!(now.wall, Some(TimestampMs(START + 500 * step as i64)));
            seen.push((now.gained_ms, now.catching_up_ms, now.since_gain_ms));
        }
        assert_eq!((seen[9], seen[39]), ((5_000, 5_000, 0), (9_500, 0, 10_500)));
    }

    #[test]
    fn the_next_leader_continues_the_count_of_a_catch_up() {
        let (clock, t0) = (Clock::manual(TimestampMs(START + 3_600_000)), Instant::now());
        let mut state = state_at(START);
        let body = CommandBody::RecordCatchUp { gained_ms: 60_000 };
        state.apply(AppliedIndex(2), &Command { time: TimestampMs(START), body });
        let mut time = ReplicatedClock::new(clock, &state, t0);
        time.observe(t0 + at(500));
        let (seen, expected) = (time.observations(), 60_500 + CATCH_UP_RECORDED_MS);
        assert_eq!((seen.gained_ms, seen.catching_up_ms), (expected, expected));
    }

    #[test]
    fn a_step_forward_is_remembered_and_believed() {
        let (clock, t0) = (Clock::manual(TimestampMs(START)), Instant::now());
        let mut time = ReplicatedClock::new(clock.clone(), &state_at(START), t0);
        clock.advance(60_000);
        time.set_wall_offset(60_000);
        let step = TimeStepEntry { at: TimestampMs(START), lowest_offset_ms: 0 };
        let seen = time.observations();
        assert_eq!((seen.step, seen.wall), (Some(step), Some(clock.now())));
    }

    #[test]
    fn it_waits_for_a_clock_that_is_behind_at_half_real_speed() {
        let (clock, t0) = (Clock::manual(TimestampMs(START)), Instant::now());
        let mut time = ReplicatedClock::new(clock.clone(), &state_at(START), t0);
        clock.advance(-5_000);
        assert_eq!(time.observe(t0 + at(500)).0, START + 250);
        clock.advance(6_000);
        assert_eq!(time.observe(t0 + at(1_000)).0, START + 1_000);
    }

    #[test]
    fn it_waits_at_the_same_speed_however_often_it_is_asked() {
        let (clock, t0) = (Clock::manual(TimestampMs(START)), Instant::now());
        let mut time = ReplicatedClock::new(clock.clone(), &state_at(START), t0);
        clock.advance(-3_600_000);
        (1..1_000).for_each(|ms| {
            time.observe(t0 + at(ms));
        });
        assert_eq!(time.observe(t0 + at(1_000)).0, START + 500);
    }

    #[test]
    fn a_frozen_process_lives_through_no_more_than_one_late_step() {
        let (clock, t0) = (Clock::manual(TimestampMs(START)), Instant::now());
        let mut time = ReplicatedClock::new(clock.clone(), &state_at(START), t0);
        clock.advance(86_400_000);
        let after = time.observe(t0 + Duration::from_secs(86_400)).0;
        assert_eq!(after, START + 2 * OBSERVED_MAX.as_millis() as i64);
    }

    #[test]
    fn parts_of_a_millisecond_add_up() {
        let (clock, t0) = (Clock::manual(TimestampMs(START)), Instant::now());
        let mut time = ReplicatedClock::new(clock.clone(), &state_at(START), t0);
        clock.advance(1_000);
        for step in 1..=1_000u64 {
            time.observe(t0 + Duration::from_micros(100 * step));
        }
        assert_eq!(time.observe(t0 + at(100)).0, START + 200);
    }
}

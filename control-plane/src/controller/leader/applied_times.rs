//! Since when the condemned objects wait for their deletion.
//!
//! A condemned object stays in the bucket for as long as brokers may read it. That counts from the moment when
//! they can know: when its command was applied. The command's own time can be much older, because an entry may
//! wait for a majority for an hour.
//!
//! It also stays until its command is in the archive. A control plane that is rebuilt from there may lack the
//! last commands, and then needs the objects that they condemned.
//!
//! So the leader notes, again and again, before which time every command is applied and archived. A delay is over
//! for the commands that were noted one delay ago. The state keeps these notes as confirmations, while there are
//! condemned objects without one: the next leader continues from them. In a cluster below feature level 6, it
//! counts from the begin of its term.

use std::collections::VecDeque;
use std::time::Duration;

use ottla_format::state::Confirmation;
use ottla_model::TimestampMs;

use crate::state::ages::ClockObservations;
use crate::state::semantics::CONFIRMATIONS_MAX;

/// Notes that are kept for one delay: a delay is longer by at most this part.
const NOTES_PER_DELAY: i64 = 32;

const _: () = assert!(
    NOTES_PER_DELAY * 2 <= CONFIRMATIONS_MAX as i64,
    "no confirmation is dropped before its delay is over"
);

/// See the module. All times are replicated ones.
#[derive(Debug)]
pub(crate) struct AppliedTimes {
    delay_ms: i64,
    /// The replicated time that one delay of real time may have taken.
    waited_ms: i64,
    notes: VecDeque<Confirmation>,
}

impl AppliedTimes {
    /// Continues from the confirmations of earlier leaders.
    pub fn new(delay: Duration, confirmed: &[Confirmation]) -> Self {
        let delay_ms = i64::try_from(delay.as_millis()).unwrap_or(i64::MAX);
        Self { delay_ms, waited_ms: delay_ms, notes: confirmed.iter().copied().collect() }
    }

    /// Extends the delay by what replicated time has gained on real time.
    pub fn adjust_to(&mut self, clocks: &ClockObservations) {
        self.waited_ms = clocks.replicated_ms(self.delay_ms);
    }

    /// Notes that every command of an earlier time than `before` is applied and archived.
    pub fn note(&mut self, at: TimestampMs, before: TimestampMs) {
        let until = self.one_step_before(at);
        if self.notes.back().is_none_or(|last| last.at <= until && last.before <= before) {
            self.notes.push_back(Confirmation { before, at });
            self.forget_old(at);
        }
    }

    /// A later note than this one is not followed by another at `now`.
    pub fn one_step_before(&self, now: TimestampMs) -> TimestampMs {
        TimestampMs(now.0.saturating_sub(self.delay_ms / NOTES_PER_DELAY))
    }

    /// Objects that were condemned before this time have waited for a whole delay.
    pub fn due_before(&mut self, now: TimestampMs) -> Option<TimestampMs> {
        let until = self.forget_old(now);
        self.notes.front().filter(|first| first.at <= until).map(|first| first.before)
    }

    /// Forgets all notes from one delay ago but the last. Returns that time.
    fn forget_old(&mut self, now: TimestampMs) -> TimestampMs {
        let until = TimestampMs(now.0.saturating_sub(self.waited_ms));
        while self.notes.get(1).is_some_and(|second| second.at <= until) {
            self.notes.pop_front();
        }
        until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: i64 = 60_000;

    /// The time up to which the delay of ten minutes is over, after an hour of notes every half second.
    fn after_an_hour(applied: impl Fn(i64) -> i64) -> Option<i64> {
        let mut times = AppliedTimes::new(Duration::from_secs(600), &[]);
        for step in 0..=7_200 {
            let now = step * 500;
            times.note(TimestampMs(now), TimestampMs(applied(now)));
            times.due_before(TimestampMs(now));
        }
        assert!(times.notes.len() <= NOTES_PER_DELAY as usize + 2, "{}", times.notes.len());
        times.due_before(TimestampMs(60 * MINUTE)).map(|time| time.0)
    }

    #[test]
    fn a_delay_counts_from_the_time_when_a_command_was_applied() {
        let prompt = after_an_hour(|now| now).unwrap();
        assert!((50 * MINUTE - 20_000..=50 * MINUTE).contains(&prompt), "{prompt}");
        // Commands of the tenth minute had a majority only in the fifty-fifth.
        let stalled =
            |now| if (10 * MINUTE..55 * MINUTE).contains(&now) { 10 * MINUTE } else { now };
        assert_eq!(after_an_hour(stalled), Some(10 * MINUTE));
    }

    #[test]
    fn a_new_leader_continues_from_the_confirmations() {
        let at = |minute| TimestampMs(minute * MINUTE);
        let confirmed = [(1, 2), (3, 4)]
            .map(|(before, noted)| Confirmation { before: at(before), at: at(noted) });
        let mut times = AppliedTimes::new(Duration::from_secs(600), &confirmed);
        times.note(at(9), at(9));
        let due = [11, 12, 13, 14, 18, 19].map(|minute| times.due_before(at(minute)));
        assert_eq!(due, [None, Some(at(1)), Some(at(1)), Some(at(3)), Some(at(3)), Some(at(9))]);
    }

    #[test]
    fn without_confirmations_a_new_leader_counts_from_the_begin_of_its_term() {
        let mut times = AppliedTimes::new(Duration::from_secs(600), &[]);
        times.note(TimestampMs(MINUTE), TimestampMs(MINUTE));
        assert_eq!(times.due_before(TimestampMs(10 * MINUTE)), None);
        assert_eq!(times.due_before(TimestampMs(11 * MINUTE)), Some(TimestampMs(MINUTE)));
    }

    #[test]
    fn time_that_was_gained_does_not_shorten_the_delay() {
        let first = Confirmation { before: TimestampMs(0), at: TimestampMs(0) };
        let mut times = AppliedTimes::new(Duration::from_secs(600), &[first]);
        times.adjust_to(&ClockObservations { gained_ms: 4 * MINUTE, ..Default::default() });
        assert_eq!(times.due_before(TimestampMs(14 * MINUTE - 1)), None);
        assert_eq!(times.due_before(TimestampMs(14 * MINUTE)), Some(first.before));
    }
}

//! Pauses of this process: a stop signal, a migration of its machine, a starved CPU.
//!
//! Requests pile up in the sockets meanwhile, and nothing in them tells their age. A pause is a gap in a regular pulse.
//! Every question is a pulse too, so the first task that runs after a pause finds it.

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_env::delay;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::limits::{
    BACKLOG_STALLS_MAX, CLOSES_NOTICED_WITHIN, PAUSE_BACKLOG, PAUSE_MIN, PAUSES_KEPT_MAX,
    PULSE_INTERVAL, STALL_MIN,
};

/// A time in which this process did not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pause {
    /// The last pulse before it.
    pub began: Instant,
    /// The first pulse after it.
    pub ended: Instant,
}

/// The pulse of a process, with its last pauses. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Pauses(Arc<Mutex<Pulse>>);

#[derive(Debug, Default)]
struct Pulse {
    /// `None` until [`Pauses::watch`] runs.
    last: Option<Instant>,
    /// The oldest is first.
    recent: VecDeque<RecentPause>,
}

#[derive(Debug)]
struct RecentPause {
    pause: Pause,
    /// The requests that have arrived during the pause are found before this time.
    backlog_end: Instant,
    /// The stalls that have moved `backlog_end`.
    stalls: u32,
}

impl Pauses {
    /// Keeps the pulse, and calls `on_pulse` after each. Never returns.
    pub async fn watch(&self, on_pulse: impl Fn()) {
        self.0.lock().last = Some(Instant::now());
        loop {
            delay(PULSE_INTERVAL).await;
            drop(self.pulse());
            on_pulse();
        }
    }

    /// The first pause through which a request may have waited. `found` is the earliest time at which a running broker
    /// would have seen the request. `examined` is the time up to which its connection has accounted for all pauses.
    pub fn of_request(&self, found: Instant, examined: Option<Instant>) -> Option<Pause> {
        let pulse = self.pulse();
        let mut open = pulse.recent.iter().filter(|recent| found < recent.backlog_end);
        open.find(|recent| Some(recent.pause.ended) > examined).map(|recent| recent.pause)
    }

    /// The last pause that began no later than `time`.
    pub fn last_before(&self, time: Instant) -> Option<Pause> {
        self.pulse().recent.iter().map(|recent| recent.pause).rfind(|pause| pause.began <= time)
    }

    /// Whether a pause has ended so recently that connections may not know of their closes yet.
    pub fn has_just_ended(&self) -> bool {
        let pulse = self.pulse();
        pulse.recent.back().is_some_and(|last| last.pause.ended.elapsed() < CLOSES_NOTICED_WITHIN)
    }

    /// Lets the connections notice the closes of a pause that has just ended. A server drops the handlers of those.
    pub async fn until_closes_are_noticed(&self) {
        if self.has_just_ended() {
            delay(CLOSES_NOTICED_WITHIN).await;
        }
    }

    /// Notes that the process runs.
    fn pulse(&self) -> MutexGuard<'_, Pulse> {
        let mut pulse = self.0.lock();
        if let Some(began) = pulse.last {
            let ended = Instant::now();
            pulse.last = Some(ended);
            if ended - began >= STALL_MIN {
                pulse.note_gap(Pause { began, ended });
            }
        }
        pulse
    }
}

impl Pulse {
    fn note_gap(&mut self, gap: Pause) {
        let backlog_end = gap.ended + PAUSE_BACKLOG;
        for earlier in &mut self.recent {
            // Its requests may still be unread, for example while the process waits for its pages.
            if gap.began < earlier.backlog_end && earlier.stalls < BACKLOG_STALLS_MAX {
                earlier.backlog_end = backlog_end;
                earlier.stalls += 1;
            }
        }
        let length = gap.ended - gap.began;
        if length < PAUSE_MIN {
            return;
        }
        tracing::info!(milliseconds = length.as_millis(), "this process was paused");
        if self.recent.len() == PAUSES_KEPT_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back(RecentPause { pause: gap, backlog_end, stalls: 0 });
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::advance;

    use super::*;

    impl Pauses {
        /// Pauses that a task of the test watches.
        pub(in crate::late_requests) async fn watched() -> Self {
            let pauses = Self::default();
            let watched = pauses.clone();
            tokio::spawn(async move { watched.watch(|| ()).await });
            delay(PULSE_INTERVAL).await;
            pauses
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_concerns_the_requests_until_just_after_it() {
        let pauses = Pauses::watched().await;
        let before = Instant::now();
        delay(Duration::from_secs(60)).await;
        assert_eq!(pauses.of_request(before, None), None, "an idle process is not paused");

        let began = Instant::now();
        advance(Duration::from_secs(3)).await;
        let pause = Pause { began, ended: Instant::now() };
        assert_eq!(pauses.of_request(Instant::now(), None), Some(pause));
        assert_eq!(pauses.of_request(Instant::now(), Some(before)), Some(pause));
        assert_eq!(pauses.of_request(Instant::now(), Some(pause.ended)), None);
        delay(PAUSE_BACKLOG).await;
        assert_eq!(pauses.of_request(Instant::now(), None), None);
        assert_eq!(pauses.of_request(before, None), Some(pause));
    }

    #[tokio::test(start_paused = true)]
    async fn a_few_stalls_right_after_a_pause_extend_its_backlog() {
        let pauses = Pauses::watched().await;
        let concerns_requests = || pauses.of_request(Instant::now(), None).is_some();
        advance(PAUSE_MIN).await;
        assert!(concerns_requests());
        for _ in 0..BACKLOG_STALLS_MAX {
            advance(STALL_MIN).await;
            assert!(concerns_requests());
        }
        for _ in 0..100 {
            advance(STALL_MIN).await;
            assert!(!concerns_requests(), "a throttled process has read its backlog");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_run_of_pauses_does_not_add_up() {
        let pauses = Pauses::watched().await;
        for _ in 0..10 * PAUSES_KEPT_MAX {
            advance(PAUSE_MIN).await;
            let first = pauses.of_request(Instant::now(), None).unwrap();
            assert!(first.began.elapsed() <= PAUSE_MIN * (BACKLOG_STALLS_MAX + 1) + PULSE_INTERVAL);
        }
    }
}

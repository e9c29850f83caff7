//! Pauses of this process: a stop signal, a migration of its machine, a starved CPU.
//!
//! Requests pile up in the sockets meanwhile, and nothing in them tells their age. A pause is a gap in a regular pulse.
//! Every question is a pulse too, so the first task that runs after a pause finds it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::{PAUSE_BACKLOG, PAUSE_MIN, PULSE_INTERVAL, STALL_MIN};

/// A time in which this process did not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pause {
    pub began: Instant,
    pub length: Duration,
}

impl Pause {
    fn backlog_end(self) -> Instant {
        self.began + self.length + PAUSE_BACKLOG
    }
}

/// The pulse of a process, with its last pause. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Pauses(Arc<Mutex<Pulse>>);

#[derive(Debug, Default)]
struct Pulse {
    /// `None` until [`Pauses::watch`] runs.
    last: Option<Instant>,
    last_pause: Option<Pause>,
}

impl Pauses {
    /// Keeps the pulse. Never returns.
    pub async fn watch(&self) {
        self.0.lock().last = Some(Instant::now());
        loop {
            ottla_env::delay(PULSE_INTERVAL).await;
            self.pulse();
        }
    }

    /// The pause through which a request may have waited. `found` is the earliest time at which a running broker would
    /// have seen it.
    pub fn of_request(&self, found: Instant) -> Option<Pause> {
        self.pulse().filter(|pause| found < pause.backlog_end())
    }

    /// Notes that the process runs, and returns the last pause.
    fn pulse(&self) -> Option<Pause> {
        let mut pulse = self.0.lock();
        let now = Instant::now();
        let began = std::mem::replace(pulse.last.as_mut()?, now);
        let length = now - began;
        if length >= PAUSE_MIN {
            pulse.last_pause = Some(Pause { began, length });
            tracing::info!(
                milliseconds = length.as_millis(),
                "this process was paused; refusing the requests that clients may have given up"
            );
        } else if let Some(pause) = &mut pulse.last_pause
            && length >= STALL_MIN
            && began < pause.backlog_end()
        {
            // Its requests may still be unread, for example while the process waits for its pages.
            pause.length = now - pause.began;
        }
        pulse.last_pause
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::delay;
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_pause_concerns_the_requests_until_just_after_it() {
        let pauses = Pauses::default();
        let watched = pauses.clone();
        tokio::spawn(async move { watched.watch().await });
        let before = Instant::now();
        delay(Duration::from_secs(60)).await;
        assert_eq!(pauses.of_request(before), None, "an idle process is not paused");

        let pause = Pause { began: Instant::now(), length: Duration::from_secs(3) };
        advance(pause.length).await;
        assert_eq!(pauses.of_request(Instant::now()), Some(pause));
        delay(PAUSE_BACKLOG).await;
        assert_eq!(pauses.of_request(Instant::now()), None);
        assert_eq!(pauses.of_request(before), Some(pause));
    }

    #[tokio::test(start_paused = true)]
    async fn a_stall_right_after_a_pause_is_part_of_it() {
        let pauses = Pauses::default();
        let watched = pauses.clone();
        tokio::spawn(async move { watched.watch().await });
        delay(PULSE_INTERVAL).await;
        for gap in [PAUSE_MIN, STALL_MIN] {
            advance(gap).await;
            assert!(pauses.of_request(Instant::now()).is_some(), "after {gap:?}");
        }
        delay(2 * PAUSE_BACKLOG).await;
        advance(STALL_MIN).await;
        assert_eq!(pauses.of_request(Instant::now()), None, "a later stall is no pause");
    }
}

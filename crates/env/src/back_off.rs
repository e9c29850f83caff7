//! The pauses between repeated calls, and the usual loop around them.

use std::time::Duration;

use tokio::time::Instant;

use crate::Random;

/// The usual pause before the first repetition. A lost reply costs a producer no more than this.
const PAUSE_FIRST: Duration = Duration::from_millis(10);

/// The usual longest pause: a new leader is found within a second.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Pauses that double up to a limit.
#[derive(Clone, Debug)]
pub struct BackOff {
    first: Duration,
    max: Duration,
    next: Duration,
    jitter: Option<Random>,
}

impl BackOff {
    /// The pauses between calls to another node, with jitter.
    pub fn new(random: Random) -> Self {
        Self::between(PAUSE_FIRST, PAUSE_MAX).with_jitter(random)
    }

    /// Pauses from `first` to `max`, without jitter.
    pub fn between(first: Duration, max: Duration) -> Self {
        assert!(!first.is_zero() && first <= max, "pauses grow from {first:?} to {max:?}");
        Self { first, max, next: first, jitter: None }
    }

    /// Shortens each pause by up to a half, so that callers that failed together do not repeat together.
    #[must_use]
    pub fn with_jitter(self, random: Random) -> Self {
        Self { jitter: Some(random), ..self }
    }

    /// The pause before the next call.
    pub fn next_pause(&mut self) -> Duration {
        let pause = self.jitter.as_ref().map_or(self.next, |random| random.jitter(self.next));
        self.next = self.next.saturating_mul(2).min(self.max);
        pause
    }

    /// A call succeeded: the next failure begins with the shortest pause.
    pub fn reset(&mut self) {
        self.next = self.first;
    }
}

/// An error that says whether the same call may succeed later.
pub trait Retriable {
    /// Whether to repeat the call.
    fn is_retriable(&self) -> bool;
}

/// Repeats an idempotent call until it succeeds or fails for good. No call begins at `deadline` or later:
/// the last error stands then. Calls in flight are not cancelled, each has a deadline of its own.
pub async fn retry<T, E: Retriable, F: Future<Output = Result<T, E>>>(
    random: &Random,
    deadline: Option<Instant>,
    mut call: impl FnMut() -> F,
) -> Result<T, E> {
    let mut back_off = BackOff::new(random.clone());
    loop {
        let error = match call().await {
            Ok(reply) => return Ok(reply),
            Err(error) => error,
        };
        let pause = back_off.next_pause();
        let is_late = deadline.is_some_and(|deadline| Instant::now() + pause >= deadline);
        if !error.is_retriable() || is_late {
            return Err(error);
        }
        crate::delay(pause).await;
        // The process may have been frozen.
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Err(error);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_their_limit_and_begin_anew_after_a_success() {
        let mut pauses = BackOff::between(Duration::from_millis(30), Duration::from_millis(100));
        assert_eq!([(); 4].map(|()| pauses.next_pause().as_millis()), [30, 60, 100, 100]);
        pauses.reset();
        assert_eq!(pauses.next_pause().as_millis(), 30);
    }
}

//! The repetition of failed steps.

use std::time::Duration;

use ottla_env::{Random, delay};
use tokio::time::Instant;

use crate::error::{BrokenRecord, SourceCause, SourceError, SourceRefusal};
use crate::limits::{PAUSE_MAX, PAUSE_MIN};
use crate::port::{PortFailure, PortReaction};

/// The end of an attempt without a result.
pub(crate) struct FailedAttempt<E> {
    pub error: SourceError<E>,
    /// Whether another attempt can succeed.
    pub is_transient: bool,
}

impl<E> FailedAttempt<E> {
    /// The failure of a request about a record.
    pub fn of_record(index: usize, failure: PortFailure<E>) -> Self {
        let is_refusal =
            matches!(failure.reaction, PortReaction::RefuseTopic | PortReaction::RefuseRecord(_));
        let mut attempt = Self::from(failure);
        attempt.error.record = is_refusal.then_some(index);
        attempt
    }
}

impl<E> From<PortFailure<E>> for FailedAttempt<E> {
    fn from(failure: PortFailure<E>) -> Self {
        Self {
            is_transient: matches!(failure.reaction, PortReaction::Repeat | PortReaction::Restart),
            error: SourceError { record: None, cause: SourceCause::Cluster(failure.error) },
        }
    }
}

impl<E> From<SourceRefusal> for FailedAttempt<E> {
    fn from(refusal: SourceRefusal) -> Self {
        Self { is_transient: refusal == SourceRefusal::Contended, error: refusal.into() }
    }
}

impl<E> From<BrokenRecord> for FailedAttempt<E> {
    fn from(broken: BrokenRecord) -> Self {
        Self { error: broken.into(), is_transient: false }
    }
}

/// The bound of one operation.
pub(crate) struct SourceRetries {
    random: Random,
    deadline: Instant,
    /// The range of the last pause.
    range: Duration,
    /// The end of the last pause.
    resumed: Instant,
}

impl SourceRetries {
    pub fn new(random: &Random, timeout: Duration) -> Self {
        let now = Instant::now();
        Self {
            random: random.clone(),
            deadline: now + timeout,
            range: Duration::ZERO,
            resumed: now,
        }
    }

    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Pauses before the next attempt. Returns the failure if that is final, or the time is over.
    ///
    /// The pause is random, and grows from the time of an attempt. So one of several rivals gets through.
    pub async fn pause<E>(&mut self, failed: FailedAttempt<E>) -> Result<(), FailedAttempt<E>> {
        let left = self.deadline.saturating_duration_since(Instant::now());
        if !failed.is_transient {
            return Err(failed);
        }
        if left.is_zero() {
            let cause = match failed.error.cause {
                SourceCause::Cluster(error) => SourceCause::TimedOut(error),
                cause => cause,
            };
            return Err(FailedAttempt {
                error: SourceError { record: None, cause },
                is_transient: false,
            });
        }
        self.range = (2 * self.range.max(self.resumed.elapsed())).clamp(PAUSE_MIN, PAUSE_MAX);
        let pause = Duration::from_micros(self.random.below(self.range.as_micros() as u64));
        delay(pause.min(left)).await;
        self.resumed = Instant::now();
        Ok(())
    }
}

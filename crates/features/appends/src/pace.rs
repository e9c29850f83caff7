//! The pace of one transaction under a quota.
//!
//! A quota admits a request of any size, and delays the next one. So a transaction of several requests can always
//! outlast its time-out. To repeat it would only spend the quota, so it is refused.

use std::time::Duration;

use ottla_env::delay;
use tokio::time::{Instant, timeout_at};

use crate::error::SourceRefusal;
use crate::limits::{COMMIT_RESERVE, THROTTLED_SHARE};

/// The time that a transaction has for its rounds, and the part that quotas have used.
pub(crate) struct TransactionPace {
    /// The time from its first response to its last.
    budget: Duration,
    deadline: Instant,
    paused: Duration,
}

impl TransactionPace {
    /// `timeout` and `deadline` are those of the whole append.
    pub fn new(transaction_timeout: Duration, timeout: Duration, deadline: Instant) -> Self {
        let budget = timeout.min(transaction_timeout - COMMIT_RESERVE);
        Self { budget, deadline, paused: Duration::ZERO }
    }

    /// Waits between two rounds, for the pause that the quotas ask for.
    pub async fn wait(&mut self, pause: Duration) -> Result<(), SourceRefusal> {
        let now = Instant::now();
        self.deadline = self.deadline.min(now + self.budget);
        self.paused = self.paused.saturating_add(pause);
        if self.is_throttled() && pause >= self.deadline.saturating_duration_since(now) {
            return Err(SourceRefusal::Throttled(self.budget));
        }
        if !pause.is_zero() {
            delay(pause).await;
        }
        Ok(())
    }

    /// Runs a round. A broker reports only the first part of a long pause, so the round can still be late.
    pub async fn bound<T>(&self, round: impl Future<Output = T>) -> Result<T, SourceRefusal> {
        if !self.is_throttled() {
            return Ok(round.await);
        }
        timeout_at(self.deadline, round).await.map_err(|_| SourceRefusal::Throttled(self.budget))
    }

    fn is_throttled(&self) -> bool {
        !self.paused.is_zero() && self.paused >= self.budget / THROTTLED_SHARE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);
    const REFUSED: Result<(), SourceRefusal> =
        Err(SourceRefusal::Throttled(Duration::from_secs(55)));

    fn pace() -> TransactionPace {
        TransactionPace::new(MINUTE, 5 * MINUTE, Instant::now() + 5 * MINUTE)
    }

    #[tokio::test(start_paused = true)]
    async fn pauses_are_kept_until_the_next_would_outlast_the_transaction() {
        let mut pace = pace();
        for _ in 0..5 {
            assert_eq!(pace.wait(MINUTE / 6).await, Ok(()));
        }
        assert_eq!(pace.wait(MINUTE / 6).await, REFUSED);
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_round_is_blamed_on_the_quota_only_after_long_pauses() {
        for (pause, expected) in [(MINUTE / 60, Ok(())), (MINUTE / 2, REFUSED)] {
            let mut pace = pace();
            pace.wait(pause).await.unwrap();
            assert_eq!(pace.bound(delay(MINUTE)).await, expected);
        }
    }
}

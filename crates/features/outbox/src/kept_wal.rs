//! The delay of the slot's confirmations. After a failover, the standby cluster has an earlier position of the relay, and
//! the slot must still have the rows behind that position.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use crate::position::Lsn;

/// The positions that wait, at most. The WAL is therefore kept for up to this share of the time longer.
const WAITING_MAX: u32 = 100;

/// The ends of the WAL that Ottla has, while they wait for their confirmation.
pub(crate) struct KeptWal {
    time: Duration,
    waiting: VecDeque<(Instant, Lsn)>,
    released: Lsn,
}

impl KeptWal {
    pub fn new(time: Duration) -> Self {
        Self { time, waiting: VecDeque::new(), released: Lsn(0) }
    }

    /// Notes the end that Ottla has now, and returns the end to confirm. 0 confirms nothing.
    pub fn release(&mut self, stored: Lsn) -> Lsn {
        if self.waiting.back().is_none_or(|(at, _)| at.elapsed() >= self.time / WAITING_MAX) {
            self.waiting.push_back((Instant::now(), stored));
        }
        while let Some((_, end)) = self.waiting.pop_front_if(|(at, _)| at.elapsed() >= self.time) {
            // A new session has nothing to release at first.
            self.released = end.max(self.released);
        }
        self.released
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_end_is_confirmed_after_the_time_and_at_once_without_one() {
        assert_eq!(KeptWal::new(Duration::ZERO).release(Lsn(7)), Lsn(7));
        let mut kept = KeptWal::new(Duration::from_secs(600));
        for second in 1..=2_000_u64 {
            let released = kept.release(Lsn(second)).0;
            let allowed = second.saturating_sub(606)..=second.saturating_sub(600);
            assert!(allowed.contains(&released), "{released} at {second}");
            assert!(kept.waiting.len() <= 101);
            tokio::time::advance(Duration::from_secs(1)).await;
        }
    }
}

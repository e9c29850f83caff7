//! Broker sessions, on the leader's monotonic clock. Only the fence that ends a session is replicated,
//! not the session. A new leader grants every living broker a fresh session first. So does a leader whose
//! own step came late: its pause says nothing about the brokers.
//!
//! A session ends early when its broker is known to be gone (`gone_brokers`).

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_model::{BrokerAuthor, BrokerEpoch};
use tokio::time::Instant;

use crate::limits::{FENCE_RETRY, HOUSEKEEPING_LATE, HOUSEKEEPING_STEP, SESSION_SILENCE_PERCENT};

/// The session of one broker.
#[derive(Clone, Copy, Debug)]
struct GrantedSession {
    end: Instant,
    /// It has ended, and its broker still lives by the state: until `end` its fence has time.
    is_over: bool,
    /// The newest broker epoch of the cluster at its last renewal.
    newest_epoch: BrokerEpoch,
}

/// See the module.
#[derive(Debug)]
pub struct Sessions {
    period: Duration,
    of_brokers: BTreeMap<BrokerAuthor, GrantedSession>,
    last_step: Instant,
    /// The newest broker epoch that has had a session.
    newest_epoch: BrokerEpoch,
}

impl Sessions {
    /// No sessions yet: the first step grants every living broker one.
    pub fn new(period: Duration, now: Instant) -> Self {
        Self { period, of_brokers: BTreeMap::new(), last_step: now, newest_epoch: BrokerEpoch(0) }
    }

    /// How long a session lasts.
    pub fn period(&self) -> Duration {
        self.period
    }

    /// Notes a registration, whose broker may not have asked for its session yet.
    pub fn note_epoch(&mut self, epoch: BrokerEpoch) {
        self.newest_epoch = self.newest_epoch.max(epoch);
    }

    /// Grants a broker a fresh session.
    pub fn renew(&mut self, author: BrokerAuthor, now: Instant) {
        self.note_epoch(author.epoch);
        self.of_brokers.insert(author, self.fresh(now));
    }

    fn fresh(&self, now: Instant) -> GrantedSession {
        GrantedSession { end: now + self.period, is_over: false, newest_epoch: self.newest_epoch }
    }

    /// The newest broker epoch of the cluster when a broker last renewed its session.
    pub fn newest_epoch_at_renewal(&self, author: BrokerAuthor) -> BrokerEpoch {
        self.of_brokers.get(&author).map_or(self.newest_epoch, |session| session.newest_epoch)
    }

    /// Whether a broker that has a session should have renewed it by now.
    pub fn is_silent(&self, author: BrokerAuthor, now: Instant) -> bool {
        let left = self.period * (100 - SESSION_SILENCE_PERCENT) / 100;
        let session = self.of_brokers.get(&author);
        session.is_some_and(|session| !session.is_over && session.end <= now + left)
    }

    /// Ends the session of a broker that is gone, unless it was renewed meanwhile. The next step returns it.
    pub fn end(&mut self, author: BrokerAuthor, now: Instant) {
        if self.is_silent(author, now)
            && let Some(session) = self.of_brokers.get_mut(&author)
        {
            session.end = now;
        }
    }

    /// Returns the brokers whose session is over, of those that live by the state: they are to be fenced.
    /// One that still lives after [`FENCE_RETRY`] is returned again.
    pub fn step(
        &mut self,
        living: impl Iterator<Item = BrokerAuthor>,
        now: Instant,
    ) -> Vec<BrokerAuthor> {
        let since = now.saturating_duration_since(self.last_step);
        self.last_step = now;
        if since > HOUSEKEEPING_STEP + HOUSEKEEPING_LATE {
            tracing::warn!(
                late_ms = since.as_millis(),
                "this controller stalled; resetting the session timeouts of all brokers"
            );
            self.of_brokers.clear();
        }
        let mut known = std::mem::take(&mut self.of_brokers);
        let mut ended = Vec::new();
        let living: Vec<BrokerAuthor> = living.collect();
        let epochs = living.iter().map(|author| author.epoch);
        self.newest_epoch = epochs.fold(self.newest_epoch, BrokerEpoch::max);
        for author in living {
            let mut session = known.remove(&author).unwrap_or(self.fresh(now));
            if session.end <= now {
                ended.push(author);
                session = GrantedSession { end: now + FENCE_RETRY, is_over: true, ..session };
            }
            self.of_brokers.insert(author, session);
        }
        ended
    }
}

#[cfg(test)]
mod tests {
    use ottla_model::{BrokerEpoch, BrokerId};

    use super::*;

    fn broker(id: i32) -> BrokerAuthor {
        BrokerAuthor { broker: BrokerId(id), epoch: BrokerEpoch(1) }
    }

    /// Steps every half second for `seconds`; returns the brokers whose session ended, with the second.
    fn run(
        sessions: &mut Sessions,
        from: Instant,
        seconds: u64,
        living: &[BrokerAuthor],
    ) -> Vec<(u64, i32)> {
        let mut over = Vec::new();
        for step in 1..=2 * seconds {
            let now = from + HOUSEKEEPING_STEP * step as u32;
            for author in sessions.step(living.iter().copied(), now) {
                over.push((step / 2, author.broker.0));
            }
        }
        over
    }

    #[test]
    fn the_session_of_a_silent_broker_ends_after_its_period_and_is_reported_again() {
        let t0 = Instant::now();
        let mut sessions = Sessions::new(Duration::from_secs(9), t0);
        sessions.renew(broker(1), t0);
        assert_eq!(run(&mut sessions, t0, 12, &[broker(1)]), [(9, 1), (11, 1)]);
    }

    #[test]
    fn a_renewed_session_does_not_end() {
        let t0 = Instant::now();
        let mut sessions = Sessions::new(Duration::from_secs(9), t0);
        for second in 0..30u64 {
            let now = t0 + Duration::from_secs(second);
            sessions.renew(broker(1), now);
            assert!(run(&mut sessions, now, 1, &[broker(1)]).is_empty());
        }
    }

    #[test]
    fn the_session_of_a_broker_that_is_gone_ends_at_once_when_it_is_silent() {
        let t0 = Instant::now();
        let mut sessions = Sessions::new(Duration::from_secs(9), t0);
        sessions.renew(broker(1), t0);
        let is_silent = |after| sessions.is_silent(broker(1), t0 + Duration::from_secs(after));
        assert_eq!([3, 4, 5].map(is_silent), [false, false, true]);

        sessions.end(broker(1), t0 + Duration::from_secs(3));
        assert!(run(&mut sessions, t0, 4, &[broker(1)]).is_empty(), "it still renews its session");
        sessions.end(broker(1), t0 + Duration::from_secs(5));
        assert_eq!(run(&mut sessions, t0 + Duration::from_secs(4), 1, &[broker(1)]), [(1, 1)]);
        assert!(!sessions.is_silent(broker(1), t0 + Duration::from_secs(5)), "it is over");
    }

    #[test]
    fn a_late_step_of_the_leader_grants_fresh_sessions() {
        let t0 = Instant::now();
        let mut sessions = Sessions::new(Duration::from_secs(9), t0);
        sessions.renew(broker(1), t0);
        let frozen = t0 + Duration::from_secs(3_600);
        assert!(sessions.step([broker(1)].into_iter(), frozen).is_empty());
        assert_eq!(run(&mut sessions, frozen, 9, &[broker(1)]), [(9, 1)]);
    }

    #[test]
    fn an_expired_session_knows_who_registered_before_its_last_renewal() {
        let t0 = Instant::now();
        let mut sessions = Sessions::new(Duration::from_secs(9), t0);
        let other = |epoch| BrokerAuthor { broker: BrokerId(2), epoch: BrokerEpoch(epoch) };
        for author in [other(5), broker(1), other(6)] {
            sessions.renew(author, t0);
        }
        assert_eq!(run(&mut sessions, t0, 9, &[broker(1)]), [(9, 1)]);
        assert_eq!(sessions.newest_epoch_at_renewal(broker(1)), BrokerEpoch(5));
    }

    #[test]
    fn sessions_of_fenced_brokers_are_forgotten() {
        let t0 = Instant::now();
        let mut sessions = Sessions::new(Duration::from_secs(9), t0);
        sessions.renew(broker(1), t0);
        sessions.renew(broker(2), t0);
        assert!(run(&mut sessions, t0, 1, &[broker(2)]).is_empty());
        assert_eq!(sessions.of_brokers.len(), 1);
    }
}

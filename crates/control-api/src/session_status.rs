//! Whether this broker can count on its session.
//!
//! The leader ends a session that was not renewed for its length, and other brokers then take over its groups. A
//! broker that reaches no leader does not learn of that. So it counts the time itself: its session is *overdue* when
//! the last renewal is older than the session's length.
//!
//! A short grace lies between "held" and "overdue". A process that was frozen renews its session within it. Callers
//! that need the truth wait for its end.

use std::ops::Range;
use std::time::Duration;

use ottla_env::compiled_once;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

/// A session is overdue no earlier than this after its renewal, however short it is: an election alone makes none so.
pub const SESSION_OVERDUE_MIN: Duration = Duration::from_secs(6);

/// The time for one more renewal after the end of a session. Requests about groups wait meanwhile.
pub const SESSION_GRACE: Duration = Duration::from_millis(500);

/// See the module. Clones share the status. The default is a session that lasts until [`SessionStatus::follow`]
/// says otherwise.
#[derive(Clone, Debug, Default)]
pub struct SessionStatus(watch::Sender<SessionTerm>);

#[derive(Clone, Debug, Default)]
enum SessionTerm {
    #[default]
    Unlimited,
    Held {
        until: Instant,
        /// The time in which this broker tells others that sessions are being renewed.
        vouched: Range<Instant>,
    },
    Overdue,
}

impl SessionTerm {
    fn is_overdue(&self) -> bool {
        matches!(self, Self::Overdue)
    }
}

impl SessionStatus {
    /// Whether the session and its grace are over.
    pub fn is_overdue(&self) -> bool {
        self.0.borrow().is_overdue()
    }

    /// Whether the session lasts. Within the grace, this waits for the renewal.
    pub async fn is_held(&self) -> bool {
        let is_known = |term: &SessionTerm| match term {
            SessionTerm::Held { until, .. } => Instant::now() < *until,
            SessionTerm::Unlimited | SessionTerm::Overdue => true,
        };
        let mut term = self.0.subscribe();
        // The bound is for a broker that stops: nothing follows its session then.
        let known = timeout(2 * SESSION_GRACE, term.wait_for(is_known)).await;
        known.is_ok_and(|term| term.is_ok_and(|term| !term.is_overdue()))
    }

    /// Whether a broker with an overdue session can conclude from this one that the fault is its own.
    ///
    /// Brokers renew at different moments, so they neither lose nor regain their sessions together when all controllers
    /// are away. A broker therefore vouches only in the first half of a session, and not in the first session after an
    /// overdue one.
    pub fn vouches(&self) -> bool {
        let term = self.0.borrow();
        matches!(&*term, SessionTerm::Held { vouched, .. } if vouched.contains(&Instant::now()))
    }

    /// Waits until [`SessionStatus::is_overdue`] has this value.
    pub async fn until_overdue_is(&self, is_overdue: bool) {
        // Not an error: this holds the sender.
        let _ = self.0.subscribe().wait_for(|term| term.is_overdue() == is_overdue).await;
    }

    /// Follows the renewals of a session of this length, until their sender is gone.
    #[compiled_once]
    pub async fn follow(&self, mut renewed: watch::Receiver<Instant>, session: Duration) {
        let session = session.max(SESSION_OVERDUE_MIN);
        let mut steady_from = Instant::now();
        loop {
            let last = *renewed.borrow_and_update();
            let until = last + session;
            let vouched = steady_from..last + session / 2;
            self.0.send_replace(SessionTerm::Held { until, vouched });
            let mut in_time = timeout_at(until, renewed.changed()).await;
            if in_time.is_err() {
                // From now: a frozen process finds its session over long ago.
                in_time = timeout(SESSION_GRACE, renewed.changed()).await;
            }
            let changed = match in_time {
                Ok(changed) => changed,
                Err(_) => {
                    self.0.send_replace(SessionTerm::Overdue);
                    let changed = renewed.changed().await;
                    steady_from = Instant::now() + session;
                    changed
                }
            };
            if changed.is_err() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::delay;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// A status that follows a session of nine seconds, with the sender of its renewals.
    fn followed() -> (SessionStatus, watch::Sender<Instant>) {
        let status = SessionStatus::default();
        let renewed = watch::Sender::new(Instant::now());
        let follower = status.clone();
        let renewals = renewed.subscribe();
        tokio::spawn(async move { follower.follow(renewals, Duration::from_secs(9)).await });
        (status, renewed)
    }

    #[tokio::test(start_paused = true)]
    async fn a_session_is_overdue_from_its_end_until_the_next_renewal() {
        let (status, renewed) = followed();
        delay(8 * SECOND).await;
        assert!(status.is_held().await && !status.is_overdue());
        delay(SECOND).await;
        assert!(!status.is_held().await, "nothing is confirmed within the grace");
        assert!(status.is_overdue());
        renewed.send_replace(Instant::now());
        status.until_overdue_is(false).await;
        assert!(status.is_held().await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_frozen_process_that_renews_at_once_is_never_overdue() {
        let (status, renewed) = followed();
        delay(SECOND).await;
        tokio::time::advance(60 * SECOND).await;
        let renewal = async {
            delay(SESSION_GRACE / 2).await;
            assert!(!status.is_overdue());
            renewed.send_replace(Instant::now());
        };
        assert!(tokio::join!(status.is_held(), renewal).0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_broker_vouches_neither_as_an_outage_begins_nor_as_it_ends() {
        let (status, renewed) = followed();
        delay(4 * SECOND).await;
        assert!(status.vouches());
        delay(SECOND).await;
        assert!(!status.vouches() && !status.is_overdue());
        status.until_overdue_is(true).await;
        let mut vouched = Vec::new();
        for _ in 0..4 {
            renewed.send_replace(Instant::now());
            delay(SECOND).await;
            vouched.push(status.vouches());
            delay(2 * SECOND).await;
        }
        assert_eq!(vouched, [false, false, false, true]);
    }
}

//! The activity of one connection. Its task records it, and the listener checks it at an interval.
//!
//! A request therefore sets no timer.

use std::sync::Arc;

use hyper::body::Incoming;
use ottla_sasl::Authenticator;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::error::HttpError;
use crate::limits::{HEAD_TIME_MAX, IDLE_TIME_MAX, STALL_TIME_MAX};
use crate::logins::TimedLogin;

/// The reason why the present request is the last of its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClosingReason {
    LoginEnded,
    Draining,
}

impl From<ClosingReason> for HttpError {
    fn from(end: ClosingReason) -> Self {
        match end {
            ClosingReason::LoginEnded => {
                Self::of_code(401, "the credential has ended during the request; log in again")
            }
            ClosingReason::Draining => {
                Self::of_code(503, "this node is stopping; retry, or use another")
            }
        }
    }
}

enum ConnectionPhase {
    /// Between two requests.
    Idle { since: Instant },
    /// The head of a request is arriving.
    Head { since: Instant },
    /// From the head of a request to the end of its response.
    Busy { login: Option<TimedLogin> },
}

struct ConnectionProgress {
    phase: ConnectionPhase,
    /// The time since which the socket has taken no byte of a pending write.
    blocked_since: Option<Instant>,
    /// The rest of a body that its handler has dropped.
    unread: Option<Incoming>,
}

/// The state that a connection shares with its listener and its requests.
pub(crate) struct ConnectionActivity {
    progress: Mutex<ConnectionProgress>,
    end: watch::Sender<Option<ClosingReason>>,
}

/// Marks a connection as busy while it lives.
pub(crate) struct BusyGuard(Arc<ConnectionActivity>);

impl Drop for BusyGuard {
    fn drop(&mut self) {
        let mut progress = self.0.progress.lock();
        progress.phase = ConnectionPhase::Idle { since: Instant::now() };
        // A streamed response has left the rest of its request. The connection closes when that is dropped.
        progress.unread = None;
    }
}

impl ConnectionActivity {
    pub fn new() -> Arc<Self> {
        let phase = ConnectionPhase::Head { since: Instant::now() };
        let progress = ConnectionProgress { phase, blocked_since: None, unread: None };
        Arc::new(Self { progress: Mutex::new(progress), end: watch::Sender::new(None) })
    }

    pub fn note_read(&self) {
        let mut progress = self.progress.lock();
        if matches!(progress.phase, ConnectionPhase::Idle { .. }) {
            progress.phase = ConnectionPhase::Head { since: Instant::now() };
        }
    }

    pub fn note_blocked(&self, is_blocked: bool) {
        self.progress.lock().blocked_since = is_blocked.then(Instant::now);
    }

    pub fn begin_request(self: &Arc<Self>) -> BusyGuard {
        self.progress.lock().phase = ConnectionPhase::Busy { login: None };
        BusyGuard(Arc::clone(self))
    }

    pub fn note_login(&self, login: TimedLogin) {
        self.progress.lock().phase = ConnectionPhase::Busy { login: Some(login) };
    }

    pub fn leave_unread(&self, body: Incoming) {
        let mut progress = self.progress.lock();
        if matches!(progress.phase, ConnectionPhase::Busy { .. }) {
            progress.unread = Some(body);
        }
    }

    pub fn take_unread(&self) -> Option<Incoming> {
        self.progress.lock().unread.take()
    }

    /// The time since which it has no request and nothing to send.
    pub fn unused_since(&self) -> Option<Instant> {
        let progress = self.progress.lock();
        match progress.phase {
            _ if progress.blocked_since.is_some() => None,
            ConnectionPhase::Idle { since } | ConnectionPhase::Head { since } => Some(since),
            ConnectionPhase::Busy { .. } => None,
        }
    }

    /// The reason to close the connection now, as a label of metrics. After the end of a login, the handler has
    /// until the next check to say so.
    pub fn check(
        &self,
        authenticator: Option<&Authenticator>,
        now: Instant,
    ) -> Option<&'static str> {
        if *self.end.borrow() == Some(ClosingReason::LoginEnded) {
            return Some("login_ended");
        }
        let progress = self.progress.lock();
        if let ConnectionPhase::Busy { login: Some(login) } = &progress.phase
            && authenticator.is_some_and(|authenticator| !login.is_current(authenticator, now))
        {
            self.end(ClosingReason::LoginEnded);
        }
        match (progress.blocked_since, &progress.phase) {
            (Some(since), _) => (now - since >= STALL_TIME_MAX).then_some("stalled"),
            (_, ConnectionPhase::Idle { since }) if now - *since >= IDLE_TIME_MAX => Some("idle"),
            (_, ConnectionPhase::Head { since }) if now - *since >= HEAD_TIME_MAX => Some("idle"),
            _ => None,
        }
    }

    pub fn end(&self, end: ClosingReason) {
        self.end.send_modify(|present| {
            if *present != Some(ClosingReason::LoginEnded) {
                *present = Some(end);
            }
        });
    }

    /// Waits for any end. Cancel safe.
    pub async fn until_ended(&self) -> ClosingReason {
        let mut seen = self.end.subscribe();
        let end = seen.wait_for(Option::is_some).await.ok().and_then(|end| *end);
        end.expect("the sender is a field of this value")
    }

    /// Waits for the end of the request's login. Cancel safe.
    pub async fn until_login_ended(&self) -> ClosingReason {
        let end = ClosingReason::LoginEnded;
        drop(self.end.subscribe().wait_for(|present| *present == Some(end)).await);
        end
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_request_that_makes_progress_lasts() {
        let activity = ConnectionActivity::new();
        let after = |time| activity.check(None, Instant::now() + time);
        assert_eq!(after(HEAD_TIME_MAX / 2), None);
        assert_eq!(after(HEAD_TIME_MAX), Some("idle"));

        let request = activity.begin_request();
        assert_eq!(after(100 * IDLE_TIME_MAX), None);
        activity.note_blocked(true);
        assert_eq!(after(STALL_TIME_MAX / 2), None);
        assert_eq!(after(STALL_TIME_MAX), Some("stalled"));
        activity.note_blocked(false);

        drop(request);
        assert_eq!(after(IDLE_TIME_MAX / 2), None);
        assert_eq!(after(IDLE_TIME_MAX), Some("idle"));
        activity.note_read();
        assert_eq!(after(HEAD_TIME_MAX), Some("idle"));
    }
}

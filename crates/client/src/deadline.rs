//! The time limit of a client's requests.

use std::sync::Arc;
use std::time::Duration;

use ottla_config::show_duration;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::failure::{Failure, FailureKind};

/// A timeout. The default is none: each request has its own bound. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Deadline(Arc<Mutex<Option<TimeLimit>>>);

/// The work that a timeout bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeoutScope {
    /// All of it.
    Command,
    /// Each request.
    Request,
}

#[derive(Clone, Copy, Debug)]
struct TimeLimit {
    timeout: Duration,
    /// The deadline. `None`: each request has the whole timeout.
    ends: Option<Instant>,
}

impl Deadline {
    /// Starts the time. Zero means no timeout, as in kubectl.
    pub fn start(&self, timeout: Duration, scope: TimeoutScope) {
        let ends = (scope == TimeoutScope::Command).then(|| Instant::now() + timeout);
        *self.0.lock() = (!timeout.is_zero()).then_some(TimeLimit { timeout, ends });
    }

    /// The timeout.
    pub fn timeout(&self) -> Option<Duration> {
        self.0.lock().map(|limit| limit.timeout)
    }

    /// The time until the deadline, if there is one.
    pub fn left(&self) -> Option<Duration> {
        Some((*self.0.lock())?.ends?.saturating_duration_since(Instant::now()))
    }

    /// Whether the deadline has passed.
    pub fn is_over(&self) -> bool {
        self.left().is_some_and(|left| left.is_zero())
    }

    /// The time for one request: the rest of the timeout, or `default` without one.
    pub fn within(&self, default: Duration) -> Duration {
        self.left().or_else(|| self.timeout()).unwrap_or(default)
    }

    /// The error of a request to `place` that has used up the time of [`Self::within`].
    pub fn no_answer(&self, place: impl std::fmt::Display, default: Duration) -> Failure {
        let waited = show_duration(self.timeout().unwrap_or(default));
        let text = format!(
            "{place}: request timed out after {waited}; check that the node runs, or raise --timeout"
        );
        Failure::new(text).with_kind(FailureKind::TimedOut)
    }

    /// Runs a prompt, and moves the deadline by the time that it takes.
    pub fn excluding<T>(&self, prompt: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        let answer = prompt();
        if let Some(TimeLimit { ends: Some(ends), .. }) = &mut *self.0.lock() {
            *ends += began.elapsed();
        }
        answer
    }

    /// Removes the deadline, for a caller that watches it itself. Each request then has the whole timeout.
    pub fn take(&self) -> Option<Instant> {
        self.0.lock().as_mut().and_then(|limit| limit.ends.take())
    }
}

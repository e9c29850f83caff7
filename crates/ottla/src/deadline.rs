//! The time that `--timeout` gives this process's command.
//!
//! The flag bounds the whole command. Requests end at the deadline themselves, so that their errors name the silent
//! node; [`enforce`] ends all other work shortly afterwards. Time at a prompt does not count. A command that streams
//! records has no end, so the flag bounds each of its requests.

use std::future::pending;
use std::pin::pin;
use std::time::Duration;

use ottla_config::show_duration;
use ottla_env::delay;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::exit::{Failure, TIMED_OUT};

/// The time after the deadline in which a request or a wait reports its own, more exact error.
const OWN_ERROR_WITHIN: Duration = Duration::from_millis(500);

/// The time after the deadline for the deletion of a command's temporary objects.
const CLEANUP_WITHIN: Duration = Duration::from_secs(3);

static LIMIT: Mutex<Option<TimeLimit>> = Mutex::new(None);

/// The part of a command that the flag bounds.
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

fn limit() -> MutexGuard<'static, Option<TimeLimit>> {
    LIMIT.lock()
}

/// Starts the time. Zero means no timeout, as in kubectl.
pub fn start(timeout: Duration, scope: TimeoutScope) {
    let ends = (scope == TimeoutScope::Command).then(|| Instant::now() + timeout);
    *limit() = (!timeout.is_zero()).then_some(TimeLimit { timeout, ends });
}

/// The value of the flag.
pub fn timeout() -> Option<Duration> {
    limit().map(|limit| limit.timeout)
}

/// The time until the deadline, if the command has one.
pub fn left() -> Option<Duration> {
    Some((*limit())?.ends?.saturating_duration_since(Instant::now()))
}

/// Whether the deadline has passed.
pub fn is_over() -> bool {
    left().is_some_and(|left| left.is_zero())
}

/// The time for one request: the rest of the timeout, or `default` without the flag.
pub fn within(default: Duration) -> Duration {
    left().or_else(timeout).unwrap_or(default)
}

/// The error of a request to `place` that has used up the time of [`within`].
pub fn no_answer(place: impl std::fmt::Display, default: Duration) -> Failure {
    let waited = show_duration(timeout().unwrap_or(default));
    let text = format!(
        "{place}: request timed out after {waited}; check that the node runs, or raise --timeout"
    );
    Failure::new(text).with_code(TIMED_OUT)
}

/// The error of work that the deadline has cut off.
pub fn passed() -> Failure {
    let waited = show_duration(timeout().unwrap_or_default());
    let advice = "see `ottla cluster health`, or repeat the command with a longer --timeout";
    Failure::new(format!("timed out after {waited}")).with_advice(advice).with_code(TIMED_OUT)
}

/// Runs a prompt, and moves the deadline by the time that it takes.
pub fn excluding<T>(prompt: impl FnOnce() -> T) -> T {
    let began = Instant::now();
    let answer = prompt();
    if let Some(TimeLimit { ends: Some(ends), .. }) = &mut *limit() {
        *ends += began.elapsed();
    }
    answer
}

/// The deadline as an interruption, for a command that must clean up after itself. [`enforce`] leaves it alone.
pub struct DeadlineAlarm {
    at: Option<Instant>,
    has_rung: bool,
}

impl DeadlineAlarm {
    /// Takes the deadline over.
    pub fn take() -> Self {
        Self { at: limit().as_mut().and_then(|limit| limit.ends.take()), has_rung: false }
    }

    /// Returns at the deadline, and a second time when the clean-up has had its time. Never returns without one.
    pub async fn ring(&mut self) {
        let Some(at) = self.at else { return pending().await };
        delay(at.saturating_duration_since(Instant::now())).await;
        *self = Self { at: Some(Instant::now() + CLEANUP_WITHIN), has_rung: true };
    }

    /// The failure of the command, with the exit code of a timeout if the alarm has ended it.
    pub fn explain(&self, failure: Failure) -> Failure {
        if self.has_rung { failure.with_code(TIMED_OUT) } else { failure }
    }
}

/// Runs work until the deadline. Every command can be cut off at any point, as by Ctrl-C.
pub async fn enforce<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let mut work = pin!(work);
    while let Some(left) = left() {
        tokio::select! {
            biased;
            result = &mut work => return result,
            () = delay(left + OWN_ERROR_WITHIN) => {}
        }
        if is_over() {
            return Err(passed());
        }
    }
    work.await
}

//! The time that `--timeout` gives this process's command.
//!
//! The flag bounds the whole command. Requests end at the deadline themselves, so that their errors name the silent
//! node; [`enforce`] ends all other work shortly afterwards. Time at a prompt does not count. A command that streams
//! records has no end, so the flag bounds each of its requests.

use std::future::pending;
use std::pin::pin;
use std::sync::LazyLock;
use std::time::Duration;

use ottla_client::deadline::Deadline;
use ottla_client::failure::{Failure, FailureKind};
use ottla_config::show_duration;
use ottla_env::delay;
use tokio::time::Instant;

/// The time after the deadline in which a request or a wait reports its own, more exact error.
const OWN_ERROR_WITHIN: Duration = Duration::from_millis(500);

/// The time after the deadline for the deletion of a command's temporary objects.
const CLEANUP_WITHIN: Duration = Duration::from_secs(3);

/// The deadline of the command.
pub static DEADLINE: LazyLock<Deadline> = LazyLock::new(Deadline::default);

/// The error of work that the deadline has cut off.
pub fn passed() -> Failure {
    let waited = show_duration(DEADLINE.timeout().unwrap_or_default());
    let advice = "see `ottla cluster health`, or repeat the command with a longer --timeout";
    Failure::new(format!("timed out after {waited}"))
        .with_advice(advice)
        .with_kind(FailureKind::TimedOut)
}

/// The deadline as an interruption, for a command that must clean up after itself. [`enforce`] leaves it alone.
pub struct DeadlineAlarm {
    at: Option<Instant>,
    has_rung: bool,
}

impl DeadlineAlarm {
    /// Takes the deadline over.
    pub fn take() -> Self {
        Self { at: DEADLINE.take(), has_rung: false }
    }

    /// Returns at the deadline, and a second time when the clean-up has had its time. Never returns without one.
    pub async fn ring(&mut self) {
        let Some(at) = self.at else { return pending().await };
        delay(at.saturating_duration_since(Instant::now())).await;
        *self = Self { at: Some(Instant::now() + CLEANUP_WITHIN), has_rung: true };
    }

    /// The failure of the command, with the exit code of a timeout if the alarm has ended it.
    pub fn explain(&self, failure: Failure) -> Failure {
        if self.has_rung { failure.with_kind(FailureKind::TimedOut) } else { failure }
    }
}

/// Runs work until the deadline. Every command can be cut off at any point, as by Ctrl-C.
pub async fn enforce<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let mut work = pin!(work);
    while let Some(left) = DEADLINE.left() {
        tokio::select! {
            biased;
            result = &mut work => return result,
            () = delay(left + OWN_ERROR_WITHIN) => {}
        }
        if DEADLINE.is_over() {
            return Err(passed());
        }
    }
    work.await
}

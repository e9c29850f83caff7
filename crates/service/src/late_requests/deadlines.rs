//! The deadlines of a client's request, which a pause of this process does not use up.
//!
//! A handler's deadline bounds its wait for the control plane. A deadline that passes during a pause says nothing about
//! the control plane, and the client may still wait. So the handler gets [`DEADLINE_GRACE`] after such a pause, once.
//! Its commands are still refused when the client has left.
//!
//! This holds within [`Pauses::with_grace`], which a listener puts around its requests. Background work has plain deadlines.

use std::pin::pin;

use ottla_control_api::Retriable;
use ottla_env::Random;
use tokio::time::Instant;
use tokio::time::error::Elapsed;

use super::Pauses;
use super::limits::DEADLINE_GRACE;

tokio::task_local! {
    static PAUSES: Pauses;
}

impl Pauses {
    /// Runs the handlers of requests, whose deadlines then allow for pauses.
    pub fn with_grace<F: Future>(&self, handlers: F) -> impl Future<Output = F::Output> + use<F> {
        PAUSES.scope(self.clone(), handlers)
    }
}

/// A deadline with its grace, if a pause has covered it or has ended shortly before it.
pub(crate) fn graced(deadline: Instant) -> Instant {
    let pause = PAUSES.try_with(|pauses| pauses.last_before(deadline)).ok().flatten();
    pause.map_or(deadline, |pause| deadline.max(pause.ended + DEADLINE_GRACE))
}

/// Whether a deadline and its grace have passed.
pub(crate) fn has_passed(deadline: Instant) -> bool {
    Instant::now() >= deadline && Instant::now() >= graced(deadline)
}

/// As [`tokio::time::timeout_at`], with the grace.
pub(crate) async fn timeout_at<F: Future>(
    deadline: Instant,
    work: F,
) -> Result<F::Output, Elapsed> {
    let mut work = pin!(work);
    match tokio::time::timeout_at(deadline, &mut work).await {
        Err(_) if !has_passed(deadline) => tokio::time::timeout_at(graced(deadline), work).await,
        outcome => outcome,
    }
}

/// As [`ottla_control_api::retry`], with the grace.
pub(crate) async fn retry<T, E: Retriable, F: Future<Output = Result<T, E>>>(
    random: &Random,
    deadline: Instant,
    mut call: impl FnMut() -> F,
) -> Result<T, E> {
    let mut until = deadline;
    loop {
        let outcome = ottla_control_api::retry(random, Some(until), &mut call).await;
        if !outcome.as_ref().is_err_and(Retriable::is_retriable) {
            return outcome;
        }
        let graced = graced(deadline);
        if graced <= until.max(Instant::now()) {
            return outcome;
        }
        until = graced;
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};
    use std::time::Duration;

    use ottla_control_api::CallError;
    use tokio::time::advance;

    use super::*;

    const WAIT: Duration = Duration::from_secs(5);

    /// The time after a pause until a wait and a repeated call fail, which began before it.
    async fn time_after(pause: Duration) -> [Duration; 2] {
        let deadline = Instant::now() + WAIT;
        let resumed = Instant::now() + pause;
        let waiting = async {
            timeout_at(deadline, pending::<()>()).await.unwrap_err();
            resumed.elapsed()
        };
        let calling = async {
            let call = || ready(Err::<(), _>(CallError::Unavailable(String::new())));
            retry(&Random::seeded(1), deadline, call).await.unwrap_err();
            resumed.elapsed()
        };
        let (waited, called, ()) = tokio::join!(waiting, calling, advance(pause));
        [waited, called]
    }

    #[tokio::test(start_paused = true)]
    async fn a_handler_has_its_grace_after_a_pause_that_took_its_time() {
        let pauses = Pauses::watched().await;
        for pause in [WAIT - DEADLINE_GRACE / 2, WAIT, 10 * WAIT] {
            let [waited, called] = pauses.with_grace(time_after(pause)).await;
            assert_eq!(waited, DEADLINE_GRACE, "{pause:?}");
            assert!(called >= DEADLINE_GRACE / 2 && called <= DEADLINE_GRACE, "{called:?}");
        }
        assert_eq!(pauses.with_grace(time_after(Duration::ZERO)).await[0], WAIT);
        assert_eq!(time_after(2 * WAIT).await, [Duration::ZERO; 2], "background work has none");
    }
}

//! The errors after which calls to the control plane are repeated.

use ottla_env::Retriable;

use crate::{CallError, CallErrorKind, OpError};

impl Retriable for CallError {
    fn is_retriable(&self) -> bool {
        matches!(self.kind(), CallErrorKind::Retry | CallErrorKind::RetryUnknown)
            && *self != Self::Withdrawn
    }
}

impl<R: std::fmt::Debug> Retriable for OpError<R> {
    fn is_retriable(&self) -> bool {
        match self {
            Self::Refused(_) => false,
            Self::Call(error) => error.is_retriable(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ottla_env::{Random, retry};
    use tokio::time::Instant;

    use super::*;

    /// Calls that fail with `error` for ever; how many were made, in how much time.
    async fn failing(error: CallError, deadline: Option<Duration>) -> (u32, Duration) {
        let (began, mut calls) = (Instant::now(), 0);
        let deadline = deadline.map(|within| began + within);
        let random = Random::seeded(1);
        let failed = retry(&random, deadline, || {
            calls += 1;
            let error = error.clone();
            async { Err::<(), _>(error) }
        });
        assert_eq!(failed.await, Err(error.clone()));
        (calls, began.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_is_repeated_with_growing_pauses_until_its_deadline() {
        let within = Duration::from_secs(10);
        let (calls, took) = failing(CallError::NotLeader { leader: None }, Some(within)).await;
        assert!((15..25).contains(&calls), "{calls} calls");
        assert!(took < within && took > within - Duration::from_secs(1), "{took:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_process_that_was_frozen_beyond_the_deadline_calls_no_more() {
        let calls = failing(CallError::Late, Some(Duration::from_secs(10)));
        let ((calls, _), ()) =
            tokio::join!(biased; calls, tokio::time::advance(Duration::from_secs(12)));
        assert_eq!(calls, 1);
    }

    #[tokio::test(start_paused = true)]
    async fn an_error_that_stays_ends_the_calls() {
        assert_eq!(failing(CallError::ShuttingDown, None).await, (1, Duration::ZERO));
        let refused = OpError::Refused("no");
        assert!(!refused.is_retriable());
        let lost = OpError::<&str>::Call(CallError::OutcomeUnknown("lost".to_owned()));
        assert!(lost.is_retriable());
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_success_is_returned() {
        let mut calls = 0;
        let random = Random::seeded(1);
        let reply = retry(&random, None, || {
            calls += 1;
            let result = match calls {
                3 => Ok("reply"),
                _ => Err(CallError::Unavailable("no leader".to_owned())),
            };
            async { result }
        });
        assert_eq!(reply.await, Ok("reply"));
    }
}

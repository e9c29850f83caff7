//! No change acts after its client may have given it up (I-LATE).
//!
//! A client that times out continues at another broker, and may leave its first connection open. So the test here runs
//! before each step of a handler that changes something, and before each chunk of a streamed body.

use std::future::poll_fn;
use std::pin::pin;

use axum::http::StatusCode;
use ottla_service::late_requests::RequestFence;
use ottla_service::limits::CHANGE_WAIT_MAX;
use tokio::time::Instant;

use crate::error::{HttpError, HttpResult};

/// The code after which the clients of both APIs retry.
const RETRIABLE: u32 = 50003;

/// The facts about a request that tell whether it is late.
#[derive(Clone, Copy)]
pub(crate) struct RequestArrival {
    /// The time at which its head was read.
    pub found: Instant,
    /// The sessions that the broker had lost when it accepted the connection.
    pub lost_sessions: u64,
}

impl RequestArrival {
    /// Whether the broker has lost a session since it accepted the connection. The clock may not show such a pause.
    pub fn is_of_lost_session(self, fence: &RequestFence) -> bool {
        *fence.lost_sessions.borrow() > self.lost_sessions
    }

    /// Refuses a request that may have waited through a long pause.
    pub fn check(self, fence: &RequestFence) -> HttpResult<()> {
        let pause = fence.pauses.of_request(self.found);
        let has_waited = pause.is_some_and(|pause| pause.length >= CHANGE_WAIT_MAX);
        if has_waited || self.is_of_lost_session(fence) {
            let message = "this broker was paused or cut off, and has given up the request; \
                           it may or may not have acted, so retry";
            return Err(HttpError::new(StatusCode::SERVICE_UNAVAILABLE, RETRIABLE, message));
        }
        Ok(())
    }

    /// Runs a handler, and drops it once its request is late.
    pub async fn unless_late<T>(
        self,
        fence: &RequestFence,
        handler: impl Future<Output = HttpResult<T>>,
    ) -> HttpResult<T> {
        let mut handler = pin!(handler);
        poll_fn(|context| {
            self.check(fence)?;
            handler.as_mut().poll(context)
        })
        .await
    }
}

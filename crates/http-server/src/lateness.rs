//! No change acts after its client has given it up (I-LATE).
//!
//! A client that times out closes its connection, and the server then drops the handler. After a pause of the broker, that
//! close may be behind an unread body. So the test here runs before each step of a handler that changes something, and
//! before each chunk of a streamed body.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use axum::http::StatusCode;
use ottla_env::net::SocketReader;
use ottla_model::ClientKey;
use ottla_service::Service;
use ottla_service::budgets::Reservation;
use ottla_service::late_requests::{Pause, PausedConnection, RequestFence};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::error::{HttpError, HttpResult};

/// The code after which the clients of both APIs retry.
const RETRIABLE: u32 = 50003;

/// The receiving direction of a connection, which the server shares with the look behind a backlog.
pub(crate) type SharedReader = Arc<Mutex<SocketReader>>;

/// The facts about a request that tell whether it is late.
pub(crate) struct RequestArrival {
    /// The time at which its head was read.
    found: Instant,
    /// The sessions that the broker had lost when it accepted the connection.
    lost_sessions: u64,
    input: SharedReader,
    looks: Mutex<BacklogLooks>,
}

#[derive(Default)]
struct BacklogLooks {
    /// The end of the last one.
    examined: Option<Instant>,
    /// The memory of the bytes that they have read ahead.
    memory: Vec<Reservation>,
}

impl RequestArrival {
    /// A request whose head was read now.
    pub fn new(lost_sessions: u64, input: SharedReader) -> Self {
        Self { found: Instant::now(), lost_sessions, input, looks: Mutex::default() }
    }

    /// Refuses a request whose client has left during a pause, or may have.
    pub async fn check(&self, service: &Service, client: ClientKey) -> HttpResult<()> {
        let is_left = match self.unexamined_pause(service.fence()) {
            Some(pause) => Box::pin(self.may_have_left(service, client, pause)).await,
            None => false,
        };
        if is_left || has_lost_session(service.fence(), self.lost_sessions) {
            let message = "this broker was paused or cut off, and has given up the request; \
                           it may or may not have acted, so retry";
            return Err(HttpError::new(StatusCode::SERVICE_UNAVAILABLE, RETRIABLE, message));
        }
        let mut looks = self.looks.lock();
        if !looks.memory.is_empty() && self.input.lock().bytes_ahead() == 0 {
            looks.memory.clear();
        }
        Ok(())
    }

    /// Runs a handler, and drops it once its request is late.
    pub async fn unless_late<T>(
        &self,
        service: &Service,
        client: ClientKey,
        handler: impl Future<Output = HttpResult<T>>,
    ) -> HttpResult<T> {
        let fence = service.fence();
        let mut handler = pin!(fence.pauses.with_grace(handler));
        loop {
            self.check(service, client).await?;
            let mut is_checked = true;
            let until_next_check = poll_fn(|context| {
                // A throttled process makes one step after each check.
                let needs_check = !std::mem::take(&mut is_checked)
                    && (self.unexamined_pause(fence).is_some()
                        || has_lost_session(fence, self.lost_sessions));
                if needs_check {
                    Poll::Ready(None)
                } else {
                    handler.as_mut().poll(context).map(Some)
                }
            });
            if let Some(result) = until_next_check.await {
                return result;
            }
        }
    }

    fn unexamined_pause(&self, fence: &RequestFence) -> Option<Pause> {
        fence.pauses.of_request(self.found, self.looks.lock().examined)
    }

    async fn may_have_left(&self, service: &Service, client: ClientKey, pause: Pause) -> bool {
        let connection = PausedConnection {
            read_ahead: &mut |context, max| self.input.lock().poll_read_ahead(context, max),
            received: 0,
            budget: &service.budgets().backlogs,
            client,
        };
        let backlog = connection.look_behind(pause).await;
        let mut looks = self.looks.lock();
        looks.examined = Some(Instant::now());
        looks.memory.extend(backlog.memory);
        backlog.may_hide_close || self.input.lock().peer_close().noted_at().is_some()
    }
}

/// Whether the broker has lost more sessions than a connection knows of. The clock may not show such a pause.
pub(crate) fn has_lost_session(fence: &RequestFence, known: u64) -> bool {
    *fence.lost_sessions.borrow() > known
}

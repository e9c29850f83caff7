//! The age of a connection's requests, by which late ones are refused (`late_requests`).

use std::future::poll_fn;
use std::pin::pin;

use futures_util::FutureExt as _;
use ottla_env::net::SocketReader;
use ottla_service::{Caller, RequestOrigin, Service, ServiceError, Stake, late_requests};
use ottla_wire::frame::{FrameError, FrameHead, FrameReader};
use tokio::time::Instant;

use super::ConnectionEnd;
use crate::api::stakes;

/// The facts about a connection that tell the age of its requests.
pub(super) struct ReadTiming {
    /// The last time at which nothing was there to read.
    pub found: Instant,
    /// Those of the broker, when the connection began.
    pub lost_sessions: u64,
}

impl ReadTiming {
    /// As [`FrameReader::head`].
    pub async fn next_head(
        &mut self,
        frames: &mut FrameReader<SocketReader>,
    ) -> Result<Option<FrameHead>, FrameError> {
        let mut head = pin!(frames.head());
        let mut has_waited = false;
        let head = poll_fn(|context| {
            let polled = head.as_mut().poll(context);
            has_waited |= polled.is_pending();
            polled
        })
        .await;
        if has_waited {
            self.found = Instant::now();
        }
        head
    }

    /// Notes the origin of a received request in its caller. Returns its refusal if it is late.
    pub fn check(
        &self,
        service: &Service,
        input: &SocketReader,
        caller: &mut Caller,
        stake: Stake,
    ) -> Result<Option<ServiceError>, ConnectionEnd> {
        let fence = service.fence();
        // Before the count, which rises first.
        let author = fence.author.author();
        if *fence.lost_sessions.borrow() > self.lost_sessions {
            return Err(ConnectionEnd::SessionLost);
        }
        if stake != Stake::None {
            // Notes a close that has arrived behind the request.
            input.closed_by_peer().now_or_never();
        }
        let peer_close = input.peer_close().clone();
        let request =
            caller.request.insert(RequestOrigin { found: self.found, peer_close, author, stake });
        Ok(stakes::refusal_of(stake).filter(|_| late_requests::is_late(request, &fence.pauses)))
    }
}

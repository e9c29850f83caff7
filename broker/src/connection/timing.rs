//! The age of a connection's requests, by which late ones are refused (`late_requests`).
//!
//! After a pause of the broker, the connection reads its backlog ahead. The requests in those bytes may have waited since
//! the begin of the pause. Later ones have not.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::pin;

use futures_util::FutureExt as _;
use ottla_env::net::SocketReader;
use ottla_model::ClientKey;
use ottla_service::budgets::Reservation;
use ottla_service::late_requests::limits::{BACKLOG_ROUND, BACKLOG_ROUNDS_MAX, PAUSES_KEPT_MAX};
use ottla_service::late_requests::{self, Pause, PausedConnection, PausedWait};
use ottla_service::{Caller, RequestOrigin, Service, ServiceError, Stake};
use ottla_wire::frame::{FrameError, FrameHead, FrameReader};
use tokio::time::Instant;

use super::ConnectionEnd;
use crate::api::stakes;
use crate::request::ReceivedRequest;

/// The facts about a connection that tell the age of its requests.
pub(super) struct ReadTiming {
    /// The last time at which nothing was there to read.
    found: Instant,
    /// Those of the broker, when the connection began.
    lost_sessions: u64,
    /// The end of the last look at a backlog, which has covered all pauses before it.
    examined: Option<Instant>,
    /// The bytes of the requests that were checked.
    position: u64,
    /// The backlogs that have unchecked requests, in order.
    backlogs: VecDeque<BacklogSpan>,
    /// The time until which requests behind the last backlog may be of a client that has left.
    hidden_until: Option<Instant>,
}

/// The part of a connection's bytes that may have arrived during a pause.
struct BacklogSpan {
    since: Instant,
    end: u64,
    may_hide_close: bool,
    memory: Vec<Reservation>,
}

impl ReadTiming {
    pub fn new(lost_sessions: u64) -> Self {
        Self {
            found: Instant::now(),
            lost_sessions,
            examined: None,
            position: 0,
            backlogs: VecDeque::new(),
            hidden_until: None,
        }
    }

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

    /// Looks behind the backlog of a pause that the connection has not accounted for. `in_hand` is the length of a
    /// request that is received and not yet checked.
    pub async fn examine_pauses(
        &mut self,
        service: &Service,
        frames: &mut FrameReader<SocketReader>,
        client: ClientKey,
        in_hand: usize,
    ) {
        if let Some(pause) = service.fence().pauses.of_request(self.found, self.examined) {
            Box::pin(self.examine(service, frames, client, in_hand, pause)).await;
        }
    }

    async fn examine(
        &mut self,
        service: &Service,
        frames: &mut FrameReader<SocketReader>,
        client: ClientKey,
        in_hand: usize,
        pause: Pause,
    ) {
        let received = in_hand + frames.buffered_bytes();
        let input = frames.get_mut();
        let connection = PausedConnection {
            read_ahead: &mut |context, bytes_max| input.poll_read_ahead(context, bytes_max),
            received,
            budget: &service.budgets().backlogs,
            client,
        };
        let backlog = connection.look_behind(pause).await;
        self.examined = Some(Instant::now());
        let end = self.position + (received + input.bytes_ahead()) as u64;
        let may_hide_close = backlog.may_hide_close;
        let is_full = self.backlogs.len() == PAUSES_KEPT_MAX;
        match self.backlogs.back_mut() {
            Some(last) if is_full => {
                last.end = end;
                last.may_hide_close |= may_hide_close;
                last.memory.extend(backlog.memory);
            }
            _ if end == self.position => {}
            _ => {
                let memory = Vec::from_iter(backlog.memory);
                let since = pause.began;
                self.backlogs.push_back(BacklogSpan { since, end, may_hide_close, memory });
            }
        }
    }

    /// Notes the origin of a received request of this length in its caller. Returns its refusal if it is late.
    pub fn check(
        &mut self,
        service: &Service,
        input: &SocketReader,
        caller: &mut Caller,
        request: &ReceivedRequest,
        bytes: usize,
    ) -> Result<Option<ServiceError>, ConnectionEnd> {
        let fence = service.fence();
        // Before the count, which rises first.
        let author = fence.author.author();
        if *fence.lost_sessions.borrow() > self.lost_sessions {
            return Err(ConnectionEnd::SessionLost);
        }
        let stake = stakes::stake_of(request.api.key);
        if stake != Stake::None {
            // Notes a close that has arrived behind the request.
            input.closed_by_peer().now_or_never();
        }
        let paused = self.wait_of(request);
        self.position += bytes as u64;
        while let Some(read) = self.backlogs.pop_front_if(|span| span.end <= self.position) {
            if read.may_hide_close {
                self.hidden_until = Some(Instant::now() + BACKLOG_ROUND * BACKLOG_ROUNDS_MAX);
            }
        }
        let peer_close = input.peer_close().clone();
        let origin = RequestOrigin { found: self.found, paused, peer_close, author, stake };
        let is_late = late_requests::is_late(caller.request.insert(origin));
        Ok(stakes::refusal_of(stake).filter(|_| is_late))
    }

    /// The wait of the request at the present position.
    fn wait_of(&self, request: &ReceivedRequest) -> Option<PausedWait> {
        let since = self.backlogs.front().map(|span| span.since);
        if self.backlogs.iter().any(|span| span.may_hide_close)
            || self.hidden_until.is_some_and(|until| Instant::now() < until)
        {
            return Some(PausedWait { since: since.unwrap_or(self.found), may_be_over: true });
        }
        let since = since?;
        let timeout = stakes::own_timeout(request);
        Some(PausedWait { since, may_be_over: timeout.is_some_and(|own| since.elapsed() >= own) })
    }
}

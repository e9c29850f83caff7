//! The leader's appends to one follower, for one session of openraft's replication.
//!
//! The first append is a call: most sessions are a heartbeat or a probe, and have no second one. Later appends travel on a
//! stream, each without waiting for the reply to the one before, together with the leader's
//! [notices](super::sync_notices). A follower of an earlier release gets calls, one at a time.
//!
//! The session owns its stream, and starts no task. So a session that openraft drops sends nothing more, and no later one
//! reads its replies.

use std::collections::VecDeque;
use std::pin::Pin;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use openraft::errors::RPCError;
use openraft::network::RPCOption;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use ottla_format::raft_entry::LogId;
use ottla_rpc::{ReplyStream, RpcError, RpcStream};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, Sleep, sleep_until};

use super::messages::append::{AppendRange, StreamedAppend};
use super::messages::encode_request;
use super::network::MemberConnection;
use super::sync_notices::SyncNotices;
use super::types::{TypeConfig, log_id};
use crate::limits::{APPEND_DEADLINE, APPEND_WINDOW_BYTES, APPENDS_IN_FLIGHT_MAX};

type Request = AppendEntriesRequest<TypeConfig>;
type AppendRequests = BoxStream<'static, Request>;
type Response = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;
pub(super) type AppendResponses<'a> = BoxStream<'a, Response>;

/// Sends the requests of a session. The responses end with the requests, or with the first that is no success.
pub(super) fn send_appends(
    connection: &MemberConnection,
    requests: AppendRequests,
    option: RPCOption,
) -> AppendResponses<'_> {
    let session = AppendSession { connection, requests, option, route: AppendRoute::First };
    let responses = stream::unfold(Some(session), |session| async move {
        let mut session = session?;
        let response = session.next_response().await?;
        let goes_on = matches!(response, Ok(Ok(_)));
        Some((response, goes_on.then_some(session)))
    });
    responses.boxed()
}

struct AppendSession<'a> {
    connection: &'a MemberConnection,
    requests: AppendRequests,
    option: RPCOption,
    route: AppendRoute,
}

/// The way of the next append.
enum AppendRoute {
    First,
    /// A stream is opened for it.
    Second,
    Calls,
    Stream(Box<AppendPipeline>),
}

impl AppendSession<'_> {
    async fn next_response(&mut self) -> Option<Response> {
        loop {
            if let AppendRoute::Stream(pipeline) = &mut self.route {
                return pipeline.next_response(self.connection, &mut self.requests).await;
            }
            let request = self.requests.next().await?;
            match self.route {
                AppendRoute::First => self.route = AppendRoute::Second,
                AppendRoute::Second => match self.connection.open_appends().await {
                    Ok(Some(stream)) => {
                        let pipeline = AppendPipeline::new(stream, self.connection, request);
                        self.route = AppendRoute::Stream(Box::new(pipeline));
                        continue;
                    }
                    Ok(None) => self.route = AppendRoute::Calls,
                    Err(error) => return Some(Err(error)),
                },
                AppendRoute::Calls | AppendRoute::Stream(_) => {}
            }
            return Some(self.connection.append(&request, &self.option).await);
        }
    }
}

/// An open stream with its appends in flight.
struct AppendPipeline {
    messages: mpsc::Sender<Bytes>,
    replies: ReplyStream,
    outgoing: OutgoingAppends,
    /// The appends without a reply, each with its bytes.
    in_flight: VecDeque<(AppendRange, usize)>,
    /// The follower is late once this ends while an append is in flight.
    late: Pin<Box<Sleep>>,
    has_requests: bool,
}

/// Chooses the next message of a stream.
struct OutgoingAppends {
    follower: u64,
    notices: SyncNotices,
    synced: watch::Receiver<Option<LogId>>,
    /// The request for which the stream was opened.
    first: Option<Request>,
    /// The last entry that was sent.
    sent: Option<LogId>,
    /// The follower will commit up to here: it has been told to, or has got a notice.
    committed: Option<LogId>,
}

impl AppendPipeline {
    fn new(stream: RpcStream, connection: &MemberConnection, first: Request) -> Self {
        let notices = connection.notices.clone();
        let outgoing = OutgoingAppends {
            follower: connection.raft_id,
            synced: notices.synced(),
            notices,
            first: Some(first),
            sent: None,
            committed: None,
        };
        Self {
            messages: stream.messages,
            replies: stream.replies,
            outgoing,
            in_flight: VecDeque::new(),
            late: Box::pin(sleep_until(Instant::now() + APPEND_DEADLINE)),
            has_requests: true,
        }
    }

    /// Sends until a reply arrives. `None`: the requests have ended, and all have their replies.
    async fn next_response(
        &mut self,
        connection: &MemberConnection,
        requests: &mut AppendRequests,
    ) -> Option<Response> {
        let broken = |reason: &str| RpcError::OutcomeUnknown(reason.to_owned());
        let reply = loop {
            if !self.has_requests && self.in_flight.is_empty() {
                return None;
            }
            let bytes: usize = self.in_flight.iter().map(|(_, bytes)| bytes).sum();
            let has_room =
                self.in_flight.len() < APPENDS_IN_FLIGHT_MAX && bytes < APPEND_WINDOW_BYTES;
            let next = async {
                let room = self.messages.reserve().await.ok()?;
                Some((room, self.outgoing.next(requests, has_room).await))
            };
            tokio::select! {
                biased;
                reply = self.replies.next() => {
                    break reply.unwrap_or_else(|| Err(broken("the follower ended the stream")));
                }
                next = next, if self.has_requests => match next {
                    Some((room, Some(message))) => {
                        let encoded = encode_request(connection.raft_id, &message);
                        if let StreamedAppend::Request(request) = &message {
                            if self.in_flight.is_empty() {
                                self.late.as_mut().reset(Instant::now() + APPEND_DEADLINE);
                            }
                            self.in_flight.push_back((AppendRange::of(request), encoded.len()));
                        }
                        room.send(encoded);
                    }
                    Some((_, None)) => self.has_requests = false,
                    None => break Err(broken("the stream is closed")),
                },
                () = &mut self.late, if !self.in_flight.is_empty() => {
                    break Err(broken("no reply to an append in time"));
                }
            }
        };
        self.late.as_mut().reset(Instant::now() + APPEND_DEADLINE);
        Some(connection.append_result(reply, self.in_flight.pop_front().map(|(range, _)| range)))
    }
}

impl OutgoingAppends {
    /// The next notice, or with `has_room` the next request. `None`: the requests have ended. A cancelled call loses
    /// nothing.
    async fn next(
        &mut self,
        requests: &mut AppendRequests,
        has_room: bool,
    ) -> Option<StreamedAppend> {
        loop {
            let synced = (*self.synced.borrow_and_update()).min(self.sent);
            let news = synced.filter(|_| synced > self.committed);
            if let Some(notice) = news.and_then(|id| self.notices.announce(id, self.follower)) {
                self.committed = news;
                return Some(StreamedAppend::Notice(notice));
            }
            let request = match self.first.take() {
                Some(first) => first,
                None => tokio::select! {
                    biased;
                    request = requests.next(), if has_room => request?,
                    // The sender lives as long as `self.notices`.
                    _ = self.synced.changed() => continue,
                },
            };
            let commit = request.leader_commit.as_ref().map(log_id);
            // A notice has taken the place of the request that only announces a commit.
            if request.entries.is_empty() && self.sent.is_some() && commit <= self.committed {
                continue;
            }
            self.sent = AppendRange::of(&request).last.as_ref().map(log_id);
            self.committed = self.committed.max(commit.min(self.sent));
            return Some(StreamedAppend::Request(request));
        }
    }
}

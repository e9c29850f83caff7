//! One client connection, from its first frame to its last response.
//!
//! # Order
//!
//! A connection reads one request after the other. The kind of its API
//! ([`ApiKind`](ottla_wire::apis::ApiKind)) decides when the next one starts:
//!
//! * A Produce puts its batches into the buffer in the order of arrival, without waiting for the
//!   Produce before it. A producer with five requests in flight has five in the buffer.
//! * A Fetch that waits for records does not delay the requests behind it.
//! * Every other request waits until all earlier changes are decided, Produces included, and until
//!   the handler before it has ended. So two OffsetCommits cannot swap, a LeaveGroup cannot
//!   overtake a commit, and ListOffsets sees the records that the same connection produced.
//!
//! Responses leave in the order of the requests. A Produce with acks=0 has no response and no place
//! in that order. When it fails, the connection is closed: Kafka's protocol has no other signal for
//! such a client.
//!
//! # Authentication
//!
//! On a listener with SASL, the client logs in before both halves start (`login`, `sasl`). Its shares are therefore
//! those of its principal. Until then it waits in the `lobby`. Both halves end at once with the login (`login_end`).
//!
//! # Quotas
//!
//! A request waits for its client's quotas before its frame is received (`throttle`). A connection beyond the limit of
//! its namespace is closed after its login.
//!
//! # Bounds
//!
//! Reading pauses at [`limits::IN_FLIGHT_MAX`] requests without a response, and at
//! [`limits::UNWRITTEN_BYTES_MAX`] bytes of responses that the client has not read. Frames have
//! budgets by what they wait for (`receive`). The responses of all connections share a budget. A
//! response waits for its part of it before it is encoded, and a Fetch before it holds records.
//! Small responses ([`limits::SMALL_RESPONSE_BYTES`]) wait for nothing. A response without memory
//! within [`limits::REQUEST_WAIT_MAX`] ends its connection: it cannot be made smaller. (Metadata
//! has a response that makes clients repeat the request, and a Fetch one without records.)
//!
//! The holders of shared resources, and the longest time that others wait for them:
//!
//! | Held | By | At most |
//! | --- | --- | --- |
//! | bytes of `produce` | a Produce, until its batches are durable or refused | the write path's deadlines |
//! | bytes of `requests` | a large Fetch, JoinGroup or SyncGroup | until it is decoded; while it is received and others wait: [`limits::FRAME_STALL_PRESSED`] without a byte, [`limits::FRAME_TIME_PRESSED`] in all |
//! | bytes of `calls` | any other large request | the same, and until it is handled: [`limits::REQUEST_WAIT_MAX`], or the time that the client sets for a change ([`limits::CHANGE_TIMEOUT_MAX`]); then until there is memory for its response: [`limits::REQUEST_WAIT_MAX`] |
//! | bytes of `decoded_calls` | the same requests, when they have very many elements | as long as `calls`, from when they were received |
//! | bytes of `produce` and `group_requests` | the names or offsets that a response repeats | until there is memory for that response: [`limits::REQUEST_WAIT_MAX`] |
//! | bytes of `fetch_plans` | a Fetch that waits for records | [`limits::FETCH_WAIT_MAX`]; nobody waits for them, see `service::fetch` |
//! | bytes of `fetch_sessions` | a fetch session | as long as the connection; nobody waits for them, see `fetch_sessions` |
//! | bytes of `fetch_passes` | a Fetch of many partitions that looks for records | queries and reads, which have deadlines, and `BLOCKS_WAIT_MAX` (5 s) of the storage crate for blocks; others wait at most for its `PASS_WAIT_MAX` |
//! | blocks of fetches | a Fetch that reads from the store | reads, which have deadlines; others wait at most for `BLOCKS_WAIT_MAX` |
//! | bytes of `responses` | a response that is being written, and those ready behind it | while others wait for them: [`limits::WRITE_STALL_PRESSED`] without progress |
//! | | a response behind a Fetch of its connection | that Fetch ends when the response asks for memory: a read, which has a deadline, or [`limits::REQUEST_WAIT_MAX`] when the Fetch names very many partitions |
//! | | the response to a Produce behind another Produce | the write path's deadlines |
//! | | a Fetch that reads again with the memory that it got | reads, which have deadlines |
//! | the place of a connection's Fetch, its 64 requests in flight | its own requests | as long as those take; delays this connection only |
//! | turns to decompress batches | batches of a Produce, in turns around addresses | small: [`limits::CHECK_TURN_MAX`] and one batch; large: about a second |
//! | turns of look-ups by timestamp | a look-up, in turns around addresses | a hundredth of a second and one batch, which may take a second |
//! | bytes of `look_ups` | a look-up, from its read until its extent was searched | its deadline, [`limits::REQUEST_WAIT_MAX`], and the turn that it is in; an address has a quarter |
//! | the block of producer ids | the InitProducerId that fetches the next | [`limits::CHANGE_WAIT_MAX`]; others wait as long for it |
//!
//! An address (of IPv6, a /64: see `ClientKey`) has a share of each budget, so one cannot hold
//! all. A client beyond its share waits for itself: it does not press others who read slowly
//! (`Budget::has_waiters_for`). No request that waits for another client holds what that client may
//! need.
//!
//! # Deadlocks
//!
//! * `calls`, then `decoded_calls`, then `responses`: always in this order.
//! * `calls`, then `responses`: a handled request holds `calls` while its response waits. No holder
//!   of `responses` keeps them while it waits for `calls`: the two halves of a connection do not
//!   wait for each other, and ready responses leave whatever is being received.
//! * `responses` behind a Fetch that waits for `responses`: the response ends that wait, and the
//!   Fetch is answered without records. A Fetch of hundreds of partitions needs some memory for its
//!   response all the same. Two such connections may wait for each other; both end after
//!   [`limits::REQUEST_WAIT_MAX`].
//! * `fetch_passes`, then `responses`: a pass has ended before its response asks for memory.
//! * A connection has one Fetch in flight at a time, so the response to a Fetch is never behind one
//!   that waits for memory.
//!
//! # Lengths of responses
//!
//! | Response | At most | Before it is encoded, counted |
//! | --- | --- | --- |
//! | ListOffsets, OffsetForLeaderEpoch, OffsetCommit, LeaveGroup, DeleteTopics, CreatePartitions | the names and elements of the request, and a sentence for each topic | with the request: the strings are shared, [`ottla_wire::limits::ELEMENT_BYTES`] has room for both structures |
//! | FindCoordinator | keys of the request, and a host name each | the same; entries of a broker share its host name |
//! | CreateTopics | the request, and the configs of [`limits::CHANGES_PER_REQUEST_MAX`] topics | as `responses`; one topic at a time is a structure |
//! | OffsetFetch | all offsets of the groups it names | as `group_requests`, within the address' share; more is answered COORDINATOR_LOAD_IN_PROGRESS |
//! | JoinGroup, SyncGroup | the stored group, [`ottla_groups::limits::GROUP_METADATA_BYTES_MAX`] | with the group, whose bytes it shares |
//! | DescribeConfigs | the whole of `responses` | as `responses`; one resource at a time is a structure |
//! | AlterConfigs, IncrementalAlterConfigs, DeleteRecords, DeleteGroups, OffsetDelete, ElectLeaders, AlterPartitionReassignments, AlterReplicaLogDirs, AlterClientQuotas, and those about ACLs and credentials | the names and elements of the request, and a sentence for each | with the request |
//! | DescribeLogDirs | all partitions | as `responses`, by the partitions found, before the structure is made |
//! | DescribeTopicPartitions, DescribeProducers | [`limits::DESCRIBED_PARTITIONS_MAX`], [`limits::DESCRIBED_PRODUCERS_MAX`] | not: less than a megabyte |
//! | ListConfigResources, DescribeClientQuotas | the names of all topics; all quotas, which the control plane bounds | not: some megabytes |
//! | Metadata | all topics and partitions | as `responses`, by the topics found, before the structure is made |
//! | Fetch | [`limits::FETCH_BYTES_MAX`] or one batch, and the names and partitions of the request | names with its plan; the whole as `responses` before it is encoded |
//! | Produce | the names of the request, and [`limits::RECORD_ERRORS_MAX`] sentences | the names as `produce`, when they are long |
//! | all others | a few strings; ApiVersions and DescribeCluster: a list of APIs or brokers | not: they are small |
//!
//! # The end of a connection
//!
//! Reading and writing are two halves of one task. Reading ends when the client closed its side,
//! sent an invalid request, or the broker drains or has lost its session. All requests before are answered first, as
//! in Kafka; those that the client has given up are refused (`late_requests`). A stopping broker parts from some producers
//! earlier (`farewell`), and a drained one from the clients of a load balancer.
//!
//! A client that closed its side may still read or may be gone, which only a write finds out. So
//! its waits for others end [`limits::HALF_CLOSED_WAIT_MAX`] later. A Fetch is answered with the
//! records that there are, and a frame that waits for memory is dropped. A JoinGroup or SyncGroup
//! is cancelled, unless requests behind it remain to be handled. Everything else has a deadline of
//! its own.
//!
//! A socket that fails ends both halves at once, and counts as a close by the client. A panic
//! in a handler ends this task, and with it this connection only.

mod farewell;
mod faults;
mod lobby;
mod log;
mod login;
mod login_end;
mod login_limits;
mod read;
mod receive;
mod sasl;
mod throttle;
mod timing;
mod unwritten;
mod write;

use std::sync::Arc;

use futures_util::future::{BoxFuture, OptionFuture};
use login_end::LoginWatch;
use ottla_env::net::Socket;
use ottla_service::security::quotas::ConnectionUsage;
use ottla_service::{Caller, LongPolls, Service, ServiceError};
use ottla_telemetry::Metrics;
use ottla_telemetry::metrics::Gauge;
use ottla_wire::frame::{FrameError, FrameReader};
use ottla_wire::limits::READ_AHEAD_BYTES;
use sasl::SaslSession;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::Instant;
use unwritten::UnwrittenResponse;

use crate::fetch_sessions::FetchSessions;
use crate::limits;
use crate::request::CloseConnection;

pub(crate) use lobby::{Lobby, LobbyTicket};

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
enum ConnectionEnd {
    /// The client closed its side between two requests.
    #[error("closed by the client")]
    Closed,
    /// The broker drains, and all received requests are answered.
    #[error("the broker is shutting down")]
    Drained,
    /// The broker has lost its session, so clients may have given up the unread requests.
    #[error("the broker has lost its session")]
    SessionLost,
    /// No request for a long time.
    #[error("idle")]
    Idle,
    /// The client does not read its responses.
    #[error("the client does not read its responses")]
    SlowReader,
    /// The client does not follow the order of a login.
    #[error("{0}")]
    Unauthenticated(&'static str),
    /// The client's credential or mechanism is refused.
    #[error("authentication failed: {0}")]
    LoginFailed(String),
    /// The credential cannot be checked at present.
    #[error("cannot authenticate the client: {0}")]
    LoginUnavailable(&'static str),
    /// The client has not logged in in time.
    #[error("timed out waiting for the login")]
    LoginTimedOut,
    /// Another connection needs the place of this one, which has not logged in.
    #[error("too many connections have not logged in")]
    Evicted,
    /// The login has ended, or a request follows the end of its session.
    #[error("the session has ended: {0}")]
    SessionEnded(&'static str),
    /// The client's namespace has all the connections that it may have.
    #[error("{0}")]
    OverLimit(ServiceError),
    /// A frame that is invalid or incomplete.
    #[error(transparent)]
    Frame(FrameError),
    /// A request without a response.
    #[error(transparent)]
    Request(#[from] CloseConnection),
    /// The socket failed.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

impl From<FrameError> for ConnectionEnd {
    fn from(error: FrameError) -> Self {
        match error {
            FrameError::Io(error) => Self::Io(error),
            error => Self::Frame(error),
        }
    }
}

impl ConnectionEnd {
    /// Its name among the errors of clients; `None` for an end that healthy clients have.
    fn client_error(&self) -> Option<&'static str> {
        match self {
            Self::Closed | Self::Io(_) | Self::Drained | Self::SessionLost | Self::Idle => None,
            Self::SessionEnded(_) | Self::LoginTimedOut => None,
            Self::Unauthenticated(_) | Self::LoginFailed(_) | Self::LoginUnavailable(_) => {
                Some("LoginFailed")
            }
            Self::SlowReader
            | Self::Evicted
            | Self::OverLimit(_)
            | Self::Frame(_)
            | Self::Request(_) => Some("ConnectionClosed"),
        }
    }

    /// The label of the metric; `None` when the client closed.
    fn reason(&self) -> Option<&'static str> {
        match self {
            Self::Closed | Self::Io(_) => None,
            Self::Drained => Some("drain"),
            Self::SessionLost => Some("fenced"),
            Self::Idle => Some("idle"),
            Self::SlowReader => Some("slow_reader"),
            Self::Unauthenticated(_) | Self::LoginFailed(_) | Self::LoginUnavailable(_) => {
                Some("authentication")
            }
            Self::LoginTimedOut => Some("login_timeout"),
            Self::Evicted => Some("evicted"),
            Self::OverLimit(_) => Some("namespace_limit"),
            Self::SessionEnded(_) => Some("session"),
            Self::Frame(_) => Some("frame"),
            Self::Request(error) => Some(match error {
                CloseConnection::Unsupported { .. } => "unsupported",
                CloseConnection::TooLong { .. }
                | CloseConnection::Malformed(_)
                | CloseConnection::Undecodable { .. } => "malformed",
                CloseConnection::Refused(_) => "refused",
                CloseConnection::NoResponseMemory { .. } => "no_answer_memory",
                CloseConnection::Encode(_) => "defect",
            }),
        }
    }
}

/// An item that the reading half passes to the writing half.
enum Outgoing {
    /// A response, in its place.
    Response(BoxFuture<'static, Result<ReadyResponse, ConnectionEnd>>),
    /// A Produce without a response, awaited only for its error.
    Silent(BoxFuture<'static, Result<(), ConnectionEnd>>),
}

/// A response that is ready to be written.
struct ReadyResponse {
    response: UnwrittenResponse,
    api: &'static str,
    /// Where the client is, as the metrics have it.
    locality: &'static str,
    arrival: Instant,
    /// Counts the request as in flight until the response is written.
    in_flight: OwnedSemaphorePermit,
}

/// The client of a connection, as far as it is known.
struct ConnectionInfo {
    caller: Caller,
    /// API key and version of the last request, as sent.
    last_request: Option<(i16, i16)>,
    /// `None` on a listener without SASL, and before the login.
    session: Option<SaslSession>,
    /// `None` for an anonymous client, and before the login.
    login: Option<Arc<LoginWatch>>,
    fetch_sessions: FetchSessions,
}

/// Serves one connection until it ends. One of a listener with SASL brings its place in the lobby.
pub(crate) async fn serve(
    service: Service,
    fetch_sessions: FetchSessions,
    socket: Socket,
    caller: Caller,
    ticket: Option<LobbyTicket>,
) {
    let caller = Caller { is_metered_by_service: false, ..caller };
    let mut info =
        ConnectionInfo { caller, last_request: None, session: None, login: None, fetch_sessions };
    let metrics = service.metrics().clone();
    let _open = OpenGuard::new(&metrics);
    let _awaited = service.stop().count_connection();
    let end = match socket.set_nodelay(true) {
        Ok(()) => serve_halves(&service, socket, &mut info, ticket).await,
        Err(error) => ConnectionEnd::Io(error),
    };
    if let Some(reason) = end.reason() {
        metrics.kafka.connections_closed.with([reason]).inc();
    }
    log::ended(&info, &end);
    if let Some(error) = end.client_error() {
        service.client_errors().note_connection((&info.caller).into(), error, &end.to_string());
    }
}

/// Counts the connection as open until it is dropped, also by a panic.
struct OpenGuard {
    open: Gauge,
    read_ahead: Gauge,
}

impl OpenGuard {
    fn new(metrics: &Metrics) -> Self {
        let open = metrics.kafka.connections.clone();
        let read_ahead = metrics.memory.bytes.with(["connections"]);
        open.inc();
        read_ahead.add(READ_AHEAD_BYTES as i64);
        Self { open, read_ahead }
    }
}

impl Drop for OpenGuard {
    fn drop(&mut self) {
        self.open.dec();
        self.read_ahead.sub(READ_AHEAD_BYTES as i64);
    }
}

async fn serve_halves(
    service: &Service,
    socket: Socket,
    info: &mut ConnectionInfo,
    ticket: Option<LobbyTicket>,
) -> ConnectionEnd {
    let (input, mut output) = socket.into_split();
    let mut input = FrameReader::new(input);
    // In a box: a connection does not keep the room for its login.
    let gate = Box::pin(login::pass_gate(service, &mut input, &mut output, info, ticket));
    if let Err(end) = gate.await {
        return end;
    }
    let _counted = match service.admit_to_namespace(&info.caller) {
        Ok(counted) => counted,
        Err(refusal) => return ConnectionEnd::OverLimit(refusal),
    };
    let login = info.caller.login.clone().map(|login| Arc::new(LoginWatch::new(login)));
    info.login.clone_from(&login);
    let login_end = login.as_ref().map(|login| Box::pin(login.until_ended(service)));
    let (outgoing, queue) = mpsc::channel(limits::IN_FLIGHT_MAX);
    let channel = service.open_channel(&info.caller);
    let _listed = service.list_connection(&channel);
    let long_polls = channel.long_polls().clone();
    let usage = Arc::<ConnectionUsage>::default();
    let meter = service.quota_meter(usage.clone());
    let read = read::read_requests(service, input, info, outgoing, channel, meter);
    let read = service.fence().pauses.with_grace(read);
    let write = write::write_responses(&service.metrics().kafka, output, queue);
    tokio::pin!(read, write);
    let (mut read, mut write) = (usage.timed(read), usage.timed(write));
    let halves = async {
        tokio::select! {
            // Both are polled whenever the task wakes. A request that is read now is in the writing
            // half's queue when that is polled.
            biased;
            end = &mut read => match end {
                // The client is gone: nobody reads a response.
                ConnectionEnd::Io(_) => end,
                // The writing half ends when it has written everything that the reading half passed to
                // it.
                end => match write_the_rest(write, &long_polls).await {
                    Err(failed) if matches!(end, ConnectionEnd::Closed | ConnectionEnd::Drained) => failed,
                    Ok(()) | Err(_) => end,
                },
            },
            end = &mut write => match end {
                Ok(()) => read.await,
                Err(end) => end,
            },
        }
    };
    tokio::select! {
        biased;
        end = halves => end,
        Some(end) = OptionFuture::from(login_end) => end,
        () = service.injected_faults().until_dropped() => ConnectionEnd::Closed,
    }
}

/// Writes the responses to the requests before the end. Long polls end after a moment.
async fn write_the_rest(
    mut write: impl Future<Output = Result<(), ConnectionEnd>> + Unpin,
    long_polls: &LongPolls,
) -> Result<(), ConnectionEnd> {
    tokio::select! {
        biased;
        written = &mut write => return written,
        () = ottla_env::delay(limits::HALF_CLOSED_WAIT_MAX) => long_polls.close(),
    }
    write.await
}

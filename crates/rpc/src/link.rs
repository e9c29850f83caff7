//! One connection to a peer, from the calling side.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::future::{BoxFuture, ready};
use futures_util::{StreamExt as _, stream};
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper::http::uri::PathAndQuery;
use hyper::rt::Executor as _;
use hyper::{Request, Response, Uri};
use hyper_util::rt::TokioTimer;
use ottla_env::VitalTasks;
use ottla_model::{FeatureLevel, HostPort};
use ottla_telemetry::Metrics;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::Instant;
use tonic::Status;
use tonic::body::Body;
use tonic::client::{Grpc, GrpcService};
use tonic_prost::ProstCodec;

use crate::connection_tasks::{ConnectionTasks, Lifeline};
use crate::error::TLS_REQUIRED;
use crate::limits::{
    CONNECTION_WINDOW_BYTES, DOUBTED_LINK_KEPT, ENVELOPE_BYTES_MAX, FRAME_BYTES_MAX,
    KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT, MESSAGE_BYTES_MAX, STREAM_MESSAGES_MAX,
    STREAM_WINDOW_BYTES,
};
use crate::messages::Message;
use crate::metered_socket::MeteredSocket;
use crate::method::{HELLO_PATH, ServiceKind};
use crate::peers::RpcStream;
use crate::{LocalNode, PeerNode, RpcError};

/// The same for all peers: HTTP/2 wants one, and nobody reads it.
const ORIGIN: &str = "http://ottla";

/// An open connection. It closes with its last user.
#[derive(Debug)]
pub(crate) struct Link {
    sender: SendRequest<Body>,
    local: LocalNode,
    /// Both nodes belong to the same cluster.
    is_joined: AtomicBool,
    /// The newest feature level that the peer knows.
    peer_level: AtomicU16,
    in_flight: Arc<Semaphore>,
    /// How many calls there were.
    calls: AtomicU64,
    opened: Instant,
    /// Its name may lead to a better peer by now.
    is_doubted: AtomicBool,
    _lifeline: Lifeline,
}

impl Link {
    /// Connects and exchanges identities.
    pub async fn open(
        address: &HostPort,
        service: ServiceKind,
        local: LocalNode,
        metrics: &Metrics,
        vital: VitalTasks,
    ) -> Result<(Self, PeerNode), RpcError> {
        let (socket, proof) = local.transport().connect(address).await?;
        let socket = MeteredSocket::new(socket, metrics, "out");
        let began_with_tls = Arc::clone(&socket.inner().began_with_tls);
        let explained = |error| match error {
            _ if began_with_tls.get() == Some(&true) => RpcError::Unreachable(TLS_REQUIRED.into()),
            RpcError::Unreachable(reason) if proof.is_some() => RpcError::Unreachable(format!(
                "{reason}, after the TLS handshake; if the peer refuses this certificate, its log \
                 has the reason (see rpc.allowed_names)"
            )),
            other => other,
        };
        let (lifeline, mut tasks) = ConnectionTasks::new(vital);
        if let Some(proof) = proof.clone() {
            tasks = tasks.until(async move { proof.until_invalid().await });
        }
        let mut builder = Builder::new(tasks.clone());
        builder
            .timer(TokioTimer::new())
            .max_frame_size(FRAME_BYTES_MAX)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .keep_alive_interval(KEEP_ALIVE_INTERVAL)
            .keep_alive_timeout(KEEP_ALIVE_TIMEOUT);
        let opened = builder.handshake(socket).await;
        let (sender, connection) =
            opened.map_err(|error| explained(RpcError::Unreachable(error.to_string())))?;
        tasks.execute(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%error, "a connection to another node broke");
            }
        });
        let link = Self {
            sender,
            local,
            is_joined: AtomicBool::new(false),
            peer_level: AtomicU16::new(FeatureLevel::NONE.0),
            in_flight: Arc::new(Semaphore::new(service.calls_max() as usize)),
            calls: AtomicU64::new(0),
            opened: Instant::now(),
            is_doubted: AtomicBool::new(false),
            _lifeline: lifeline,
        };
        let peer = link.hello().await.map_err(explained)?;
        if let Some(proof) = &proof {
            proof.check_id(peer.id).map_err(RpcError::Unreachable)?;
        }
        Ok((link, peer))
    }

    /// Whether new calls can be made.
    pub fn is_open(&self) -> bool {
        let is_doubted = self.is_doubted.load(Ordering::Relaxed);
        let is_retired = is_doubted && self.opened.elapsed() >= DOUBTED_LINK_KEPT;
        !is_retired && !self.sender.is_closed()
    }

    /// Has the connection replaced soon. Its calls and streams continue.
    pub fn doubt(&self) {
        self.is_doubted.store(true, Ordering::Relaxed);
    }

    /// Doubts the connection when its peer has not handled a call.
    pub fn doubt_if_unhandled<T>(&self, result: &Result<T, RpcError>) {
        if matches!(result, Err(RpcError::Unreachable(_) | RpcError::Refused(_))) {
            self.doubt();
        }
    }

    /// The newest feature level that the peer knows.
    pub fn peer_level(&self) -> FeatureLevel {
        FeatureLevel(self.peer_level.load(Ordering::Relaxed))
    }

    /// The number of calls since it was opened.
    pub fn calls(&self) -> u64 {
        self.calls.load(Ordering::Relaxed)
    }

    /// Exchanges identities. An error says that no other call was made.
    pub async fn hello(&self) -> Result<PeerNode, RpcError> {
        // The peer goes by this message. This node may join its cluster before the reply.
        let was_joined = self.local.cluster().is_some();
        let reply = self.unary(HELLO_PATH, self.local.to_message()).await;
        let reply = reply.map_err(|error| match error {
            RpcError::OutcomeUnknown(reason) => RpcError::Unreachable(reason),
            other => other,
        })?;
        let peer = PeerNode::from_message(reply)?;
        let is_joined = self.local.check(&peer)? && was_joined;
        self.peer_level.store(peer.feature_level.0, Ordering::Relaxed);
        self.is_joined.store(is_joined, Ordering::Relaxed);
        Ok(peer)
    }

    /// Makes sure that both nodes belong to one cluster: they may have joined it after the last exchange.
    pub async fn ensure_joined(&self) -> Result<(), RpcError> {
        if self.is_joined.load(Ordering::Relaxed) {
            return Ok(());
        }
        let peer = self.hello().await?;
        if !self.is_joined.load(Ordering::Relaxed) {
            let alone = if peer.cluster.is_none() { "the peer" } else { "this node" };
            return Err(RpcError::Unreachable(format!("{alone} has not joined a cluster yet")));
        }
        Ok(())
    }

    /// Waits until the connection has room for a call, and makes it.
    pub async fn call(&self, path: &'static str, request: Bytes) -> Result<Bytes, RpcError> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        let _in_flight = self.in_flight.acquire().await;
        let reply: Message = self.unary(path, Message { value: request }).await?;
        Ok(reply.value)
    }

    async fn unary<Q, A>(&self, path: &'static str, request: Q) -> Result<A, RpcError>
    where
        Q: prost::Message + 'static,
        A: prost::Message + Default + 'static,
    {
        let path = PathAndQuery::from_static(path);
        let codec = ProstCodec::<Q, A>::default();
        let reply = self.grpc().unary(tonic::Request::new(request), path, codec).await?;
        Ok(reply.into_inner())
    }

    /// Opens a stream.
    pub async fn open_stream(
        self: Arc<Self>,
        path: &'static str,
        opening: Bytes,
    ) -> Result<RpcStream, RpcError> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        let in_flight = self.in_flight.clone().acquire_owned().await;
        let (messages, mut queue) = mpsc::channel(STREAM_MESSAGES_MAX);
        let later = stream::poll_fn(move |context| queue.poll_recv(context));
        let requests = stream::once(ready(opening)).chain(later);
        let requests = tonic::Request::new(requests.map(|value| Message { value }));
        let codec = ProstCodec::<Message, Message>::default();
        let path = PathAndQuery::from_static(path);
        let replies = self.grpc().streaming(requests, path, codec).await?.into_inner();
        let peer_level = self.peer_level();
        let in_use = (self, in_flight);
        let replies = replies.map(move |reply| {
            let _ = &in_use;
            reply.map(|message| message.value).map_err(RpcError::from)
        });
        Ok(RpcStream { peer_level, messages, replies: replies.boxed() })
    }

    fn grpc(&self) -> Grpc<Requests> {
        Grpc::with_origin(Requests(self.sender.clone()), Uri::from_static(ORIGIN))
            .max_decoding_message_size(MESSAGE_BYTES_MAX + ENVELOPE_BYTES_MAX)
    }
}

/// HTTP requests on a connection, with errors that say whether one was sent.
struct Requests(SendRequest<Body>);

impl GrpcService<Body> for Requests {
    type ResponseBody = Incoming;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response<Incoming>, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let response = self.0.try_send_request(request);
        Box::pin(async move {
            response.await.map_err(|mut error| {
                // The connection returns a request that it has not begun to send.
                let was_sent = error.take_message().is_none();
                let reason = error.into_error().to_string();
                let error = match was_sent {
                    true => RpcError::OutcomeUnknown(reason),
                    false => RpcError::Unreachable(reason),
                };
                error.into()
            })
        })
    }
}

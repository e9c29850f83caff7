//! One connection: its handshake, its requests in HTTP/1.1, and the record of its progress.

use std::convert::Infallible;
use std::future::pending;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::body::Body;
use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use ottla_env::net::{Socket, SocketWriter};
use ottla_model::{ClientKey, Principal};
use ottla_telemetry::metrics::Counter;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::activity::{BusyGuard, ConnectionActivity};
use crate::credentials::HttpPeer;
use crate::dispatch::{ClientResponse, HttpConnection, HttpPort};
use crate::lateness::SharedReader;
use crate::limits::HEAD_BYTES_MAX;

/// Serves a connection until it closes. After an end of its activity it finishes the present request.
pub(crate) async fn serve(
    port: Arc<HttpPort>,
    socket: Socket,
    client: SocketAddr,
    activity: Arc<ConnectionActivity>,
) -> Result<(), String> {
    let lost_sessions = *port.service.fence().lost_sessions.borrow();
    socket.set_nodelay(true).map_err(|error| error.to_string())?;
    let (socket, peer) = tokio::select! {
        biased;
        _ = activity.until_ended() => return Ok(()),
        accepted = HttpPeer::accept(port.acceptor.as_ref(), socket, client.ip()) => {
            accepted.map_err(|error| error.to_string())?
        }
    };
    let api = port.api.info.name;
    let metrics = port.service.metrics().http();
    let (input, output) = socket.into_split();
    let input = Arc::new(Mutex::new(input));
    let socket = WatchedSocket {
        input: Arc::clone(&input),
        output,
        activity: Arc::clone(&activity),
        is_blocked: false,
        received: metrics.received_bytes.with([api]),
        sent: metrics.sent_bytes.with([api]),
    };
    let client_id = format!("ottla-{api}");
    let anonymous = port.service.local_caller(Principal::anonymous(), client, &client_id);
    let counted = Mutex::default();
    let connection =
        Arc::new(HttpConnection { port, peer, activity, anonymous, lost_sessions, input, counted });
    tokio::select! {
        biased;
        () = until_untrusted(&connection) => Err("its certificate is no longer trusted".to_owned()),
        served = serve_requests(&connection, socket) => served.map_err(|error| error.to_string()),
    }
}

async fn until_untrusted(connection: &HttpConnection) {
    match connection.port.gate.tls.as_ref().zip(connection.peer.certificate.as_ref()) {
        Some((tls, certificate)) => {
            tls.certificates.until_untrusted(certificate).await;
        }
        None => pending().await,
    }
}

async fn serve_requests(
    connection: &Arc<HttpConnection>,
    socket: WatchedSocket,
) -> hyper::Result<()> {
    let shared = Arc::clone(connection);
    let service = service_fn(move |request| {
        let connection = Arc::clone(&shared);
        let busy = connection.activity.begin_request();
        async move {
            let ClientResponse { response, client } = connection.answer(request).await;
            let watched = |body| WatchedBody { body, connection, client, _busy: busy };
            Ok::<_, Infallible>(response.map(watched))
        }
    });
    let mut builder = http1::Builder::new();
    builder.max_buf_size(HEAD_BYTES_MAX);
    let mut requests = pin!(builder.serve_connection(TokioIo::new(socket), service));
    tokio::select! {
        biased;
        _ = connection.activity.until_ended() => requests.as_mut().graceful_shutdown(),
        served = requests.as_mut() => return served,
    }
    requests.await
}

/// The body of a response. Its connection is busy while it lives, and its large parts count as memory.
struct WatchedBody {
    body: Body,
    connection: Arc<HttpConnection>,
    client: ClientKey,
    _busy: BusyGuard,
}

impl hyper::body::Body for WatchedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        let charge = |bytes| self.connection.port.memory.charge_answer(self.client, bytes);
        Poll::Ready(frame.map(|frame| frame.map(|frame| frame.map_data(charge))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A socket that counts its bytes, and notes when its writes make no progress.
struct WatchedSocket {
    input: SharedReader,
    output: SocketWriter,
    activity: Arc<ConnectionActivity>,
    is_blocked: bool,
    received: Counter,
    sent: Counter,
}

impl WatchedSocket {
    fn watch<T>(&mut self, polled: Poll<T>) -> Poll<T> {
        if polled.is_pending() != self.is_blocked {
            self.is_blocked = polled.is_pending();
            self.activity.note_blocked(self.is_blocked);
        }
        polled
    }

    fn watch_write(&mut self, polled: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        if let Poll::Ready(Ok(bytes)) = polled {
            self.sent.add(bytes as u64);
        }
        self.watch(polled)
    }
}

impl AsyncRead for WatchedSocket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut *self.input.lock()).poll_read(context, buffer))?;
        self.received.add((buffer.filled().len() - before) as u64);
        self.activity.note_read();
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for WatchedSocket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.output).poll_write(context, bytes);
        self.watch_write(polled)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.output).poll_write_vectored(context, slices);
        self.watch_write(polled)
    }

    /// Otherwise hyper copies a whole response into a buffer that no budget counts.
    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.output).poll_flush(context);
        self.watch(polled)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.output).poll_shutdown(context);
        self.watch(polled)
    }
}

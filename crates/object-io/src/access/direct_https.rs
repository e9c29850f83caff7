//! HTTPS connections to the store whose bytes are read in long pieces.
//!
//! The usual client receives 4 KiB with each system call, and passes each record of TLS on by itself. That doubles the CPU
//! time of a download. These connections have the socket of `ottla-tls` instead, which receives and decrypts
//! [`HTTPS_READ_BYTES`] at once. Their other settings are those of the usual client, which still serves requests through a
//! proxy, and follows redirects.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use http::Uri;
use http::header::{HeaderValue, LOCATION, USER_AGENT};
use http_body_util::BodyExt as _;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::dns::{GaiResolver, Name};
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use object_store::client::{
    HttpClient, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
    HttpResponseBody, HttpService,
};
use ottla_env::net::Socket;
use ottla_tls::WebConnector;
use tokio::time::timeout;
use tower_service::Service;

use crate::limits::{
    CONNECT_TIMEOUT, HTTPS_READ_BYTES, KEEPALIVE_INTERVAL, KEEPALIVE_PROBES, WRITE_TIME_MAX,
};

const AGENT: &str = concat!("ottla/", env!("CARGO_PKG_VERSION"), " object_store");

type BoxedError = Box<dyn std::error::Error + Send + Sync>;

/// A pool of such connections, in front of the usual client.
#[derive(Debug)]
pub(super) struct DirectHttps {
    client: Client<HttpsConnector, HttpRequestBody>,
    proxies: Matcher,
    usual: HttpClient,
}

impl DirectHttps {
    pub(super) fn new(tls: WebConnector, proxies: Matcher, usual: HttpClient) -> Self {
        let mut tcp = HttpConnector::new_with_resolver(RotatingResolver::default());
        tcp.enforce_http(false);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        tcp.set_keepalive(Some(KEEPALIVE_INTERVAL));
        tcp.set_keepalive_interval(Some(KEEPALIVE_INTERVAL));
        tcp.set_keepalive_retries(Some(KEEPALIVE_PROBES));
        #[cfg(target_os = "linux")]
        tcp.set_tcp_user_timeout(Some(2 * KEEPALIVE_INTERVAL));
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .http1_read_buf_exact_size(HTTPS_READ_BYTES)
            .build(HttpsConnector { tcp, tls });
        Self { client, proxies, usual }
    }
}

#[async_trait]
impl HttpService for DirectHttps {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let uri = request.uri();
        if uri.scheme_str() != Some("https") || self.proxies.intercept(uri).is_some() {
            return self.usual.execute(request).await;
        }
        let mut direct = request.clone();
        direct.headers_mut().entry(USER_AGENT).or_insert(HeaderValue::from_static(AGENT));
        let response = match timeout(WRITE_TIME_MAX, self.client.request(direct)).await {
            Ok(Ok(response)) => response,
            Ok(Err(error)) if error.is_connect() => {
                return Err(HttpError::new(HttpErrorKind::Connect, error));
            }
            Ok(Err(error)) => return Err(HttpError::new(HttpErrorKind::Interrupted, error)),
            Err(elapsed) => return Err(HttpError::new(HttpErrorKind::Timeout, elapsed)),
        };
        if response.status().is_redirection() && response.headers().contains_key(LOCATION) {
            return self.usual.execute(request).await;
        }
        let interrupted = |error| HttpError::new(HttpErrorKind::Interrupted, error);
        Ok(response.map(|body| HttpResponseBody::new(body.map_err(interrupted))))
    }
}

/// Begins with another of a host's addresses each time. A cloud's store has many, and limits the rate of each.
#[derive(Clone, Debug, Default)]
struct RotatingResolver {
    turn: Arc<AtomicUsize>,
}

impl Service<Name> for RotatingResolver {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        let resolving = GaiResolver::new().call(name);
        Box::pin(async move {
            let mut addresses: Vec<SocketAddr> = resolving.await?.collect();
            let first = turn.checked_rem(addresses.len()).unwrap_or(0);
            addresses.rotate_left(first);
            Ok(addresses.into_iter())
        })
    }
}

#[derive(Clone, Debug)]
struct HttpsConnector {
    tcp: HttpConnector<RotatingResolver>,
    tls: WebConnector,
}

impl Service<Uri> for HttpsConnector {
    type Response = HttpsConnection;
    type Error = BoxedError;
    type Future = BoxFuture<'static, Result<HttpsConnection, BoxedError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxedError>> {
        self.tcp.poll_ready(context).map_err(BoxedError::from)
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
        let connecting = self.tcp.call(uri);
        let tls = self.tls.clone();
        let secured = async move {
            let socket = Socket::from(connecting.await?.into_inner());
            Ok(HttpsConnection(TokioIo::new(tls.connect(socket, &host).await?)))
        };
        Box::pin(async move {
            let late = |_| io::Error::new(io::ErrorKind::TimedOut, "the connection timed out");
            timeout(CONNECT_TIMEOUT, secured).await.map_err(late)?
        })
    }
}

/// A secured socket, as hyper uses it.
struct HttpsConnection(TokioIo<Socket>);

impl Connection for HttpsConnection {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl Read for HttpsConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl Write for HttpsConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

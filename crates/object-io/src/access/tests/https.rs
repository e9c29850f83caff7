//! The connections that read a store's TLS in long pieces.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::TryStreamExt as _;
use hyper_util::client::proxy::matcher::Matcher;
use object_store::client::{
    HttpClient, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use ottla_env::net::{self, Socket};
use ottla_telemetry::Metrics;
use ottla_tls::testing::TestAuthority;
use ottla_tls::{AcceptOptions, Acceptor, WebConnector};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};

use crate::access::direct_https::DirectHttps;
use crate::access::error_chain;

/// The status with which the usual client answers.
const OF_USUAL_CLIENT: u16 = 299;

#[derive(Debug)]
struct UsualClient;

#[async_trait]
impl HttpService for UsualClient {
    async fn call(&self, _: HttpRequest) -> Result<HttpResponse, HttpError> {
        Ok(http::Response::builder().status(OF_USUAL_CLIENT).body(Bytes::new().into()).unwrap())
    }
}

struct EchoServer {
    authority: TestAuthority,
    port: u16,
    connections: Arc<AtomicUsize>,
}

impl EchoServer {
    fn start() -> Self {
        let authority = TestAuthority::new("store");
        let certificates = authority.with(&authority.server(&["localhost"]));
        let acceptor = Acceptor::new(certificates, AcceptOptions::new("store"), Metrics::new());
        let listener = net::listen((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let port = listener.local_addr().unwrap().port();
        let connections = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&connections);
        tokio::spawn(async move {
            while let Ok((socket, from)) = listener.accept().await {
                counted.fetch_add(1, Ordering::Relaxed);
                if let Ok(secured) = acceptor.accept(socket, from.ip()).await {
                    tokio::spawn(echo(secured.socket));
                }
            }
        });
        Self { authority, port, connections }
    }

    fn client(&self, proxies: Matcher) -> DirectHttps {
        let tls = WebConnector::new(&self.authority.pem()).unwrap();
        DirectHttps::new(tls, proxies, HttpClient::new(UsualClient))
    }

    fn request(&self, host: &str, path: &str, body: &Bytes) -> HttpRequest {
        let uri = format!("https://{host}:{}{path}", self.port);
        http::Request::put(uri).body(body.clone().into()).unwrap()
    }
}

/// Answers each request with its body. `/cut` gets half of it, and `/moved` a redirect.
async fn echo(socket: Socket) -> Option<()> {
    let mut socket = BufReader::new(socket);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            socket.read_line(&mut head).await.ok().filter(|bytes| *bytes > 0)?;
        }
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "))?;
        let mut body = vec![0; length.parse().ok()?];
        socket.read_exact(&mut body).await.ok()?;
        let status = if head.contains("/moved") { "307 Moved\r\nlocation: /" } else { "200 OK" };
        let is_cut = head.contains("/cut");
        let head = format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\n\r\n");
        body.truncate(if is_cut { body.len() / 2 } else { body.len() });
        socket.write_all(&[head.as_bytes(), &body].concat()).await.ok()?;
        socket.flush().await.ok().filter(|()| !is_cut)?;
    }
}

fn no_proxy() -> Matcher {
    Matcher::builder().build_lossy()
}

#[tokio::test]
async fn long_bodies_pass_whole_in_long_pieces_on_one_connection() {
    let server = EchoServer::start();
    let client = server.client(no_proxy());
    let body: Bytes = (0..4_000_000u32).map(|at| (at ^ (at >> 8) ^ (at >> 16)) as u8).collect();
    for _ in 0..3 {
        let response = client.call(server.request("localhost", "/", &body)).await.unwrap();
        let pieces: Vec<Bytes> = response.into_body().bytes_stream().try_collect().await.unwrap();
        assert!(pieces.concat() == body);
        // A record of TLS has 16 KiB.
        assert!(pieces.iter().any(|piece| piece.len() > 32 << 10));
        tokio::task::yield_now().await;
    }
    assert_eq!(server.connections.load(Ordering::Relaxed), 1);
    let cut = client.call(server.request("localhost", "/cut", &body)).await.unwrap();
    assert!(cut.into_body().bytes().await.is_err());
}

#[tokio::test]
async fn a_server_of_another_name_or_authority_gets_no_request() {
    let server = EchoServer::start();
    let stranger = EchoServer::start();
    let body = Bytes::from_static(b"records");
    for (trusting, host) in [(&server, "127.0.0.1"), (&stranger, "localhost")] {
        let client = trusting.client(no_proxy());
        let error = client.call(server.request(host, "/", &body)).await.unwrap_err();
        assert_eq!(error.kind(), HttpErrorKind::Connect);
        let text = error_chain(&error);
        assert!(
            crate::known_remedy(&text).is_some_and(|remedy| remedy.contains("AWS_CA_BUNDLE")),
            "{text}"
        );
    }
}

#[tokio::test]
async fn the_usual_client_serves_proxies_and_redirects() {
    let server = EchoServer::start();
    let body = Bytes::from_static(b"records");
    let proxy = || Matcher::builder().https("http://127.0.0.1:1");
    for (proxies, path, status) in [
        (proxy().build_lossy(), "/", OF_USUAL_CLIENT),
        (proxy().no("localhost").build_lossy(), "/", 200),
        (no_proxy(), "/moved", OF_USUAL_CLIENT),
    ] {
        let response = server.client(proxies).call(server.request("localhost", path, &body)).await;
        assert_eq!(response.unwrap().status(), status, "{path}");
    }
}

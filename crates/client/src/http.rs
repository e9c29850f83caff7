//! One HTTP request on a connection of its own.

use std::io;
use std::pin::{Pin, pin};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Waker, ready};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1;
use hyper::header::{CONTENT_LENGTH, HOST};
use hyper::http::request::Builder;
use hyper::upgrade::Upgraded;
use hyper::{HeaderMap, Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use ottla_env::net::Socket;
use ottla_model::HostPort;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Mutex;

use crate::limits::{HTTP_ANSWER_BYTES_MAX, HTTP_HEAD_BYTES};

/// The answer of a port, which may not speak HTTP.
#[derive(Default)]
pub struct HttpAnswer {
    /// `None`: there is no whole answer in HTTP.
    pub status: Option<u16>,
    /// Its headers.
    pub headers: HeaderMap,
    /// Its body.
    pub body: Vec<u8>,
    /// The first bytes, if they are no HTTP.
    pub foreign: Vec<u8>,
    /// The reason why the exchange has ended early.
    pub error: Option<String>,
    /// The connection, after a switch of protocols. The lock only makes the answer `Sync`.
    pub upgraded: Option<Mutex<Upgraded>>,
}

/// The beginning of a request.
pub fn request(method: Method, address: &HostPort, path: &str) -> Builder {
    Request::builder().method(method).uri(path).header(HOST, address.to_string())
}

/// A text as one part of a URL or a form.
pub fn percent_encoded(text: &str) -> String {
    let encode = |byte: u8| match byte.is_ascii_alphanumeric() || b"-._~:".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    text.bytes().map(encode).collect()
}

/// Sends a request and reads its answer. The caller bounds the time.
pub async fn send(socket: Socket, request: Builder, body: String) -> HttpAnswer {
    let (mut answer, head) = (HttpAnswer::default(), Arc::new(OnceLock::new()));
    let socket = AskedSocket { socket, is_asked: false, reader: None, head: Arc::clone(&head) };
    if let Err(error) = Box::pin(exchange(socket, request, body, &mut answer)).await {
        // The beginning of a refusal is still one. A report that a reset has cut off is none.
        answer.status.take_if(|status| *status == StatusCode::OK);
        answer.error = Some(format!("{error:#}"));
        let head: &[u8] = head.get().map_or(&[], Vec::as_slice);
        answer.foreign = if head.starts_with(b"HTTP/1.") { Vec::new() } else { head.to_vec() };
    }
    answer
}

async fn exchange(
    socket: AskedSocket,
    request: Builder,
    body: String,
    answer: &mut HttpAnswer,
) -> anyhow::Result<()> {
    let request = request.header(CONTENT_LENGTH, body.len()).body(Full::<Bytes>::from(body))?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(socket)).await?;
    let mut reading = pin!(async {
        let mut response = sender.send_request(request).await?;
        answer.status = Some(response.status().as_u16());
        answer.headers = std::mem::take(response.headers_mut());
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            answer.upgraded = Some(Mutex::new(hyper::upgrade::on(response).await?));
            return Ok(());
        }
        while let Some(frame) = response.frame().await {
            answer.body.extend_from_slice(&frame?.into_data().unwrap_or_default());
            anyhow::ensure!(answer.body.len() <= HTTP_ANSWER_BYTES_MAX, "the answer is too long");
        }
        Ok(())
    });
    tokio::select! {
        biased;
        read = &mut reading => read,
        // The rest of the answer, or the error, is waiting.
        _ = connection.with_upgrades() => reading.await,
    }
}

/// A socket that keeps its first bytes, and reads none before the request is written: hyper drops an early answer.
struct AskedSocket {
    socket: Socket,
    is_asked: bool,
    reader: Option<Waker>,
    head: Arc<OnceLock<Vec<u8>>>,
}

impl AsyncRead for AskedSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.is_asked {
            self.reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        ready!(Pin::new(&mut self.socket).poll_read(context, buffer))?;
        self.head.get_or_init(|| buffer.filled().iter().copied().take(HTTP_HEAD_BYTES).collect());
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for AskedSocket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.is_asked = true;
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::net;
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    /// The result of bytes that arrive before the request.
    async fn answered(bytes: &[u8]) -> (Option<u16>, String, Vec<u8>) {
        let listener = net::listen(([127, 0, 0, 1], 0).into()).unwrap();
        let socket = net::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut server, _) = listener.accept().await.unwrap();
        server.write_all(bytes).await.unwrap();
        server.shutdown().await.unwrap();
        tokio::task::yield_now().await;
        let request = request(Method::GET, &HostPort::new("a", 1), "/");
        let answer = send(socket, request, String::new()).await;
        (answer.status, String::from_utf8(answer.body).unwrap(), answer.foreign)
    }

    #[tokio::test]
    async fn an_answer_is_whole_or_has_no_status() {
        let chunked = b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nab\r\n0\r\n\r\n";
        for whole in [&chunked[..], b"HTTP/1.0 200 OK\r\n\r\nab"] {
            assert_eq!(answered(whole).await, (Some(200), "ab".to_owned(), Vec::new()));
        }
        assert_eq!(answered(b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\ndone").await.0, None);
        assert_eq!(answered(b"SSH-2.0\r\n").await, (None, String::new(), b"SSH-2.0\r\n".to_vec()));
    }
}

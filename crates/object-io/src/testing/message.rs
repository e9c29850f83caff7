//! The mock's requests and responses, in HTTP/1.1.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::TcpStream;
use url::form_urlencoded;

/// A request to the mock.
#[derive(Clone, Debug)]
pub struct MockRequest {
    /// `GET`, `PUT` and so on.
    pub method: String,
    /// The decoded path: `/records/key`.
    pub path: String,
    /// The decoded parameters.
    pub query: BTreeMap<String, String>,
    /// The headers, with names in lower case.
    pub headers: BTreeMap<String, String>,
    /// The body.
    pub body: Bytes,
    /// Headers that an interceptor sets in the bucket's response.
    pub response_headers: BTreeMap<String, String>,
}

impl MockRequest {
    /// The value of a header.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(String::as_str)
    }

    /// Whether the query has this parameter.
    pub fn has(&self, parameter: &str) -> bool {
        self.query.contains_key(parameter)
    }

    /// Changes the last byte of the body, as a faulty network does.
    pub fn damage(&mut self) {
        let mut body = self.body.to_vec();
        if let Some(last) = body.last_mut() {
            *last ^= 1;
        }
        self.body = body.into();
    }

    /// `None` at the end of the connection.
    pub(super) async fn read(stream: &mut BufReader<TcpStream>) -> Option<Self> {
        let mut first = String::new();
        stream.read_line(&mut first).await.ok()?;
        let mut words = first.split(' ');
        let (method, target) = (words.next()?.to_owned(), words.next()?);
        let mut headers = BTreeMap::new();
        loop {
            let mut line = String::new();
            stream.read_line(&mut line).await.ok()?;
            let Some((name, value)) = line.split_once(':') else { break };
            headers.insert(name.to_ascii_lowercase(), value.trim().to_owned());
        }
        let length = headers.get("content-length").map_or(Ok(0), |length| length.parse()).ok()?;
        let mut body = vec![0; length];
        stream.read_exact(&mut body).await.ok()?;
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let path = form_urlencoded::parse(path.as_bytes()).next()?.0.into_owned();
        let query = form_urlencoded::parse(query.as_bytes()).into_owned().collect();
        let (body, response_headers) = (body.into(), BTreeMap::new());
        Some(Self { method, path, query, headers, body, response_headers })
    }
}

/// A response of the mock.
#[derive(Clone, Debug)]
pub struct MockResponse {
    status: u16,
    pub(super) headers: BTreeMap<String, String>,
    body: Bytes,
    pub(super) delay: Duration,
}

impl MockResponse {
    /// A response without headers.
    pub fn new(status: u16, body: impl Into<Bytes>) -> Self {
        Self { status, headers: BTreeMap::new(), body: body.into(), delay: Duration::ZERO }
    }

    /// An error with one of S3's codes.
    pub fn error(status: u16, code: &str) -> Self {
        Self::new(status, format!("<Error><Code>{code}</Code><Message>mocked</Message></Error>"))
    }

    /// No response: the mock closes the connection.
    pub fn closed() -> Self {
        Self::new(0, "")
    }

    pub(super) fn is_closed(&self) -> bool {
        self.status == 0
    }

    /// The same with one more header.
    #[must_use]
    pub fn with_header(mut self, name: &str, value: &str) -> Self {
        self.headers.insert(name.to_ascii_lowercase(), value.to_owned());
        self
    }

    /// The same, sent after a delay.
    #[must_use]
    pub fn after(self, delay: Duration) -> Self {
        Self { delay, ..self }
    }

    pub(super) fn encode(&self, is_head: bool) -> Vec<u8> {
        let mut head =
            format!("HTTP/1.1 {} Mocked\r\ncontent-length: {}\r\n", self.status, self.body.len());
        head.extend(self.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")));
        [head.as_bytes(), b"\r\n", if is_head { &[] } else { &self.body[..] }].concat()
    }
}

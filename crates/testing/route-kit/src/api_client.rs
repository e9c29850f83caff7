//! A client of HTTP/1.1 that sends exactly what a test says.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use ottla_env::net::{self, Socket};
use ottla_http_server::PipedApi;
use ottla_sasl::ClientCredentials;
use ottla_tls::{Certificates, Connector, ServerCheck};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use crate::wait::{SOON, within};

/// The address of an API, and the headers of its requests. Each request has its own connection.
#[derive(Clone, Debug)]
pub struct ApiClient {
    address: SocketAddr,
    headers: Vec<(String, String)>,
    tls: Option<Connector>,
    /// Takes the connections in place of the address.
    piped: Option<Arc<PipedApi>>,
}

impl ApiClient {
    /// A client whose bodies are `application/json`.
    pub fn new(address: SocketAddr) -> Self {
        let bare = Self { address, headers: Vec::new(), tls: None, piped: None };
        bare.header("host", &address.to_string()).header("content-type", "application/json")
    }

    /// A client of an API in this process.
    pub fn piped(api: PipedApi) -> Self {
        Self { piped: Some(Arc::new(api)), ..Self::new(([127, 0, 0, 1], 80).into()) }
    }

    /// A copy that sends this header, in place of one with the same name. An empty value removes it.
    pub fn header(&self, name: &str, value: &str) -> Self {
        let mut copy = self.clone();
        copy.headers.retain(|(present, _)| !present.eq_ignore_ascii_case(name));
        copy.headers.extend((!value.is_empty()).then(|| (name.to_owned(), value.to_owned())));
        copy
    }

    /// A copy that logs in with a password.
    pub fn basic(&self, user: &str, password: &str) -> Self {
        let credentials =
            ClientCredentials::Password { user: user.to_owned(), password: password.to_owned() };
        self.header("authorization", &credentials.http_header().unwrap_or_default())
    }

    /// A copy that speaks HTTPS, with these authorities and perhaps a certificate.
    pub fn over_tls(&self, certificates: Arc<Certificates>) -> Self {
        Self { tls: Some(Connector::new(certificates, ServerCheck::Name, &[])), ..self.clone() }
    }

    /// The listener's address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The URL for other clients, without a slash at its end.
    pub fn url(&self) -> String {
        format!("{}://{}", if self.tls.is_some() { "https" } else { "http" }, self.address)
    }

    /// A GET.
    pub async fn get(&self, path: &str) -> Result<ApiReply> {
        self.send("GET", path, b"").await
    }

    /// A DELETE.
    pub async fn delete(&self, path: &str) -> Result<ApiReply> {
        self.send("DELETE", path, b"").await
    }

    /// A POST.
    pub async fn post(&self, path: &str, body: &Value) -> Result<ApiReply> {
        self.send("POST", path, body.to_string().as_bytes()).await
    }

    /// A PUT.
    pub async fn put(&self, path: &str, body: &Value) -> Result<ApiReply> {
        self.send("PUT", path, body.to_string().as_bytes()).await
    }

    /// Any request.
    pub async fn send(&self, method: &str, path: &str, body: &[u8]) -> Result<ApiReply> {
        self.connect().await?.send(method, path, body).await
    }

    /// A connection for several requests, or for a stream.
    pub async fn connect(&self) -> Result<ApiConnection> {
        let mut socket = match &self.piped {
            Some(api) => api.connect(),
            None => net::connect(self.address).await?,
        };
        socket.set_nodelay(true)?;
        if let Some(tls) = &self.tls {
            socket = tls.connect(socket, "127.0.0.1").await?.socket;
        }
        let headers = self.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n"));
        Ok(ApiConnection { socket: BufReader::new(socket), headers: headers.collect() })
    }
}

/// One connection. Every read fails after [`SOON`].
#[derive(Debug)]
pub struct ApiConnection {
    socket: BufReader<Socket>,
    headers: String,
}

impl ApiConnection {
    /// Sends a request, and reads its whole response.
    pub async fn send(&mut self, method: &str, path: &str, body: &[u8]) -> Result<ApiReply> {
        self.send_head(method, path, Some(body.len())).await?;
        self.write(body).await?;
        self.reply().await.with_context(|| format!("{method} {path}"))
    }

    /// Begins a request whose body has this length, or else comes in chunks.
    pub async fn send_head(
        &mut self,
        method: &str,
        path: &str,
        length: Option<usize>,
    ) -> Result<()> {
        let framing = match length {
            Some(length) => format!("content-length: {length}"),
            None => "transfer-encoding: chunked".to_owned(),
        };
        let head = format!("{method} {path} HTTP/1.1\r\n{}{framing}\r\n\r\n", self.headers);
        self.write(head.as_bytes()).await
    }

    /// Sends a chunk of a body. An empty one ends it.
    pub async fn send_chunk(&mut self, chunk: &[u8]) -> Result<()> {
        self.write(&[format!("{:x}\r\n", chunk.len()).as_bytes(), chunk, b"\r\n"].concat()).await
    }

    /// Sends any bytes.
    pub async fn write(&mut self, bytes: &[u8]) -> Result<()> {
        within("room in the socket", SOON, self.socket.write_all(bytes)).await??;
        Ok(self.socket.flush().await?)
    }

    /// Reads a whole response.
    pub async fn reply(&mut self) -> Result<ApiReply> {
        let mut reply = self.reply_head().await?;
        if let Some(length) = reply.header("content-length") {
            reply.body = self.read_exactly(length.parse()?).await?;
        } else if reply.header("transfer-encoding").is_some() {
            while let Some(chunk) = self.next_chunk().await? {
                reply.body.extend(chunk);
            }
        }
        Ok(reply)
    }

    /// Reads a response without its body.
    pub async fn reply_head(&mut self) -> Result<ApiReply> {
        let status = self.line().await?.split(' ').nth(1).context("no HTTP status")?.parse()?;
        let mut headers = Vec::new();
        while let Some((name, value)) = self.line().await?.split_once(':') {
            headers.push((name.to_ascii_lowercase(), value.trim().to_owned()));
        }
        Ok(ApiReply { status, headers, body: Vec::new() })
    }

    /// The next chunk of a streamed response; `None` at its end.
    pub async fn next_chunk(&mut self) -> Result<Option<Vec<u8>>> {
        let length = usize::from_str_radix(&self.line().await?, 16)?;
        let chunk = self.read_exactly(length).await?;
        self.line().await?;
        Ok((length > 0).then_some(chunk))
    }

    /// Waits until the node has closed the connection, and returns the unread bytes as text.
    pub async fn until_closed(&mut self) -> Result<String> {
        let mut rest = Vec::new();
        // A reset is a close too.
        drop(within("the close", SOON, self.socket.read_to_end(&mut rest)).await?);
        Ok(String::from_utf8_lossy(&rest).into_owned())
    }

    async fn line(&mut self) -> Result<String> {
        let mut line = String::new();
        let length = within("a line of the response", SOON, self.socket.read_line(&mut line));
        ensure!(length.await?? > 0, "the node has closed the connection");
        Ok(line.trim_end().to_owned())
    }

    async fn read_exactly(&mut self, length: usize) -> Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        within("the body of the response", SOON, self.socket.read_exact(&mut bytes)).await??;
        Ok(bytes)
    }
}

/// A response.
#[derive(Debug)]
pub struct ApiReply {
    /// Its status.
    pub status: u16,
    /// Its headers, with names in lower case.
    pub headers: Vec<(String, String)>,
    /// Its body.
    pub body: Vec<u8>,
}

impl ApiReply {
    /// The first header of a name.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(present, _)| present == name).map(|(_, value)| value.as_str())
    }

    /// The body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// The JSON of a response that must have this status; null without a body.
    pub fn json(&self, status: u16) -> Result<Value> {
        ensure!(self.status == status, "expected {status}, got {}: {}", self.status, self.text());
        if self.body.is_empty() {
            return Ok(Value::Null);
        }
        serde_json::from_slice(&self.body).with_context(|| self.text())
    }

    /// The message of an error that must have this code, whose first three digits are the status.
    pub fn error(&self, code: u32) -> Result<String> {
        let status = if code < 1_000 { code } else { code / 100 };
        let error = self.json(status.try_into()?)?;
        ensure!(error["error_code"] == code, "expected the code {code}: {error}");
        Ok(error["message"].as_str().context("an error without a message")?.to_owned())
    }
}

//! The few HTTP requests that tests make.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::wait::within;

/// Kafka Connect holds a request for up to 90 s.
const RESPONSE_WITHIN: Duration = Duration::from_secs(120);

/// GET on a loopback port: status and body.
pub async fn get(port: u16, path: &str) -> Result<(u16, String)> {
    request(port, "GET", path, "").await
}

/// A request with a body in JSON, which may be empty, on a loopback port: status and body.
pub async fn request(port: u16, method: &str, path: &str, body: &str) -> Result<(u16, String)> {
    request_with(port, &format!("{method} {path}"), "", body).await
}

/// The same with further headers, each with its line end.
pub async fn request_with(
    port: u16,
    line: &str,
    headers: &str,
    body: &str,
) -> Result<(u16, String)> {
    let awaited = format!("the response to {line}");
    within(&awaited, RESPONSE_WITHIN, exchange(port, line, headers, body)).await?
}

async fn exchange(port: u16, line: &str, headers: &str, body: &str) -> Result<(u16, String)> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
    // Version 1.0: the response comes in one piece and ends with the connection.
    let request = format!(
        "{line} HTTP/1.0\r\nHost: localhost\r\n{headers}Content-Type: application/json\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    let (head, body) = response.split_once("\r\n\r\n").context("no end of the HTTP head")?;
    let status = head.split(' ').nth(1).context("no HTTP status")?.parse()?;
    Ok((status, body.to_owned()))
}

//! Responses that go on while a test reads them.

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::api_client::{ApiClient, ApiConnection};

/// A response that is a stream of texts with a separator.
pub struct SeparatedStream {
    /// Its connection, on which the request may continue.
    pub connection: ApiConnection,
    separator: &'static str,
    unread: String,
}

impl SeparatedStream {
    /// Reads the head of the response.
    pub async fn new(mut connection: ApiConnection, separator: &'static str) -> Result<Self> {
        let head = connection.reply_head().await?;
        ensure!(head.status == 200, "{head:?}");
        Ok(Self { connection, separator, unread: String::new() })
    }

    /// Opens a tail.
    pub async fn of_events(rest: &ApiClient, path: &str) -> Result<Self> {
        let mut connection = rest.connect().await?;
        connection.send_head("GET", path, Some(0)).await?;
        Self::new(connection, "\n\n").await
    }

    /// The next text; `None` at the end.
    pub async fn next(&mut self) -> Result<Option<String>> {
        loop {
            if let Some(end) = self.unread.find(self.separator) {
                let item = self.unread[..end].to_owned();
                self.unread.drain(..end + self.separator.len());
                return Ok(Some(item));
            }
            let Some(chunk) = self.connection.next_chunk().await? else { return Ok(None) };
            self.unread.push_str(str::from_utf8(&chunk)?);
        }
    }

    /// The next event with data, as an object of its fields.
    pub async fn next_event(&mut self) -> Result<Value> {
        loop {
            let text = self.next().await?.context("the tail has ended")?;
            let fields = text.lines().filter_map(|line| line.split_once(": "));
            let mut event: Value = fields.collect();
            if let Some(data) = event["data"].as_str() {
                event["data"] = serde_json::from_str(data)?;
                return Ok(event);
            }
        }
    }
}

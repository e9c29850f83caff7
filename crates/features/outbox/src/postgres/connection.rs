//! The frames of one connection, and simple queries.

use std::io;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ottla_env::net::Socket;
use postgres_protocol::message::frontend;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::charset::DatabaseCharset;
use super::messages::{ColumnValues, SlotMessage, data_row, grave_warning, server_error};
use crate::error::{OutboxError, OutboxResult};
use crate::limits::{
    LOGIN_MESSAGE_BYTES_MAX, LONG_QUERY_TIMEOUT, MESSAGE_BYTES_MAX, QUERY_TIMEOUT, READ_BYTES,
};
use crate::mapping::of_hex;

/// The tag and the length of a message.
const HEAD_BYTES: usize = 5;

/// A message of the server. Its body shares the connection's buffer.
pub(super) struct ServerFrame {
    pub tag: u8,
    pub body: Bytes,
}

/// A connection. After an error, or a cancelled query, it must be dropped.
pub(crate) struct DatabaseConnection {
    socket: Socket,
    input: BytesMut,
    /// The address, for errors.
    place: String,
    message_bytes_max: usize,
    /// The encoding on the wire, if that is not UTF-8. Callers see only UTF-8.
    pub(super) charset: Option<Arc<DatabaseCharset>>,
}

impl DatabaseConnection {
    pub(super) fn new(socket: Socket, place: String) -> Self {
        Self {
            socket,
            input: BytesMut::new(),
            place,
            message_bytes_max: LOGIN_MESSAGE_BYTES_MAX,
            charset: None,
        }
    }

    /// Waits for the end of the login.
    pub(super) async fn until_ready(&mut self) -> OutboxResult<()> {
        while self.receive().await?.tag != b'Z' {}
        self.message_bytes_max = MESSAGE_BYTES_MAX;
        Ok(())
    }

    /// Runs statements that take little time, and returns their rows.
    pub async fn query(&mut self, sql: &str) -> OutboxResult<Vec<ColumnValues>> {
        self.query_within(sql, QUERY_TIMEOUT).await
    }

    /// The same for statements that wait for other transactions, or read a whole table.
    pub async fn long_query(&mut self, sql: &str) -> OutboxResult<Vec<ColumnValues>> {
        self.query_within(sql, LONG_QUERY_TIMEOUT).await
    }

    /// The result of a query that builds one JSON value.
    pub async fn json<T: DeserializeOwned>(&mut self, sql: &str) -> OutboxResult<T> {
        serde_json::from_str(&text_of::<String>(&self.query(sql).await?, 0)?)
            .map_err(|error| OutboxError::malformed(&format!("catalog ({error})")))
    }

    /// Whether a query has a row. A table that was dropped a moment ago is left to the next session.
    pub async fn exists(&mut self, select: &str) -> OutboxResult<bool> {
        match self.long_query(&format!("{select} LIMIT 1")).await {
            Err(error) if error.sql_state() == "42P01" => {
                Err(OutboxError::transient(error.to_string()))
            }
            rows => Ok(!rows?.is_empty()),
        }
    }

    async fn query_within(&mut self, sql: &str, time: Duration) -> OutboxResult<Vec<ColumnValues>> {
        self.send_query(sql).await?;
        let mut rows = Vec::new();
        while let Some(row) = self.next_row(time).await? {
            rows.push(row);
        }
        Ok(rows)
    }

    /// Starts a query. [`Self::next_row`] reads its result.
    pub async fn send_query(&mut self, sql: &str) -> OutboxResult<()> {
        let Some(charset) = self.charset.as_ref().filter(|_| !sql.is_ascii()) else {
            return self.send_with(|bytes| frontend::query(sql, bytes)).await;
        };
        let text = charset.encode(sql).ok_or_else(|| {
            let encoding = &charset.name;
            OutboxError::usage(format!(
                "{}: a name has a character that {encoding} lacks",
                self.place
            ))
        })?;
        let mut bytes = vec![b'Q'];
        // The length counts itself, and the zero behind the text.
        bytes.put_u32((text.len() + HEAD_BYTES) as u32);
        bytes.put_slice(&text);
        bytes.put_u8(0);
        self.send(&bytes).await
    }

    /// `None` at the end of the result, or at the beginning of a slot's stream.
    pub async fn next_row(&mut self, time: Duration) -> OutboxResult<Option<ColumnValues>> {
        loop {
            let frame = timeout(time, self.receive()).await.map_err(|_| self.silence())??;
            match frame.tag {
                b'D' => {
                    let mut values = data_row(&frame.body)?;
                    if let Some(charset) = &self.charset {
                        charset.decode_values(&mut values);
                    }
                    return Ok(Some(values));
                }
                b'Z' | b'W' => return Ok(None),
                _ => {}
            }
        }
    }

    /// The next message of a slot's stream among the received bytes.
    pub fn buffered_message(&mut self) -> OutboxResult<Option<SlotMessage>> {
        match self.buffered()? {
            None => Ok(None),
            Some(ServerFrame { tag: b'd', body }) => {
                SlotMessage::parse(&body, self.charset.as_deref()).map(Some)
            }
            Some(_) => Err(self.lost(&"the server has ended the stream")),
        }
    }

    /// The message of a slot in the first column of a row.
    pub fn peeked_message(&self, row: &ColumnValues) -> OutboxResult<SlotMessage> {
        let charset = self.charset.as_deref();
        let parse = || SlotMessage::of_output(&of_hex(row.first()?.as_ref()?)?, charset);
        parse().ok_or_else(|| OutboxError::malformed("message of a slot"))
    }

    /// Receives more bytes. Cancel safe.
    pub async fn fill(&mut self) -> OutboxResult<()> {
        if self.input.capacity() - self.input.len() < READ_BYTES / 2 {
            self.input.reserve(READ_BYTES);
        }
        match self.socket.read_buf(&mut self.input).await {
            Ok(0) => Err(self.lost(&"the server has closed the connection")),
            Ok(_) => Ok(()),
            Err(error) => Err(self.lost(&error)),
        }
    }

    pub async fn send(&mut self, bytes: &[u8]) -> OutboxResult<()> {
        let write = async {
            self.socket.write_all(bytes).await?;
            self.socket.flush().await
        };
        let written = timeout(QUERY_TIMEOUT, write).await.map_err(|_| self.silence())?;
        written.map_err(|error| self.lost(&error))
    }

    /// Ends the session, and waits until the server has read all messages.
    pub async fn close(&mut self) -> OutboxResult<()> {
        let mut bytes = BytesMut::new();
        frontend::terminate(&mut bytes);
        self.send(&bytes).await?;
        while self.fill().await.is_ok() {
            self.input.clear();
        }
        Ok(())
    }

    /// The database and its host.
    pub fn place(&self) -> &str {
        &self.place
    }

    pub fn silence(&self) -> OutboxError {
        self.lost(&"the server does not answer")
    }

    pub(super) async fn send_with(
        &mut self,
        write: impl FnOnce(&mut BytesMut) -> io::Result<()>,
    ) -> OutboxResult<()> {
        let mut bytes = BytesMut::new();
        write(&mut bytes)
            .map_err(|error| OutboxError::usage(format!("{}: {error}", self.place)))?;
        self.send(&bytes).await
    }

    pub(super) async fn receive(&mut self) -> OutboxResult<ServerFrame> {
        loop {
            if let Some(frame) = self.buffered()? {
                return Ok(frame);
            }
            self.fill().await?;
        }
    }

    /// The next whole message, without notices. An error of the server is returned as such.
    fn buffered(&mut self) -> OutboxResult<Option<ServerFrame>> {
        while let Some(&[tag, ref length @ ..]) = self.input.first_chunk::<HEAD_BYTES>() {
            let body_bytes = (u32::from_be_bytes(*length) as usize).checked_sub(length.len());
            let body_bytes = body_bytes.filter(|bytes| *bytes <= self.message_bytes_max);
            let body_bytes = body_bytes.ok_or_else(|| OutboxError::malformed("message length"))?;
            if self.input.len() < HEAD_BYTES + body_bytes {
                break;
            }
            self.input.advance(HEAD_BYTES);
            let body = self.input.split_to(body_bytes).freeze();
            if body_bytes > READ_BYTES {
                // The buffer would otherwise keep the size of the longest message.
                self.input = BytesMut::from(&self.input[..]);
            }
            let charset = self.charset.as_deref();
            match tag {
                b'E' => return Err(server_error(&self.place, &body, charset)),
                b'N' => grave_warning(&self.place, &body, charset).map_or(Ok(()), Err)?,
                b'S' => {}
                _ => return Ok(Some(ServerFrame { tag, body })),
            }
        }
        Ok(None)
    }

    fn lost(&self, reason: &dyn std::fmt::Display) -> OutboxError {
        OutboxError::transient(format!("{}: {reason}", self.place))
    }
}

/// Parses a column of the first row.
pub(crate) fn text_of<T: FromStr>(rows: &[ColumnValues], column: usize) -> OutboxResult<T> {
    let parse = || String::from_utf8_lossy(rows.first()?.get(column)?.as_ref()?).parse().ok();
    parse().ok_or_else(|| OutboxError::malformed("result of a query"))
}

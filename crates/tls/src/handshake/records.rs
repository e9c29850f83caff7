//! The socket during a handshake: whole records, within bounds on time and bytes.

use std::io;
use std::time::Duration;

use ottla_env::net::Socket;
use rustls::Connection;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, timeout, timeout_at};

use super::HandshakeError;
use crate::limits;

const HEADER_BYTES: usize = 5;
const ALERT: u8 = 21;
pub(super) const HANDSHAKE: u8 = 22;

/// Whether the first bytes of a connection begin a TLS handshake, or the alert that refuses one.
pub fn looks_like_tls(first_bytes: &[u8]) -> bool {
    matches!(first_bytes, [ALERT | HANDSHAKE, 3, 0..=4, ..])
}

pub(super) struct HandshakeRecords {
    socket: Socket,
    deadline: Instant,
    bytes_left: usize,
    records: usize,
    /// A byte that was read to tell the protocol.
    first_byte: Option<u8>,
}

impl HandshakeRecords {
    pub fn new(socket: Socket, time: Duration, bytes_max: usize) -> Result<Self, HandshakeError> {
        socket.set_nodelay(true)?;
        let deadline = Instant::now() + time;
        Ok(Self { socket, deadline, bytes_left: bytes_max, records: 0, first_byte: None })
    }

    /// Waits for the peer's first byte, which stays a part of the first record.
    pub async fn first_byte(&mut self) -> Result<u8, HandshakeError> {
        let byte = match timeout_at(self.deadline, self.socket.read_u8()).await? {
            Ok(byte) => byte,
            // A probe may end with a reset, and so does a server that has not read the hello.
            Err(_) => return Err(HandshakeError::Closed),
        };
        Ok(*self.first_byte.insert(byte))
    }

    /// Reads the next record, with its header. Its memory follows the received bytes.
    pub async fn next(&mut self) -> Result<Vec<u8>, HandshakeError> {
        let mut record = Vec::from_iter(self.first_byte.take());
        self.fill(&mut record, HEADER_BYTES).await?;
        if self.records == 0 && !looks_like_tls(&record) {
            return Err(HandshakeError::NotTls);
        }
        let length = HEADER_BYTES + usize::from(u16::from_be_bytes([record[3], record[4]]));
        self.records += 1;
        if length > self.bytes_left || self.records > limits::HANDSHAKE_RECORDS_MAX {
            return Err(HandshakeError::TooLong);
        }
        self.bytes_left -= length;
        self.fill(&mut record, length).await?;
        Ok(record)
    }

    async fn fill(&mut self, record: &mut Vec<u8>, length: usize) -> Result<(), HandshakeError> {
        let mut missing = (&mut self.socket).take((length - record.len()) as u64);
        timeout_at(self.deadline, missing.read_to_end(record)).await??;
        if record.len() < length {
            let hint = "the peer closed the connection; it may not trust the certificate";
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, hint).into());
        }
        Ok(())
    }

    /// Sends the records that rustls holds.
    pub async fn send(&mut self, connection: &mut Connection) -> Result<(), HandshakeError> {
        let mut flight = Vec::new();
        while connection.wants_write() {
            connection.write_tls(&mut flight)?;
        }
        Ok(timeout_at(self.deadline, self.socket.write_all(&flight)).await??)
    }

    /// Waits for something that is not the peer's fault, and extends the deadline by that time.
    pub async fn off_the_clock<T>(&mut self, wait: impl Future<Output = T>) -> T {
        let began = Instant::now();
        let result = wait.await;
        self.deadline += began.elapsed();
        result
    }

    /// Closes the socket after the peer has had time to read an alert.
    pub async fn linger(mut self) {
        let discard = async {
            self.socket.shutdown().await?;
            let mut rest = (&mut self.socket).take(limits::HANDSHAKE_WITH_CHAIN_BYTES_MAX as u64);
            tokio::io::copy(&mut rest, &mut tokio::io::sink()).await
        };
        let _ = timeout(limits::ALERT_LINGER, discard).await;
    }

    pub fn into_socket(self) -> Socket {
        self.socket
    }
}

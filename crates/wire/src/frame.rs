//! Request frames: a four-byte length and as many bytes.
//!
//! # Memory
//!
//! The length is checked before the rest is read. The buffer grows only when it is full of received
//! bytes, and at most doubles (or grows by one step). So its memory follows the received bytes, not
//! the claimed length.
//!
//! A small frame is a slice of the connection's read-ahead. A large one has its own allocation, and
//! nothing behind it is read into that. So records are slices of the frame without a further copy,
//! and keep nothing else in memory.
//!
//! # API key
//!
//! The API key is the first field of a request, and is known before the rest is read. It decides
//! which memory the request has to wait for.

use std::io;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::limits::{
    FRAME_BYTES_MAX, FRAME_GROWTH_BYTES, LOGIN_READ_BYTES, READ_AHEAD_BYTES, REQUEST_HEAD_BYTES,
};

/// Length of the length field.
const LENGTH_BYTES: usize = 4;

/// A frame that could not be read. It closes the connection.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    /// The length is negative, too short for a request header, or too long.
    #[error(
        "invalid frame size of {0} bytes; allowed are {REQUEST_HEAD_BYTES} to {FRAME_BYTES_MAX}{hint}",
        hint = other_protocol(*.0)
    )]
    Length(i32),
    /// A frame of a login is too long.
    #[error("a frame of {0} bytes is too long for a login; check the client's security.protocol")]
    TooLongForLogin(usize),
    /// The peer closed the connection within a frame.
    #[error("the connection closed in the middle of a frame")]
    CutOff,
    /// The peer stopped sending within a frame.
    #[error("no data received for {0:?} in the middle of a frame")]
    Stalled(Duration),
    /// The peer sends too slowly.
    #[error("timed out receiving a frame")]
    TooSlow,
    /// The socket failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The protocol of a client at the wrong port, whose first bytes were read as a length.
fn other_protocol(length: i32) -> &'static str {
    match &length.to_be_bytes() {
        b"GET " | b"HEAD" | b"POST" | b"PUT " => {
            " (wrong port: HTTP belongs on the admin listener)"
        }
        b"PRI " => " (wrong port: HTTP/2 of other nodes belongs on the RPC listener)",
        [0x16, 3, ..] => " (the client speaks TLS, and this listener is plaintext)",
        _ => "",
    }
}

/// The first fields of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameHead {
    /// The length of the frame without its length field. It is within the limits.
    pub length: usize,
    /// The request's API key.
    pub api_key: i16,
}

/// Reads frames from a socket.
#[derive(Debug)]
pub struct FrameReader<R> {
    io: R,
    buffer: BytesMut,
    /// Whether the buffer was allocated for the present frame alone.
    own_allocation: bool,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    /// A reader of `io`.
    pub fn new(io: R) -> Self {
        Self { io, buffer: BytesMut::new(), own_allocation: false }
    }

    /// Waits for the first fields of the next frame; `None` when the peer closed the connection
    /// between two frames. Cancel safe. The caller sets the deadline, because a connection may be
    /// idle for a long time.
    pub async fn head(&mut self) -> Result<Option<FrameHead>, FrameError> {
        loop {
            if let Some(head) = self.buffered_head()? {
                return Ok(Some(head));
            }
            if self.buffer.capacity() - self.buffer.len() < LENGTH_BYTES + REQUEST_HEAD_BYTES {
                self.buffer.reserve(READ_AHEAD_BYTES);
            }
            if self.io.read_buf(&mut self.buffer).await? == 0 {
                let between_frames = self.buffer.is_empty();
                return if between_frames { Ok(None) } else { Err(FrameError::CutOff) };
            }
        }
    }

    /// Reads a whole frame of a login, without its length field; `None` when the peer closed the connection between
    /// two frames. It may be a SASL token, which has no header. There is next to no read-ahead. Cancel safe.
    pub async fn short_frame(&mut self, bytes_max: usize) -> Result<Option<Bytes>, FrameError> {
        loop {
            if let Some(claimed) = self.buffer.first_chunk().copied().map(i32::from_be_bytes) {
                let length =
                    usize::try_from(claimed).ok().filter(|length| *length <= FRAME_BYTES_MAX);
                let length = length.ok_or(FrameError::Length(claimed))?;
                if length > bytes_max {
                    return Err(FrameError::TooLongForLogin(length));
                }
                if self.buffer.len() >= LENGTH_BYTES + length {
                    let frame = self.buffer.split_to(LENGTH_BYTES + length);
                    return Ok(Some(frame.freeze().split_off(LENGTH_BYTES)));
                }
            }
            if self.buffer.capacity() == self.buffer.len() {
                self.buffer.reserve(LOGIN_READ_BYTES);
            }
            if self.io.read_buf(&mut self.buffer).await? == 0 {
                return if self.buffer.is_empty() { Ok(None) } else { Err(FrameError::CutOff) };
            }
        }
    }

    fn buffered_head(&self) -> Result<Option<FrameHead>, FrameError> {
        let Some((length, rest)) = self.buffer.split_first_chunk::<LENGTH_BYTES>() else {
            return Ok(None);
        };
        let claimed = i32::from_be_bytes(*length);
        let length = usize::try_from(claimed)
            .ok()
            .filter(|length| (REQUEST_HEAD_BYTES..=FRAME_BYTES_MAX).contains(length))
            .ok_or(FrameError::Length(claimed))?;
        Ok(rest.first_chunk().map(|key| FrameHead { length, api_key: i16::from_be_bytes(*key) }))
    }

    /// Whether bytes of a further frame are buffered.
    pub fn has_buffered_bytes(&self) -> bool {
        !self.buffer.is_empty()
    }

    /// The number of those bytes.
    pub fn buffered_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// The number of received bytes of the frame behind `head`.
    pub fn received(&self, head: FrameHead) -> usize {
        self.buffer.len().saturating_sub(LENGTH_BYTES).min(head.length)
    }

    /// Those bytes.
    pub fn peek(&self, head: FrameHead) -> &[u8] {
        self.buffer.get(LENGTH_BYTES..LENGTH_BYTES + self.received(head)).unwrap_or_default()
    }

    /// Reads until `upto` bytes of the frame are received, at most the whole frame. Cancel safe.
    /// The caller sets the deadlines ([`FrameError::Stalled`], [`FrameError::TooSlow`]).
    pub async fn fill(&mut self, head: FrameHead, upto: usize) -> Result<(), FrameError> {
        let whole = LENGTH_BYTES + head.length;
        let wanted = LENGTH_BYTES + upto.min(head.length);
        while self.buffer.len() < wanted {
            let missing = wanted - self.buffer.len();
            if self.buffer.capacity() == self.buffer.len() {
                self.grow(whole);
                self.own_allocation = true;
            }
            let mut exactly = (&mut self.buffer).limit(missing);
            if self.io.read_buf(&mut exactly).await? == 0 {
                return Err(FrameError::CutOff);
            }
        }
        Ok(())
    }

    /// Removes the completely received frame from the buffer, and returns it without its length
    /// field.
    pub fn take(&mut self, head: FrameHead) -> Bytes {
        // A frame's own allocation leaves the reader with it. A rest of it here would keep all of
        // it in memory while the connection is idle.
        let frame = if std::mem::take(&mut self.own_allocation) {
            std::mem::take(&mut self.buffer)
        } else {
            self.buffer.split_to(LENGTH_BYTES + head.length)
        };
        frame.freeze().split_off(LENGTH_BYTES)
    }

    /// The socket.
    pub fn get_ref(&self) -> &R {
        &self.io
    }

    /// The socket, for reads that keep its bytes.
    pub fn get_mut(&mut self) -> &mut R {
        &mut self.io
    }

    /// Moves the received bytes into a larger allocation, at most that of the `whole` frame.
    /// `reserve` could exceed the frame, because it doubles the capacity.
    fn grow(&mut self, whole: usize) {
        let step = self.buffer.len().max(FRAME_GROWTH_BYTES);
        let mut grown = BytesMut::with_capacity(whole.min(self.buffer.len() + step));
        grown.extend_from_slice(&self.buffer);
        self.buffer = grown;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    impl<R: AsyncRead + Unpin> FrameReader<R> {
        async fn body(&mut self, head: FrameHead) -> Result<Bytes, FrameError> {
            // In two steps, as a connection that waits for memory does.
            self.fill(head, head.length / 2).await?;
            self.fill(head, head.length).await?;
            assert_eq!(self.received(head), head.length);
            Ok(self.take(head))
        }
    }

    fn framed(body: &[u8]) -> Vec<u8> {
        [&(body.len() as i32).to_be_bytes(), body].concat()
    }

    #[tokio::test]
    async fn frames_are_complete_for_reads_of_any_size() {
        let small: Vec<u8> = (0..40).collect();
        let large: Vec<u8> = (0..300_000u32).map(|i| i as u8).collect();
        let stream = [framed(&small), framed(&large), framed(&small)].concat();
        for chunk in [1_000, 7_777, 1 << 20] {
            let mut mock = tokio_test_reader(&stream, chunk);
            for expected in [&small, &large, &small] {
                let head = mock.head().await.unwrap().unwrap();
                assert_eq!(head.length, expected.len());
                assert_eq!(mock.body(head).await.unwrap(), expected[..]);
            }
            assert_eq!(mock.head().await.unwrap(), None);
        }
    }

    fn tokio_test_reader(stream: &[u8], chunk: usize) -> FrameReader<ChunkReader<'_>> {
        FrameReader::new(ChunkReader { rest: stream, chunk })
    }

    /// Returns at most `chunk` bytes per read.
    struct ChunkReader<'a> {
        rest: &'a [u8],
        chunk: usize,
    }

    impl AsyncRead for ChunkReader<'_> {
        fn poll_read(
            mut self: std::pin::Pin<&mut Self>,
            _: &mut std::task::Context<'_>,
            buf: &mut tokio::io::ReadBuf<'_>,
        ) -> std::task::Poll<io::Result<()>> {
            let n = self.rest.len().min(self.chunk).min(buf.remaining());
            let (now, later) = self.rest.split_at(n);
            buf.put_slice(now);
            self.rest = later;
            std::task::Poll::Ready(Ok(()))
        }
    }

    #[tokio::test]
    async fn impossible_lengths_are_refused_without_an_allocation() {
        for length in [-1, 0, 7, FRAME_BYTES_MAX as i32 + 1, i32::MAX, i32::MIN] {
            let stream = [&length.to_be_bytes()[..], &[0; 8]].concat();
            let mut reader = FrameReader::new(&stream[..]);
            assert!(matches!(reader.head().await, Err(FrameError::Length(l)) if l == length));
            assert!(reader.buffer.capacity() <= 2 * READ_AHEAD_BYTES);
        }
        // An HTTP request and a TLS hello read as lengths far too long.
        for not_kafka in [&b"GET / HTTP/1.1\r\n\r\n"[..], &[0x16, 3, 1, 2, 0, 1, 0, 1]] {
            let mut reader = FrameReader::new(not_kafka);
            assert!(matches!(reader.head().await, Err(FrameError::Length(_))));
        }
    }

    #[tokio::test]
    async fn memory_follows_the_received_bytes() {
        let mut stream = (FRAME_BYTES_MAX as i32).to_be_bytes().to_vec();
        stream.resize(10_000, 0);
        let mut reader = FrameReader::new(&stream[..]);
        let head = reader.head().await.unwrap().unwrap();
        assert_eq!(head.length, FRAME_BYTES_MAX);
        assert!(matches!(reader.body(head).await, Err(FrameError::CutOff)));
        assert!(reader.buffer.capacity() <= stream.len() + 2 * FRAME_GROWTH_BYTES);
    }

    #[tokio::test]
    async fn a_large_frame_uses_its_length_in_memory_and_leaves_none() {
        for length in [70_000, 300_000, 1_050_000, 3_000_001] {
            let stream = framed(&vec![7; length]);
            for chunk in [1_000, 60_000, 1 << 20] {
                let mut reader = tokio_test_reader(&stream, chunk);
                let head = reader.head().await.unwrap().unwrap();
                let frame = reader.body(head).await.unwrap();
                assert_eq!(reader.buffer.capacity(), 0, "the connection holds on to the frame");
                let frame = frame.try_into_mut().map_err(|_| "somebody else holds it").unwrap();
                assert!(frame.capacity() <= length + 64, "{} for {length}", frame.capacity());
            }
        }
    }

    proptest! {
        #[test]
        fn no_bytes_panic(stream in proptest::collection::vec(any::<u8>(), 0..300)) {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .build().unwrap();
            runtime.block_on(async {
                let mut reader = FrameReader::new(&stream[..]);
                while let Ok(Some(head)) = reader.head().await {
                    if reader.body(head).await.is_err() { break }
                }
            });
        }
    }
}

//! A connection within one process. It needs no file and no port.
//!
//! Bytes travel in chunks, which both ends copy outside the lock. So the reader copies one while the writer fills the next.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::{SimulatedReader, Socket};

/// The most bytes of one write. A chunk stays in the processor's cache, and below the size for which allocators map pages.
const CHUNK_BYTES: usize = 64 << 10;

/// The chunks in flight in one direction.
const WINDOW_CHUNKS: usize = 32;

/// The two ends of a new connection.
pub fn pipe() -> (Socket, Socket) {
    let there = Arc::<Mutex<PipeDirection>>::default();
    let back = Arc::<Mutex<PipeDirection>>::default();
    let end = |input: &Arc<_>, output: &Arc<_>| {
        let reader = Box::new(PipeReader { pipe: Arc::clone(input), chunk: Vec::new(), read: 0 });
        Socket::simulated(reader, Box::new(PipeWriter(Arc::clone(output))))
    };
    (end(&back, &there), end(&there, &back))
}

#[derive(Debug, Default)]
struct PipeDirection {
    /// None is empty.
    chunks: VecDeque<Vec<u8>>,
    /// Full-size chunks that were read, for later writes.
    spare: Vec<Vec<u8>>,
    /// Whether either end has closed it.
    is_closed: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
    /// The task that waits for the close alone.
    observer: Option<Waker>,
}

impl PipeDirection {
    fn close(&mut self) {
        self.is_closed = true;
        let wakers = [self.reader.take(), self.writer.take(), self.observer.take()];
        wakers.into_iter().flatten().for_each(Waker::wake);
    }
}

#[derive(Debug)]
struct PipeReader {
    pipe: Arc<Mutex<PipeDirection>>,
    chunk: Vec<u8>,
    /// The bytes of the chunk that were read.
    read: usize,
}

#[derive(Debug)]
struct PipeWriter(Arc<Mutex<PipeDirection>>);

impl AsyncRead for PipeReader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { pipe, chunk, read } = &mut *self;
        if *read == chunk.len() {
            let mut pipe = pipe.lock();
            let used = std::mem::take(chunk);
            *read = 0;
            if used.capacity() >= CHUNK_BYTES && pipe.spare.len() < WINDOW_CHUNKS {
                pipe.spare.push(used);
            }
            match pipe.chunks.pop_front() {
                Some(next) => *chunk = next,
                None if pipe.is_closed => {}
                None => {
                    pipe.reader = Some(context.waker().clone());
                    return Poll::Pending;
                }
            }
            if pipe.chunks.len() <= WINDOW_CHUNKS / 2 {
                pipe.writer.take().into_iter().for_each(Waker::wake);
            }
        }
        let length = (chunk.len() - *read).min(buffer.remaining());
        buffer.put_slice(&chunk[*read..*read + length]);
        *read += length;
        Poll::Ready(Ok(()))
    }
}

impl SimulatedReader for PipeReader {
    fn poll_closed_by_peer(&self, context: &mut Context<'_>) -> Poll<()> {
        let mut pipe = self.pipe.lock();
        if pipe.is_closed {
            return Poll::Ready(());
        }
        pipe.observer = Some(context.waker().clone());
        Poll::Pending
    }

    fn has_unread(&self) -> bool {
        self.read < self.chunk.len() || !self.pipe.lock().chunks.is_empty()
    }
}

impl AsyncWrite for PipeWriter {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let length = slices.iter().map(|slice| slice.len()).sum::<usize>().min(CHUNK_BYTES);
        let mut pipe = self.0.lock();
        if pipe.is_closed {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        if length == 0 {
            return Poll::Ready(Ok(0));
        }
        if pipe.chunks.len() == WINDOW_CHUNKS {
            pipe.writer = Some(context.waker().clone());
            return Poll::Pending;
        }
        let spare = pipe.spare.pop();
        drop(pipe);
        let mut chunk = spare.unwrap_or_else(|| Vec::with_capacity(length));
        chunk.clear();
        for slice in slices {
            chunk.extend_from_slice(&slice[..slice.len().min(length - chunk.len())]);
        }
        let mut pipe = self.0.lock();
        pipe.chunks.push_back(chunk);
        pipe.reader.take().into_iter().for_each(Waker::wake);
        Poll::Ready(Ok(length))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.lock().close();
        Poll::Ready(Ok(()))
    }
}

impl Drop for PipeReader {
    fn drop(&mut self) {
        self.pipe.lock().close();
    }
}

impl Drop for PipeWriter {
    fn drop(&mut self) {
        self.0.lock().close();
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn bytes_beyond_the_window_arrive_in_order_and_before_the_close() {
        let sent: Vec<u8> =
            (0..3 * WINDOW_CHUNKS * CHUNK_BYTES + 7).map(|at| (at % 251) as u8).collect();
        let (mut near, far) = pipe();
        let (mut input, mut output) = far.into_split();
        let mut received = Vec::new();
        let write = async {
            near.write_all(&sent).await.unwrap();
            drop(near);
        };
        let ((), read) = tokio::join!(write, input.read_to_end(&mut received));
        read.unwrap();
        assert!(received == sent);
        input.closed_by_peer().await;
        assert_eq!(output.write(b"a").await.unwrap_err().kind(), io::ErrorKind::BrokenPipe);
    }
}

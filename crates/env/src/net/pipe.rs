//! A connection within one process. It needs no file and no port.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::{SimulatedReader, Socket};

/// The bytes in flight in one direction.
const WINDOW_BYTES: usize = 1 << 20;

/// The two ends of a new connection.
pub fn pipe() -> (Socket, Socket) {
    let there = Arc::<Mutex<PipeDirection>>::default();
    let back = Arc::<Mutex<PipeDirection>>::default();
    let end = |input: &Arc<_>, output: &Arc<_>| {
        let reader = Box::new(PipeReader(Arc::clone(input)));
        Socket::simulated(reader, Box::new(PipeWriter(Arc::clone(output))))
    };
    (end(&back, &there), end(&there, &back))
}

#[derive(Debug, Default)]
struct PipeDirection {
    bytes: VecDeque<u8>,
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
struct PipeReader(Arc<Mutex<PipeDirection>>);

#[derive(Debug)]
struct PipeWriter(Arc<Mutex<PipeDirection>>);

impl AsyncRead for PipeReader {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut pipe = self.0.lock();
        if pipe.bytes.is_empty() && !pipe.is_closed {
            pipe.reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        let (first, _) = pipe.bytes.as_slices();
        let length = first.len().min(buffer.remaining());
        buffer.put_slice(&first[..length]);
        pipe.bytes.drain(..length);
        pipe.writer.take().into_iter().for_each(Waker::wake);
        Poll::Ready(Ok(()))
    }
}

impl SimulatedReader for PipeReader {
    fn poll_closed_by_peer(&self, context: &mut Context<'_>) -> Poll<()> {
        let mut pipe = self.0.lock();
        if pipe.is_closed {
            return Poll::Ready(());
        }
        pipe.observer = Some(context.waker().clone());
        Poll::Pending
    }

    fn has_unread(&self) -> bool {
        !self.0.lock().bytes.is_empty()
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
        let mut pipe = self.0.lock();
        let before = pipe.bytes.len();
        if pipe.is_closed {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        if before == WINDOW_BYTES {
            pipe.writer = Some(context.waker().clone());
            return Poll::Pending;
        }
        for slice in slices {
            let length = slice.len().min(WINDOW_BYTES - pipe.bytes.len());
            pipe.bytes.extend(&slice[..length]);
        }
        pipe.reader.take().into_iter().for_each(Waker::wake);
        Poll::Ready(Ok(pipe.bytes.len() - before))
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
        self.0.lock().close();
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
        let sent: Vec<u8> = (0..3 * WINDOW_BYTES + 7).map(|at| (at % 251) as u8).collect();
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

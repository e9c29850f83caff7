//! One direction of a connection with TCP's guarantees: ordered bytes, a window, an end, a reset.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use bytes::{Buf as _, Bytes};
use ottla_env::net::SimulatedReader;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::lock;
use super::network::{Network, Segment};

/// The most bytes that may be in flight or unread at the receiver.
const WINDOW_BYTES: usize = 256 << 10;

/// The most bytes of one segment, which arrives as a whole.
const SEGMENT_BYTES: usize = 64 << 10;

/// The state that both ends and the network share.
#[derive(Debug)]
pub struct Pipe {
    pub from: SocketAddr,
    pub to: SocketAddr,
    state: Mutex<PipeState>,
}

#[derive(Debug, Default)]
struct PipeState {
    arrived: VecDeque<Bytes>,
    /// Bytes in flight or unread.
    outstanding: usize,
    /// The sender has closed its side, and all of its bytes have arrived.
    is_ended: bool,
    /// The receiver is closed, and the sender knows.
    is_reset: bool,
    has_no_reader: bool,
    /// Tasks that wait for a change of this state.
    wakers: Vec<Waker>,
}

impl PipeState {
    fn wait(&mut self, context: &Context<'_>) {
        if !self.wakers.iter().any(|waker| waker.will_wake(context.waker())) {
            self.wakers.push(context.waker().clone());
        }
    }

    fn wake(&mut self) {
        self.wakers.drain(..).for_each(Waker::wake);
    }
}

impl Pipe {
    pub fn new(from: SocketAddr, to: SocketAddr) -> Arc<Self> {
        Arc::new(Self { from, to, state: Mutex::default() })
    }

    /// Delivers bytes to the receiver. `false`: the receiver is closed.
    pub fn arrive(&self, bytes: Bytes) -> bool {
        let mut state = lock(&self.state);
        if !state.has_no_reader {
            state.arrived.push_back(bytes);
            state.wake();
        }
        !state.has_no_reader
    }

    /// The sender has closed its side.
    pub fn end(&self) {
        let mut state = lock(&self.state);
        state.is_ended = true;
        state.wake();
    }

    /// Notifies the sender that the receiver is closed.
    pub fn reset(&self) {
        let mut state = lock(&self.state);
        state.is_reset = true;
        state.wake();
    }
}

/// The receiving end.
#[derive(Debug)]
pub struct PipeReader(pub Arc<Pipe>);

impl AsyncRead for PipeReader {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut state = lock(&self.0.state);
        let Some(first) = state.arrived.front_mut() else {
            if state.is_ended {
                return Poll::Ready(Ok(()));
            }
            state.wait(context);
            return Poll::Pending;
        };
        let count = first.len().min(buffer.remaining());
        buffer.put_slice(&first[..count]);
        first.advance(count);
        if first.is_empty() {
            state.arrived.pop_front();
        }
        state.outstanding -= count;
        state.wake();
        Poll::Ready(Ok(()))
    }
}

impl SimulatedReader for PipeReader {
    fn poll_closed_by_peer(&self, context: &mut Context<'_>) -> Poll<()> {
        let mut state = lock(&self.0.state);
        if state.is_ended {
            return Poll::Ready(());
        }
        state.wait(context);
        Poll::Pending
    }

    fn has_unread(&self) -> bool {
        !lock(&self.0.state).arrived.is_empty()
    }
}

impl Drop for PipeReader {
    fn drop(&mut self) {
        let mut state = lock(&self.0.state);
        state.has_no_reader = true;
        state.arrived.clear();
    }
}

/// The sending end.
#[derive(Debug)]
pub struct PipeWriter {
    pub pipe: Arc<Pipe>,
    pub network: Network,
    pub is_closed: bool,
}

impl PipeWriter {
    fn close(&mut self) {
        if !std::mem::replace(&mut self.is_closed, true) {
            self.network.send(&self.pipe, Segment::End);
        }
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
        let mut state = lock(&self.pipe.state);
        if state.is_reset || self.is_closed {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let room = WINDOW_BYTES.saturating_sub(state.outstanding).min(SEGMENT_BYTES);
        if room == 0 {
            state.wait(context);
            return Poll::Pending;
        }
        let mut segment = Vec::new();
        for slice in slices {
            let count = slice.len().min(room - segment.len());
            segment.extend_from_slice(&slice[..count]);
        }
        let count = segment.len();
        state.outstanding += count;
        drop(state);
        if count > 0 {
            self.network.send(&self.pipe, Segment::Bytes(segment.into()));
        }
        Poll::Ready(Ok(count))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.close();
        Poll::Ready(Ok(()))
    }
}

impl Drop for PipeWriter {
    fn drop(&mut self) {
        self.close();
    }
}

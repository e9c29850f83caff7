//! A socket that counts its bytes.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use hyper_util::rt::TokioIo;
use ottla_telemetry::metrics::{Counter, Gauge, Metrics};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::NodeStream;

/// A connection between two nodes, with its metrics.
pub(crate) struct MeteredSocket {
    socket: Box<dyn NodeStream>,
    /// Whether the first bytes of the peer were an alert of TLS.
    pub began_with_tls: Arc<OnceLock<bool>>,
    received: Counter,
    sent: Counter,
    connections: Gauge,
}

impl MeteredSocket {
    /// `direction`: `in` for accepted connections, `out` for others.
    pub fn new(socket: Box<dyn NodeStream>, metrics: &Metrics, direction: &str) -> TokioIo<Self> {
        let connections = metrics.rpc.connections.with([direction]);
        connections.inc();
        let (received, sent) = (metrics.rpc.received_bytes.clone(), metrics.rpc.sent_bytes.clone());
        TokioIo::new(Self { socket, began_with_tls: Arc::default(), received, sent, connections })
    }
}

impl Drop for MeteredSocket {
    fn drop(&mut self) {
        self.connections.dec();
    }
}

impl AsyncRead for MeteredSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.socket).poll_read(context, buffer))?;
        let read = &buffer.filled()[before..];
        self.began_with_tls.get_or_init(|| matches!(read, [0x15, 3, ..]));
        self.received.add(read.len() as u64);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for MeteredSocket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.socket).poll_write(context, bytes))?;
        self.sent.add(written as u64);
        Poll::Ready(Ok(written))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.socket).poll_write_vectored(context, slices))?;
        self.sent.add(written as u64);
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

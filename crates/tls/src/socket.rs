//! The two halves of a secured socket. They share the state of rustls, and each owns a half of the socket below.
//!
//! # Reading
//!
//! rustls reads at most one record with each system call. A reader with a large buffer therefore receives the
//! records into that buffer, and gets their plaintext in the same place. A connection needs no buffer for that.
//!
//! # Writing
//!
//! A write gathers its slices into records with one copy, encrypts them there, and sends them with one system call.
//! Records that the socket does not accept wait for the next write or flush, and no further bytes are accepted.
//!
//! # Closing
//!
//! Each direction closes alone, also in TLS 1.2. The end of the stream without close_notify is an ordinary end:
//! many clients send none, and the protocols above have lengths that show a cut.

use std::io::{self, BufRead, IoSlice, Read, Write};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use ottla_env::net::{LayerReader, Socket, SocketReader, SocketWriter};
use parking_lot::{Mutex, MutexGuard};
use rustls::Connection;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::handshake::HandshakeError;
use crate::limits;

/// Wraps a socket whose handshake is complete.
pub(crate) fn secured(socket: Socket, mut connection: Connection) -> Socket {
    assert!(!connection.is_handshaking(), "no plaintext passes before the peer is verified");
    connection.set_buffer_limit(Some(limits::WRITE_BYTES_MAX));
    let (input, output) = socket.into_split();
    let state = SharedTls(Arc::new(Mutex::new(connection)));
    Socket::layered(TlsReader { input, state: state.clone() }, TlsWriter { output, state })
}

#[derive(Clone, Debug)]
struct SharedTls(Arc<Mutex<Connection>>);

impl SharedTls {
    fn lock(&self) -> MutexGuard<'_, Connection> {
        self.0.lock()
    }
}

#[derive(Debug)]
struct TlsReader {
    input: SocketReader,
    state: SharedTls,
}

impl AsyncRead for TlsReader {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { input, state } = self.get_mut();
        let mut connection = state.lock();
        let start = buffer.filled().len();
        while buffer.remaining() > 0 {
            // A failure stays, and is reported after the plaintext before it.
            let processed = connection.process_new_packets();
            take_plaintext(&mut connection, buffer);
            if buffer.filled().len() > start {
                break;
            }
            if processed.map_err(|error| HandshakeError::of(error, None))?.peer_has_closed() {
                break;
            }
            let received = if buffer.remaining() >= limits::READ_IN_PLACE_BYTES_MIN {
                ready!(Pin::new(&mut *input).poll_read(context, buffer))?;
                let records = &mut buffer.filled_mut()[start..];
                let (received, plaintext) =
                    (records.len(), decrypt_in_place(&mut connection, records));
                buffer.set_filled(start + plaintext.as_ref().map_or(0, |bytes| *bytes));
                plaintext.map(|_| received)?
            } else {
                ready!(pending_if_blocked(connection.read_tls(&mut Polled(&mut *input, context))))?
            };
            if received == 0 {
                break;
            }
        }
        Poll::Ready(Ok(()))
    }
}

fn take_plaintext(connection: &mut Connection, buffer: &mut ReadBuf<'_>) {
    let mut reader = connection.reader();
    while buffer.remaining() > 0
        && let Ok(chunk @ [_, ..]) = reader.fill_buf()
    {
        let bytes = chunk.len().min(buffer.remaining());
        buffer.put_slice(&chunk[..bytes]);
        reader.consume(bytes);
    }
}

/// Passes all records to rustls, and writes plaintext over those that it has taken. Returns its length.
///
/// The plaintext gets ahead only by the record that an earlier read began. rustls keeps that much for later.
fn decrypt_in_place(connection: &mut Connection, bytes: &mut [u8]) -> io::Result<usize> {
    let (mut taken, mut written) = (0, 0);
    while taken < bytes.len() {
        let more = connection.read_tls(&mut &bytes[taken..])?;
        taken += more;
        let has_failed = connection.process_new_packets().is_err();
        written += connection.reader().read(&mut bytes[written..taken]).unwrap_or(0);
        // rustls takes nothing behind close_notify.
        if more == 0 || has_failed {
            break;
        }
    }
    Ok(written)
}

impl LayerReader for TlsReader {
    fn closed_by_peer(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(async {
            let processed = self.state.lock().process_new_packets();
            if !processed.is_ok_and(|state| state.peer_has_closed()) {
                self.input.closed_by_peer().await;
            }
        })
    }

    /// Decrypts up to the first plaintext: only that tells a request from close_notify.
    fn has_unread(&self) -> bool {
        let mut connection = self.state.lock();
        loop {
            let has_failed = connection.process_new_packets().is_err();
            if matches!(connection.reader().fill_buf(), Ok([_, ..])) {
                return true;
            }
            if has_failed || !matches!(connection.read_tls(&mut Received(&self.input)), Ok(1..)) {
                return false;
            }
        }
    }
}

#[derive(Debug)]
struct TlsWriter {
    output: SocketWriter,
    state: SharedTls,
}

/// Sends the records that rustls holds.
fn poll_send(
    connection: &mut Connection,
    output: &mut SocketWriter,
    context: &mut Context<'_>,
) -> Poll<io::Result<()>> {
    while connection.wants_write() {
        if ready!(pending_if_blocked(connection.write_tls(&mut Polled(&mut *output, context))))?
            == 0
        {
            return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
        }
    }
    Poll::Ready(Ok(()))
}

impl AsyncWrite for TlsWriter {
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
        let Self { output, state } = self.get_mut();
        let mut connection = state.lock();
        ready!(poll_send(&mut connection, output, context))?;
        let accepted = connection.writer().write_vectored(slices)?;
        match poll_send(&mut connection, output, context) {
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            Poll::Ready(Ok(())) | Poll::Pending => Poll::Ready(Ok(accepted)),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { output, state } = self.get_mut();
        ready!(poll_send(&mut state.lock(), output, context))?;
        Pin::new(output).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.state.lock().send_close_notify();
        ready!(self.as_mut().poll_flush(context))?;
        Pin::new(&mut self.output).poll_shutdown(context)
    }
}

impl Drop for TlsWriter {
    /// Sends close_notify, or the alert of a failure, if the socket has room.
    fn drop(&mut self) {
        let mut connection = self.state.lock();
        connection.send_close_notify();
        let _ =
            poll_send(&mut connection, &mut self.output, &mut Context::from_waker(Waker::noop()));
    }
}

/// A half of a socket behind the blocking interface of rustls. A pending call fails with `WouldBlock`.
struct Polled<'a, 'b, T>(&'a mut T, &'a mut Context<'b>);

impl Read for Polled<'_, '_, SocketReader> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let mut buffer = ReadBuf::new(bytes);
        blocked_if_pending(Pin::new(&mut *self.0).poll_read(self.1, &mut buffer))?;
        Ok(buffer.filled().len())
    }
}

impl Write for Polled<'_, '_, SocketWriter> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        blocked_if_pending(Pin::new(&mut *self.0).poll_write(self.1, bytes))
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        blocked_if_pending(Pin::new(&mut *self.0).poll_write_vectored(self.1, slices))
    }

    fn flush(&mut self) -> io::Result<()> {
        blocked_if_pending(Pin::new(&mut *self.0).poll_flush(self.1))
    }
}

/// The bytes that a socket has received.
struct Received<'a>(&'a SocketReader);

impl Read for Received<'_> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(bytes)
    }
}

fn blocked_if_pending<T>(poll: Poll<io::Result<T>>) -> io::Result<T> {
    match poll {
        Poll::Ready(result) => result,
        Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
    }
}

fn pending_if_blocked<T>(result: io::Result<T>) -> Poll<io::Result<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Poll::Pending,
        result => Poll::Ready(result),
    }
}

//! A plaintext connection whose first byte was read to tell its protocol.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use ottla_env::net::{LayerReader, Socket, SocketReader};
use tokio::io::{AsyncRead, ReadBuf};

/// The socket with that byte back in front.
pub(super) fn with_first_byte(socket: Socket, byte: u8) -> Socket {
    let (input, output) = socket.into_split();
    Socket::layered(FirstByteReader { first: Some(byte), input }, output)
}

#[derive(Debug)]
struct FirstByteReader {
    first: Option<u8>,
    input: SocketReader,
}

impl AsyncRead for FirstByteReader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.first.take_if(|_| buffer.remaining() > 0) {
            Some(byte) => {
                buffer.put_slice(&[byte]);
                Poll::Ready(Ok(()))
            }
            None => Pin::new(&mut self.input).poll_read(context, buffer),
        }
    }
}

impl LayerReader for FirstByteReader {
    fn closed_by_peer(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(self.input.closed_by_peer())
    }

    fn has_unread(&self) -> bool {
        // The peer has closed its side, so the answer needs no wait.
        let mut context = Context::from_waker(std::task::Waker::noop());
        self.first.is_some()
            || std::pin::pin!(self.input.has_unread()).poll(&mut context) != Poll::Ready(false)
    }
}

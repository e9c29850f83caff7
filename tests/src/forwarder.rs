//! Forwarders of TCP connections: clients of a server connect to a port in front of it. Their bytes arrive in order and
//! none is lost, but some time later, or not before the end of a cut. A reset passes as a reset, and while the server
//! refuses connections, the port in front of it does, too.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use ottla_env::delay;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::ports;

/// Bytes of a chunk, at most.
const CHUNK_BYTES: usize = 64 * 1024;
/// Chunks in flight in one direction of a connection, at most: enough for 50 MB/s over 20 ms.
const CHUNKS_MAX: usize = 16;
/// Time between two attempts to reach a server that refuses connections.
const REFUSED_POLL: Duration = Duration::from_millis(20);

/// An end of a connection, to which bytes flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Toward {
    Server,
    Client,
}

/// A port for a forwarder.
pub(crate) fn listen() -> Result<(TcpListener, SocketAddr)> {
    // Not one of the ephemeral ports, because the forwarder closes it for a while and opens it again.
    let listener = std::net::TcpListener::bind(("127.0.0.1", ports::free()?))?;
    listener.set_nonblocking(true)?;
    let address = listener.local_addr()?;
    Ok((TcpListener::from_std(listener)?, address))
}

/// Accepts connections, each with one to the server, which `serve` gets as its second argument.
pub(crate) async fn accept<F>(
    mut listener: TcpListener,
    server: SocketAddr,
    serve: impl Fn(TcpStream, TcpStream) -> F,
) where
    F: Future<Output = ()> + Send + 'static,
{
    let Ok(address) = listener.local_addr() else { return };
    let mut connections = JoinSet::new();
    while let Ok((client, _)) = listener.accept().await {
        match TcpStream::connect(server).await {
            Ok(server) => {
                connections.spawn(serve(client, server));
            }
            Err(_) => {
                reset(&client);
                // In this order: a client that sees the reset finds the port closed.
                drop((listener, client));
                listener = listen_again(address, server).await;
            }
        }
        while connections.try_join_next().is_some() {}
    }
}

/// Waits until the server accepts connections.
async fn listen_again(address: SocketAddr, server: SocketAddr) -> TcpListener {
    loop {
        delay(REFUSED_POLL).await;
        if TcpStream::connect(server).await.is_ok()
            && let Ok(listener) = TcpListener::bind(address).await
        {
            return listener;
        }
    }
}

/// Forwards the bytes of a connection until its end. `transit` is the time that they take in the present state, or
/// `None` while they do not arrive.
pub(crate) async fn forward<S>(
    client: TcpStream,
    server: TcpStream,
    state: watch::Receiver<S>,
    transit: impl Fn(&S, Toward) -> Option<Duration>,
) {
    forward_counting(client, server, state, |state, toward, _| transit(state, toward)).await;
}

/// The same, where `transit` also gets the length of each chunk once, and 0 in its other calls.
pub(crate) async fn forward_counting<S>(
    mut client: TcpStream,
    mut server: TcpStream,
    state: watch::Receiver<S>,
    transit: impl Fn(&S, Toward, usize) -> Option<Duration>,
) {
    for stream in [&client, &server] {
        // It fails on a connection that has ended.
        let _ = stream.set_nodelay(true);
    }
    if exchange(&mut client, server.split(), state, transit).await.is_err() {
        reset(&client);
        reset(&server);
    }
}

/// The same through a connection that is still to be made, such as one with a login.
pub(crate) async fn forward_through<S>(
    mut client: TcpStream,
    server: impl Future<Output = Result<impl AsyncRead + AsyncWrite>>,
    state: watch::Receiver<S>,
    transit: impl Fn(&S, Toward) -> Option<Duration>,
) {
    // It fails on a connection that has ended.
    let _ = client.set_nodelay(true);
    let Ok(server) = server.await else { return reset(&client) };
    let transit = |state: &S, toward, _| transit(state, toward);
    if exchange(&mut client, tokio::io::split(server), state, transit).await.is_err() {
        reset(&client);
    }
}

async fn exchange<S>(
    client: &mut TcpStream,
    (from_server, to_server): (impl AsyncRead + Unpin, impl AsyncWrite + Unpin),
    state: watch::Receiver<S>,
    transit: impl Fn(&S, Toward, usize) -> Option<Duration>,
) -> io::Result<()> {
    let (from_client, to_client) = client.split();
    let (requests, responses) = (state.clone(), state);
    let requests =
        copy(from_client, to_server, requests, |now, bytes| transit(now, Toward::Server, bytes));
    let responses =
        copy(from_server, to_client, responses, |now, bytes| transit(now, Toward::Client, bytes));
    tokio::try_join!(requests, responses).map(drop)
}

/// Lets the other end see a reset, not an orderly end, when the connection is dropped.
fn reset(stream: &TcpStream) {
    // It fails on a connection that has ended.
    let _ = stream.set_zero_linger();
}

/// Copies one direction. Chunks are read on while others are in flight, so a delay does not limit the throughput.
async fn copy<S>(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    mut state: watch::Receiver<S>,
    transit: impl Fn(&S, usize) -> Option<Duration>,
) -> io::Result<()> {
    let (departures, mut arrivals) = mpsc::channel::<(Instant, io::Result<Vec<u8>>)>(CHUNKS_MAX);
    let state_at_departure = state.clone();
    let read = async {
        let mut buffer = vec![0; CHUNK_BYTES];
        loop {
            let chunk = from.read(&mut buffer).await.map(|length| buffer[..length].to_vec());
            let length = chunk.as_ref().map_or(0, Vec::len);
            let time = transit(&state_at_departure.borrow(), length).unwrap_or_default();
            if departures.send((Instant::now() + time, chunk)).await.is_err() || length == 0 {
                return Ok(());
            }
        }
    };
    let write = async {
        while let Some((due, chunk)) = arrivals.recv().await {
            let left = due.saturating_duration_since(Instant::now());
            // Even a delay of nothing lasts until the next millisecond.
            if !left.is_zero() {
                delay(left).await;
            }
            let open = state.wait_for(|state| transit(state, 0).is_some()).await;
            open.map_err(|_| io::ErrorKind::NotConnected)?;
            let chunk = chunk?;
            if chunk.is_empty() {
                return to.shutdown().await;
            }
            to.write_all(&chunk).await?;
            to.flush().await?;
        }
        Ok(())
    };
    tokio::try_join!(read, write).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wait::{SOON, within};

    const TRANSIT: Duration = Duration::from_millis(20);
    const BYTES: usize = 16 << 20;

    /// A forwarder to this server that takes [`TRANSIT`] to it, and nothing back.
    fn start(server: SocketAddr, tasks: &mut JoinSet<()>) -> SocketAddr {
        let (listener, address) = listen().unwrap();
        tasks.spawn(accept(listener, server, |client, server| async move {
            let (_open, state) = watch::channel(());
            let transit = |(): &(), toward| {
                Some(if toward == Toward::Server { TRANSIT } else { Duration::ZERO })
            };
            forward(client, server, state, transit).await;
        }));
        address
    }

    #[tokio::test]
    async fn bytes_arrive_late_and_in_order() -> Result<()> {
        crate::isolate!(Light);
        let server = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let mut tasks = JoinSet::new();
        let address = start(server.local_addr().unwrap(), &mut tasks);
        let mut client = TcpStream::connect(address).await.unwrap();
        let (mut served, _) = server.accept().await.unwrap();

        let begin = Instant::now();
        client.write_all(b"a").await.unwrap();
        assert_eq!(served.read_u8().await.unwrap(), b'a');
        assert!(begin.elapsed() >= TRANSIT, "{:?}", begin.elapsed());

        let sent: Vec<u8> = (0..BYTES).map(|at| (at / 1_000) as u8).collect();
        let mut received = Vec::new();
        let send = async {
            client.write_all(&sent).await.unwrap();
            client.shutdown().await.unwrap();
        };
        tokio::join!(send, async { served.read_to_end(&mut received).await.unwrap() });
        assert!(received == sent);
        Ok(())
    }

    #[tokio::test]
    async fn a_sender_does_not_wait_for_the_chunks_in_flight() {
        let (_open, state) = watch::channel(());
        let (mut sender, from) = tokio::io::duplex(CHUNK_BYTES);
        let sent = vec![0; CHUNKS_MAX * CHUNK_BYTES];
        let copying = copy(from, tokio::io::sink(), state, |(), _| Some(10 * SOON));
        tokio::select! {
            biased;
            written = within("the sender", SOON, sender.write_all(&sent)) => written.unwrap().unwrap(),
            ended = copying => panic!("the copy has ended: {ended:?}"),
        }
    }

    #[tokio::test]
    async fn a_port_refuses_connections_while_its_server_does() -> Result<()> {
        crate::isolate!(Light);
        let server = TcpListener::bind(("127.0.0.1", ports::free().unwrap())).await.unwrap();
        let at = server.local_addr().unwrap();
        let mut tasks = JoinSet::new();
        let address = start(at, &mut tasks);
        drop(server);
        let mut noticed = TcpStream::connect(address).await.unwrap();
        let error = noticed.read_u8().await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionReset);
        let error = TcpStream::connect(address).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);

        let server = TcpListener::bind(at).await.unwrap();
        while TcpStream::connect(address).await.is_err() {
            delay(REFUSED_POLL).await;
        }
        server.accept().await.unwrap();
        Ok(())
    }
}

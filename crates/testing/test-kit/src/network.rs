//! A network in the present thread.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};

use ottla_env::net::{ConnectFuture, SimulatedListener, SimulatedReader, Socket};
use ottla_env::simulation::{self, Machine};
use parking_lot::{Mutex, MutexGuard};
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf, ReadHalf, WriteHalf, duplex, split};

/// Bytes in flight in one direction of a connection.
const WINDOW_BYTES: usize = 64 << 10;

/// One machine with any number of listeners; bytes arrive at once. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct TestNetwork(Arc<Mutex<Listeners>>);

#[derive(Debug, Default)]
struct Listeners {
    by_address: BTreeMap<SocketAddr, Arc<Backlog>>,
    hung: BTreeSet<SocketAddr>,
    last_port: u16,
}

/// A connection to a listener, and the address that it comes from.
type Arrival = (Socket, SocketAddr);

/// The connections to one listener.
#[derive(Debug, Default)]
struct Backlog {
    waiting: Mutex<(VecDeque<Arrival>, Option<Waker>)>,
    is_hung: Arc<AtomicBool>,
}

impl TestNetwork {
    /// Sockets of the present thread belong to this network until what this returns is dropped.
    #[must_use = "the network is left when this is dropped"]
    pub fn enter(&self) -> impl Drop + use<> {
        simulation::enter(Rc::new(self.clone()))
    }

    /// From now on nothing arrives on connections to this address, and new ones never open. No end ever
    /// notices by itself.
    pub fn hang(&self, address: SocketAddr) {
        let mut listeners = self.lock();
        listeners.hung.insert(address);
        if let Some(backlog) = listeners.by_address.get(&address) {
            backlog.is_hung.store(true, Ordering::Relaxed);
        }
    }

    /// Connects to a listener as the client of this address. Others come from loopback.
    pub fn connect_from(&self, client: IpAddr, address: SocketAddr) -> ConnectFuture {
        let listeners = self.lock();
        if listeners.hung.contains(&address) {
            return Box::pin(std::future::pending());
        }
        let Some(backlog) = listeners.by_address.get(&address) else {
            return Box::pin(async { Err(io::ErrorKind::ConnectionRefused.into()) });
        };
        let (near, far) = duplex(WINDOW_BYTES);
        let socket = |end: DuplexStream| {
            let (reader, writer) = split(end);
            let reader = TestReader { reader, is_hung: backlog.is_hung.clone() };
            Socket::simulated(Box::new(reader), Box::new(TestWriter(writer)))
        };
        let mut waiting = backlog.lock();
        waiting.0.push_back((socket(far), SocketAddr::new(client, 0)));
        if let Some(waker) = waiting.1.take() {
            waker.wake();
        }
        let near = socket(near);
        Box::pin(async { Ok(near) })
    }

    fn lock(&self) -> MutexGuard<'_, Listeners> {
        self.0.lock()
    }
}

impl Machine for TestNetwork {
    fn bind(&self, address: SocketAddr) -> io::Result<SocketAddr> {
        let mut listeners = self.lock();
        if address.port() != 0 {
            return Ok(address);
        }
        listeners.last_port += 1;
        Ok(SocketAddr::new(address.ip(), listeners.last_port))
    }

    fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn SimulatedListener>> {
        let backlog = Arc::new(Backlog::default());
        self.lock().by_address.insert(address, backlog.clone());
        Ok(Box::new(TestListener { address, backlog, network: self.clone() }))
    }

    fn connect(&self, address: SocketAddr) -> ConnectFuture {
        self.connect_from(Ipv4Addr::LOCALHOST.into(), address)
    }
}

impl Backlog {
    fn lock(&self) -> MutexGuard<'_, (VecDeque<Arrival>, Option<Waker>)> {
        self.waiting.lock()
    }
}

#[derive(Debug)]
struct TestListener {
    address: SocketAddr,
    backlog: Arc<Backlog>,
    network: TestNetwork,
}

impl SimulatedListener for TestListener {
    fn poll_accept(&self, context: &mut Context<'_>) -> Poll<io::Result<(Socket, SocketAddr)>> {
        let mut waiting = self.backlog.lock();
        if let Some(arrival) = waiting.0.pop_front() {
            return Poll::Ready(Ok(arrival));
        }
        waiting.1 = Some(context.waker().clone());
        Poll::Pending
    }
}

impl Drop for TestListener {
    fn drop(&mut self) {
        self.network.lock().by_address.remove(&self.address);
    }
}

#[derive(Debug)]
struct TestReader {
    reader: ReadHalf<DuplexStream>,
    is_hung: Arc<AtomicBool>,
}

impl AsyncRead for TestReader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.is_hung.load(Ordering::Relaxed) {
            return Poll::Pending;
        }
        Pin::new(&mut self.reader).poll_read(context, buffer)
    }
}

/// Calls between nodes ask neither.
impl SimulatedReader for TestReader {
    fn poll_closed_by_peer(&self, _: &mut Context<'_>) -> Poll<()> {
        Poll::Pending
    }

    fn has_unread(&self) -> bool {
        false
    }
}

/// Ends its direction when it is dropped, as the writing half of a TCP socket does.
#[derive(Debug)]
struct TestWriter(WriteHalf<DuplexStream>);

impl AsyncWrite for TestWriter {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

impl Drop for TestWriter {
    fn drop(&mut self) {
        // A stream in memory shuts down at once, and without an error.
        let _ = Pin::new(&mut self.0).poll_shutdown(&mut Context::from_waker(Waker::noop()));
    }
}

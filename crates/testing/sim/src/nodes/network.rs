//! The network between the machines: delays from the seed, order within a connection, links that
//! can be cut.
//!
//! Each segment becomes an event at a later millisecond. [`Network::deliver`] executes the due events
//! between the turns of the machines, so that no machine receives a segment in the turn in which
//! another one sent it. Segments on a cut link wait until the link is repaired, like TCP's
//! retransmissions. Only the timeouts of its two ends close such a connection. Machines have names (`names`).

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use ottla_env::Random;
use ottla_env::net::{ConnectFuture, SimulatedListener, Socket};
use ottla_env::simulation::Machine;
use tokio::sync::oneshot;

use super::lock;
use super::names::Names;
use super::pipe::{Pipe, PipeReader, PipeWriter};
use super::trace::Trace;

/// The shortest time from machine to machine. The length of a turn, too: see `machine`.
pub const LATENCY_MIN_MS: u64 = 1;

/// The largest random addition to the delay.
const JITTER_MS: u64 = 3;

/// Cheap to clone.
#[derive(Clone, Debug)]
pub struct Network(Arc<Mutex<NetworkState>>);

#[derive(Debug)]
struct NetworkState {
    now_ms: u64,
    random: Random,
    trace: Trace,
    /// In flight: by time, then by the order in which they were sent.
    events: BTreeMap<(u64, u64), NetworkEvent>,
    sent: u64,
    /// The arrival time of the last segment in each direction; later segments do not overtake it.
    last_arrivals: BTreeMap<(SocketAddr, SocketAddr), u64>,
    listeners: BTreeMap<SocketAddr, Arc<Mutex<Backlog>>>,
    next_port: u16,
    cut: BTreeSet<(IpAddr, IpAddr)>,
    /// Events on cut links, in order.
    blocked: Vec<NetworkEvent>,
    names: Names,
    /// A planted defect: processes keep the first answer for each name.
    keeps_answers: bool,
}

/// A segment on the wire.
#[derive(Debug)]
pub enum Segment {
    Bytes(Bytes),
    End,
    /// Sent back to the sender of bytes that have no reader.
    Reset,
}

type Connecting = oneshot::Sender<io::Result<Socket>>;

#[derive(Debug)]
enum NetworkEvent {
    Segment(Arc<Pipe>, Segment),
    Connect(SocketAddr, SocketAddr, Connecting),
    Connected(SocketAddr, SocketAddr, Connecting, io::Result<Socket>),
}

impl NetworkEvent {
    /// Source and destination.
    fn route(&self) -> (SocketAddr, SocketAddr) {
        match self {
            Self::Segment(pipe, Segment::Reset) => (pipe.to, pipe.from),
            Self::Segment(pipe, _) => (pipe.from, pipe.to),
            Self::Connect(client, server, _) => (*client, *server),
            Self::Connected(client, server, ..) => (*server, *client),
        }
    }

    fn name(&self) -> &'static str {
        match self {
            Self::Segment(_, Segment::Bytes(_)) => "bytes",
            Self::Segment(_, Segment::End) => "end",
            Self::Segment(_, Segment::Reset) => "reset",
            Self::Connect(..) => "connect",
            Self::Connected(_, _, _, Ok(_)) => "connected",
            Self::Connected(_, _, _, Err(_)) => "refused",
        }
    }
}

/// Connections that nobody has accepted yet.
#[derive(Debug, Default)]
struct Backlog {
    sockets: VecDeque<(Socket, SocketAddr)>,
    waker: Option<Waker>,
}

impl NetworkState {
    fn schedule(&mut self, event: NetworkEvent) {
        let route = event.route();
        let delay = LATENCY_MIN_MS + self.random.below(JITTER_MS + 1);
        let last = self.last_arrivals.entry(route).or_default();
        *last = (*last).max(self.now_ms + delay);
        self.sent += 1;
        self.events.insert((*last, self.sent), event);
    }

    fn next_due(&mut self) -> Option<NetworkEvent> {
        loop {
            let first = self.events.first_entry().filter(|entry| entry.key().0 <= self.now_ms)?;
            let event = first.remove();
            let (from, to) = event.route();
            if self.cut.contains(&(from.ip(), to.ip())) {
                self.blocked.push(event);
                continue;
            }
            if self.trace.is_written() {
                let bytes: &[u8] = match &event {
                    NetworkEvent::Segment(_, Segment::Bytes(bytes)) => bytes,
                    _ => &[],
                };
                let (name, length, crc) = (event.name(), bytes.len(), crc32c::crc32c(bytes));
                self.trace.note(format_args!("{from} > {to} {name} {length} {crc:08x}"));
            }
            return Some(event);
        }
    }
}

impl Network {
    pub fn new(random: Random, trace: Trace) -> Self {
        Self(Arc::new(Mutex::new(NetworkState {
            now_ms: 0,
            random,
            trace,
            events: BTreeMap::new(),
            sent: 0,
            last_arrivals: BTreeMap::new(),
            listeners: BTreeMap::new(),
            next_port: 32_768,
            cut: BTreeSet::new(),
            blocked: Vec::new(),
            names: Names::default(),
            keeps_answers: false,
        })))
    }

    /// Executes the events that are due until `now_ms`.
    pub fn deliver(&self, now_ms: u64) {
        {
            let mut state = lock(&self.0);
            state.now_ms = now_ms;
            state.last_arrivals.retain(|_, last| *last > now_ms);
        }
        loop {
            // Outside of the lock, because a dropped socket sends a segment itself.
            let due = lock(&self.0).next_due();
            match due {
                Some(event) => self.carry_out(event),
                None => return,
            }
        }
    }

    /// Whether no segment is in flight.
    pub fn is_quiet(&self) -> bool {
        lock(&self.0).events.is_empty()
    }

    fn carry_out(&self, event: NetworkEvent) {
        match event {
            NetworkEvent::Segment(pipe, Segment::Bytes(bytes)) => {
                if !pipe.arrive(bytes) {
                    self.send(&pipe, Segment::Reset);
                }
            }
            NetworkEvent::Segment(pipe, Segment::End) => pipe.end(),
            NetworkEvent::Segment(pipe, Segment::Reset) => pipe.reset(),
            NetworkEvent::Connect(client, server, reply) => {
                let listener = lock(&self.0).listeners.get(&server).cloned();
                let result = match listener {
                    Some(backlog) => Ok(self.open(client, server, &backlog)),
                    None => Err(io::ErrorKind::ConnectionRefused.into()),
                };
                lock(&self.0).schedule(NetworkEvent::Connected(client, server, reply, result));
            }
            // The client may have given up; then the socket is dropped, which closes it.
            NetworkEvent::Connected(_, _, reply, result) => drop(reply.send(result)),
        }
    }

    /// Opens a connection: puts the server's end into its backlog and returns the client's.
    fn open(&self, client: SocketAddr, server: SocketAddr, backlog: &Mutex<Backlog>) -> Socket {
        let (up, down) = (Pipe::new(client, server), Pipe::new(server, client));
        let socket = |read: &Arc<Pipe>, write: &Arc<Pipe>| {
            let writer =
                PipeWriter { pipe: write.clone(), network: self.clone(), is_closed: false };
            Socket::simulated(Box::new(PipeReader(read.clone())), Box::new(writer))
        };
        let mut backlog = lock(backlog);
        backlog.sockets.push_back((socket(&up, &down), client));
        if let Some(waker) = backlog.waker.take() {
            waker.wake();
        }
        socket(&down, &up)
    }

    /// Sends a segment.
    pub fn send(&self, pipe: &Arc<Pipe>, segment: Segment) {
        lock(&self.0).schedule(NetworkEvent::Segment(pipe.clone(), segment));
    }

    /// Cuts the links from some machines to others, in this direction.
    pub fn cut(&self, from: &[IpAddr], to: &[IpAddr]) {
        let mut state = lock(&self.0);
        let links = from.iter().flat_map(|from| to.iter().map(|to| (*from, *to)));
        state.cut.extend(links);
        state.trace.note(format_args!("cut {from:?} > {to:?}"));
    }

    /// Whether a link from this machine is cut.
    pub fn is_cut_from(&self, address: IpAddr) -> bool {
        lock(&self.0).cut.iter().any(|(from, _)| *from == address)
    }

    /// Lets the name of a machine lead to another address, or to none. Open connections stay.
    pub fn mislead(&self, named: IpAddr, answer: Option<IpAddr>) {
        let mut state = lock(&self.0);
        state.names.mislead(named, answer);
        state.trace.note(format_args!("the name of {named} leads to {answer:?}"));
    }

    /// Makes all names right.
    pub fn correct_names(&self) {
        lock(&self.0).names = Names::default();
    }

    /// Whether all names are right.
    pub fn names_are_right(&self) -> bool {
        lock(&self.0).names.are_right()
    }

    /// Plants a defect: no process resolves a name twice.
    pub fn keep_answers(&self) {
        lock(&self.0).keeps_answers = true;
    }

    /// Repairs all links.
    pub fn heal(&self) {
        let mut state = lock(&self.0);
        state.cut.clear();
        let mut blocked = std::mem::take(&mut state.blocked);
        // Segments that were sent behind the blocked ones may be in flight. They must not overtake.
        let routes: BTreeSet<_> = blocked.iter().map(NetworkEvent::route).collect();
        let is_behind = |event: &NetworkEvent| routes.contains(&event.route());
        let behind: Vec<_> =
            state.events.iter().filter(|(_, event)| is_behind(event)).map(|(at, _)| *at).collect();
        blocked.extend(behind.iter().filter_map(|at| state.events.remove(at)));
        blocked.into_iter().for_each(|event| state.schedule(event));
        state.trace.note(format_args!("the network is whole"));
    }
}

/// A machine's network interface.
#[derive(Debug)]
pub struct Interface {
    pub address: IpAddr,
    network: Network,
    /// The first answer that the process got for each name.
    answers: RefCell<BTreeMap<String, IpAddr>>,
}

impl Interface {
    pub fn new(address: IpAddr, network: Network) -> Self {
        Self { address, network, answers: RefCell::default() }
    }
}

impl Machine for Interface {
    fn resolve(&self, host: &str) -> io::Result<IpAddr> {
        let state = lock(&self.network.0);
        let answer = state.names.resolve(self.address, host)?;
        if !state.keeps_answers {
            return Ok(answer);
        }
        Ok(*self.answers.borrow_mut().entry(host.to_owned()).or_insert(answer))
    }

    fn bind(&self, address: SocketAddr) -> io::Result<SocketAddr> {
        let mut state = lock(&self.network.0);
        if state.listeners.contains_key(&address) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        let port = match address.port() {
            0 => state.port(),
            port => port,
        };
        Ok(SocketAddr::new(self.address, port))
    }

    fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn SimulatedListener>> {
        let backlog = Arc::new(Mutex::new(Backlog::default()));
        let before = lock(&self.network.0).listeners.insert(address, backlog.clone());
        assert!(before.is_none(), "{address} was in use");
        Ok(Box::new(BoundListener { address, backlog, network: self.network.clone() }))
    }

    fn connect(&self, address: SocketAddr) -> ConnectFuture {
        let (reply, connected) = oneshot::channel();
        let mut state = lock(&self.network.0);
        let from = SocketAddr::new(self.address, state.port());
        state.schedule(NetworkEvent::Connect(from, address, reply));
        Box::pin(async move {
            connected.await.unwrap_or_else(|_| Err(io::ErrorKind::NetworkDown.into()))
        })
    }
}

impl NetworkState {
    fn port(&mut self) -> u16 {
        self.next_port = if self.next_port == u16::MAX { 32_768 } else { self.next_port + 1 };
        self.next_port
    }
}

#[derive(Debug)]
struct BoundListener {
    address: SocketAddr,
    backlog: Arc<Mutex<Backlog>>,
    network: Network,
}

impl SimulatedListener for BoundListener {
    fn poll_accept(&self, context: &mut Context<'_>) -> Poll<io::Result<(Socket, SocketAddr)>> {
        let mut backlog = lock(&self.backlog);
        if let Some(accepted) = backlog.sockets.pop_front() {
            return Poll::Ready(Ok(accepted));
        }
        backlog.waker = Some(context.waker().clone());
        Poll::Pending
    }
}

impl Drop for BoundListener {
    fn drop(&mut self) {
        lock(&self.network.0).listeners.remove(&self.address);
        let refused = std::mem::take(&mut lock(&self.backlog).sockets);
        drop(refused);
    }
}

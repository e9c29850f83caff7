//! The network between the nodes of a cluster. It can delay what nodes in different zones send to each other, and cut
//! some nodes off from others, in one direction or in both.
//!
//! Other nodes reach a node through a forwarder of its own. All nodes have one address, so the
//! forwarders know the processes at both ends of a connection by the ports of their sockets. While a cut is between
//! them, the connection stays open and its bytes wait, as in a network that drops every packet: nodes must
//! notice it by themselves.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Result;
use ottla_env::{delay, spawn_blocking};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;

use crate::forwarder::{self, Toward};
use crate::ports;

/// New connections whose owners are looked for at the same time.
const CONNECTIONS_MAX: usize = 1_000;
/// Time between two looks, which cost some of the machine: while there are cuts, and otherwise.
const IDENTIFIED_EVERY: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(1));

/// The ports of a TCP socket: its own, and that of the other end, 0 for a listener. The first alone
/// does not identify it, because the system gives one port to connections to different servers.
type Ports = (u16, u16);

/// The forwarders. They end when it is dropped.
#[derive(Debug)]
pub struct NodeNetwork {
    tasks: JoinSet<()>,
    state: watch::Sender<NetworkState>,
    identify: mpsc::Sender<oneshot::Sender<()>>,
}

/// A node's listener for the clients in one zone.
#[derive(Clone, Debug)]
pub struct ClientListener {
    /// Its name, the same at every node.
    pub name: String,
    /// The address that the node binds.
    pub bound: SocketAddr,
    /// The address for clients. From another zone it leads through the delay.
    pub advertised: SocketAddr,
}

impl ClientListener {
    /// Its bound address in a list of listeners.
    pub fn bound_entry(&self) -> String {
        format!("{}://{}", self.name, self.bound)
    }

    /// Its advertised address in such a list.
    pub fn advertised_entry(&self) -> String {
        format!("{}://{}", self.name, self.advertised)
    }
}

/// A cut in one direction, between processes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cut {
    /// Bytes from these processes wait.
    pub from: BTreeSet<u32>,
    /// Only those to one of these.
    pub to: BTreeSet<u32>,
}

impl Cut {
    /// Cuts some processes off from others, in both directions.
    pub fn between(some: BTreeSet<u32>, others: BTreeSet<u32>) -> Vec<Self> {
        vec![Self { from: some.clone(), to: others.clone() }, Self { from: others, to: some }]
    }
}

/// The time from one zone to another, by the numbers of both. It is nothing where there is none.
pub type ZoneDelays = BTreeMap<(usize, usize), Duration>;

/// All present cuts and delays.
#[derive(Debug, Default)]
struct NetworkState {
    cuts: Vec<Cut>,
    delays: ZoneDelays,
    /// The zones of processes.
    zones: BTreeMap<u32, usize>,
    /// The sockets of processes that are or were in a zone or beside a cut.
    owners: BTreeMap<Ports, u32>,
    /// The bytes that have changed their zone.
    crossed_bytes: AtomicU64,
}

impl NetworkState {
    fn has_cuts(&self) -> bool {
        !self.cuts.is_empty()
    }

    fn processes(&self) -> BTreeSet<u32> {
        let beside_cuts = self.cuts.iter().flat_map(|cut| cut.from.iter().chain(&cut.to));
        beside_cuts.chain(self.zones.keys()).copied().collect()
    }

    /// Counts so many bytes. Returns the time that they take, or `None` when there is a cut.
    fn transit(&self, from: Ports, to: Ports, bytes: usize) -> Option<Duration> {
        let (Some(from), Some(to)) = (self.owners.get(&from), self.owners.get(&to)) else {
            return Some(Duration::ZERO);
        };
        if self.cuts.iter().any(|cut| cut.from.contains(from) && cut.to.contains(to)) {
            return None;
        }
        let zones = self.zones.get(from).copied().zip(self.zones.get(to).copied());
        if zones.is_some_and(|(from, to)| from != to) {
            self.crossed_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        }
        Some(zones.and_then(|zones| self.delays.get(&zones).copied()).unwrap_or_default())
    }
}

impl Default for NodeNetwork {
    fn default() -> Self {
        Self::with_delays(ZoneDelays::default())
    }
}

impl NodeNetwork {
    /// A network with delays between zones. [`NodeNetwork::set_zones`] says which processes are in them.
    pub fn with_delays(delays: ZoneDelays) -> Self {
        let (identify, unidentified) = mpsc::channel(CONNECTIONS_MAX);
        let state = watch::Sender::new(NetworkState { delays, ..NetworkState::default() });
        let mut tasks = JoinSet::new();
        tasks.spawn(identify_all(unidentified, state.clone()));
        Self { tasks, state, identify }
    }

    /// Starts a forwarder to the address of a node; returns the address for the other nodes.
    pub fn forward_to(&mut self, node: SocketAddr) -> Result<SocketAddr> {
        let (listener, address) = forwarder::listen()?;
        let (state, identify) = (self.state.subscribe(), self.identify.clone());
        self.tasks.spawn(forwarder::accept(listener, node, move |caller, called| {
            forward(caller, called, state.clone(), identify.clone())
        }));
        Ok(address)
    }

    /// Makes a listener of a node in the zone `node` for clients in the zone `clients`. Their bytes are not counted.
    pub fn client_listener(&mut self, clients: usize, node: usize) -> Result<ClientListener> {
        let name = format!("ZONE{clients}");
        let bound = SocketAddr::from(([127, 0, 0, 1], ports::free()?));
        if clients == node {
            return Ok(ClientListener { name, bound, advertised: bound });
        }
        let (listener, advertised) = forwarder::listen()?;
        let transit = move |state: &NetworkState, toward| {
            let zones = if toward == Toward::Server { (clients, node) } else { (node, clients) };
            Some(state.delays.get(&zones).copied().unwrap_or_default())
        };
        let state = self.state.subscribe();
        self.tasks.spawn(forwarder::accept(listener, bound, move |client, server| {
            forwarder::forward(client, server, state.clone(), transit)
        }));
        Ok(ClientListener { name, bound, advertised })
    }

    /// Replaces the delays between zones, also on open connections.
    pub fn set_delays(&self, delays: ZoneDelays) {
        self.state.send_modify(|state| state.delays = delays);
    }

    /// The bytes that have changed their zone so far. Those of a connection count once its delay has begun.
    pub fn crossed_bytes(&self) -> u64 {
        self.state.borrow().crossed_bytes.load(Ordering::Relaxed)
    }

    /// Replaces all cuts. A process that starts later is beside none of them.
    pub fn set(&self, cuts: Vec<Cut>) {
        self.state.send_modify(|state| state.cuts = cuts);
        if self.state.borrow().has_cuts() {
            let processes = self.state.borrow().processes();
            let owners = sockets_of(&processes);
            self.state.send_modify(|state| state.owners.extend(owners));
        }
    }

    /// Replaces the zones of all processes. One that starts later is in none. The delays of a connection begin
    /// within a second or two.
    pub fn set_zones(&self, zones: BTreeMap<u32, usize>) {
        self.state.send_modify(|state| state.zones = zones);
        // A full queue will be looked at, too.
        let _ = self.identify.try_send(oneshot::channel().0);
    }
}

/// Finds the owners of new connections: of all that wait, with one look at the system's tables, which are long.
async fn identify_all(
    mut unidentified: mpsc::Receiver<oneshot::Sender<()>>,
    state: watch::Sender<NetworkState>,
) {
    while let Some(first) = unidentified.recv().await {
        let mut waiting = vec![first];
        while let Ok(further) = unidentified.try_recv() {
            waiting.push(further);
        }
        let processes = state.borrow().processes();
        let owners = spawn_blocking(move || sockets_of(&processes)).await.unwrap_or_default();
        state.send_modify(|state| state.owners.extend(owners));
        for connection in waiting {
            // It may have ended.
            let _ = connection.send(());
        }
        let (with_cuts, without) = IDENTIFIED_EVERY;
        let pause = if state.borrow().has_cuts() { with_cuts } else { without };
        delay(pause).await;
    }
}

async fn forward(
    caller: TcpStream,
    called: TcpStream,
    state: watch::Receiver<NetworkState>,
    identify: mpsc::Sender<oneshot::Sender<()>>,
) {
    let port = |address: std::io::Result<SocketAddr>| address.map_or(0, |address| address.port());
    let at_caller = (port(caller.peer_addr()), port(caller.local_addr()));
    // The node's listener stands for all sockets that it accepts.
    let at_called = (port(called.peer_addr()), 0);
    let (identified, is_identified) = oneshot::channel();
    if state.borrow().has_cuts() {
        // Both fail at the end of the network only.
        if identify.send(identified).await.is_err() || is_identified.await.is_err() {
            return;
        }
    } else {
        // Without a cut only the delay depends on it, which may begin later.
        let _ = identify.try_send(identified);
    }
    forwarder::forward_counting(caller, called, state, |state, toward, bytes| match toward {
        Toward::Server => state.transit(at_caller, at_called, bytes),
        Toward::Client => state.transit(at_called, at_caller, bytes),
    })
    .await;
}

/// The state of closed connections in the system's table.
const TIME_WAIT: &str = "06";

/// All TCP sockets of these processes, with their owners. A process that has ended has none.
fn sockets_of(processes: &BTreeSet<u32>) -> BTreeMap<Ports, u32> {
    let mut inodes = BTreeMap::new();
    for &process in processes {
        let files = fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten().flatten();
        for link in files.filter_map(|file| fs::read_link(file.path()).ok()) {
            let link = link.to_string_lossy();
            let inode = link.strip_prefix("socket:[").and_then(|rest| rest.strip_suffix(']'));
            inodes.extend(inode.map(|inode| (inode.to_owned(), process)));
        }
    }
    // The sockets of a JVM are in the second table, whatever their address.
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"]
        .map(|path| fs::read_to_string(path).unwrap_or_default());
    // Most lines are about closed connections, which the system remembers for a minute.
    let is_closed = |line: &&str| line.split_ascii_whitespace().nth(3) == Some(TIME_WAIT);
    let socket = |line: &str| {
        let columns: Vec<&str> = line.split_whitespace().collect();
        let port = |column: usize| {
            let (_, port) = columns.get(column)?.rsplit_once(':')?;
            u16::from_str_radix(port, 16).ok()
        };
        let owner = inodes.get(*columns.get(9)?)?;
        Some(((port(1)?, port(2)?), *owner))
    };
    tables.concat().lines().filter(|line| !is_closed(line)).filter_map(socket).collect()
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::time::{Instant, timeout};

    use super::*;

    /// A process that sends what it reads, and shows what it receives.
    fn start_caller(port: u16) -> std::process::Child {
        let script = format!("exec 3<>/dev/tcp/127.0.0.1/{port}; cat <&3 & exec cat >&3");
        let mut caller = Command::new("bash");
        caller.args(["-c", &script]).stdin(Stdio::piped()).stdout(Stdio::piped());
        caller.spawn().unwrap()
    }

    #[tokio::test]
    async fn bytes_wait_at_a_cut_in_its_direction_only_and_take_time_to_another_zone() -> Result<()>
    {
        crate::isolate!(Light);
        const DELAY: Duration = Duration::from_millis(50);
        let node = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let mut network = NodeNetwork::with_delays(BTreeMap::from([((1, 0), DELAY)]));
        let address = network.forward_to(node.local_addr().unwrap()).unwrap();
        let mut caller = start_caller(address.port());
        let (mut called, _) = node.accept().await.unwrap();
        let mut shown = caller.stdout.take().unwrap();
        let shown = move || {
            let mut byte = [0];
            std::io::Read::read_exact(&mut shown, &mut byte).unwrap();
            byte[0]
        };
        let mut input = caller.stdin.take().unwrap();
        let mut send = |text: &[u8]| std::io::Write::write_all(&mut input, text).unwrap();

        send(b"a");
        assert_eq!(called.read_u8().await.unwrap(), b'a');
        let [ours, theirs] = [std::process::id(), caller.id()].map(|id| BTreeSet::from([id]));
        network.set(vec![Cut { from: theirs.clone(), to: ours.clone() }]);
        send(b"b");
        assert!(timeout(Duration::from_millis(200), called.read_u8()).await.is_err());
        called.write_all(b"c").await.unwrap();
        assert_eq!(spawn_blocking(shown).await.unwrap(), b'c');
        network.set(Cut::between(ours, BTreeSet::from([u32::MAX])));
        assert_eq!(called.read_u8().await.unwrap(), b'b');

        network.set_zones(BTreeMap::from([(std::process::id(), 0), (caller.id(), 1)]));
        let begin = Instant::now();
        send(b"d");
        assert_eq!(called.read_u8().await.unwrap(), b'd');
        assert!(begin.elapsed() >= DELAY, "{:?}", begin.elapsed());
        drop(called);
        caller.kill().unwrap();
        caller.wait().unwrap();
        Ok(())
    }
}

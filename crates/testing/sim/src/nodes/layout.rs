//! The machines of a world: one node with all roles, or a cluster in three zones.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ottla_config::ByteSize;
use ottla_control_plane::limits::ARCHIVE_TAIL_PIECES_MAX;
use ottla_env::Random;

use super::lagging_views::ViewLag;
use super::names::{self, HOME, name_of};

/// The port for Kafka clients.
const KAFKA: u16 = 9092;
/// The port for other nodes.
const RPC: u16 = 9093;
/// The port for operators.
const ADMIN: u16 = 9094;

/// The URL of the bucket. The nodes reach the simulated one in its place.
pub const BUCKET: &str = "s3://simulated";

/// The node id of a cluster's first broker.
pub const FIRST_BROKER: usize = 11;

/// Zones of a cluster, each with a controller.
const ZONES: [&str; 3] = ["a", "b", "c"];
/// The client id in each of them, and one without a zone.
pub const CLIENT_IDS: [&str; 3] = ["ottla_az=a", "ottla_az=b", "ottla_az=c"];
pub const UNTAGGED: &str = "sim";

/// The delivery time-out of producers: librdkafka's default, and one that outages of a run exceed.
pub const DELIVERY_TIMEOUTS: [Duration; 2] = [Duration::from_secs(300), Duration::from_secs(15)];

/// The variable that gives a new cluster the inline route.
pub const INLINE_IN_NEW_CLUSTER: &str = "OTTLA__CONTROLLER__INLINE_IN_NEW_CLUSTER";

/// Settings of all nodes: merges and a sweep with short delays, so that a run sees their ends, and
/// an endpoint and credentials that nobody uses. The operator of a run turns the inline route on.
const SETTINGS: [(&str, &str); 10] = [
    (INLINE_IN_NEW_CLUSTER, "false"),
    ("OTTLA__MERGE__INTERVAL", "1s"),
    ("OTTLA__MERGE__AGE", "2s"),
    ("OTTLA__SWEEP__INTERVAL", "5s"),
    ("OTTLA__SWEEP__CONDEMNED_DELAY", "20s"),
    ("OTTLA__SWEEP__ORPHAN_AGE", "30s"),
    ("OTTLA__OBJECT_STORE__ACCESS_KEY_ID", "simulated"),
    ("OTTLA__OBJECT_STORE__SECRET_ACCESS_KEY", "simulated"),
    ("OTTLA__OBJECT_STORE__ENDPOINT", "https://127.0.0.1:9"),
    ("OTTLA__OBJECT_STORE__REGION", "simulated"),
];

/// Entries of the Raft log between two snapshots. With few of them, a follower that was away for seconds needs a
/// snapshot of the leader.
const SNAPSHOT_ENTRIES: [u32; 4] = [10, 50, 250, 200_000];
/// The length of the Raft log's files: filled many times in a run, or never.
const LOG_FILE_SIZES: [&str; 2] = ["64KiB", "64MiB"];

/// Settings of nodes with little memory: a cache that evicts, and objects that a large batch fills.
const SMALL_MEMORY: [(&str, &str); 2] =
    [("OTTLA__CACHE__BYTES", "1MiB"), ("OTTLA__PRODUCE__OBJECT_SIZE", "64KiB")];
/// The budget of such nodes. A client address has a quarter of it, which two or three large batches fill.
const SMALL_BUDGET: ByteSize = ByteSize(1 << 20);

/// Settings in which the nodes of a cluster can differ.
const OTHER_SETTINGS: [(&str, &str); 4] = [
    ("OTTLA__KAFKA__OFFSETS_RETENTION", "1d"),
    ("OTTLA__MERGE__AGE", "5s"),
    ("OTTLA__SWEEP__INTERVAL", "2s"),
    ("OTTLA__SWEEP__ORPHAN_AGE", "20s"),
];

/// A machine and the settings of the node on it.
#[derive(Clone, Debug)]
pub struct ServerPlace {
    pub address: IpAddr,
    pub zone: usize,
    pub is_controller: bool,
    /// Whether it joins later, and leaves again.
    pub is_spare: bool,
    /// The flags that do not depend on the address.
    flags: Vec<(&'static str, String)>,
    pub settings: Vec<(&'static str, &'static str)>,
    /// `controller.snapshot_entries`, which is never so low outside of simulations.
    pub snapshot_entries: u32,
    /// Pieces of the archived log between two archived snapshots.
    pub archive_tail_pieces_max: u64,
    /// `produce.budget_bytes`, which is never so low outside of simulations. `None`: the default.
    pub produce_budget: Option<ByteSize>,
    /// Whether its broker stages every inline flush.
    pub stages_all: bool,
    /// The lag of its view, if it is no controller.
    pub view_lag: ViewLag,
}

/// The kinds of clients in a zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientSet {
    /// Producers, members of the group, readers, and the clients of the short-lived topic.
    All,
    /// A producer for each partition, and members of the group.
    Group,
    /// A producer for each partition.
    Producers,
}

/// The machine of the clients in a zone.
#[derive(Clone, Debug)]
pub struct ClientPlace {
    pub address: IpAddr,
    pub zone: usize,
    pub set: ClientSet,
    /// The client id, which can name the zone.
    pub client_id: &'static str,
    /// The time after which producers give up a batch.
    pub delivery_timeout: Duration,
    /// The brokers in its zone.
    pub near: Vec<SocketAddr>,
    /// All brokers.
    pub all: Vec<SocketAddr>,
    /// Whether consumers turn to other brokers now and then.
    pub has_moves: bool,
    /// Whether records expire as soon as the group has consumed them.
    pub has_retention: bool,
    /// Whether the batches of producers without idempotence have timestamps from long ago.
    pub has_old_timestamps: bool,
    /// Whether some batches are large, and some fetches small.
    pub has_large_batches: bool,
    /// Whether the group speaks the consumer protocol (KIP-848), and not the classic one.
    pub has_consumer_protocol: bool,
}

/// All machines.
#[derive(Clone, Debug)]
pub struct Layout {
    pub servers: Vec<ServerPlace>,
    pub clients: Vec<ClientPlace>,
    /// Whether the servers' control plane is the only one that can own the bucket. Otherwise a node may end by itself,
    /// and only I-OWNER is checked.
    pub has_one_history: bool,
}

fn machine(zone: usize, number: u8) -> IpAddr {
    names::machine(HOME, zone as u8, number)
}

fn flag(name: &'static str, value: impl ToString) -> (&'static str, String) {
    (name, value.to_string())
}

fn place(zone: usize, number: u8, flags: Vec<(&'static str, String)>) -> ServerPlace {
    let address = machine(zone, number);
    // The controllers' machines are the first ones of each zone.
    let (is_controller, is_spare) = (number <= 2, number == 2);
    let (settings, snapshot_entries) = (SETTINGS.to_vec(), SNAPSHOT_ENTRIES[0]);
    ServerPlace {
        address,
        zone,
        is_controller,
        is_spare,
        flags,
        settings,
        snapshot_entries,
        archive_tail_pieces_max: ARCHIVE_TAIL_PIECES_MAX,
        produce_budget: None,
        stages_all: false,
        view_lag: ViewLag::USUAL,
    }
}

impl ServerPlace {
    /// The flags of its node.
    pub fn all_flags(&self) -> Vec<(&'static str, String)> {
        let addresses = [
            flag("kafka-listen", self.kafka_address()),
            flag("admin-listen", SocketAddr::new(self.address, ADMIN)),
            flag("rpc-listen", SocketAddr::new(self.address, RPC)),
            flag("rpc-advertise", format_args!("{}:{RPC}", name_of(self.address))),
        ];
        self.flags.iter().cloned().chain(addresses).collect()
    }

    /// The address of its broker.
    pub fn kafka_address(&self) -> SocketAddr {
        SocketAddr::new(self.address, KAFKA)
    }

    /// Sets a flag.
    pub fn set_flag(&mut self, name: &'static str, value: impl ToString) {
        self.flags.retain(|(other, _)| *other != name);
        self.flags.push(flag(name, value));
    }

    /// Sets a setting, by its variable.
    pub fn set(&mut self, (name, value): (&'static str, &'static str)) {
        self.settings.retain(|(other, _)| *other != name);
        self.settings.push((name, value));
    }
}

fn pick<T: Copy>(random: &Random, values: &[T]) -> T {
    values[random.below(values.len() as u64) as usize]
}

/// The list of controllers of a node: the first ones, and itself if it is a spare one.
fn controller_list(first: usize, spare: Option<usize>) -> String {
    let member = |node: usize, number| {
        format!("{node}@{}:{RPC}", name_of(machine((node - 1) % ZONES.len(), number)))
    };
    let first = (1..=first).map(|node| member(node, node.div_ceil(ZONES.len()) as u8));
    let all: Vec<_> = first.chain(spare.map(|node| member(node, 2))).collect();
    all.join(",")
}

impl Layout {
    /// One node with all roles. Its store is in memory, so it has no archive.
    pub fn one_node() -> Self {
        let flags = vec![flag("data-dir", "/data"), flag("object-store", "memory:")];
        Self::of(vec![place(0, 1, flags)], 1)
    }

    /// Servers, and clients in the first zones.
    fn of(servers: Vec<ServerPlace>, zones: usize) -> Self {
        let brokers = servers.iter().filter(|place| !place.is_controller || servers.len() == 1);
        let brokers: Vec<_> = brokers.map(|place| (place.zone, place.kafka_address())).collect();
        Self { clients: clients(&brokers, zones), servers, has_one_history: true }
    }

    /// Draws the brokers that stage every inline flush: none, all, or some.
    pub fn draw_staging(&mut self, random: &Random) {
        let share = pick(random, &[0.0, 0.6, 1.0]);
        self.servers.iter_mut().for_each(|server| server.stages_all = random.chance(share));
    }

    /// Draws whether records expire, and how often controllers write snapshots and purge their logs.
    pub fn draw_settings(&mut self, random: &Random) {
        let has_retention = random.chance(0.4);
        self.clients.iter_mut().for_each(|client| client.has_retention = has_retention);
        let snapshot_entries = pick(random, &SNAPSHOT_ENTRIES);
        let log_file_size = pick(random, &LOG_FILE_SIZES);
        for server in &mut self.servers {
            server.snapshot_entries = snapshot_entries;
            server.settings.push(("OTTLA__CONTROLLER__LOG_FILE_SIZE", log_file_size));
        }
    }

    /// Draws whether the nodes have little memory for what clients send and read. A third of the seeds do.
    pub fn draw_memory(&mut self, random: &Random) {
        if !random.chance(0.33) {
            return;
        }
        self.clients.iter_mut().for_each(|client| client.has_large_batches = true);
        for server in &mut self.servers {
            server.settings.extend(SMALL_MEMORY);
            server.produce_budget = Some(SMALL_BUDGET);
        }
    }

    /// Draws how often the archive has a new snapshot: so often that a run also sees the end of old ones.
    pub fn draw_archive(&mut self, random: &Random) {
        let pieces_max = 5 + random.below(96);
        self.servers.iter_mut().for_each(|server| server.archive_tail_pieces_max = pieces_max);
    }

    /// Draws the protocol of the group.
    pub fn draw_group_protocol(&mut self, random: &Random) {
        let is_newer = random.chance(0.4);
        self.clients.iter_mut().for_each(|client| client.has_consumer_protocol = is_newer);
    }

    /// Draws whether some batches have timestamps from long ago.
    pub fn draw_timestamps(&mut self, random: &Random) {
        let are_old = random.chance(0.5);
        self.clients.iter_mut().for_each(|client| client.has_old_timestamps = are_old);
    }

    /// Draws the delivery time-out of producers.
    pub fn draw_delivery_timeout(&mut self, random: &Random) {
        let timeout = pick(random, &DELIVERY_TIMEOUTS);
        self.clients.iter_mut().for_each(|client| client.delivery_timeout = timeout);
    }

    /// Draws whether the nodes of a cluster differ in their settings. A third of the seeds do.
    pub fn draw_differences(&mut self, random: &Random) {
        if self.servers.len() > 1 && random.chance(0.33) {
            self.servers.iter_mut().for_each(|server| server.set(pick(random, &OTHER_SETTINGS)));
        }
    }

    /// The places of the controllers that join later.
    pub fn spare_controllers(&self) -> Vec<usize> {
        let places = self.servers.iter().enumerate();
        places.filter(|(_, place)| place.is_spare).map(|(at, _)| at).collect()
    }

    /// The place of one of the first controllers that is not the one at `not`.
    pub fn other_controller(&self, not: usize) -> usize {
        (not + 1) % ZONES.len()
    }

    /// The place of the first broker.
    pub fn first_broker(&self) -> usize {
        let first = self.servers.iter().position(|place| !place.is_controller);
        first.expect("a cluster has brokers")
    }

    /// The place of the last broker.
    pub fn last_broker(&self) -> usize {
        let last = self.servers.iter().rposition(|place| !place.is_controller);
        last.expect("a cluster has brokers")
    }

    /// Three controllers and three to six brokers, in three zones. Some clusters have two more controllers later.
    pub fn cluster(random: &Random) -> Self {
        let spares = if random.chance(0.4) { 2 } else { 0 };
        let brokers = ZONES.len() + random.below(4) as usize;
        Self::cluster_of((ZONES.len(), spares), brokers, ZONES.len())
    }

    /// Controllers and spare ones, each in the next zone, and brokers and clients in the first zones.
    pub fn cluster_of((controllers, spares): (usize, usize), brokers: usize, zones: usize) -> Self {
        let shared = |node: usize, zone: usize, roles: &str| {
            let is_spare = roles == "controller" && node > controllers;
            vec![
                flag("node-id", node),
                flag("roles", roles),
                flag("zone", ZONES[zone]),
                flag("controllers", controller_list(controllers, is_spare.then_some(node))),
                flag("object-store", BUCKET),
            ]
        };
        let mut servers = Vec::new();
        for node in 1..=controllers + spares {
            let zone = (node - 1) % ZONES.len();
            let mut flags = shared(node, zone, "controller");
            flags.push(flag("data-dir", "/data"));
            let number = if node <= controllers { node.div_ceil(ZONES.len()) as u8 } else { 2 };
            servers
                .push(ServerPlace { is_spare: node > controllers, ..place(zone, number, flags) });
        }
        for number in 0..brokers {
            let flags = shared(FIRST_BROKER + number, number % zones, "broker,compactor");
            servers.push(place(number % zones, 11 + number as u8, flags));
        }
        Self::of(servers, zones)
    }

    /// The addresses of all machines in a zone, and of all others.
    pub fn split(&self, zone: usize) -> (Vec<IpAddr>, Vec<IpAddr>) {
        let servers = self.servers.iter().map(|place| (place.zone, place.address));
        let clients = self.clients.iter().map(|place| (place.zone, place.address));
        let (inside, outside): (Vec<_>, Vec<_>) =
            servers.chain(clients).partition(|at| at.0 == zone);
        let addresses = |places: Vec<(usize, IpAddr)>| places.into_iter().map(|at| at.1).collect();
        (addresses(inside), addresses(outside))
    }

    /// The addresses of all machines.
    pub fn addresses(&self) -> Vec<IpAddr> {
        let servers = self.servers.iter().map(|place| place.address);
        servers.chain(self.clients.iter().map(|place| place.address)).collect()
    }
}

fn clients(brokers: &[(usize, SocketAddr)], zones: usize) -> Vec<ClientPlace> {
    let place = |zone| ClientPlace {
        address: machine(zone, 100),
        zone,
        set: ClientSet::All,
        client_id: CLIENT_IDS[zone],
        delivery_timeout: DELIVERY_TIMEOUTS[0],
        near: brokers.iter().filter(|at| at.0 == zone).map(|at| at.1).collect(),
        all: brokers.iter().map(|at| at.1).collect(),
        has_moves: brokers.len() > 1,
        has_retention: false,
        has_old_timestamps: false,
        has_large_batches: false,
        has_consumer_protocol: false,
    };
    (0..zones).map(place).collect()
}

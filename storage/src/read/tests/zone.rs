//! Several brokers over one store, which read each other's blocks; some of them lie, hang or are gone.

use std::future::pending;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use ottla_control_api::BrokerInfo;
use ottla_control_api::view::{Change, Extent, ObjectRef};
use ottla_env::{Random, VitalTasks, net};
use ottla_model::{Az, BrokerId, FeatureLevel, HostPort, ObjectId};
use ottla_object_io::faults::{FaultStore, ReadFault};
use ottla_object_io::{Store, keys, memory};
use ottla_rpc::{
    BlocksService, LocalNode, PeerNode, Peers, ReplyStream, RpcError, RpcServer, Services,
    StreamMethod,
};
use ottla_telemetry::Metrics;
use ottla_test_kit::values::{bounds, broker, object_name, topic};
use ottla_test_kit::{MemoryControl, TestNetwork};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::world::{CLUSTER, World, bases, sized};
use crate::cache::ReadClass;
use crate::limits::{
    BLOCK_BYTES, OWNER_ANSWER_TIME_MAX, OWNER_LEFT_ASIDE, OWNER_READ_TIME_MAX, PEER_BLOCKS_MAX,
    PEER_REQUESTS_MAX,
};
use crate::write::WrittenObjects as _;
use crate::zone::{BlocksRequest, ZoneMember, checksum};

/// A node that answers others.
struct Node {
    id: i32,
    address: SocketAddr,
    services: Services,
    peers: Peers,
    serving: JoinHandle<()>,
}

impl Node {
    fn start(id: i32) -> Self {
        let listener = net::listen((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let address = listener.local_addr().unwrap();
        let local = LocalNode::new(BrokerId(id), Some(CLUSTER));
        let (services, metrics, tasks) =
            (Services::default(), Metrics::new(), VitalTasks::default());
        let server = RpcServer {
            local: local.clone(),
            services: services.clone(),
            metrics: metrics.clone(),
            tasks: tasks.clone(),
        };
        let serving = tokio::spawn(server.serve(listener, pending()));
        let peers = Peers::new(local, metrics, tasks, Random::seeded(1));
        Self { id, address, services, peers, serving }
    }

    fn host(&self) -> HostPort {
        HostPort::new(self.address.ip().to_string(), self.address.port())
    }

    fn info(&self, az: &str) -> BrokerInfo {
        let mut info = broker(self.id, az);
        let profile = Arc::make_mut(&mut info.profile);
        profile.internal = self.host();
        profile.feature_level = ottla_format::feature_level::NEWEST;
        info
    }

    fn member(&self, az: &str) -> ZoneMember {
        let (peers, services) = (self.peers.clone(), self.services.clone());
        ZoneMember { broker: BrokerId(self.id), az: Az(az.to_owned()), peers, services }
    }
}

/// Brokers with the ids from 11 on, each with its zone.
struct Zone {
    store: Arc<FaultStore>,
    nodes: Vec<Node>,
    brokers: Vec<World>,
}

impl Zone {
    async fn new(zones: &[&str]) -> Self {
        Self::with_ids(11, zones).await
    }

    /// The same with the ids from `first` on.
    async fn with_ids(first: i32, zones: &[&str]) -> Self {
        let store = FaultStore::charging(memory(), Random::seeded(1));
        let control = MemoryControl::default();
        control.add_topic(topic(1, "t", 16));
        let (mut nodes, mut brokers) = (Vec::new(), Vec::new());
        for (id, az) in (first..).zip(zones) {
            let node = Node::start(id);
            let read_through: Arc<dyn Store> = store.clone();
            let stores = (store.clone(), read_through);
            brokers.push(World::broker(stores, control.clone(), Some(node.member(az))).await);
            nodes.push(node);
        }
        // When all of them watch: a new watch does not begin with these.
        let registered = nodes.iter().zip(zones).map(|(node, az)| Change::Broker(node.info(az)));
        control.publish_changes(registered.collect());
        let zone = Self { store, nodes, brokers };
        zone.settle().await;
        zone
    }

    /// Waits until all views are at the same state.
    async fn settle(&self) {
        let applied = self.brokers[0].control.publish_changes(Vec::new());
        for broker in &self.brokers {
            broker.view.reached(applied).await.unwrap();
        }
    }

    /// One object in each of the partitions from `first` on, written by a broker that is elsewhere.
    async fn append(&self, partitions: std::ops::Range<i32>) -> Vec<Arc<Extent>> {
        let mut extents = Vec::new();
        for index in partitions {
            extents.push(self.brokers[0].append(index, 0, &[sized(3, 100_000)]).await);
        }
        self.settle().await;
        extents
    }

    /// Reads the first batch of partitions by one broker.
    async fn read(&self, at: usize, partitions: std::ops::Range<i32>) {
        let requested: Vec<_> = partitions.map(|index| (index, 0)).collect();
        for fetched in self.brokers[at].fetch(&requested).await {
            assert_eq!((bases(&fetched), fetched.error), (vec![0], None));
        }
    }

    /// A broker sees itself leaving, so the others own all blocks. They do not see it.
    fn leave(&self, at: usize) {
        let mut leaving = self.nodes[at].info("a");
        leaving.draining = true;
        self.brokers[at].view.replace_broker(&leaving);
    }

    /// Reads from the owners that ended in this way, over all brokers.
    fn outcomes(&self, outcome: &str) -> u64 {
        let of_broker = |broker: &World| broker.metrics.zone.reads.with([outcome]).get();
        self.brokers.iter().map(of_broker).sum()
    }
}

#[tokio::test(start_paused = true)]
async fn brokers_of_a_zone_read_each_object_once() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let zone = Zone::new(&["a", "a", "a"]).await;
    zone.append(0..16).await;
    // At the same time, and once more from their own caches.
    for _ in 0..2 {
        join_all((0..9).map(|reader| zone.read(reader % 3, 0..16))).await;
        assert_eq!(zone.store.reads().len(), 16);
    }
    assert_eq!(zone.outcomes("ok"), 2 * 16, "each broker but the owner has each block from it");
    let sent = |broker: &World| broker.metrics.zone.bytes.with(["out"]).get();
    assert!(zone.brokers.iter().all(|broker| sent(broker) > 0), "all of them own some");
}

#[tokio::test(start_paused = true)]
async fn a_broker_receives_only_its_extents_and_each_once_unless_their_owner_is_old() {
    let network = TestNetwork::default();
    let _network = network.enter();
    for is_old in [false, true] {
        let zone = Zone::new(&["a", "a"]).await;
        // The sixteen partitions share an object of five blocks.
        let batch = [sized(3, 300_000)];
        let extents = zone.brokers[0].object(&[(0, &batch[..]); 16]).await;
        for (index, extent) in (0..).zip(&extents) {
            zone.brokers[0].publish(index, bounds(0, 3), vec![Arc::clone(extent)]).await;
        }
        zone.settle().await;
        zone.leave(0);
        if is_old {
            let mut owner = zone.nodes[1].info("a");
            Arc::make_mut(&mut owner.profile).feature_level = FeatureLevel(15);
            zone.brokers[0].view.replace_broker(&owner);
        }
        // Three groups have a consumer for each of every fourth partition.
        let consumers = (0..3).flat_map(|_| (0..16).step_by(4));
        join_all(consumers.map(|index| zone.read(0, index..index + 1))).await;
        zone.read(0, 0..1).await;
        let received = zone.brokers[0].metrics.zone.bytes.with(["in"]).get();
        if is_old {
            assert_eq!(received, 4 * BLOCK_BYTES);
        } else {
            assert_eq!((received, zone.outcomes("ok")), (4 * extents[0].length(), 2));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn zones_share_nothing_and_brokers_without_one_neither() {
    let network = TestNetwork::default();
    let _network = network.enter();
    for zones in [["a", "b"], ["", ""]] {
        let zone = Zone::new(&zones).await;
        zone.append(0..8).await;
        join_all([zone.read(0, 0..8), zone.read(1, 0..8)]).await;
        assert_eq!(zone.store.reads().len(), 2 * 8);
        assert_eq!(zone.outcomes("ok"), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn objects_are_found_with_their_writer() {
    let network = TestNetwork::default();
    let _network = network.enter();
    // Broker 1 writes all objects.
    let zone = Zone::with_ids(1, &["a", "a"]).await;
    let extents = zone.append(0..8).await;
    for extent in extents {
        let object = extent.object().unwrap();
        let bytes = zone.store.get(&keys::object(CLUSTER, &object.name)).await.unwrap();
        zone.brokers[0].cache.insert_written(&object.name, object.size, vec![bytes]);
    }
    let before = zone.store.reads().len();
    zone.read(1, 0..8).await;
    assert_eq!(zone.store.reads().len(), before);
    assert_eq!(zone.brokers[0].metrics.zone.served.with(["memory"]).get(), 8);
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_is_gone_costs_one_read_and_then_has_a_successor() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let zone = Zone::new(&["a", "a", "a"]).await;
    zone.append(0..16).await;
    zone.nodes[2].serving.abort();
    let began = Instant::now();
    for index in 0..16 {
        join_all([zone.read(0, index..index + 1), zone.read(1, index..index + 1)]).await;
    }
    assert!(began.elapsed() < OWNER_ANSWER_TIME_MAX, "{:?}", began.elapsed());
    assert_eq!(zone.outcomes("failed"), 2, "each of the others finds out once");
    assert!(zone.store.reads().len() <= 16 + 1, "{}", zone.store.reads().len());
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_hangs_delays_one_read() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let zone = Zone::new(&["a", "a"]).await;
    zone.append(0..16).await;
    // With an open connection.
    zone.read(0, 0..5).await;
    assert!(zone.outcomes("ok") > 0);
    network.hang(zone.nodes[1].address);
    // It is tried again after a while.
    for (attempts, partitions) in [(1, 5..10), (2, 10..16)] {
        let began = Instant::now();
        for index in partitions {
            zone.read(0, index..index + 1).await;
        }
        assert!(began.elapsed() <= OWNER_READ_TIME_MAX, "{:?}", began.elapsed());
        assert_eq!(zone.outcomes("failed") + zone.outcomes("late"), attempts);
        ottla_env::delay(OWNER_LEFT_ASIDE).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_store_is_asked_by_the_reader_itself_in_the_end_and_its_owner_is_not_blamed() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let zone = Zone::new(&["a", "a"]).await;
    zone.append(0..1).await;
    zone.leave(0);
    zone.store.script_read(ReadFault::Slow(Duration::from_secs(60)));
    let began = Instant::now();
    zone.read(0, 0..1).await;
    assert!(began.elapsed() < OWNER_READ_TIME_MAX, "{:?}", began.elapsed());
    assert_eq!(zone.outcomes("refused"), 1);
}

#[tokio::test(start_paused = true)]
async fn brokers_that_take_each_other_for_the_owner_do_not_wait_for_each_other() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let zone = Zone::new(&["a", "a"]).await;
    zone.append(0..8).await;
    zone.leave(0);
    zone.leave(1);
    let began = Instant::now();
    join_all([zone.read(0, 0..8), zone.read(1, 0..8)]).await;
    assert!(began.elapsed() < OWNER_ANSWER_TIME_MAX, "{:?}", began.elapsed());
    assert_eq!(zone.outcomes("ok"), 2 * 8);
    assert!(zone.store.reads().len() <= 2 * 8);
}

/// What is wrong with the replies of an owner.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Lie {
    /// A byte changed before the checksum was computed.
    Damaged,
    /// The checksum is that of other bytes.
    Checksum,
    TooLong,
    /// Pieces without bytes, without end.
    Empty,
    Short,
    Nothing,
    Refused,
}

struct Liar(Lie, Arc<FaultStore>);

#[async_trait]
impl BlocksService for Liar {
    async fn read_blocks(&self, _: &PeerNode, request: Bytes) -> Result<ReplyStream, RpcError> {
        let request = BlocksRequest::decode(&request).unwrap();
        let object = self.1.get(&keys::object(CLUSTER, &request.object.name)).await.unwrap();
        let wanted = request.wanted().remove(0);
        let object = object.slice(wanted.start as usize..wanted.end as usize);
        let mut bytes = object.to_vec();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        let right = checksum([&bytes[..]]);
        let pieces: Vec<Bytes> = match self.0 {
            Lie::Damaged => vec![bytes.into(), right],
            Lie::Checksum => vec![object, right],
            Lie::TooLong => vec![bytes.into(), vec![0; 100_000].into(), right],
            Lie::Empty => return Ok(stream::repeat_with(|| Ok(Bytes::new())).then(soon).boxed()),
            Lie::Short => vec![object.slice(..middle)],
            Lie::Nothing => Vec::new(),
            Lie::Refused => return Err(RpcError::Refused("as the test wants it".to_owned())),
        };
        Ok(stream::iter(pieces).map(Ok).boxed())
    }
}

async fn soon<T>(value: T) -> T {
    ottla_env::delay(Duration::from_millis(1)).await;
    value
}

#[tokio::test(start_paused = true)]
async fn no_client_sees_the_lies_of_an_owner() {
    let network = TestNetwork::default();
    let _network = network.enter();
    for (lie, outcome) in [
        (Lie::Damaged, "ok"),
        (Lie::Checksum, "damaged"),
        (Lie::TooLong, "damaged"),
        (Lie::Empty, "late"),
        (Lie::Short, "failed"),
        (Lie::Nothing, "failed"),
        (Lie::Refused, "refused"),
    ] {
        let zone = Zone::new(&["a", "a"]).await;
        zone.nodes[1].services.offer_blocks(Arc::new(Liar(lie, zone.store.clone())));
        zone.append(0..16).await;
        for index in 0..16 {
            zone.read(0, index..index + 1).await;
        }
        let told = zone.outcomes(outcome);
        let is_left_aside = !matches!(lie, Lie::Damaged | Lie::Refused);
        assert!(if is_left_aside { told == 1 } else { told > 1 }, "{lie:?}: {told}");
        let damaged = zone.brokers[0].metrics.fetch.damaged_reads.get();
        assert_eq!(damaged, if lie == Lie::Damaged { told } else { 0 }, "{lie:?}");
    }
}

/// Blocks of a large object, by a node that is no broker.
async fn open(
    from: &Node,
    to: &Node,
    object: &ObjectRef,
    class: ReadClass,
) -> Result<ReplyStream, RpcError> {
    let request = BlocksRequest { object: object.clone(), blocks: 0..8, class, parts: Vec::new() };
    let within = Duration::from_secs(1);
    let (to, method) = (to.host(), StreamMethod::ReadBlocks);
    let opened = from.peers.open(&to, method, request.encode(), within).await;
    opened.map(|stream| stream.replies)
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_does_not_receive_holds_its_share_for_a_while() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let zone = Zone::new(&["a", "a"]).await;
    let object = ObjectRef { id: ObjectId(1), name: object_name(900), size: 8 * BLOCK_BYTES };
    let bytes = Bytes::from(vec![7; object.size as usize]);
    zone.brokers[0].cache.insert_written(&object.name, object.size, vec![bytes]);
    let (owner, greedy, other) = (&zone.nodes[0], Node::start(21), Node::start(22));
    let mut unread = Vec::new();
    for _ in 1..PEER_REQUESTS_MAX {
        unread.push(open(&greedy, owner, &object, ReadClass::Tail).await.unwrap());
    }
    let held = zone.brokers[0].metrics.memory.bytes.with(["zone"]);
    assert_eq!(held.get(), PEER_BLOCKS_MAX as i64 * BLOCK_BYTES as i64);
    // Others are served meanwhile, and so is the other read class.
    for (from, class) in [(&other, ReadClass::Tail), (&greedy, ReadClass::CatchUp)] {
        let replies: Vec<_> = open(from, owner, &object, class).await.unwrap().collect().await;
        let received: usize = replies.iter().map(|piece| piece.as_ref().unwrap().len()).sum();
        assert_eq!(received as u64, object.size + 4);
    }
    unread.push(open(&greedy, owner, &object, ReadClass::Tail).await.unwrap());
    let refused = open(&greedy, owner, &object, ReadClass::Tail).await.err();
    assert!(matches!(refused, Some(RpcError::Refused(_))), "{refused:?}");
    ottla_env::delay(2 * OWNER_READ_TIME_MAX).await;
    assert_eq!(held.get(), 0);
    drop(unread);
}

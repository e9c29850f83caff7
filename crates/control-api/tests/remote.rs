//! The control plane over a network, in one thread and without real time.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use ottla_control_api::remote::{
    ClusterControlPlane, ControlPlaneClients, ControlPlaneService, KnownControllers,
    LocalController,
};
use ottla_control_api::view::{ClusterView, WatchEvent};
use ottla_control_api::watch::{InterestChange, Watch, WatchStart};
use ottla_control_api::{
    AppliedCommand, BrokerSessions as _, CallError, CallFuture, ControlPlane, GroupStore as _,
    Query, QueryResult, retry,
};
use ottla_env::{Random, VitalTasks, net};
use ottla_format::command::{CommandBody, CreateTopic, RegisterBroker};
use ottla_model::{AppliedIndex, BrokerId, ClusterId, HostPort, ProcessNonce, TopicId, TopicName};
use ottla_rpc::{LocalNode, Peers, RpcServer, Services};
use ottla_telemetry::Metrics;
use ottla_test_kit::{CallFaults, FaultyControlPlane, MemoryControl, TestNetwork, values};
use tokio::time::{Instant, timeout, timeout_at};

const CLUSTER: Option<ClusterId> = Some(ClusterId(1));

/// The controllers of a cluster. They share one state, and one of them leads.
struct Controllers {
    network: TestNetwork,
    state: MemoryControl,
    addresses: Vec<SocketAddr>,
    leader: Arc<AtomicUsize>,
    /// The names of created topics, in the order of the proposals.
    proposed: Arc<Mutex<Vec<String>>>,
    /// Whether commands are applied without a reply.
    is_mute: Arc<AtomicBool>,
}

struct Controller {
    id: usize,
    state: Arc<dyn ControlPlane>,
    addresses: Vec<SocketAddr>,
    leader: Arc<AtomicUsize>,
    proposed: Arc<Mutex<Vec<String>>>,
    is_mute: Arc<AtomicBool>,
}

impl Controller {
    fn check_leads(&self) -> Result<(), CallError> {
        let leader = self.leader.load(Ordering::Relaxed);
        if leader == self.id {
            return Ok(());
        }
        let leader = self.addresses.get(leader).map(ToString::to_string);
        Err(CallError::NotLeader { leader })
    }
}

#[async_trait]
impl ControlPlane for Controller {
    fn propose(&self, command: CommandBody) -> CallFuture<AppliedCommand> {
        if let Err(error) = self.check_leads() {
            return Box::pin(async { Err(error) });
        }
        if let CommandBody::CreateTopic(create) = &command {
            self.proposed.lock().unwrap().push(create.name.as_str().to_owned());
        }
        let reply = self.state.propose(command);
        match self.is_mute.load(Ordering::Relaxed) {
            true => Box::pin(std::future::pending()),
            false => reply,
        }
    }

    async fn query(&self, query: Query) -> Result<QueryResult, CallError> {
        self.check_leads()?;
        let mut result = self.state.query(query).await?;
        if let QueryResult::Session(Ok(session)) = &mut result {
            session.controllers = self.addresses.iter().map(host_port).collect();
        }
        Ok(result)
    }

    fn watch(&self, start: WatchStart) -> Box<dyn Watch> {
        self.state.watch(start)
    }
}

impl Controllers {
    fn start(count: usize, network: TestNetwork, faults: CallFaults) -> Self {
        let listen = |_| net::listen((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let listeners: Vec<_> = (0..count).map(listen).collect();
        let addresses = listeners.iter().map(|listener| listener.local_addr().unwrap()).collect();
        let controllers = Self {
            network,
            state: MemoryControl::default(),
            addresses,
            leader: Arc::new(AtomicUsize::new(count - 1)),
            proposed: Arc::default(),
            is_mute: Arc::default(),
        };
        for (id, listener) in listeners.into_iter().enumerate() {
            let services = Services::default();
            services.offer_control(Arc::new(ControlPlaneService(controllers.plane(id, faults))));
            let server = RpcServer {
                local: LocalNode::new(BrokerId(id as i32), CLUSTER),
                services,
                metrics: Metrics::new(),
                tasks: VitalTasks::default(),
            };
            tokio::spawn(server.serve(listener, std::future::pending()));
        }
        controllers
    }

    fn plane(&self, id: usize, faults: CallFaults) -> Arc<dyn ControlPlane> {
        let state = Arc::new(self.state.clone());
        Arc::new(Controller {
            id,
            state: FaultyControlPlane::new(state, Random::seeded(id as u64), faults),
            addresses: self.addresses.clone(),
            leader: self.leader.clone(),
            proposed: self.proposed.clone(),
            is_mute: self.is_mute.clone(),
        })
    }

    fn host(&self, id: usize) -> HostPort {
        host_port(&self.addresses[id])
    }

    /// A client whose settings list all controllers.
    fn client(&self, local: Option<LocalController>) -> ClusterControlPlane {
        self.client_with(&self.addresses, local)
    }

    fn client_with(
        &self,
        listed: &[SocketAddr],
        local: Option<LocalController>,
    ) -> ClusterControlPlane {
        let (random, tasks) = (Random::seeded(1), VitalTasks::default());
        let node = LocalNode::new(BrokerId(9), CLUSTER);
        let peers = Peers::new(node, Metrics::new(), tasks.clone(), random.clone());
        let controllers = KnownControllers::new(listed.iter().map(host_port));
        ClusterControlPlane::new(ControlPlaneClients { controllers, local, peers, random, tasks })
    }

    fn proposed(&self) -> Vec<String> {
        self.proposed.lock().unwrap().clone()
    }
}

fn host_port(address: &SocketAddr) -> HostPort {
    HostPort::new("127.0.0.1", address.port())
}

fn create(id: u32) -> CommandBody {
    CommandBody::CreateTopic(CreateTopic {
        id: TopicId(id.into()),
        name: TopicName::new(&format!("t{id}")).unwrap(),
        partitions: 1,
        replication_factor: 1,
        configs: BTreeMap::new(),
    })
}

fn names(ids: impl Iterator<Item = u32>) -> Vec<String> {
    ids.map(|id| format!("t{id}")).collect()
}

#[tokio::test(start_paused = true)]
async fn commands_and_queries_find_the_leader_and_follow_it() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let controllers = Controllers::start(3, network, CallFaults::default());
    let (client, random) = (controllers.client(None), Random::seeded(1));
    for leader in [2, 0, 1] {
        controllers.leader.store(leader, Ordering::Relaxed);
        // A query finds it by itself, a command is repeated by its caller.
        client.group(&"readers".into()).await.unwrap();
        let other = (leader + 1) % 3;
        controllers.leader.store(other, Ordering::Relaxed);
        let command = create(leader as u32);
        retry(&random, None, || client.propose(command.clone())).await.unwrap();
    }
    assert_eq!(controllers.proposed(), ["t2", "t0", "t1"], "each one was proposed once");

    controllers.leader.store(usize::MAX, Ordering::Relaxed);
    let election = async {
        ottla_env::delay(Duration::from_secs(2)).await;
        controllers.leader.store(1, Ordering::Relaxed);
    };
    let readers = "readers".into();
    let (found, ()) = tokio::join!(client.group(&readers), election);
    found.expect("a query waits for the end of an election");
}

#[tokio::test(start_paused = true)]
async fn commands_are_proposed_and_replied_to_in_the_order_of_the_calls() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let controllers = Controllers::start(1, network, CallFaults::default());
    let client = controllers.client(None);
    let replies = join_all((0..3_000).map(|id| client.propose(create(id)))).await;
    let indexes: Vec<_> = replies.into_iter().map(|reply| reply.unwrap().index).collect();
    assert!(indexes.is_sorted_by(|a, b| a < b));
    assert_eq!(controllers.proposed(), names(0..3_000));
}

#[tokio::test(start_paused = true)]
async fn commands_in_flight_on_a_broken_stream_are_unknown_and_later_ones_find_the_next_leader() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let controllers = Controllers::start(2, network, CallFaults::default());
    let (client, random) = (controllers.client(None), Random::seeded(1));
    retry(&random, None, || client.propose(create(0))).await.unwrap();
    controllers.is_mute.store(true, Ordering::Relaxed);
    let in_flight = join_all((1..4).map(|id| client.propose(create(id))));
    let breaking = async {
        ottla_env::delay(Duration::from_millis(50)).await;
        controllers.network.hang(controllers.addresses[1]);
        controllers.is_mute.store(false, Ordering::Relaxed);
        controllers.leader.store(0, Ordering::Relaxed);
    };
    let began = Instant::now();
    let (lost, ()) = tokio::join!(in_flight, breaking);
    assert!(began.elapsed() < Duration::from_secs(8), "{:?}", began.elapsed());
    for reply in lost {
        assert!(matches!(reply, Err(CallError::OutcomeUnknown(_))), "{reply:?}");
    }
    retry(&random, None, || client.propose(create(4))).await.unwrap();
    assert_eq!(controllers.proposed(), names(0..5));
}

#[tokio::test(start_paused = true)]
async fn commands_beyond_the_bound_are_refused_at_once() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let controllers = Controllers::start(1, network, CallFaults::default());
    let client = controllers.client(None);
    controllers.is_mute.store(true, Ordering::Relaxed);
    let mut waiting: Vec<_> = (0..16_384).map(|id| client.propose(create(id))).collect();
    let refused = client.propose(create(1 << 20)).await;
    assert!(matches!(refused, Err(CallError::Unavailable(_))), "{refused:?}");
    // A leader that does not reply is left before its own deadline: it may be cut off.
    let late = timeout(Duration::from_secs(4), waiting.remove(0)).await.unwrap();
    assert!(matches!(late, Err(CallError::OutcomeUnknown(_))), "{late:?}");
    controllers.is_mute.store(false, Ordering::Relaxed);
    drop(waiting);
    retry(&Random::seeded(1), None, || client.propose(create(1 << 20))).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_watch_continues_with_another_controller() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let controllers = Controllers::start(2, network, CallFaults::default());
    // More than a piece of an event.
    let topics = (0..40_000).map(|id| values::topic(id, &format!("a-topic-with-a-name-{id}"), 1));
    let view = ClusterView { topics: topics.collect(), ..ClusterView::default() };
    let client = controllers.client(None);
    let mut events = client.watch(WatchStart::default());
    let first = timeout(Duration::from_secs(5), events.next()).await.unwrap().unwrap();
    assert!(matches!(first, WatchEvent::Reset(_)), "{first:?}");
    controllers.state.publish_reset(view.clone());
    match events.next().await {
        Some(WatchEvent::Reset(received)) => assert!(received.topics == view.topics),
        other => panic!("{other:?}"),
    }
    // Whichever it follows: its watch ends.
    controllers.state.close_watches();
    let again = timeout(Duration::from_secs(5), events.next()).await.unwrap().unwrap();
    assert!(matches!(again, WatchEvent::Reset(_)), "{again:?}");
    let index = controllers.state.add_topic(values::topic(1 << 20, "later", 1));
    let change = timeout(Duration::from_secs(5), events.next()).await.unwrap().unwrap();
    assert!(matches!(change, WatchEvent::Changes { applied, .. } if applied == index));
    assert!(index > AppliedIndex(0));
}

/// The leader names the others when a session is renewed.
#[tokio::test(start_paused = true)]
async fn controllers_that_are_not_listed_are_found_when_the_listed_ones_are_gone() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let controllers = Controllers::start(3, network, CallFaults::default());
    controllers.leader.store(1, Ordering::Relaxed);
    let client = controllers.client_with(&controllers.addresses[..1], None);
    let broker =
        RegisterBroker { broker: BrokerId(9), nonce: ProcessNonce(1), profile: Arc::default() };
    let random = Random::seeded(1);
    retry(&random, None, || client.register_broker(broker.clone())).await.unwrap();
    let mut events = client.watch(WatchStart::default());
    assert!(matches!(events.next().await, Some(WatchEvent::Reset(_))));

    controllers.leader.store(2, Ordering::Relaxed);
    for gone in &controllers.addresses[..2] {
        controllers.network.hang(*gone);
    }
    let command = create(1);
    let found = retry(&random, None, || client.propose(command.clone()));
    let applied = timeout(Duration::from_secs(30), found).await.unwrap().unwrap();
    let followed = async {
        loop {
            match events.next().await.unwrap() {
                WatchEvent::Changes { applied, .. } => return applied,
                WatchEvent::Reset(view) => return view.applied,
                WatchEvent::Offsets(_) | WatchEvent::Security(_) => {}
            }
        }
    };
    let seen = timeout(Duration::from_secs(60), followed).await.unwrap();
    assert!(seen >= applied.index);
}

#[tokio::test(start_paused = true)]
async fn a_controller_in_this_process_needs_no_socket() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let controllers = Controllers::start(2, network.clone(), CallFaults::default());
    let plane = controllers.plane(1, CallFaults::default());
    let local = LocalController { address: controllers.host(1), plane };
    let client = controllers.client(Some(local));
    network.hang(controllers.addresses[1]);
    client.propose(create(0)).await.unwrap();
    assert!(client.watch(WatchStart::default()).next().await.is_some());
    controllers.leader.store(0, Ordering::Relaxed);
    client.group(&"readers".into()).await.unwrap();
    client.propose(create(1)).await.unwrap();
    controllers.leader.store(1, Ordering::Relaxed);
    client.group(&"readers".into()).await.unwrap();
    client.propose(create(2)).await.unwrap();
    assert_eq!(controllers.proposed(), names(0..3));
}

#[tokio::test(start_paused = true)]
async fn a_watch_leaves_a_controller_in_this_process_that_gets_no_entries() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let controllers = Controllers::start(2, network, CallFaults::default());
    let local =
        LocalController { address: controllers.host(1), plane: Arc::new(MemoryControl::default()) };
    let mut events = controllers.client(Some(local)).watch(WatchStart::default());
    assert!(matches!(events.next().await, Some(WatchEvent::Reset(_))));
    let index = controllers.state.add_topic(values::topic(1, "later", 1));
    let began = Instant::now();
    let applied = loop {
        // A change of the interest does not begin the time anew.
        match timeout(Duration::from_secs(10), events.next()).await {
            Ok(Some(WatchEvent::Reset(view))) => break view.applied,
            Ok(Some(WatchEvent::Changes { applied, .. })) => break applied,
            Ok(None) => panic!("the watch ended"),
            _ => events.change_interest(InterestChange::default()),
        }
        assert!(began.elapsed() < Duration::from_secs(60));
    };
    assert_eq!(applied, index);
}

/// Unless it has to catch up for longer: then it is given time.
#[tokio::test(start_paused = true)]
async fn a_watch_returns_to_a_controller_in_this_process_that_has_entries_again() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let controllers = Controllers::start(2, network, CallFaults::default());
    let state = MemoryControl::default();
    let local = LocalController { address: controllers.host(1), plane: Arc::new(state.clone()) };
    let mut events = controllers.client(Some(local)).watch(WatchStart::default());
    let mut topics_within = async |within: u64| {
        let mut topics = Vec::new();
        let end = Instant::now() + Duration::from_secs(within);
        while let Ok(Some(event)) = timeout_at(end, events.next()).await {
            if let WatchEvent::Reset(view) = event {
                topics.extend(view.topics.iter().map(|topic| topic.name.as_str().to_owned()));
            }
        }
        topics
    };
    assert_eq!(topics_within(10).await, [""; 0]);
    controllers.state.add_topic(values::topic(1, "elsewhere", 1));
    assert_eq!(
        topics_within(60).await.first().unwrap(),
        "elsewhere",
        "the other controller's view"
    );

    state.add_topic(values::topic(2, "late", 1));
    assert!(!topics_within(5).await.contains(&"late".to_owned()));
    state.add_topic(values::topic(3, "in-time", 1));
    assert_eq!(topics_within(5).await, ["late", "in-time"]);
}

#[tokio::test(start_paused = true)]
async fn a_frozen_process_continues_with_its_own_controller() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let controllers = Controllers::start(2, network, CallFaults::default());
    let state = MemoryControl::default();
    let local = LocalController { address: controllers.host(1), plane: Arc::new(state.clone()) };
    let mut events = controllers.client(Some(local)).watch(WatchStart::default());
    assert!(matches!(events.next().await, Some(WatchEvent::Reset(_))));
    tokio::time::advance(Duration::from_secs(60)).await;
    assert!(timeout(Duration::from_secs(5), events.next()).await.is_err());
    let index = state.add_topic(values::topic(1, "later", 1));
    let event = events.next().await;
    assert!(matches!(event, Some(WatchEvent::Changes { applied, .. }) if applied == index));
}

#[tokio::test(start_paused = true)]
async fn the_only_controller_is_never_left() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let mut controllers = Controllers::start(1, network, CallFaults::default());
    let state = MemoryControl::default();
    let local = LocalController { address: controllers.host(0), plane: Arc::new(state.clone()) };
    // A node that is a cluster of its own has no list.
    controllers.addresses.clear();
    let mut events = controllers.client(Some(local)).watch(WatchStart::default());
    assert!(matches!(events.next().await, Some(WatchEvent::Reset(_))));
    assert!(timeout(Duration::from_secs(60), events.next()).await.is_err());
    let index = state.add_topic(values::topic(1, "later", 1));
    let event = events.next().await;
    assert!(matches!(event, Some(WatchEvent::Changes { applied, .. }) if applied == index));
}

/// Whatever the network and the controllers lose, delay or double: repeated calls take effect.
#[tokio::test(start_paused = true)]
async fn repeated_calls_take_effect_through_every_fault() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let faults = CallFaults {
        lost_request: 0.2,
        lost_reply: 0.2,
        doubled: 0.2,
        held: 0.0,
        delay_max: Duration::from_millis(50),
    };
    let controllers = Controllers::start(3, network, faults);
    let client = controllers.client(None);
    let leader_changes = async {
        for change in 0..40 {
            ottla_env::delay(Duration::from_millis(100)).await;
            controllers.leader.store(change % 4, Ordering::Relaxed);
        }
        controllers.leader.store(0, Ordering::Relaxed);
    };
    let random = Random::seeded(3);
    let creations = join_all((0..200).map(|id| {
        let (command, client, random) = (create(id), &client, &random);
        async move { retry(random, None, || client.propose(command.clone())).await.unwrap() }
    }));
    tokio::join!(creations, leader_changes);
    let mut events = client.watch(WatchStart::default());
    match events.next().await {
        Some(WatchEvent::Reset(view)) => assert_eq!(view.topics.len(), 200),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_renewal_reaches_the_successor_of_a_leader_that_hangs_soon_after_its_election() {
    let network = TestNetwork::default();
    let _network = network.enter();
    let controllers = Controllers::start(3, network, CallFaults::default());
    let (client, author) = (controllers.client(None), controllers.state.register(BrokerId(9)));
    controllers.network.hang(controllers.addresses[2]);
    let election = async {
        ottla_env::delay(Duration::from_millis(600)).await;
        controllers.leader.store(1, Ordering::Relaxed);
    };
    let renewal = timeout(Duration::from_secs(1), client.renew_session(author));
    tokio::join!(renewal, election).0.unwrap().unwrap();
    client.propose(create(1)).await.unwrap();
}
